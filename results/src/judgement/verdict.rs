//! Computes the overall verdict and exit code of a run.
//!
//! `invalid` takes precedence over `unknown`, and `unknown` over `valid`. Insufficient coverage turns
//! `valid` into `unknown`. A system that did not recover keeps its verdict, and has a separate exit code
//! unless it is `invalid`. A run that was interrupted, or in which the harness failed, is never `valid`, but a
//! violation in the recorded part still makes it `invalid`. A harness failure without a violation has a
//! separate exit code.

use std::time::Duration;

use checkers::{CheckResult, Verdict};

use crate::record::check_results::{CheckerResult, HARNESS};
use crate::record::check_results::{CheckerResults, PROGRESS, Recovery, SERVICE};
use crate::record::coverage::{Coverage, CoverageVerdict};
use crate::record::early_end::EarlyEnd;
use crate::record::early_end::RunError;
use crate::record::exit_code;
use crate::record::run_results::{FORMAT, RunResults};
use crate::record::start_failure::StartFailure;
use crate::record::stats::Stats;
use crate::record::upgrade;
use crate::text::words::later_failure;

/// The overall result of a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Overall {
    /// The verdict that combines all checkers and coverage.
    pub verdict: Verdict,
    /// One of [`exit_code`].
    pub exit_code: u8,
    /// One sentence that explains the verdict and the exit code.
    pub reason: String,
}

/// Combines check results, coverage, recovery and any harness error into the overall result.
pub fn compose(
    checkers: &CheckerResults,
    coverage: &Coverage,
    recovery: &Recovery,
    error: &RunError,
) -> Overall {
    use CoverageVerdict::{Sufficient, Thin};
    use Verdict::{Invalid, Unknown, Valid};

    // A history that no checker has checked is never valid.
    let worst = checkers.0.iter().map(|(_, result)| result.verdict).max().unwrap_or(Unknown);
    let finding = finding(checkers, worst);
    let (verdict, exit_code, reason) = match (error, worst, coverage.verdict, recovery.recovered) {
        (RunError::Failed(cause), Invalid, _, _) => {
            (Invalid, exit_code::INVALID, format!("{finding} {}", later_failure(&sentence(cause))))
        }
        (RunError::Failed(cause), Unknown | Valid, _, _) => {
            let reason =
                match EarlyEnd::stored(checkers).unwrap_or_else(|| upgrade::sentences::early_end(cause)) {
                    EarlyEnd::NotStarted(failure) => StartFailure::describing(&failure).reason(),
                    _ => format!("The harness failed: {}", sentence(cause)),
                };
            (Unknown, exit_code::HARNESS_FAILURE, reason)
        }
        // A violation in a prefix of a history is a violation regardless of what follows.
        (RunError::Interrupted, Invalid, _, _) => (
            Invalid,
            exit_code::INTERRUPTED,
            format!("The run was interrupted, and the recorded history contains a violation: {finding}"),
        ),
        (RunError::Interrupted, Unknown | Valid, _, _) => (
            Unknown,
            exit_code::INTERRUPTED,
            "The run was interrupted. No violation was found up to that point.".to_owned(),
        ),
        (RunError::None, Invalid, _, _) => (Invalid, exit_code::INVALID, finding),
        (RunError::None, Unknown, _, Some(false)) if has_worked(checkers) => (
            Unknown,
            exit_code::NOT_RECOVERED,
            format!(
                "The system did not recover: {} Its consistency is unknown: {finding}",
                recovery_failure(recovery)
            ),
        ),
        (RunError::None, Unknown, _, _) => (Unknown, exit_code::UNKNOWN, finding),
        (RunError::None, Valid, Thin, Some(false)) if has_worked(checkers) => (
            Unknown,
            exit_code::NOT_RECOVERED,
            format!(
                "The system did not recover: {} No violation found, but coverage was insufficient: {}",
                recovery_failure(recovery),
                coverage.reason
            ),
        ),
        (RunError::None, Valid, Thin, _) => (
            Unknown,
            exit_code::UNKNOWN,
            format!("No violation found, but coverage was insufficient: {}", coverage.reason),
        ),
        (RunError::None, Valid, Sufficient, Some(false)) => (
            Valid,
            exit_code::NOT_RECOVERED,
            format!("No violation found, but the system did not recover: {}", recovery_failure(recovery)),
        ),
        (RunError::None, Valid, Sufficient, Some(true) | None) => {
            (Valid, exit_code::VALID, format!("No violation found: {}", coverage.reason))
        }
    };
    Overall { verdict, exit_code, reason }
}

