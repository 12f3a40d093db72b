//! Runs the store in a simulation and checks the result.

use std::time::Duration;

use checkers::jsonl::{self, TruncatedTail};
use checkers::registry::linearizable_by_name;
use checkers::{Budget, Verdict, check_guarded};
use quorum_kv::Node;
use quorum_kv::api::{Request, Response};
use quorum_kv::bugs::Bug;
use quorum_kv::config::Config;
use quorum_kv::ring::Ring;
use serving::NodeId;
use serving::sim::scenario::{Action, Change, ClientAdapter, Fault, Outcome, Scenario, Simulation};
use serving::store::Syncing;

/// Builds the configuration of each server.
pub type Configure = fn(NodeId) -> Config;

/// Returns a scenario with five servers and the given faults.
pub fn scenario(faults: &'static [Fault]) -> Scenario {
    let (time, syncing) = (Duration::from_secs(8), Syncing::Always);
    Scenario { servers: 5, clients: 6, faults, time, cas_one_in: 0, syncing }
}

/// Runs one simulation and checks its history for linearizability.
pub fn simulate(scenario: Scenario, config: Configure, seed: u64) -> (Simulation<Node>, Verdict) {
    simulate_with_quorum::<0>(scenario, config, seed)
}

/// Like [`simulate`], but clients request a quorum of `QUORUM` unless it is 0.
pub fn simulate_with_quorum<const QUORUM: usize>(
    scenario: Scenario,
    config: Configure,
    seed: u64,
) -> (Simulation<Node>, Verdict) {
    let bugs = config("n1".parse().expect("a name")).bugs;
    let syncing = if bugs.has(Bug::ReplyBeforeFsync) { Syncing::Never } else { Syncing::Always };
    let mut sim = Simulation::new(
        Scenario { syncing, ..scenario },
        adapter::<QUORUM>(),
        seed,
        move |startup, founders| {
            Node::new(config(startup.id), founders, startup.stored, startup.seed)
                .expect("the server can read its own data")
        },
    );
    let history = jsonl::read(sim.run().as_bytes(), TruncatedTail::Refuse).expect("a history").history;
    let checker = linearizable_by_name("per-key-cas-register").expect("a checker");
    let verdict = check_guarded(&*checker, &history, &Budget::default()).verdict;
    (sim, verdict)
}

fn adapter<const QUORUM: usize>() -> ClientAdapter<Node> {
    let request = |key: String, action: Action| {
        let quorum = (QUORUM > 0).then_some(QUORUM);
        match action {
            Action::Read => Request::Read { key, quorum },
            Action::Write(value) => {
                Request::Write { key, value: Some(value.to_string()), seen: None, quorum }
            }
            Action::CompareAndSet(from, to) => {
                Request::CompareAndSet { key, from: from.to_string(), to: to.to_string() }
            }
        }
    };
    let change = |change: Change| match change {
        Change::Remove(id) => Request::RemoveServer { id },
        Change::Add(id) => Request::AddServer { id, address: id.to_string() },
    };
    let outcome = |response: Response| match response {
        Response::Found { values, .. } => {
            Outcome::Found(values.last().map(|text| text.parse().expect("a number")))
        }
        Response::Written | Response::Members(_) => Outcome::Done,
        Response::Failed(failure) if failure.is_definite() => Outcome::Failed,
        Response::Failed(_) => Outcome::Unknown,
        other => panic!("{other:?}"),
    };
    // Clients never switch nodes, so the history includes the responses of isolated nodes.
    ClientAdapter { request, change: Some(change), outcome, refused: Outcome::Failed }
}

/// Returns the keys whose replicas disagree.
pub fn divergent_keys(sim: &Simulation<Node>, config: Configure) -> Vec<String> {
    let ids = sim.cluster.ids();
    let views = ids.iter().filter_map(|id| Some(&sim.cluster.core(*id)?.views().now));
    let members = views.max_by_key(|view| view.epoch).expect("a view");
    let ring = Ring::new(members.members.keys().copied(), config(ids[0]).copies);
    let diverges = |key: &String| {
        let replicas = ring.replicas(key);
        let held = ids.iter().filter(|id| replicas.contains(id));
        let held: Vec<_> = held.map(|id| sim.cluster.core(*id).and_then(|core| core.versions(key))).collect();
        held.windows(2).any(|pair| pair[0] != pair[1])
    };
    sim.keys().filter(diverges).collect()
}
