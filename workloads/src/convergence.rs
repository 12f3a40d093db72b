//! The `convergence` workload, which tests eventual consistency.
//!
//! `write` takes `[key, v]` with a unique value, and `read` takes `[key, null]`. After the faults and a
//! period without writes, one client per node reads every key with `final-read`. Only the final reads
//! are checked.

use std::time::Duration;

use checkers::invariants;
use checkers::stats::StatsChecker;
use checkers::{Budget, CheckResult, Checker, History, Name, OpStatus, Value, ValueRef};
use rand::Rng;

use crate::client::Op;
use crate::generator::{Context, Generator, GeneratorExt, Next, each_thread, from_fn_while, sleep};
use crate::workload::{Capability, Setting, Workload, WorkloadOptions};

const REGISTERS: u32 = 50;
/// One in this many operations is a read.
const READ_ONE_IN: u32 = 4;
/// A thread abandons its final reads after this many consecutive failures.
const FINAL_READ_TRIES: u32 = 20;

/// The `convergence` workload.
#[derive(Debug)]
pub struct Convergence {
    /// The wait between the last write and the first final read.
    settle: Duration,
    deletes: bool,
}

impl Default for Convergence {
    fn default() -> Self {
        Convergence { settle: Duration::from_secs(10), deletes: false }
    }
}

const SETTINGS: &[Setting] = &[
    Setting { name: "settle", summary: "seconds to wait before the final reads (default: 10, maximum: 20)" },
    Setting {
        name: "deletes",
        summary: "whether half of the writes store null, which deletes: true or false (default)",
    },
];

fn name(register: u32) -> String {
    format!("v{register}")
}

fn read(f: &str, register: u32) -> Op {
    Op::new(f, Value::pair(name(register), Value::Nil))
}

impl Workload for Convergence {
    fn name(&self) -> &'static str {
        "convergence"
    }

    fn summary(&self) -> &'static str {
        "writes registers on all nodes; checks that the replicas agree at the end"
    }

    fn requires(&self) -> &'static [Capability] {
        &[Capability::Registers, Capability::ReplicaReads]
    }

    fn settings(&self) -> &'static [Setting] {
        SETTINGS
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        if name == "deletes" {
            return crate::common::switch(name, value).map(|deletes| self.deletes = deletes);
        }
        if name != "settle" {
            return Err(format!("the workload `convergence` has no option `{name}`"));
        }
        self.settle = crate::common::settle_time(value)?;
        Ok(())
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        Box::new(ConvergenceGenerator { write: Name::from("write"), written: 0, deletes: self.deletes })
    }

    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        let reads = each_thread(|_| {
            let mut registers = 0..REGISTERS;
            from_fn_while(move |_| registers.next().map(|register| read("final-read", register)))
                .until_failing(FINAL_READ_TRIES)
        });
        Some(sleep(self.settle).then(reads.on_threads(options.one_thread_per_node())).boxed())
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        let each = invariants::PerKeyChecker::new(Box::new(invariants::Convergence {
            finals_only: true,
            ..invariants::Convergence::default()
        }));
        let mut checkers: Vec<Box<dyn Checker>> = vec![Box::new(each), Box::new(StatsChecker)];
        checkers.extend(self.deletes.then(|| Box::new(SomeDelete) as _));
        checkers
    }

    fn checkers_of_others(&self) -> Vec<Box<dyn Checker>> {
        let each = invariants::PerKeyChecker::new(Box::new(invariants::Convergence::default()));
        vec![Box::new(each), Box::new(StatsChecker)]
    }
}

/// Keeps a store that refuses every delete, or forgets every write, from passing a test of deletes. Any delete
/// may win, so no single key shows the latter.
struct SomeDelete;

impl Checker for SomeDelete {
    fn name(&self) -> &str {
        "deletes"
    }

    fn check(&self, history: &History, _budget: &Budget<'_>) -> CheckResult {
        let succeeded = |f: &'static str| {
            history.operations().filter(move |it| it.invocation.f == f && it.status() == OpStatus::Ok)
        };
        let is_absent = |pair: ValueRef<'_>| pair.as_pair().is_some_and(|(_, value)| value.is_nil());
        let reason = if !succeeded("write").any(|it| is_absent(it.invocation.value)) {
            "no delete succeeded; if the store has none, use --opt deletes=false"
        } else if succeeded("final-read").filter_map(|it| it.completion).all(|(_, it)| is_absent(it.value)) {
            "no final read returned a value, so every write may be lost; --opt deletes=false can prove that"
        } else {
            return CheckResult::valid("counting");
        };
        CheckResult::unknown("counting", reason)
    }
}

struct ConvergenceGenerator {
    write: Name,
    /// The last value written. Values are unique.
    written: i64,
    deletes: bool,
}

impl Generator for ConvergenceGenerator {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        ctx.invoke_with(|ctx| {
            // Each key gets a value first. One that was only deleted would have nothing to converge on.
            if self.deletes && self.written < i64::from(REGISTERS) {
                self.written += 1;
                return Op {
                    f: self.write.clone(),
                    value: Value::pair(name(self.written as u32 - 1), self.written),
                };
            }
            let register = ctx.rng.random_range(0..REGISTERS);
            if ctx.rng.random_range(0..READ_ONE_IN) == 0 {
                return read("read", register);
            }
            if self.deletes && ctx.rng.random() {
                return Op { f: self.write.clone(), value: Value::pair(name(register), Value::Nil) };
            }
            self.written += 1;
            Op { f: self.write.clone(), value: Value::pair(name(register), self.written) }
        })
    }
}
