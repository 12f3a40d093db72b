//! The `atomic-commit` workload, which tests a commit protocol.
//!
//! `commit` takes a unique integer and runs a transaction in which every node takes part. `outcome` takes such an
//! integer, or `null` for all, and returns what the client's own node knows, as a list of
//! `{"txn": id, "outcome": state}`. The state is `committed`, `aborted`, or another word while it is undecided.

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use checkers::evidence::Finding;
use checkers::invariants;
use checkers::{Budget, CheckResult, Checker, Evidence, History, OpStatus, StatsChecker, Value, ValueRef};
use rand::Rng;

use crate::client::Op;
use crate::common::{SETTLE, no_option, read_at_each_node, settle_time};
use crate::generator::{Generator, GeneratorExt, from_fn, sleep};
use crate::operation::Operation;
use crate::workload::{Setting, Workload, WorkloadOptions};

const ALGORITHM: &str = "final outcomes";
const NO_FINALS: &str = "no node listed its outcomes at the end";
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
        vec![
            Box::new(invariants::AtomicCommit),
            Box::new(Termination { is_run: true }),
            Box::new(StatsChecker),
        ]
    }

    fn checkers_of_others(&self) -> Vec<Box<dyn Checker>> {
        vec![Box::new(invariants::AtomicCommit), Box::new(Termination { is_run: false })]
    }
}

/// After recovery, every transaction is decided, and every committed one is known at every node.
struct Termination {
    /// Whether the history must end with the outcomes of every node.
    is_run: bool,
}

impl Checker for Termination {
    fn name(&self) -> &str {
        "commit-termination"
    }

    fn needs_the_end(&self) -> bool {
        true
    }

    fn check(&self, history: &History, _budget: &Budget<'_>) -> CheckResult {
        let succeeded = |f: &'static str| {
            history.operations().filter(move |it| it.invocation.f == f && it.status() == OpStatus::Ok)
        };
        let commits = || history.operations().filter(|it| it.invocation.f == "commit");
        let last_commit = commits().map(|it| it.ret().unwrap_or(it.call)).max().unwrap_or(0);
        // The last listing of each node, or of each process if the history names no nodes.
        let mut finals = BTreeMap::new();
        for read in succeeded("outcome").filter(|it| it.invocation.value.is_nil() && it.call >= last_commit) {
            // Another tool may leave the request empty when it asks about one transaction.
            let is_listing = |answer: ValueRef<'_>| self.is_run || answer.as_list().is_some();
            let Some((_, answer)) = read.completion.filter(|(_, it)| is_listing(it.value)) else { continue };
            let reports = match invariants::AtomicCommit::reports(history, &read) {
                Ok(reports) => reports,
                Err(error) => return CheckResult::unknown(ALGORITHM, error.to_string()),
            };
            let node = answer.node.or(read.invocation.node).map(|node| node.as_str());
            finals.insert(node.ok_or(read.process()), (read.call, reports));
        }
        if finals.is_empty() && !self.is_run {
            let warning = format!("stuck and lost transactions were not checked, because {NO_FINALS}");
            return CheckResult::valid(ALGORITHM).with("warning", warning);
        }
        let requested = invariants::AtomicCommit::requested;
        let mut committed: Vec<(ValueRef<'_>, usize)> =
            succeeded("commit").map(|it| (requested(it.invocation.value), it.call)).collect();
        for (call, reports) in finals.values() {
            committed
                .extend(reports.iter().filter(|it| it.committed == Some(true)).map(|it| (it.txn, *call)));
        }
        let begun: HashSet<ValueRef<'_>> = commits().map(|it| requested(it.invocation.value)).collect();
        let mut evidence = Vec::new();
        for (node, (read, reports)) in &finals {
            let node = node.unwrap_or("a node");
            // The system of another tool may have had transactions before the history began.
            let is_invented =
                |txn, committed| self.is_run && committed == Some(true) && !begun.contains(&txn);
            if let Some(report) = reports.iter().find(|it| is_invented(it.txn, it.committed)) {
                let sentence =
                    format!("{node} has committed transaction {}, which no client began", report.txn);
                evidence.push(Finding::new(history, "unwritten-value", sentence, &[*read]));
            }
            if let Some(report) = reports.iter().find(|it| it.committed.is_none()) {
                let (txn, outcome) = (report.txn, report.outcome);
                let sentence = format!("transaction {txn} is still {outcome} at {node} after the recovery");
                evidence.push(Finding::new(history, "stuck-transaction", sentence, &[*read]));
            }
            let known: HashSet<ValueRef<'_>> = reports.iter().map(|report| report.txn).collect();
            if let Some((txn, call)) = committed.iter().find(|(txn, _)| !known.contains(txn)) {
                let sentence = format!("transaction {txn} was committed, but {node} has no record of it");
                evidence.push(Finding::new(history, "lost", sentence, &[*call, *read]));
            }
        }
        if !evidence.is_empty() {
            return CheckResult::invalid(ALGORITHM, evidence.into_iter().map(Evidence::Finding).collect());
        }
        let asked = history.operations().filter(|it| it.invocation.f == "outcome");
        let mut nodes = asked.filter_map(|it| it.completion?.1.node).map(|node| node.as_str());
        match nodes.find(|node| !finals.contains_key(&Ok(*node))) {
            Some(node) => {
                CheckResult::unknown(ALGORITHM, format!("{node} did not list its outcomes at the end"))
            }
            None if finals.is_empty() => CheckResult::unknown(ALGORITHM, NO_FINALS),
            None => CheckResult::valid(ALGORITHM),
        }
    }
}

#[cfg(test)]
mod tests {
    use checkers::{Recorder, Verdict};

    use super::*;

    #[test]
    fn an_undecided_or_forgotten_transaction_is_invalid() {
        for (outcomes, expected) in [
            (r#"[{"txn":1,"outcome":"committed"}]"#, Verdict::Valid),
            (r#"[{"txn":1,"outcome":"prepared"}]"#, Verdict::Invalid),
            (r#"{"txn":1,"outcome":"commit"}"#, Verdict::Valid),
            ("[]", Verdict::Invalid),
        ] {
            let recorder = Recorder::new();
            recorder.client().invoke("outcome", ()).ok(Value::from(Vec::<Value>::new()));
            recorder.client().invoke("commit", 1).ok(1);
            recorder.client().invoke("outcome", ()).ok(serde_json::from_str::<Value>(outcomes).unwrap());
            assert_eq!(
                Termination { is_run: true }.check(&recorder.history().unwrap(), &Budget::default()).verdict,
                expected,
                "{outcomes}"
            );
        }
    }
}
