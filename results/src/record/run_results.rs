//! The schema of `results.json`.

use checkers::{Evidence, History, Verdict};

use crate::record::check_results::{
    CheckerResult, CheckerResults, ENDED_AT_PROOF, FAILURES, HARNESS, Recovery,
};
use crate::record::coverage::Coverage;
use crate::record::early_end::EarlyEnd;
use crate::record::headline::Headline;
use crate::record::lanes::Clients;
use crate::record::room::DAMAGE;
use crate::record::start_failure::StartFailure;
use crate::record::stats::Stats;
use crate::record::stored_plan::StoredPlan;

/// The version of the formats that this crate writes, and the newest that it reads.
pub const FORMAT: u32 = 1;

/// The contents of `results.json`.
#[derive(Clone, Debug, PartialEq, serde::Serialize)]
pub struct RunResults {
    /// The format version; see [`FORMAT`].
    pub format: u32,
    /// The overall verdict.
    pub verdict: Verdict,
    /// One of the codes in [`exit_code`](crate::compose::exit_code).
    pub exit_code: u8,
    /// One sentence that explains the verdict and the exit code.
    pub reason: String,
    /// A summary of the first violation, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub headline: Option<Headline>,
    /// The result of each checker, in the requested order.
    pub checkers: CheckerResults,
    /// The operations and faults that the run exercised, and whether they were sufficient.
    pub coverage: Coverage,
    /// Operation counts, latencies, errors and availability.
    pub stats: Stats,
    /// Whether the system became available again after all faults were healed.
    pub recovery: Recovery,
    /// The seed of the run, or `None` for an imported history.
    pub seed: Option<u64>,
    /// The validated plan, or `null` if there is none.
    ///
    /// The report and the summary use these optional fields: `target`, `workload`, `rerun` (the exact
    /// command as a string), `versions` (object), `kernel` (string or object) and `git` (string or
    /// object).
    pub plan: serde_json::Value,
}

impl RunResults {
    /// Reads the plan. Keep the result instead of calling this for each operation.
    #[doc(hidden)]
    pub fn plan(&self) -> StoredPlan {
        StoredPlan::read(&self.plan)
    }

    /// Returns a string field of the plan.
    pub fn plan_text(&self, field: &str) -> Option<&str> {
        self.plan.get(field)?.as_str()
    }

    /// Returns the command that repeats the run.
    pub fn rerun(&self) -> Option<&str> {
        self.plan_text("rerun").filter(|command| !command.is_empty())
    }

    /// Returns `false` for a run that has only the requests of the user's own tests.
    pub(crate) fn has_workload(&self) -> bool {
        self.plan_text("workload") != Some(super::user_tests::NO_WORKLOAD)
            || self.stats.operations.all.count > 0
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
        Some(&self.checker(HARNESS)?.reason)
    }

    /// Returns what failed, if the harness could not complete the run.
    pub(crate) fn early_end(&self) -> Option<EarlyEnd> {
        EarlyEnd::stored(&self.checkers)
    }

    /// Returns whether the run ended on purpose, because its history already proved a violation.
    pub(crate) fn stopped_at_proof(&self) -> bool {
        self.verdict == Verdict::Invalid
            && self.checker("run").is_some_and(|it| it.details.contains_key(ENDED_AT_PROOF))
    }

    /// Returns the checkers for display, without those that only miss the rest of a run that stopped at its proof.
    pub(crate) fn shown_checkers(&self) -> impl Iterator<Item = &(String, CheckerResult)> {
        let is_stopped = self.stopped_at_proof();
        self.checkers.0.iter().filter(move |(name, result)| {
            // A log with errors and a damaged server are not shown as valid, although they keep the verdict.
            let is_remark = result.verdict == Verdict::Valid
                && [FAILURES, DAMAGE].iter().any(|key| result.details.contains_key(*key));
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

impl Clients {
    pub(crate) fn of(results: &RunResults, history: &History) -> Self {
        Clients::new(results.plan().concurrency, history)
    }
}

impl StartFailure {
    /// Returns the failure that ended the run during deployment, unless the harness caused it.
    pub fn of(results: &RunResults) -> Option<Self> {
        match results.early_end()? {
            EarlyEnd::NotStarted(failure) => Some(StartFailure::describing(&failure)),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use checkers::CheckResult;

    use super::*;
    use crate::judgement::rules::coverage::Requirements;
    use crate::record::early_end::RunError;
    use crate::record::exit_code;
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
