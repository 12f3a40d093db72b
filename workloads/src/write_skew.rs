//! The `write-skew` workload, which separates serializability from snapshot isolation.
//!
//! Two transactions read the same pair of new keys, and each writes one of them. With `predicates`, two
//! conditional inserts compete instead, as in Jepsen's `tests/adya`.

use checkers::invariants::AdyaG2;
use checkers::{CheckResult, Checker, History, StatsChecker, Value};
use rand::Rng;

use crate::adapted::{Adapted, Adapter};
use crate::client::Op;
use crate::common::{no_option, switch};
use crate::generator::{Generator, from_fn};
use crate::isolation::{self, Isolation};
use crate::needs::Needs;
use crate::rw_register::{self, Keys, read, txn, write};
use crate::workload::{Capability, Setting, Workload, WorkloadOptions};

#[derive(Debug, Default)]
pub(crate) struct WriteSkew {
    predicates: bool,
    isolation: Isolation,
    keys: Keys,
}

impl Workload for WriteSkew {
    fn name(&self) -> &'static str {
        "write-skew"
    }

    fn summary(&self) -> &'static str {
        "runs pairs of transactions that each read what the other writes; checks that one sees the other"
    }

    fn requires(&self) -> &'static [Capability] {
        if self.predicates { &[Capability::ConditionalInserts] } else { &[Capability::RegisterTransactions] }
    }

    fn needs(&self) -> Needs {
        Needs::TRANSACTIONS
    }

    fn settings(&self) -> &'static [Setting] {
        &[
            Setting {
                name: "predicates",
                summary: "whether clients insert a row if a query finds none: true or false (default)",
            },
            isolation::SETTING,
        ]
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        match name {
            "predicates" => self.predicates = switch(name, value)?,
            "isolation" => self.isolation = Isolation::parse(value)?,
            _ => return Err(no_option(self, name)),
        }
        Ok(())
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        let (keys, predicates) = (self.keys.restart(), self.predicates);
        Box::new(from_fn(move |ctx| {
            let key = keys.fresh(1).start;
            let first = key - key % 2;
            if !predicates {
                return txn([read(first), read(first + 1), write(key, 1)]);
            }
            // Clients take turns. If all inserts came in pairs, the same clients would always fail.
            if key == first && ctx.rng.random_ratio(1, 8) {
                keys.fresh(1);
            }
            let ids = if key == first { Value::pair(key, ()) } else { Value::pair((), key) };
            Op::new("insert", Value::pair(key / 2, ids))
        }))
    }

    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        (!self.predicates).then(|| self.keys.final_reads(2, options))
    }

    fn remaining_reads(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        (!self.predicates).then(|| self.keys.remaining_reads(2, options))
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        let mut checkers = match self.predicates {
            true => vec![Adapted::boxed(Inserts(self.isolation.clone()))],
            false => rw_register::checkers(&self.isolation),
        };
        checkers.push(Box::new(StatsChecker));
        checkers
    }
}

struct Inserts(Isolation);

impl Adapter for Inserts {
    fn inner(&self) -> &dyn Checker {
        &AdyaG2
    }

    fn revise(&self, _history: &History, result: CheckResult) -> CheckResult {
        if self.0.forbids("G2") { result } else { self.0.allow(&["g2"], result) }
    }
}
