//! The `long-fork` workload, which detects readers that disagree about the order of writes.
//!
//! Based on Jepsen's `tests/long-fork`. A `txn` either writes one key, which no other writes, or reads
//! all keys of a group.

use std::collections::HashMap;

use checkers::{Checker, StatsChecker, invariants};
use rand::Rng;

use crate::common::{no_option, number};
use crate::generator::{Generator, from_fn};
use crate::isolation::{self, Isolation};
use crate::needs::Needs;
use crate::rw_register::{self, Keys, read, txn, write};
use crate::workload::{Capability, Setting, Workload, WorkloadOptions};

const GROUP_SIZE: i64 = 3;
/// Reads choose among this many of the newest groups, whose writes may still be replicating.
const RECENT_GROUPS: i64 = 3;

#[derive(Debug, Default)]
pub(crate) struct LongFork {
    /// `None` if the option was not set, which allows any size in a history of another tool.
    group_size: Option<i64>,
    isolation: Isolation,
    keys: Keys,
}

impl LongFork {
    /// Returns the checker for long forks, unless the level allows them.
    fn forks(&self) -> Option<Box<dyn Checker>> {
        let checker = invariants::LongFork { group_size: self.group_size.map(|size| size as usize) };
        let is_forbidden = self.isolation.forbids("G-nonadjacent-item") || self.isolation.implies("prefix");
        is_forbidden.then(|| Box::new(checker) as Box<dyn Checker>)
    }
}

impl Workload for LongFork {
    fn name(&self) -> &'static str {
        "long-fork"
    }

    fn summary(&self) -> &'static str {
        "writes single keys and reads groups of them; checks that all reads see one order of writes"
    }

    fn requires(&self) -> &'static [Capability] {
        &[Capability::RegisterTransactions]
    }

    fn needs(&self) -> Needs {
        Needs::TRANSACTIONS
    }

    fn settings(&self) -> &'static [Setting] {
        &[
            Setting { name: "group-size", summary: "number of keys in a read (default: 3)" },
            isolation::SETTING,
        ]
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        match name {
            "group-size" => self.group_size = Some(number(name, value, 2..=100)?),
            "isolation" => self.isolation = Isolation::parse(value)?,
            _ => return Err(no_option(self, name)),
        }
        Ok(())
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        let (keys, size) = (self.keys.restart(), self.group_size.unwrap_or(GROUP_SIZE));
        let (mut unwritten, mut last_write) = (keys.fresh(size), HashMap::<_, i64>::new());
        Box::new(from_fn(move |ctx| {
            let thread = ctx.free.first().copied();
            // A writer reads next, because its node is the most likely to have only that write.
            let group = match last_write.remove(&thread) {
                Some(key) => key / size,
                None if ctx.rng.random_bool(0.5) => {
                    (unwritten.end / size - ctx.rng.random_range(1..=RECENT_GROUPS)).max(0)
                }
                None => {
                    if unwritten.is_empty() {
                        unwritten = keys.fresh(size);
                    }
                    let key = unwritten.next().unwrap_or_default();
                    last_write.insert(thread, key);
                    return txn([write(key, 1)]);
                }
            };
            let first = ctx.rng.random_range(0..size);
            txn((0..size).map(|at| read(group * size + (first + at) % size)))
        }))
    }

    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        Some(self.keys.final_reads(self.group_size.unwrap_or(GROUP_SIZE), options))
    }

    fn remaining_reads(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        Some(self.keys.remaining_reads(self.group_size.unwrap_or(GROUP_SIZE), options))
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        let transactions = rw_register::checkers(&self.isolation);
        self.forks().into_iter().chain(transactions).chain([Box::new(StatsChecker) as _]).collect()
    }

    fn checkers_of_others(&self) -> Vec<Box<dyn Checker>> {
        self.forks().map_or_else(|| rw_register::checkers(&self.isolation), |forks| vec![forks])
    }
}
