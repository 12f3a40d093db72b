//! The simulated backend: servers, links and disks in one thread and virtual time.
//!
//! The load, the clients and the nemesis are those of real runs. They run on a runtime whose clock is paused and
//! jumps to the next timer. A seed repeats a run exactly only while that code has no other source of order: its
//! `select!`s must be `biased`, and it must not iterate over a `HashMap` or have two tasks wait on one `watch`.

mod links;
mod node;

use std::path::PathBuf;
use std::sync::Arc;

use results::nemesis::events::WarningEvent;
use results::store::RunDir;
use results::store::file::LOG_TIMES;
use serde_json::{Value as Json, json};
use serving::simulator::{Digest, Entered, Party, Trace, World};
use targets::NodeAddress;
use tokio::runtime::Runtime;

use super::{Environment, Teardown};
use crate::nemesis::any::AnyFault;
use crate::nemesis::runner::record_event;
use crate::nemesis::{FaultClass, Trigger};
use crate::nodes::OnCrash;
use crate::nodes::cluster::NodeHandle;
use crate::nodes::local::{DATA, LOG};
use crate::plan::Plan;
use crate::recorder::Recorder;
use links::SimulatedLinks;
use node::SimulatedNode;
pub(crate) use node::is_panic;

/// The value of `--backend`.
pub(crate) const NAME: &str = "simulated";
/// The field of `plan.json` that has [`summary`].
pub(crate) const FIELD: &str = "simulation";

/// The varieties that change bytes. The simulator passes whole messages and stores whole writes.
pub(crate) const UNSIMULATED: &[(FaultClass, &str)] = &[
    (FaultClass::Network, "tamper"),
    (FaultClass::Disk, "reordered"),
    (FaultClass::Disk, "lose-names"),
    (FaultClass::Disk, "read-error"),
    (FaultClass::Disk, "flip-on-read"),
    (FaultClass::Disk, "flip"),
    (FaultClass::Disk, "truncate"),
    (FaultClass::Disk, "rollback"),
    (FaultClass::Disk, "restore"),
];
const NO_BYTES: &str = "the simulation has no bytes or files to damage; use real nodes";
const NO_LIMITS: &str = "simulated servers have no memory or files to limit; use real nodes";
pub(crate) const NO_COMMANDS: &str = "a command cannot reach simulated servers; use real nodes";

/// Returns why a fault cannot be simulated, if so.
pub(crate) fn unavailable_reason(class: FaultClass, kind: Option<&str>) -> Option<&'static str> {
    match class {
        FaultClass::Limit => Some(NO_LIMITS),
        _ => UNSIMULATED.contains(&(class, kind?)).then_some(NO_BYTES),
    }
}

/// Returns why a step's fault cannot be simulated, if so.
pub(crate) fn refusal(fault: &AnyFault) -> Option<&'static str> {
    match fault {
        AnyFault::Command(_) => Some(NO_COMMANDS),
        AnyFault::Basic(fault) => unavailable_reason(fault.class(), Some(fault.kind())),
        _ => None,
    }
}

/// Creates the runtime for everything in a simulated run. It must be entered before the recorder is created.
pub(crate) fn runtime() -> std::io::Result<Runtime> {
    tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build()
}

/// The simulation of one run. The connections of this thread lead to its servers until it is dropped.
pub(crate) struct Simulation {
    world: World,
    names: Vec<String>,
    _entered: Entered,
}

impl Teardown for World {}

impl Simulation {
    /// Creates the nodes. `dir` receives their logs. Without it, the servers log only for triggers.
    pub(crate) fn start(
        plan: &Plan,
        dir: Option<&RunDir>,
        on_crash: OnCrash,
    ) -> Result<(Self, Environment), String> {
        let world = plan.target.world(&plan.options).ok_or("the target cannot be simulated")?;
        let waits_for_log = |after: &Option<Trigger>| matches!(after, Some(Trigger::Logged(_)));
        if dir.is_some() || plan.timeline().steps.iter().any(|step| waits_for_log(&step.after)) {
            world.keep_logs();
        }
        let names = plan.nodes.clone();
        world.on_crash(move |server, process, log| {
            on_crash(&names[server], &node::unexpected_exit(server, process), &node::tail(log));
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
            seats: plan.nodes.iter().enumerate().map(seat).collect(),
            links: Arc::new(SimulatedLinks { world: world.clone(), names: plan.nodes.clone() }),
            description: NAME.to_owned(),
            keeper: Box::new(world.clone()),
        };
        Ok((Simulation { _entered: world.enter(), world, names: plan.nodes.clone() }, environment))
    }

    /// Ends the simulation. The hash of its trace also covers the operations of the clients.
    pub(crate) fn finish(&self, recorder: &Recorder) -> Trace {
        let mut trace = self.world.finish();
        trace.hash = Digest::of((trace.hash, recorder.digest()));
        if let Some(disagreement) = &trace.disagreement {
            record_event(
                recorder,
                &WarningEvent::new(format!("the servers broke an invariant: {disagreement}")),
            );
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
pub(crate) fn summary(trace: &Trace) -> Json {
    json!({"trace": format!("{:016x}", trace.hash), "events": trace.events, "messages": trace.messages})
}
