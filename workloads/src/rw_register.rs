//! The `rw-register` workload, which tests the isolation of transactions on registers.
//!
//! Based on Elle's `rw-register`. The only operation is `txn`, with the steps `["r", key, null]` and
//! `["w", key, value]`. Keys are integers, and each value is written to a key at most once.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

use checkers::transactions::history::Holds;
use checkers::transactions::{self, Level};
use checkers::{Checker, StatsChecker, Value};
use rand::Rng;

use crate::checks::Decided;
use crate::client::Op;
use crate::common::{FINAL_READ_TRIES, no_option, number, once_each};
use crate::generator::{Generator, GeneratorExt, each_thread, from_fn, from_fn_while};
use crate::isolation::{self, Isolation};
use crate::needs::Needs;
use crate::workload::{Capability, Setting, Workload, WorkloadOptions};

/// The most groups of keys that the final phase reads at each node.
const FINAL_READS: i64 = 40;

pub(crate) fn read(key: i64) -> Value {
    Value::list(["r".into(), key.into(), Value::Nil])
}

pub(crate) fn write(key: i64, value: i64) -> Value {
    Value::list(["w".into(), key.into(), value.into()])
}

pub(crate) fn txn(steps: impl IntoIterator<Item = Value>) -> Op {
    Op::new("txn", Value::list(steps))
}

/// Hands out the keys of the main phase, and remembers them for the final phase.
#[derive(Clone, Debug, Default)]
pub(crate) struct Keys(Arc<AtomicI64>);

impl Keys {
    pub(crate) fn restart(&self) -> Self {
        self.0.store(0, Relaxed);
        self.clone()
    }

    pub(crate) fn fresh(&self, count: i64) -> Range<i64> {
        let first = self.0.fetch_add(count, Relaxed);
        first..first + count
    }

    /// One client per node reads groups of `size` keys, spread evenly from the newest to the oldest.
    pub(crate) fn final_reads(&self, size: i64, options: &WorkloadOptions) -> Box<dyn Generator> {
        let used = self.clone();
        let reads = each_thread(move |_| {
            let count = used.0.load(Relaxed) / size;
            let mut groups = (0..count).rev().step_by((count / FINAL_READS + 1) as usize);
            from_fn_while(move |_| {
                groups.next().map(|group| txn((group * size..(group + 1) * size).map(read)))
            })
            .until_failing(FINAL_READ_TRIES)
        });
        reads.on_threads(options.one_thread_per_node()).boxed()
    }

    /// Reads the other groups once.
    pub(crate) fn remaining_reads(&self, size: i64, options: &WorkloadOptions) -> Box<dyn Generator> {
        let used = self.clone();
        once_each(options, move || {
            let count = used.0.load(Relaxed) / size;
            let others = (0..count).filter(|group| (count - 1 - group) % (count / FINAL_READS + 1) != 0);
            others.map(|group| txn((group * size..(group + 1) * size).map(read))).collect()
        })
    }
}

/// Returns checkers that assume nothing about the order of the writes to a key.
pub(crate) fn checkers(isolation: &Isolation) -> Vec<Box<dyn Checker>> {
    isolation.checkers(Holds::Registers, |promise| {
        Box::new(transactions::RwRegister { promise, ..Default::default() })
    })
}

#[derive(Debug)]
pub(crate) struct RwRegister {
    active_keys: i64,
    max_steps: i64,
    writes_per_key: i64,
    isolation: Isolation,
    keys: Keys,
    follows_maelstrom: bool,
}

impl Default for RwRegister {
    fn default() -> Self {
        let (isolation, keys) = Default::default();
        RwRegister {
            active_keys: 4,
            max_steps: 4,
            writes_per_key: 16,
            isolation,
            keys,
            follows_maelstrom: false,
        }
    }
}

impl RwRegister {
    fn decided(&self, mut inference: transactions::RwRegister) -> Box<dyn Checker> {
        // Maelstrom orders a write after the read before it at every level.
        inference.wfr_keys |= self.follows_maelstrom;
        // The decision procedure rejects `internal` at every level, and Elle's table does not.
        if self.follows_maelstrom && !self.isolation.forbids("internal") {
            return Box::new(inference);
        }
        let levels = inference.promise.models.iter().filter_map(|model| Level::by_name(model.name()));
        let levels = levels.map(|level| transactions::Isolation::new(level, Holds::Registers)).collect();
        Box::new(Decided { inference: Box::new(inference), levels })
    }
}

impl Workload for RwRegister {
    fn name(&self) -> &'static str {
        "rw-register"
    }

    fn summary(&self) -> &'static str {
        "runs transactions that read and write registers; checks their isolation"
    }

    fn requires(&self) -> &'static [Capability] {
        &[Capability::RegisterTransactions]
    }

    fn needs(&self) -> Needs {
        Needs::TRANSACTIONS
    }

    fn settings(&self) -> &'static [Setting] {
        &[
            Setting { name: "keys", summary: "number of keys in use at once (default: 4)" },
            Setting { name: "max-steps", summary: "most steps in a transaction (default: 4)" },
            Setting { name: "writes-per-key", summary: "writes after which a key is retired (default: 16)" },
            isolation::SETTING,
            Setting {
                name: "weak-levels",
                summary: "meaning of the levels below read-atomic: standard (default), or maelstrom, in which a \
                 transaction may miss its own write",
            },
        ]
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        match name {
            "keys" => self.active_keys = number(name, value, 1..=10_000)?,
            "max-steps" => self.max_steps = number(name, value, 1..=100)?,
            "writes-per-key" => self.writes_per_key = number(name, value, 1..=10_000)?,
            "isolation" => self.isolation = Isolation::parse(value)?,
            "weak-levels" if ["standard", "maelstrom"].contains(&value) => {
                self.follows_maelstrom = value == "maelstrom";
            }
            "weak-levels" => return Err(format!("{name}={value}: expected standard or maelstrom")),
            _ => return Err(no_option(self, name)),
        }
        Ok(())
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        let (keys, max_steps, writes_per_key) = (self.keys.restart(), self.max_steps, self.writes_per_key);
        // Each active key with its last value.
        let mut active: Vec<(i64, i64)> = keys.fresh(self.active_keys).map(|key| (key, 0)).collect();
        Box::new(from_fn(move |ctx| {
            let steps = ctx.rng.random_range(1..=max_steps);
            txn((0..steps).map(|_| {
                let at = ctx.rng.random_range(0..active.len());
                let (key, last) = &mut active[at];
                if *last == writes_per_key {
                    (*key, *last) = (keys.fresh(1).start, 0);
                }
                if ctx.rng.random_bool(0.5) {
                    return read(*key);
                }
                *last += 1;
                write(*key, *last)
            }))
        }))
    }

    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        Some(self.keys.final_reads(1, options))
    }

    fn remaining_reads(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        Some(self.keys.remaining_reads(1, options))
    }

    /// Reads reveal little about the order of writes, so this adds each order that the level implies.
    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        let mut checkers = self.isolation.checkers(Holds::Registers, |promise| {
            self.decided(transactions::RwRegister {
                promise,
                wfr_keys: self.isolation.forbids("G1c"),
                sequential_keys: self.isolation.forbids("G-single-item-process"),
                linearizable_keys: self.isolation.has_fresh_reads(),
                ..Default::default()
            })
        });
        checkers.push(Box::new(StatsChecker));
        checkers
    }

    fn checkers_of_others(&self) -> Vec<Box<dyn Checker>> {
        let inference = |promise| self.decided(transactions::RwRegister { promise, ..Default::default() });
        self.isolation.checkers(Holds::Registers, inference)
    }
}
