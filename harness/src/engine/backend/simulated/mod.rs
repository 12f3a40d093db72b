//! The simulated backend: servers, links and disks in one thread and virtual time.
//!
//! The load, the clients and the nemesis are those of real runs. They run on a runtime whose clock is paused and
//! jumps to the next timer. A seed repeats a run exactly only while that code has no other source of order: its
//! `select!`s must be `biased`, and it must not iterate over a `HashMap` or have two tasks wait on one `watch`.
//!
//! Virtual time must always advance, so no loop of the load, the fault runner or the simulator sleeps for zero
//! time. `explore` runs one seed in 100 twice, to check that it repeats.

mod journal;
mod node;

use std::path::PathBuf;
use std::sync::Arc;

use machines::backend::{Environment, Teardown};
use machines::nodes::OnCrash;
use machines::nodes::cluster::NodeHandle;
use machines::nodes::local::{DATA, LOG};
use results::internal::{BrokenInvariantEvent, SimulationSummary};
use results::nemesis::events::WarningEvent;
use results::nemesis::{LeaderChange, LeadersEvent, MovesEvent, ToldMove};
use results::store::file::LOG_TIMES;
use results::store::{RunDir, StoreError};
use serde_json::json;
use serving::simulator::{Digest, Entered, Party, Trace, World};
use serving::stepped::{EVENTS, take_events};
use targets::adapter::Adapter;
use targets::{NodeAddress, TargetOptions};

use super::kind::BackendKind;
use super::message_links::MessageLinks;
use crate::faults::runner::record_event;
use crate::recorder::Recorder;
use node::SimulatedNode;

/// What to simulate.
#[derive(Clone)]
pub(crate) struct Options {
    pub(crate) target: Arc<dyn Adapter>,
    pub(crate) target_options: TargetOptions,
    /// Whether a fault waits for a line in a server's log.
    pub(crate) has_log_trigger: bool,
}

/// The simulation of one run. The connections of this thread lead to its servers until it is dropped.
pub(crate) struct Simulation {
    world: World,
    names: Vec<String>,
    _entered: Entered,
}

/// Simulated nodes leave nothing to remove.
struct NoTeardown;

impl Teardown for NoTeardown {}

impl Simulation {
    /// Creates the nodes. Their servers log only for triggers, unless [`keep_journal`](Self::keep_journal) follows.
    pub(super) fn start(
        options: &Options,
        names: Vec<String>,
        on_crash: OnCrash,
    ) -> Result<(Self, Environment), String> {
        let embedded = options.target.capabilities().embedded.ok_or("the target cannot be simulated")?;
        let world = embedded.world(&options.target_options);
        if options.has_log_trigger {
            world.keep_logs();
        }
        let nodes = names.clone();
        world.on_crash(move |server, process, log| {
            on_crash(&nodes[server], &node::unexpected_exit(server, process), &node::tail(log));
        });
        let seat = |(server, name): (usize, &String)| {
            let client = World::address(Party::Harness, server).into();
            let address = NodeAddress { name: name.as_str().into(), peer: client, client, log: None };
            // Paths are relative, so that the history is the same wherever it is stored.
            let log: PathBuf = ["nodes", name, LOG].iter().collect();
            let node = Arc::new(SimulatedNode { world: world.clone(), server, name: name.clone() });
            NodeHandle { bound: address.clone(), address, data_dir: DATA.into(), log, node }
        };
        let environment = Environment {
            seats: names.iter().enumerate().map(seat).collect(),
            links: Arc::new(MessageLinks { carrier: Box::new(world.clone()), names: names.clone() }),
            description: BackendKind::Simulated.name().to_owned(),
            keeper: Box::new(NoTeardown),
        };
        Ok((Simulation { _entered: world.enter(), world, names }, environment))
    }

    /// Records the servers' logs, messages and states, so that they can be stored.
    pub(crate) fn keep_journal(&self) {
        self.world.keep_journal();
    }

