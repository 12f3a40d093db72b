//! The `monotonic` workload, which compares the order of transactions with their timestamps.
//!
//! Based on Jepsen's test of CockroachDB. `add` inserts a row with the largest value plus one, and the
//! final `read` returns all rows.

use checkers::{CheckResult, Checker, History, StatsChecker, Value, invariants};

use crate::adapted::{Adapted, Adapter};
use crate::client::Op;
use crate::common::{no_option, read_at_each_node};
use crate::generator::{Generator, repeat};
use crate::isolation::{self, Isolation};
use crate::workload::{Capability, Setting, Workload, WorkloadOptions};

#[derive(Debug, Default)]
pub(crate) struct Monotonic {
    isolation: Isolation,
}

impl Workload for Monotonic {
    fn name(&self) -> &'static str {
        "monotonic"
    }

    fn summary(&self) -> &'static str {
        "inserts rows with the largest value plus one; checks that values increase in commit order"
    }

    fn requires(&self) -> &'static [Capability] {
        &[Capability::Rows]
    }

    fn settings(&self) -> &'static [Setting] {
        &[isolation::SETTING]
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        if name != "isolation" {
            return Err(no_option(self, name));
        }
        self.isolation = Isolation::parse(value)?;
        Ok(())
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        Box::new(repeat(Op::new("add", Value::Nil)))
    }

    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        Some(read_at_each_node(Op::new("read", "rows"), options))
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        vec![Adapted::boxed(Rows(self.isolation.clone())), Box::new(StatsChecker)]
    }

    fn checkers_of_others(&self) -> Vec<Box<dyn Checker>> {
        vec![Adapted::with_state(Rows(self.isolation.clone()))]
    }
}

struct Rows(Isolation);

impl Adapter for Rows {
    fn inner(&self) -> &dyn Checker {
        &invariants::Monotonic { global: true }
    }

    fn revise(&self, _history: &History, result: CheckResult) -> CheckResult {
        // Two adds that find the same maximum are a write skew on a predicate.
        if self.0.forbids("G2") { result } else { self.0.allow(&["duplicated", "value-order"], result) }
    }
}
