//! The `bank` workload, which detects read skew and lost updates.
//!
//! Based on Jepsen's `tests/bank`. `open` creates the accounts, `transfer` moves money between two of
//! them, and `read` returns all balances.

use std::collections::BTreeMap;

use checkers::internal::with_final_balances;
use checkers::{
    Budget, CheckResult, Checker, Event, EventType, History, StatsChecker, Value, Verdict, invariants,
};
use rand::Rng;

use crate::action::map;
use crate::adapted::{Adapted, Adapter, Editor};
use crate::client::Op;
use crate::common::{SETTLE, after, no_option, number, read_at_each_node, settle_time, switch};
use crate::generator::{Generator, GeneratorExt, from_fn, ops};
use crate::isolation::{self, Isolation};
use crate::needs::Needs;
use crate::workload::{Capability, Setting, Workload, WorkloadOptions};

const ACCOUNTS: i64 = 8;
const TOTAL: i64 = 100;
const MAX_TRANSFER: i64 = 5;
/// etcd allows 128 operations in a transaction.
const MAX_ACCOUNTS: i64 = 100;
/// Amounts fit into a 32-bit column.
const MAX_AMOUNT: i64 = 1_000_000_000;

/// An option is `None` if it was not set. The total of another tool's history is then inferred.
#[derive(Debug, Default)]
pub(crate) struct Bank {
    accounts: Option<i64>,
    total: Option<i64>,
    max_transfer: Option<i64>,
    negative_balances: bool,
    isolation: Isolation,
    settle: Option<std::time::Duration>,
}

fn account(number: i64) -> Value {
    format!("b{number}").into()
}

impl Bank {
    fn accounts(&self) -> i64 {
        self.accounts.unwrap_or(ACCOUNTS)
    }

    fn read(&self) -> Op {
        Op::new("read", map((0..self.accounts()).map(|number| (account(number), Value::Nil))))
    }

    fn checker(&self, default_total: Option<i64>) -> BankChecker {
        let inner =
            invariants::Bank { accounts: None, total: self.total, negative_balances: self.negative_balances };
        BankChecker { inner, default_total, isolation: self.isolation.clone() }
    }
}

impl Workload for Bank {
    fn name(&self) -> &'static str {
        "bank"
    }

    fn summary(&self) -> &'static str {
        "transfers money between accounts; checks the total of every read, and the final balances"
    }

    fn requires(&self) -> &'static [Capability] {
        &[Capability::Accounts]
    }

    fn needs(&self) -> Needs {
        Needs { setting: "accounts", ..Needs::TRANSACTIONS }
    }

    fn settings(&self) -> &'static [Setting] {
        &[
            Setting { name: "accounts", summary: "number of accounts, from 2 to 100 (default: 8)" },
            Setting { name: "total", summary: "sum of all balances (default: 100)" },
            Setting { name: "max-transfer", summary: "largest amount of a transfer (default: 5)" },
            Setting {
                name: "negative-balances",
                summary: "whether a transfer may overdraw an account: true or false (default)",
            },
            isolation::SETTING,
            Setting {
                name: SETTLE,
                summary: "read only at the end, this many seconds after the last transfer, as for sagas",
            },
        ]
    }

    fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        match name {
            "accounts" => self.accounts = Some(number(name, value, 2..=MAX_ACCOUNTS)?),
            "total" => self.total = Some(number(name, value, 0..=MAX_AMOUNT)?),
            "max-transfer" => self.max_transfer = Some(number(name, value, 1..=MAX_AMOUNT)?),
            "negative-balances" => self.negative_balances = switch(name, value)?,
            "isolation" => self.isolation = Isolation::parse(value)?,
            SETTLE => self.settle = Some(settle_time(value)?),
            _ => return Err(no_option(self, name)),
        }
        Ok(())
    }

    fn validate(&self, _concurrency: u32, _has_programs: bool) -> Result<(), String> {
        if self.total == Some(0) && !self.negative_balances {
            return Err(
                "total=0: no transfer could succeed; raise it, or set negative-balances=true".to_owned()
            );
        }
        Ok(())
    }

    /// The read gives the checker the initial balances.
    fn setup_generator(&self, _options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        let (count, total) = (self.accounts(), self.total.unwrap_or(TOTAL));
        let share = |number| (account(number), Value::Int(total / count + i64::from(number < total % count)));
        let open = ops([Op::new("open", map((0..count).map(share)))]);
        Some(open.then(ops([self.read()]).synchronize()).boxed())
    }

    fn generator(&self, _options: &WorkloadOptions) -> Box<dyn Generator> {
        let (read, count, overdraft) = (self.read(), self.accounts(), self.negative_balances);
        let max_transfer = self.max_transfer.unwrap_or(MAX_TRANSFER);
        let reads = self.settle.is_none();
        Box::new(from_fn(move |ctx| {
            if reads && ctx.rng.random_bool(0.5) {
                return read.clone();
            }
            let from = ctx.rng.random_range(0..count);
            let to = (from + ctx.rng.random_range(1..count)) % count;
            let amount = Value::Int(ctx.rng.random_range(1..=max_transfer));
            let fields = [("from", account(from)), ("to", account(to)), ("amount", amount)];
            Op::new(
                "transfer",
                map(fields.into_iter().chain(overdraft.then_some(("overdraft", Value::Bool(true))))),
            )
        }))
    }

    fn final_generator(&self, options: &WorkloadOptions) -> Option<Box<dyn Generator>> {
        Some(after(self.settle, read_at_each_node(self.read(), options)))
    }

    fn checkers(&self) -> Vec<Box<dyn Checker>> {
        let checker = Adapted::boxed(self.checker(Some(TOTAL)));
        vec![crate::common::lagging(self.settle, checker), Box::new(StatsChecker)]
    }

    fn checkers_of_others(&self) -> Vec<Box<dyn Checker>> {
        vec![Adapted::with_state(self.checker(None))]
    }
}