impl RunResults {
    /// Composes the overall verdict and records a harness failure under [`HARNESS`].
    ///
    /// Fields that do not affect the verdict are left empty. Set them with struct update syntax.
    pub fn new(
        mut checkers: CheckerResults,
        coverage: Coverage,
        recovery: Recovery,
        error: &RunError,
    ) -> Self {
        let Overall { verdict, exit_code, reason } = compose(&checkers, &coverage, &recovery, error);
        if let RunError::Failed(cause) = error
            && checkers.0.iter().all(|(name, _)| name != HARNESS)
        {
            let failure = CheckerResult::new(CheckResult::unknown("none", cause), Duration::ZERO);
            checkers.0.push((HARNESS.to_owned(), failure));
        }
        upgrade::results::add_cause(&mut checkers);
        RunResults {
            format: FORMAT,
            verdict,
            exit_code,
            reason,
            headline: None,
            checkers,
            coverage,
            stats: Stats::default(),
            recovery,
            seed: None,
            plan: serde_json::Value::Null,
        }
    }

    /// Returns the result in a word or two. The verdict alone is about consistency, and would read as a pass for a
    /// system that did not recover.
    #[doc(hidden)]
    pub fn outcome(&self) -> &'static str {
        match self.exit_code {
            exit_code::NOT_RECOVERED => "not recovered",
            _ => self.verdict.as_str(),
        }
    }

    /// Returns whether the system had worked, and was still unavailable at the end.
    pub(crate) fn stayed_down(&self) -> bool {
        self.recovery.recovered == Some(false) && has_worked(&self.checkers)
    }
}

/// Returns whether the system had a service to recover. One that refused every change from the start is
/// misconfigured, and a client whose answers are malformed only makes it look unavailable.
fn has_worked(checkers: &CheckerResults) -> bool {
    checkers.0.iter().all(|(name, result)| match name.as_str() {
        "clients" => result.verdict != Verdict::Unknown,
        SERVICE => result.details.get(PROGRESS).is_none_or(|count| *count != 0),
        _ => true,
    })
}

/// Returns the name and reason of the first checker with this verdict.
fn finding(checkers: &CheckerResults, verdict: Verdict) -> String {
    match checkers.0.iter().find(|(_, result)| result.verdict == verdict) {
        Some((name, result)) if !result.reason.is_empty() => format!("{name}: {}", sentence(&result.reason)),
        Some((name, _)) => format!("The checker `{name}` returned {verdict} without a reason."),
        None => "No checker ran on this history.".to_owned(),
    }
}

fn recovery_failure(recovery: &Recovery) -> String {
    match (recovery.reason.as_str(), recovery.seconds) {
        ("", Some(seconds)) => {
            format!("it was still unavailable {seconds:.1} s after the last fault was healed.")
        }
        ("", None) => "it was still unavailable after the last fault was healed.".to_owned(),
        (reason, _) => sentence(reason),
    }
}

/// Appends a period unless the text already ends a sentence.
pub(crate) fn sentence(text: &str) -> String {
    let text = text.trim();
    if text.ends_with(['.', '!', '?']) { text.to_owned() } else { format!("{text}.") }
}

#[cfg(test)]
mod tests {
    use super::*;

    use checkers::evidence::{Evidence, SetElementEvidence};

    use crate::record::coverage::OperationCounts;

    fn check_result(verdict: Verdict) -> CheckResult {
        match verdict {
            Verdict::Valid => CheckResult::valid("a"),
            Verdict::Unknown => CheckResult::unknown("a", "out of steps"),
            Verdict::Invalid => {
                let evidence = SetElementEvidence {
                    element: 1.into(),
                    problem: "lost".to_owned(),
                    sentence: "element 1 was lost".to_owned(),
                    operations: Vec::new(),
                };
                CheckResult::invalid("a", vec![Evidence::SetElement(evidence)])
            }
        }
    }

    fn composed(
        verdicts: &[Verdict],
        coverage: CoverageVerdict,
        recovered: Option<bool>,
        error: &RunError,
    ) -> Overall {
        let checkers = verdicts
            .iter()
            .enumerate()
            .map(|(n, v)| (format!("c{n}"), CheckerResult::new(check_result(*v), Duration::ZERO)))
            .collect();
        let coverage = Coverage {
            verdict: coverage,
            reason: "COVERAGE.".to_owned(),
            operations: OperationCounts::default(),
            faults: Vec::new(),
            missing_conflict: None,
        };
        let recovery = Recovery { recovered, seconds: Some(30.0), reason: String::new() };
        compose(&checkers, &coverage, &recovery, error)
    }

