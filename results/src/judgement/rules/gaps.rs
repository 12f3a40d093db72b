//! A run that is not valid passes a search only for a listed reason. Any other `unknown` is a failure.

use std::collections::BTreeSet;

use checkers::{CheckResult, Checker, History, Verdict};

use super::log_errors;
use crate::judgement::failure::Failure;
use crate::judgement::kind::{FailureKind, Gap};
use crate::record::coverage::CoverageVerdict;
use crate::record::evidence::PROGRAM;
use crate::record::exit_code;
use crate::record::run_results::RunResults;
use crate::text::stable::stable;

/// Returns why an `unknown` says nothing against the system. That does not hold if the checker failed, if it is a
/// user's program, or if it could not read an answer.
pub fn harmless_gap(result: &CheckResult, checker: &dyn Checker, history: &History) -> Option<Gap> {
    let has_judged = result.algorithm != "none" && result.algorithm != PROGRAM;
    if result.verdict != Verdict::Unknown || !has_judged || checker.understands(history).is_err() {
        return None;
    }
    Some(if checker.name() == "stats" { Gap::OperationWithoutSuccess } else { Gap::Undecided })
}

/// Returns the harmless reasons why the run is not valid.
pub(crate) fn of(results: &RunResults) -> BTreeSet<Gap> {
    if results.stopped_at_proof() {
        return BTreeSet::new();
    }
    if results.exit_code == exit_code::INTERRUPTED {
        return BTreeSet::from([Gap::Interrupted]);
    }
    let mut gaps: BTreeSet<Gap> = results.checkers.0.iter().filter_map(|(_, it)| Gap::attached(it)).collect();
    if results.coverage.verdict == CoverageVerdict::Thin && results.has_workload() {
        let lacks_fault = results.coverage.faults.iter().any(|it| it.requested && it.installed == 0);
        gaps.insert(if lacks_fault { Gap::FaultWithoutEffect } else { Gap::FewOperations });
    }
    gaps
}

/// Returns the first reason for `unknown` that is neither a gap nor an error in a log.
pub(crate) fn not_judged(results: &RunResults, gaps: &BTreeSet<Gap>) -> Option<Failure> {
    let mut unknown = results.checkers.0.iter().filter(|(_, result)| result.verdict == Verdict::Unknown);
    let reason =
        match unknown.find(|(name, result)| Gap::attached(result).is_none() && name != log_errors::NAME) {
            Some((checker, result)) => format!("{checker}: {}", result.reason),
            None if log_errors::doubts(results) => return None,
            None if results.verdict == Verdict::Unknown && gaps.is_empty() => results.reason.clone(),
            None => return None,
        };
    Some(Failure::new(FailureKind::NotJudged, &stable(&reason), reason))
}
