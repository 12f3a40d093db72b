//! The `election` workload, which checks that each term has at most one leader.
//!
//! The operation `leader` takes null and returns the queried node's view,
//! `{"leader": name, "node": name, "term": n}`. `leader` is null if the node knows none. The term is the
//! system's election counter, such as Raft's term or Sentinel's configuration epoch.
//!
//! etcd and ZooKeeper do not report their own leader this way. Their clients use the system to elect a
//! leader among themselves, and the term is the revision of that election.

use checkers::invariants::LeaderElection;
use checkers::stats::StatsChecker;
use checkers::{Checker, Value};

use crate::client::Op;
use crate::generator::{Generator, GeneratorExt, each_thread, repeat};
use crate::workload::{Capability, Workload, WorkloadOptions};

/// The maximum number of attempts per client in the final phase.
const FINAL_TRIES: u64 = 50;

/// The `election` workload.
#[derive(Debug, Default)]
pub struct Election;

fn leader_op() -> Op {
    Op::new("leader", Value::Nil)
}

impl Workload for Election {
    fn name(&self) -> &'static str {
        "election"
    }

    fn summary(&self) -> &'static str {
        "asks every node for the leader; checks that no term has two leaders"
    }

    fn requires(&self) -> &'static [Capability] {
        &[Capability::Election]
    }

    fn stores_data(&self) -> bool {
        false
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        repeat(leader_op()).boxed()
    }

    /// One client per node queries the leader once more.
    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        let queries = each_thread(|_| repeat(leader_op()).limit(FINAL_TRIES).until_ok());
        Some(queries.on_threads(options.one_thread_per_node()).boxed())
    }

    /// A fault may kill a server after it has reported a term but before it has persisted it.
    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        vec![Box::new(LeaderElection { nodes_forget: true }), Box::new(StatsChecker)]
    }

    fn checkers_of_others(&self) -> Vec<Box<dyn Checker>> {
        vec![Box::new(LeaderElection::default()), Box::new(StatsChecker)]
    }
}
