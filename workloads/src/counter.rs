//! Counters that only grow: the workload for increments that are lost, or happen twice.
//!
//! After Jepsen's `counter`. Operations: `increment` with `[key, n]`; `read` with `[key, null]`, answered by
//! `[key, sum]`, where null stands for a counter that nobody has touched.

use std::time::Duration;

use checkers::invariants;
use checkers::stats::StatsChecker;
use checkers::{Checker, Name, Value};
use rand::Rng;

use crate::client::Op;
use crate::generator::{Context, Generator, GeneratorExt, Next, each_thread, from_fn_while};
use crate::workload::{Workload, WorkloadOptions};

/// How many counters there are: more than one, so that an increment of the wrong one shows.
const COUNTERS: u32 = 4;
/// The most that is added at once. More than 1, so that a sum tells which increments are missing.
const MAX_INCREMENT: i64 = 5;
/// One in so many operations is a read.
const READ_ONE_IN: u32 = 4;
/// A thread gives up its final reads after so many in a row that were not `ok`.
const FINAL_READ_TRIES: u32 = 10;
/// How long it waits between two.
const FINAL_READ_PAUSE: Duration = Duration::from_millis(200);

/// The `counter` workload.
#[derive(Debug, Default)]
pub struct Counter;

fn name(counter: u32) -> String {
    format!("c{counter}")
}

fn read(counter: u32) -> Op {
    Op::new("read", Value::pair(name(counter), Value::Nil))
}

impl Workload for Counter {
    fn name(&self) -> &'static str {
        "counter"
    }

    fn summary(&self) -> &'static str {
        "adds to a few counters and reads them: is every increment there, once?"
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        Box::new(CounterGenerator { increment: Name::from("increment") })
    }

    /// A client of each node reads every counter.
    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        let reads = each_thread(|_| {
            let mut counters = 0..COUNTERS;
            from_fn_while(move |_| counters.next().map(read))
                .delay(FINAL_READ_PAUSE)
                .until_failing(FINAL_READ_TRIES)
        });
        Some(reads.on_threads(options.one_thread_per_node()).boxed())
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        let each = invariants::PerKey::new(Box::new(invariants::Counter::default()));
        vec![Box::new(each), Box::new(StatsChecker)]
    }
}

struct CounterGenerator {
    increment: Name,
}

impl Generator for CounterGenerator {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        ctx.invoke_with(|ctx| {
            let counter = ctx.rng.random_range(0..COUNTERS);
            if ctx.rng.random_range(0..READ_ONE_IN) == 0 {
                return read(counter);
            }
            let step = ctx.rng.random_range(1..=MAX_INCREMENT);
            Op { f: self.increment.clone(), value: Value::pair(name(counter), step) }
        })
    }
}
