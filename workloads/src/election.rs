//! Who leads? The workload for elections.
//!
//! The operation is `leader`, with null, answered by `{"leader": name, "node": name, "term": n}` as the node
//! that was asked has it; `leader` is null if it knows none. Term stands for whatever elections are counted by:
//! Raft's term, Sentinel's configuration epoch. Where a system does not tell that of its own leader, as etcd
//! and ZooKeeper, clients elect one of themselves with its help, and the term is the revision of that.

use checkers::invariants::LeaderElection;
use checkers::stats::StatsChecker;
use checkers::{Checker, Value};

use crate::client::Op;
use crate::generator::{Generator, GeneratorExt, each_thread, repeat};
use crate::workload::{Workload, WorkloadOptions};

/// How often a client asks in vain at the end.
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
        "asks every node who leads: is there ever more than one leader of a term?"
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        repeat(leader_op()).boxed()
    }

    /// A client of each node asks once more.
    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        let queries = each_thread(|_| repeat(leader_op()).limit(FINAL_TRIES).until_ok());
        Some(queries.on_threads(options.one_thread_per_node()).boxed())
    }

    /// A server of ours may be killed before a term is on disk that it has told.
    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        vec![Box::new(LeaderElection { nodes_forget: true }), Box::new(StatsChecker)]
    }

    fn checkers_of_others(&self) -> Vec<Box<dyn Checker>> {
        vec![Box::new(LeaderElection::default()), Box::new(StatsChecker)]
    }
}
