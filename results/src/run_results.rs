//! The schema of `results.json`.

use std::time::Duration;

use checkers::{CheckResult, Evidence, Verdict};

use crate::check_results::ENDED_AT_PROOF;
use crate::check_results::FAILURES;
pub use crate::check_results::{CheckerResult, CheckerResults, Counterexample, Recovery};
use crate::compat::failures as old;
use crate::compose::{Overall, RunError, compose, exit_code, has_worked};
use crate::coverage::Coverage;
use crate::early_end::EarlyEnd;
use crate::headline::Headline;
use crate::start_failure::StartFailure;
use crate::stats::Stats;

pub use crate::check_results::HARNESS;
#[doc(hidden)]
pub use crate::compat::run_results::*;

/// The version of the formats that this crate writes, and the newest that it reads.
pub const FORMAT: u32 = 1;

/// The contents of `results.json`.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct RunResults {
    /// The format version; see [`FORMAT`].
    pub format: u32,
    /// The overall verdict.
    pub verdict: Verdict,
    /// One of the codes in [`exit_code`].
    pub exit_code: u8,
    /// One sentence that explains the verdict and the exit code.
    pub reason: String,
    /// A summary of the first violation, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub headline: Option<Headline>,
    /// The result of each checker, in the requested order.
    #[serde(default)]
    pub checkers: CheckerResults,
    /// The operations and faults that the run exercised, and whether they were sufficient.
    pub coverage: Coverage,
    /// Operation counts, latencies, errors and availability.
    #[serde(default)]
    pub stats: Stats,
    /// Whether the system became available again after all faults were healed.
    #[serde(default)]
    pub recovery: Recovery,
    /// The seed of the run, or `None` for an imported history.
    #[serde(default)]
    pub seed: Option<u64>,
    /// The validated plan, or `null` if there is none.
    ///
    /// The report and the summary use these optional fields: `target`, `workload`, `rerun` (the exact
    /// command as a string), `versions` (object), `kernel` (string or object) and `git` (string or
    /// object).
    #[serde(default)]
    pub plan: serde_json::Value,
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

    /// Returns a string field of the plan.
    pub fn plan_text(&self, field: &str) -> Option<&str> {
        self.plan.get(field)?.as_str()
    }

    /// Returns the command that repeats the run.
    pub fn rerun(&self) -> Option<&str> {
        self.plan_text("rerun")
    }

    /// Returns a title such as `raft-kv · register`, or the name of the checked file.
    pub fn title(&self) -> String {
        let plan = self.plan();
        let mut parts = vec![plan.target, plan.workload, plan.file];
        parts.retain(|part| !part.is_empty());
        if parts.is_empty() { "History".to_owned() } else { parts.join(" · ") }
    }

    /// Returns the cause of a harness failure, if any. A run with a proven violation is `invalid`
    /// regardless.
    pub fn harness_failure(&self) -> Option<&str> {
        match self.checker(HARNESS) {
            Some(failure) => Some(&failure.reason),
            None => {
                (self.exit_code == exit_code::HARNESS_FAILURE).then(|| old::harness_failure(&self.reason))
            }
        }
    }

    /// Returns whether the system had worked, and was still unavailable at the end.
    pub(crate) fn stayed_down(&self) -> bool {
        self.recovery.recovered == Some(false) && has_worked(&self.checkers)
    }

    /// Returns whether the run ended on purpose, because its history already proved a violation.
    pub(crate) fn stopped_at_proof(&self) -> bool {
        self.verdict == Verdict::Invalid
            && self
                .checker("run")
                .is_some_and(|it| it.details.contains_key(ENDED_AT_PROOF) || old::ended_at_proof(&it.reason))
    }

    /// Returns the checkers for display, without those that only miss the rest of a run that stopped at its proof.
    pub(crate) fn shown_checkers(&self) -> impl Iterator<Item = &(String, CheckerResult)> {
        let is_stopped = self.stopped_at_proof();
        self.checkers.0.iter().filter(move |(name, result)| {
            // A log with errors is not shown as valid, although it keeps the verdict.
            let is_remark = result.verdict == Verdict::Valid && result.details.contains_key(FAILURES);
            !(is_remark
                || is_stopped
                    && result.verdict == Verdict::Unknown
                    && ["run", "service", "stats"].contains(&name.as_str()))
        })
    }

    pub(crate) fn checker(&self, name: &str) -> Option<&CheckerResult> {
        self.checkers.0.iter().find(|(known, _)| known == name).map(|(_, result)| result)
    }

    /// Returns all evidence, each item with the name of the checker that found it.
    pub fn evidence(&self) -> impl Iterator<Item = (&str, &Evidence)> {
        self.checkers.0.iter().flat_map(|(name, result)| result.evidence.iter().map(|e| (name.as_str(), e)))
    }
}

impl StartFailure {
    /// Returns the failure that ended the run during deployment, unless the harness caused it.
    pub fn of(results: &RunResults) -> Option<Self> {
        match EarlyEnd::of(&results.checkers, results.harness_failure()?) {
            EarlyEnd::NotStarted(failure) => Some(failure.describe()),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coverage::Requirements;
    use crate::testing::{history, writes};

    fn failed_run(cause: &str) -> RunResults {
        let coverage = Coverage::of(&history(""), &Requirements::of_file());
        let error = RunError::Failed(cause.to_owned());
        RunResults::new(CheckerResults::default(), coverage, Recovery::default(), &error)
    }

    #[test]
    fn harness_failure_does_not_depend_on_the_reason_text() {
        let results = RunResults { reason: String::new(), ..failed_run("n1 is gone") };
        assert_eq!((results.verdict, results.exit_code), (Verdict::Unknown, exit_code::HARNESS_FAILURE));
        assert_eq!(results.harness_failure(), Some("n1 is gone"));
    }

    #[test]
    fn reads_harness_failure_from_old_results() {
        for reason in [
            "The harness failed: n1 is gone.",
            "The harness failed: n1 is gone. Up to there a checker found a violation: set: lost.",
        ] {
            let old = RunResults {
                reason: reason.to_owned(),
                checkers: CheckerResults::default(),
                ..failed_run("")
            };
            assert_eq!(old.harness_failure(), Some("n1 is gone."));
        }
    }

    #[test]
    fn serializes_expected_fields_and_keeps_checker_order() {
        let history = history(&writes(30, 0, 0));
        let checkers: CheckerResults = ["zebra", "aardvark"]
            .map(|name| {
                (name.to_owned(), CheckerResult::new(CheckResult::valid("a"), Duration::from_millis(7)))
            })
            .into_iter()
            .collect();
        let coverage = Coverage::of(&history, &Requirements::of_run([] as [&str; 0]));
        let recovery = Recovery::default();
        let results = RunResults {
            stats: Stats::of(&history),
            seed: Some(7),
            plan: serde_json::json!({"target": "raft-kv"}),
            ..RunResults::new(checkers, coverage, recovery, &RunError::None)
        };
        let text = serde_json::to_string(&results).unwrap();
        let object: serde_json::Map<String, serde_json::Value> = serde_json::from_str(&text).unwrap();
        assert_eq!(
            object.keys().map(String::as_str).collect::<Vec<_>>(),
            [
                "checkers",
                "coverage",
                "exit_code",
                "format",
                "plan",
                "reason",
                "recovery",
                "seed",
                "stats",
                "verdict"
            ]
        );
        assert!(text.find("zebra") < text.find("aardvark"));
        assert_eq!(serde_json::from_str::<RunResults>(&text).unwrap(), results);
    }
}
