//! The `atomic-commit` workload, which tests a commit protocol.
//!
//! `commit` takes a unique integer and runs a transaction in which every node takes part. `outcome` takes such an
//! integer, or `null` for all, and returns what the client's own node knows, as a list of
//! `{"txn": id, "outcome": state}`. The state is `committed`, `aborted`, or another word while it is undecided.

use std::time::Duration;

use checkers::internal::{TERMINATION_IF_LISTED, TERMINATION_OF_RUN};
use checkers::{Checker, StatsChecker, Value, invariants};
use rand::Rng;

use crate::client::Op;
use crate::common::{SETTLE, no_option, read_at_each_node, settle_time};
use crate::generator::{Generator, GeneratorExt, from_fn, sleep};
use crate::operation::Operation;
use crate::workload::{Setting, Workload, WorkloadOptions};

const OUTCOME_ONE_IN: u32 = 4;
/// `outcome` asks about one of this many latest transactions.
const RECENT: i64 = 200;

#[derive(Debug)]
pub(crate) struct AtomicCommit {
    settle: Duration,
}

impl Default for AtomicCommit {
    fn default() -> Self {
        AtomicCommit { settle: Duration::from_secs(3) }
    }
}

impl Workload for AtomicCommit {
    fn name(&self) -> &'static str {
        "atomic-commit"
    }

    fn summary(&self) -> &'static str {
        "commits transactions on all nodes; checks that all decide alike, and that none stays undecided"
    }

    fn operations(&self) -> Vec<Operation> {
        vec![Operation::new("commit", 1), Operation::new("outcome", 1).read_only()]
    }

    fn settings(&self) -> &'static [Setting] {
        &[Setting {
            name: SETTLE,
            summary: "seconds to wait before the nodes list their outcomes (default: 3)",
        }]
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        if name != SETTLE {
            return Err(no_option(self, name));
        }
        self.settle = settle_time(value)?;
        Ok(())
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        let mut last = 0;
        Box::new(from_fn(move |ctx| {
            if last > 0 && ctx.rng.random_range(0..OUTCOME_ONE_IN) == 0 {
                return Op::new("outcome", ctx.rng.random_range((last - RECENT).max(1)..=last));
            }
            last += 1;
            Op::new("commit", last)
        }))
    }

    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        Some(sleep(self.settle).then(read_at_each_node(Op::new("outcome", Value::Nil), options)).boxed())
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        vec![Box::new(invariants::AtomicCommit), Box::new(TERMINATION_OF_RUN), Box::new(StatsChecker)]
    }

    fn checkers_of_others(&self) -> Vec<Box<dyn Checker>> {
        vec![Box::new(invariants::AtomicCommit), Box::new(TERMINATION_IF_LISTED)]
    }
}
