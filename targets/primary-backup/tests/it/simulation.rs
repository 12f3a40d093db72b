//! Runs the store in a simulation and checks the result.

use std::time::Duration;

use checkers::jsonl::{self, TruncatedTail};
use checkers::registry::linearizable_by_name;
use checkers::{Budget, Verdict, check_guarded};
use primary_backup::Node;
use primary_backup::api::{Failure, Request, Response};
use primary_backup::bugs::Bug;
use primary_backup::config::Config;
use serving::NodeId;
use serving::sim::scenario::{Action, ClientAdapter, Fault, Outcome, Scenario, Simulation};
use serving::store::Syncing;

/// Builds the configuration of each server.
pub type Configure = fn(NodeId) -> Config;

/// Returns a scenario with five servers and the given faults.
pub fn scenario(faults: &'static [Fault]) -> Scenario {
    let (time, syncing) = (Duration::from_secs(8), Syncing::Always);
    Scenario { servers: 5, clients: 6, faults, time, cas_one_in: 4, syncing }
}

/// Runs one simulation and checks its history for linearizability.
pub fn simulate(scenario: Scenario, config: Configure, seed: u64) -> (Simulation<Node>, Verdict) {
    let bugs = config("n1".parse().expect("a name")).bugs;
    let syncing = if bugs.has(Bug::ReplyBeforeFsync) { Syncing::Never } else { Syncing::Always };
    let mut sim =
        Simulation::new(Scenario { syncing, ..scenario }, adapter(), seed, move |startup, members| {
            Node::new(config(startup.id), members, startup.stored, startup.seed)
                .expect("the server can read its own data")
        });
    let history = jsonl::read(sim.run().as_bytes(), TruncatedTail::Refuse).expect("a history").history;
    let checker = linearizable_by_name("per-key-cas-register").expect("a checker");
    let verdict = check_guarded(&*checker, &history, &Budget::default()).verdict;
    (sim, verdict)
}

fn adapter() -> ClientAdapter<Node> {
    let request = |key: String, action: Action| match action {
        Action::Read => Request::Read { key },
        Action::Write(value) => Request::Write { key, value: Some(value.to_string()) },
        Action::CompareAndSet(from, to) => {
            Request::CompareAndSet { key, from: from.to_string(), to: to.to_string() }
        }
    };
    let outcome = |response: Response| match response {
        Response::Found(found) => Outcome::Found(found.map(|text| text.parse().expect("a number"))),
        Response::Written => Outcome::Done,
        Response::Failed(Failure::Unavailable(_)) => Outcome::Elsewhere,
        Response::Failed(failure) if failure.is_definite() => Outcome::Failed,
        Response::Failed(_) => Outcome::Unknown,
        other => panic!("{other:?}"),
    };
    ClientAdapter { request, change: None, outcome, refused: Outcome::Elsewhere }
}

/// Returns whether there is exactly one primary and every server has its data.
pub fn has_converged(sim: &Simulation<Node>) -> bool {
    let ids = sim.cluster.ids();
    let cores: Vec<&Node> = ids.iter().filter_map(|id| sim.cluster.core(*id)).collect();
    let primaries: Vec<&&Node> = cores.iter().filter(|core| core.status().is_primary).collect();
    let [primary] = primaries[..] else { return false };
    // A witness tracks the position but stores no data.
    let has_all = |core: &&Node| core.data() == primary.data() || core.data().is_empty();
    cores.iter().all(|core| core.status().changes == primary.status().changes && has_all(core))
}