    #[test]
    fn a_system_that_never_worked_has_nothing_to_recover() {
        let coverage = Coverage::of(
            &checkers::History::default(),
            &crate::judgement::rules::coverage::Requirements::of_file(),
        );
        let recovery = Recovery { recovered: Some(false), ..Recovery::default() };
        for (name, progress, exit_code) in [(SERVICE, 1, 3), (SERVICE, 0, 2), ("clients", 1, 2)] {
            let result = check_result(Verdict::Unknown).with(PROGRESS, progress);
            let checkers =
                CheckerResults(vec![(name.to_owned(), CheckerResult::new(result, Duration::ZERO))]);
            assert_eq!(
                compose(&checkers, &coverage, &recovery, &RunError::None).exit_code,
                exit_code,
                "{name}"
            );
        }
    }

    #[test]
    fn composes_verdict_exit_code_and_reason() {
        use CoverageVerdict::{Sufficient, Thin};
        use RunError::{Interrupted, None as Fine};
        use Verdict::{Invalid, Unknown, Valid};
        let failed = RunError::Failed("node n1 did not start".to_owned());
        type Row<'a> = (&'a [Verdict], CoverageVerdict, Option<bool>, &'a RunError, Verdict, u8, &'a str);
        #[rustfmt::skip]
        let table: [Row<'_>; 17] = [
            (&[Valid, Valid],   Sufficient, Some(true),  &Fine, Valid,   0, "No violation found: COVERAGE."),
            (&[Valid],          Sufficient, None,        &Fine, Valid,   0, "No violation found: COVERAGE."),
            (&[Valid],          Sufficient, Some(false), &Fine, Valid,   3, "No violation found, but the system did not recover: it was still unavailable 30.0 s \
                 after the last fault was healed."),
            (&[Valid],          Thin,       Some(true),  &Fine, Unknown, 2, "No violation found, but coverage was insufficient: COVERAGE."),
            (&[Valid],          Thin,       None,        &Fine, Unknown, 2, "No violation found, but coverage was insufficient: COVERAGE."),
            (&[Valid],          Thin,       Some(false), &Fine, Unknown, 3, "The system did not recover: it was still unavailable 30.0 s after the last fault was \
                 healed. No violation found, but coverage was insufficient: COVERAGE."),
            (&[],               Sufficient, Some(true),  &Fine, Unknown, 2, "No checker ran on this history."),
            (&[Valid, Unknown], Sufficient, Some(true),  &Fine, Unknown, 2, "c1: out of steps."),
            (&[Unknown],        Thin,       Some(false), &Fine, Unknown, 3, "The system did not recover: it was still unavailable 30.0 s after the last fault was \
                 healed. Its consistency is unknown: c0: out of steps."),
            (&[Unknown, Invalid], Sufficient, Some(true),  &Fine, Invalid, 1, "c1: element 1 was lost."),
            (&[Invalid, Valid], Thin,       Some(false), &Fine, Invalid, 1, "c0: element 1 was lost."),
            (&[Valid],          Sufficient, Some(true),  &Interrupted, Unknown, 130, "The run was interrupted. No violation was found up to that point."),
            (&[Invalid],        Sufficient, Some(true),  &Interrupted, Invalid, 130, "The run was interrupted, and the recorded history contains a violation: c0: element \
                 1 was lost."),
            (&[Unknown, Invalid], Thin,     None,        &Interrupted, Invalid, 130, "The run was interrupted, and the recorded history contains a violation: c1: element \
                 1 was lost."),
            (&[Valid],          Sufficient, Some(true),  &failed, Unknown, 255, "The harness failed: node n1 did not start."),
            (&[],               Thin,       None,        &failed, Unknown, 255, "The harness failed: node n1 did not start."),
            (&[Invalid],        Sufficient, Some(true),  &failed, Invalid, 1, "c0: element 1 was lost. The harness failed later: node n1 did not start."),
        ];
        for (verdicts, coverage, recovered, error, verdict, exit_code, reason) in table {
            let overall = composed(verdicts, coverage, recovered, error);
            let expected = Overall { verdict, exit_code, reason: reason.to_owned() };
            assert_eq!(overall, expected, "{verdicts:?} {coverage:?} {recovered:?} {error:?}");
        }
    }
}
