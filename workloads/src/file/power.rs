//! Tries a workload file on the reference stores. It must accept the correct one, and reject a broken one.

use std::collections::BTreeSet;
use std::sync::Arc;

use checkers::internal::{Subject, cold};
use checkers::{Checker, Value};

use super::check::{Check, Origin};
use super::compile::Compiled;
use super::field::Parsed;
use super::generate::Run;
use super::step::Phase;
use crate::reference::dry_run::{self, DryRun, OPERATIONS, Phases};
use crate::reference::{Behavior, Detection, is_read};
use crate::{Capability, Op};

/// The length of the load before a file is refused. Reads of many keys may need that long to meet a write.
const LONG_LOAD: u64 = 10_000;

impl Compiled {
    /// Returns whether the reference store performs each operation as the checkers understand it.
    fn suits_reference_store(&self) -> bool {
        self.generator.is_none() && self.require(Capability::ALL, true).is_ok()
    }

    fn on_store(self: &Arc<Self>, behavior: Behavior, concurrency: u32, operations: u64) -> DryRun {
        let (run, options) = (Run::dry(Arc::clone(self)), dry_run::options(concurrency));
        let [setup, load, finals] = Phase::ALL.map(|phase| run.generator(phase, &options));
        let ran = Phases { name: "", setup, load, finals }.run(behavior, &options, operations);
        DryRun { is_complete: ran.is_complete && !run.is_cut_short(), ..ran }
    }

    fn checkers(&self) -> Parsed<Vec<Box<dyn Checker>>> {
        Ok(self.checks(Origin::Run)?.into_iter().map(Check::into_checker).collect())
    }

    /// Returns `None` if the file has operations or programs that the reference store cannot judge.
    pub(super) fn detections(self: &Arc<Self>, concurrency: u32) -> Option<Vec<Detection>> {
        let checkers = self.checkers().ok()?;
        (self.suits_reference_store() && self.checker_programs.is_empty()).then_some(())?;
        dry_run::try_all(|behavior| rejects(&checkers, &self.on_store(behavior, concurrency, OPERATIONS)))
    }

    pub(super) fn verify_on_reference_stores(
        self: &Arc<Self>,
        concurrency: u32,
        has_programs: bool,
    ) -> Parsed<()> {
        // A file without operations of its own is a built-in workload, which the tests hold against these stores.
        if self.samples.is_empty() || !self.suits_reference_store() {
            return Ok(());
        }
        let correct = self.on_store(Behavior::Correct, concurrency, OPERATIONS);
        for check in self.checks(Origin::Run)? {
            // The user's own system may start with accounts or counters, and its leases differ from the store's.
            let has_state = has_programs && correct.history.f_number("open").is_none();
            let may_differ = match check.facts.subject {
                Subject::Holders | Subject::Progress => true,
                Subject::Totals => has_state,
                _ => false,
            };
            let (at, checker) = (check.at.clone(), check.into_checker());
            match correct.violation(checker.as_ref()) {
                Some(result) if !may_differ && (correct.is_complete || !checker.needs_the_end()) => {
                    return Err(at.error(format!(
                        "`{}` would reject a correct system; make its options and the operations agree. In a dry \
                         run: {}",
                        checker.name(),
                        result.reason
                    )));
                }
                Some(_) => return Ok(()),
                None => {}
            }
        }
        // These judge whether a lock becomes free again, or only measure, and no broken store concerns them.
        let is_exempt = |check: &Check| matches!(check.facts.subject, Subject::Progress | Subject::Lag);
        if !self.checker_programs.is_empty() || self.checks(Origin::Run)?.iter().any(is_exempt) {
            return Ok(());
        }
        self.verify_power(concurrency)
    }

    fn verify_power(self: &Arc<Self>, concurrency: u32) -> Parsed<()> {
        let checkers = self.checkers()?;
        // Any read can reveal an invented value, without telling what became of the load's changes.
        let mut broken = dry_run::broken().filter(|behavior| *behavior != Behavior::InventsValues);
        if broken.any(|behavior| rejects(&checkers, &self.on_store(behavior, concurrency, OPERATIONS))) {
            return Ok(());
        }
        let long = self.on_store(Behavior::ForgetsWrites, concurrency, LONG_LOAD);
        let sent = long
            .history
            .operations()
            .map(|it| Op::new(it.invocation.f.clone(), it.invocation.value.to_value()));
        let sent: Vec<Op> = sent.collect();
        let has_all_steps = self.samples.iter().all(|sample| sent.iter().any(|op| op.f == sample.op.f));
        if !long.is_complete || !has_all_steps || rejects(&checkers, &long) {
            return Ok(());
        }
        Err(self.location("load").error(format!(
            "this workload detects no broken store, not even one that forgets every write; {}",
            likely_cause(&sent)
        )))
    }
}

fn rejects(checkers: &[Box<dyn Checker>], run: &DryRun) -> bool {
    checkers.iter().any(|checker| run.violation(checker.as_ref()).is_some())
}

/// Returns the keys that an operation names, each with whether it only reads that key.
fn keys(op: &Op) -> Vec<(&Value, bool)> {
    if op.f == "txn" {
        let steps = op.value.as_list().unwrap_or_default().iter().filter_map(Value::as_triple);
        return steps.map(|(f, key, _)| (key, *f == "r")).collect();
    }
    let key = op.value.get("key").or(op.value.as_pair().map(|(key, _)| key));
    key.map(|key| (key, is_read(op))).into_iter().collect()
}

fn likely_cause(sent: &[Op]) -> String {
    let named = |reads: bool| -> BTreeSet<&Value> {
        cold::set(sent.iter().flat_map(keys).filter(|(_, is_read)| *is_read == reads).map(|(key, _)| key))
    };
    let (read, changed) = (named(true), named(false));
    if let Some((read, changed)) = read.first().zip(changed.first()).filter(|_| read.is_disjoint(&changed)) {
        return format!(
            "it changes keys such as {changed} and reads only others, such as {read}. Read the keys that it \
             changes; a variable needs a `$` before its name"
        );
    }
    let argument = |op: &Op| op.value.as_pair().map_or(&op.value, |(_, value)| value).clone();
    let values = cold::set(sent.iter().filter(|op| !is_read(op)).map(argument));
    match values.first().filter(|_| values.len() == 1) {
        Some(value) => format!(
            "every change has the value {value}, so a read cannot tell whether one took effect. Use \"$unique\", or \
             an amount other than 0"
        ),
        None => "make sure that reads follow the changes, and that `check` names a guarantee".to_owned(),
    }
}