    /// Records only the servers' logs.
    pub(crate) fn keep_logs(&self) {
        self.world.keep_logs();
    }

    /// Returns the name and the log of each node.
    pub(crate) fn logs(&self) -> Vec<(String, String)> {
        let log = |server: usize| self.world.read_log(server, |log, _| log.to_owned());
        self.names.iter().enumerate().map(|(server, name)| (name.clone(), log(server))).collect()
    }

    /// Stores the messages and states.
    pub(crate) fn write_journal(&self, dir: &RunDir) -> Result<(), String> {
        let path = dir.join(results::internal::MESSAGES);
        journal::write(&path, &self.names, self.world.take_journal())
            .map_err(|error| format!("cannot write {}: {error}", path.display()))
    }

    /// Stores the events of a user's program, which its helper can replay.
    pub(crate) fn write_events(dir: &RunDir) -> Result<(), StoreError> {
        take_events().map_or(Ok(()), |events| dir.write_file(EVENTS, events.as_bytes()))
    }

    /// Ends the simulation. The hash of its trace also covers the operations of the clients.
    pub(crate) fn finish(&self, recorder: &Recorder) -> Trace {
        let mut trace = self.world.finish();
        trace.hash = Digest::of((trace.hash, recorder.digest()));
        if let Some(text) = &trace.warning {
            let mut warning = WarningEvent::default();
            warning.text.clone_from(text);
            record_event(recorder, &warning);
        }
        for disagreement in &trace.disagreements {
            let both = [&disagreement.first, &disagreement.second];
            let micros = disagreement.second.time;
            let event = BrokenInvariantEvent {
                text: format!("at {:.3} s, {}", micros as f64 / 1e6, disagreement.sentence()),
                invariant: disagreement.subject.to_owned(),
                fact: Some(disagreement.topic()),
                nodes: both.iter().map(|it| self.names[it.server].clone()).collect(),
                values: both.iter().filter_map(|it| it.value.clone()).collect(),
                time: Some(micros * 1000),
            };
            record_event(recorder, &event);
        }
        if !trace.leaders.is_empty() {
            let changes = trace.leaders.iter().map(|change| LeaderChange {
                time: change.time * 1000,
                node: self.names[change.server].clone(),
                term: change.term.map(|term| term.try_into().unwrap_or(i64::MAX)),
            });
            record_event(recorder, &LeadersEvent { changes: changes.collect() });
        }
        if recorder.is_stored() && !trace.shuffles.is_empty() {
            let moves =
                trace.shuffles.iter().flat_map(|shuffled| &shuffled.moves).map(|(time, made)| ToldMove {
                    time: time * 1000,
                    node: self.names[made.when.0].clone(),
                    step: made.step.clone(),
                    text: made.to_string(),
                });
            record_event(recorder, &MovesEvent { moves: moves.collect() });
        }
        trace
    }

    /// Stores the logs of the servers with the times of their lines.
    pub(crate) fn write_logs(&self, dir: &RunDir) -> Result<(), Box<dyn std::error::Error>> {
        let mut sizes = Vec::new();
        for (server, name) in self.names.iter().enumerate() {
            let path = dir.node_dir(name)?.join(LOG);
            self.world.read_log(server, |log, times| {
                sizes.extend([(0, 0)].iter().chain(times).map(|(at, bytes)| (at * 1000, name, *bytes)));
                std::fs::write(path, log)
            })?;
        }
        sizes.sort();
        let line = |(time, name, bytes): (u64, &String, usize)| {
            json!({"time": time, "bytes": {name: bytes}}).to_string() + "\n"
        };
        Ok(dir.write_file(LOG_TIMES, sizes.into_iter().map(line).collect::<String>().as_bytes())?)
    }
}

/// Describes a trace for `plan.json`.
pub(crate) fn summary(trace: &Trace) -> SimulationSummary {
    SimulationSummary {
        trace: format!("{:016x}", trace.hash),
        events: trace.events,
        messages: trace.messages,
    }
}
