//! The workloads `g-counter` and `pn-counter`, as in Maelstrom: one counter whose replicas need only converge.
//!
//! `add` takes an integer, which is negative only in `pn-counter`. `read` takes `null` and returns the sum.

mod final_sums;

use std::time::Duration;

use checkers::invariants::CounterBounds;
use checkers::{Checker, StatsChecker, Value};
use rand::Rng;

use crate::adapted::Adapted;
use crate::client::Op;
use crate::common::{
    MAELSTROM_SETTLE, SETTLE, SETTLE_SETTING, after, no_option, read_at_each_node, settle_time,
};
use crate::generator::{Generator, from_fn};
use crate::operation::Operation;
use crate::workload::{Setting, Workload, WorkloadOptions};
use final_sums::FinalSums;

const MAX_DELTA: i64 = 4;

pub(crate) type GrowOnlyCounter = EventualCounter<0>;
pub(crate) type PositiveNegativeCounter = EventualCounter<-5>;

#[derive(Debug)]
pub(crate) struct EventualCounter<const MIN_DELTA: i64> {
    settle: Duration,
    checks_every_read: bool,
}

impl<const MIN_DELTA: i64> Default for EventualCounter<MIN_DELTA> {
    fn default() -> Self {
        EventualCounter { settle: MAELSTROM_SETTLE, checks_every_read: false }
    }
}

impl<const MIN_DELTA: i64> Workload for EventualCounter<MIN_DELTA> {
    fn name(&self) -> &'static str {
        if MIN_DELTA < 0 { "pn-counter" } else { "g-counter" }
    }

    fn summary(&self) -> &'static str {
        if MIN_DELTA < 0 {
            "increments and decrements a replicated counter; checks the sum at every node in the end"
        } else {
            "increments a replicated counter; checks the sum at every node in the end"
        }
    }

    fn operations(&self) -> Vec<Operation> {
        vec![Operation::new("add", 2), Operation::new("read", Value::Nil).read_only()]
    }

    fn settings(&self) -> &'static [Setting] {
        &[
            Setting {
                name: "promise",
                summary: "guarantee to check: eventual (default; only the final reads) or current (every read \
                 counts all earlier adds)",
            },
            SETTLE_SETTING,
        ]
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        match (name, value) {
            ("promise", "eventual" | "current") => self.checks_every_read = value == "current",
            ("promise", _) => return Err(format!("{name}={value}: expected eventual or current")),
            (SETTLE, _) => self.settle = settle_time(value)?,
            _ => return Err(no_option(self, name)),
        }
        Ok(())
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        Box::new(from_fn(|ctx| match ctx.rng.random_bool(0.5) {
            true => Op::new("read", Value::Nil),
            false => Op::new("add", ctx.rng.random_range(MIN_DELTA..=MAX_DELTA)),
        }))
    }

    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        Some(after(Some(self.settle), read_at_each_node(Op::new("read", Value::Nil), options)))
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        let every_read = self.checks_every_read.then(|| Box::new(CounterBounds::default()) as _);
        every_read.into_iter().chain([Adapted::boxed(FinalSums), Box::new(StatsChecker)]).collect()
    }
}
