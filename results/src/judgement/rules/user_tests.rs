//! A failed test of the user's makes its run invalid. Passed tests without a workload claim no consistency.

use checkers::CheckResult;

use super::{distinct_failures, unknown, violation};
use crate::judgement::failure::Failure;
use crate::judgement::kind::{FailureKind, Gap};
use crate::record::nemesis::NemesisLog;
use crate::record::run_results::RunResults;
use crate::record::user_tests::TestEvent;

pub(crate) const NAME: &str = "tests";

/// Returns `None` if no test failed, and every fault of theirs was verified.
pub(crate) fn check(log: &NemesisLog) -> Option<CheckResult> {
    let tests = TestEvent::all(log);
    let mut failures = distinct_failures(tests.iter().filter_map(failure).collect());
    checkers::internal::cold::sort_by_key(&mut failures, |failure| failure.kind);
    let first = failures.first()?;
    let result = if first.kind.is_violation() { violation(first) } else { unknown(&first.sentence) };
    Some(Failure::attach(&failures, result))
}

pub(crate) fn without_workload() -> CheckResult {
    Gap::NoWorkload.attach(unknown("the run had no workload, so consistency was not checked"))
}

/// Returns the failures that the tests' framework has reported itself.
pub fn failed_tests(results: &RunResults) -> Vec<Failure> {
    let mut failures = results.checker(NAME).map(Failure::attached).unwrap_or_default();
    failures.retain(|failure| failure.kind.is_violation());
    failures
}

fn failure(test: &TestEvent) -> Option<Failure> {
    let Some(failed) = &test.failure else {
        return Some(Failure::new(FailureKind::NotJudged, &test.name, test.unverified.first()?.clone()));
    };
    let summary = failed.message.trim().lines().next().map(|line| format!(": {line}")).unwrap_or_default();
    let sentence = format!("the test {} failed{}{summary}", test.name, failed.place());
    Some(Failure {
        subject: Some(test.name.clone()),
        file: Some(failed.file.clone().unwrap_or_default()),
        line: failed.line,
        time: Some(failed.time),
        ..Failure::new(FailureKind::Assertion, &test.name, sentence)
    })
}