struct BankChecker {
    inner: invariants::Bank,
    /// The total if neither an option nor an `open` gives it.
    default_total: Option<i64>,
    isolation: Isolation,
}

impl BankChecker {
    /// Returns whether the level rules out both lost updates and reads of half a transfer.
    fn keeps_total(&self) -> bool {
        self.isolation.forbids("G-single-item") || self.isolation.implies("update-atomic")
    }
}

impl Adapter for BankChecker {
    fn inner(&self) -> &dyn Checker {
        &self.inner
    }

    /// Hides `open` by turning it into a `fail`. If the level allows stale reads, also hides those that
    /// a node answered from before `open`, provided that it showed the accounts later.
    fn editor<'a>(&'a self, history: &'a History) -> Option<Editor<'a>> {
        history.f_number("open")?;
        let mut last_complete = BTreeMap::new();
        if !self.isolation.has_fresh_reads() {
            for (position, event) in history.events().enumerate().filter(|(_, event)| event.f == "read") {
                if event.value.as_map().is_some_and(|mut all| all.all(|(_, balance)| !balance.is_nil())) {
                    last_complete.insert(event.node.cloned(), position);
                }
            }
        }
        let is_atomic = self.keeps_total() || self.isolation.implies("read-atomic");
        Some(Box::new(move |position, event: &mut Event| {
            let balances = event.value.as_map().unwrap_or_default();
            let missing = balances.iter().filter(|(_, balance)| balance.is_nil()).count();
            let is_early = event.f == *"read"
                && missing > 0
                && (missing == balances.len() || !is_atomic)
                && last_complete.get(&event.node).is_some_and(|last| position < *last);
            if event.event_type != EventType::Invoke && (event.f == *"open" || is_early) {
                event.event_type = EventType::Fail;
            }
        }))
    }

    fn check(&self, edited: &History, budget: &Budget<'_>) -> CheckResult {
        let opened = || {
            let mut opens = edited.operations().filter(|operation| operation.invocation.f == "open");
            let request = opens.next()?.invocation.value;
            // A repeated `open` changes nothing, but different ones may each create some of the accounts.
            let mut balances =
                request.as_map().filter(|_| opens.all(|open| open.invocation.value == request))?;
            balances.try_fold(0_i64, |sum, (_, balance)| sum.checked_add(balance.as_int()?))
        };
        let total = self.inner.total.or_else(opened).or(self.default_total);
        invariants::Bank { total, ..self.inner.clone() }.check(edited, budget)
    }

    fn revise(&self, history: &History, result: CheckResult) -> CheckResult {
        let mut allowed = Vec::new();
        if !self.keeps_total() {
            allowed.extend(["wrong-total", "negative-value"]);
        }
        if !self.isolation.forbids("G1a") {
            allowed.push("unexplained-balance");
        }
        let result = self.isolation.allow(&allowed, result);
        // A lost update can explain any balance.
        let applies = self.keeps_total() && result.verdict != Verdict::Invalid;
        // Only the workload's own generators have a default total.
        let has_final_phase = self.default_total.is_some();
        if applies { with_final_balances(history, result, has_final_phase) } else { result }
    }
}
