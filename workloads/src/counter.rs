//! The `counter` workload, which detects lost and duplicated increments.
//!
//! Based on Jepsen's `counter`. `increment` takes `[key, n]`. `read` takes `[key, null]` and returns
//! `[key, sum]`, where the sum is null if the counter was never incremented.

use std::time::Duration;

use checkers::internal::FinalCounter;
use checkers::invariants;
use checkers::stats::StatsChecker;
use checkers::{Checker, Name, Value};
use rand::Rng;

use crate::client::Op;
use crate::common::{SETTLE, after, lagging, no_option, settle_time};
use crate::generator::{Context, Generator, GeneratorExt, Next, each_thread, from_fn_while};
use crate::workload::{Capability, Setting, Workload, WorkloadOptions};

/// Using several counters exposes increments that are applied to the wrong one.
const COUNTERS: u32 = 4;
/// Increments vary in size, so that a sum hints at which ones are missing.
const MAX_INCREMENT: i64 = 5;
/// One in this many operations is a read.
const READ_ONE_IN: u32 = 4;
/// A thread abandons its final reads after this many consecutive failures.
const FINAL_READ_TRIES: u32 = 10;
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

fn bounds() -> Box<dyn Checker> {
    Box::new(invariants::PerKeyChecker::new(Box::new(invariants::CounterBounds::default())))
}

impl Workload for Counter {
    fn name(&self) -> &'static str {
        "counter"
    }

    fn summary(&self) -> &'static str {
        "increments and reads counters; checks that each increment applies exactly once"
    }

    fn requires(&self) -> &'static [Capability] {
        &[Capability::Counters]
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        Box::new(CounterGenerator { increment: Name::from("increment"), reads: true })
    }

    /// One client per node reads every counter.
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
        vec![bounds(), Box::new(StatsChecker)]
    }
}

/// [`Counter`] with options. That type is exported without fields.
#[derive(Debug, Default)]
pub(crate) struct ConfigurableCounter {
    settle: Option<Duration>,
}

impl Workload for ConfigurableCounter {
    fn name(&self) -> &'static str {
        Counter.name()
    }

    fn summary(&self) -> &'static str {
        Counter.summary()
    }

    fn requires(&self) -> &'static [Capability] {
        Counter.requires()
    }

    fn settings(&self) -> &'static [Setting] {
        &[Setting {
            name: SETTLE,
            summary: "read only at the end, this many seconds after the last increment, as for replicas that lag",
        }]
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        if name != SETTLE {
            return Err(no_option(self, name));
        }
        self.settle = Some(settle_time(value)?);
        Ok(())
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        Box::new(CounterGenerator { increment: Name::from("increment"), reads: self.settle.is_none() })
    }

    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        Some(after(self.settle, Counter.final_generator(options)?))
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        vec![lagging(self.settle, bounds()), Box::new(StatsChecker)]
    }

    /// Another tool may have read during its load, while the replicas lagged.
    fn checkers_of_others(&self) -> Vec<Box<dyn Checker>> {
        if self.settle.is_none() {
            return self.checkers();
        }
        vec![Box::new(invariants::PerKeyChecker::new(Box::<FinalCounter>::default())), Box::new(StatsChecker)]
    }
}

struct CounterGenerator {
    increment: Name,
    reads: bool,
}

impl Generator for CounterGenerator {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        ctx.invoke_with(|ctx| {
            let counter = ctx.rng.random_range(0..COUNTERS);
            if self.reads && ctx.rng.random_range(0..READ_ONE_IN) == 0 {
                return read(counter);
            }
            let step = ctx.rng.random_range(1..=MAX_INCREMENT);
            Op { f: self.increment.clone(), value: Value::pair(name(counter), step) }
        })
    }
}
