//! The schema of `results.json`.

use std::fmt;
use std::time::Duration;

use checkers::evidence::QuotedOperation;
use checkers::{CheckResult, Evidence, Verdict};
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde::ser::{Serialize, SerializeMap, Serializer};

use crate::compose::{Overall, exit_code, parse_failure};
use crate::coverage::Coverage;
use crate::headline::Headline;
use crate::stats::Stats;

#[doc(hidden)]
pub use crate::compat::run_results::*;

/// The version of the formats that this crate writes, and the newest that it reads.
pub const FORMAT: u32 = 1;

/// The entry among the checkers that records a harness failure when the verdict is `invalid`.
pub const HARNESS: &str = "harness";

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

/// The parts from which [`RunResults`] is built.
#[derive(Clone, Debug, PartialEq)]
pub struct RunFindings {
    /// The verdict composed from the other fields.
    pub overall: Overall,
    /// A summary of the first violation, if there is one.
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
    /// The validated plan.
    pub plan: serde_json::Value,
}

impl From<RunFindings> for RunResults {
    fn from(findings: RunFindings) -> Self {
        let RunFindings { overall, headline, checkers, coverage, stats, recovery, seed, plan } = findings;
        let Overall { verdict, exit_code, reason } = overall;
        RunResults {
            format: FORMAT,
            verdict,
            exit_code,
            reason,
            headline,
            checkers,
            coverage,
            stats,
            recovery,
            seed,
            plan,
        }
    }
}

impl RunResults {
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
        let parts: Vec<&str> =
            ["target", "workload", "file"].iter().filter_map(|field| self.plan_text(field)).collect();
        if parts.is_empty() { "History".to_owned() } else { parts.join(" · ") }
    }

    /// Returns the cause of a harness failure, if any. A run with a proven violation is `invalid`
    /// regardless.
    pub fn harness_failure(&self) -> Option<&str> {
        match self.exit_code {
            exit_code::HARNESS_FAILURE => Some(parse_failure(&self.reason)),
            _ => self.checker(HARNESS).map(|result| result.reason.as_str()),
        }
    }

    pub(crate) fn checker(&self, name: &str) -> Option<&CheckerResult> {
        self.checkers.0.iter().find(|(known, _)| known == name).map(|(_, result)| result)
    }

    /// Returns all evidence, each item with the name of the checker that found it.
    pub fn evidence(&self) -> impl Iterator<Item = (&str, &Evidence)> {
        self.checkers.0.iter().flat_map(|(name, result)| result.evidence.iter().map(|e| (name.as_str(), e)))
    }
}

/// The stored form of a [`CheckResult`].
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct CheckerResult {
    /// The verdict of this checker alone.
    pub verdict: Verdict,
    /// The algorithm that produced the verdict.
    pub algorithm: String,
    /// The duration of the check in milliseconds.
    pub millis: u64,
    /// One sentence that explains the verdict. It may be empty only for `valid`.
    #[serde(default)]
    pub reason: String,
    /// The evidence for an `invalid` verdict.
    #[serde(default)]
    pub evidence: Vec<Evidence>,
    /// The minimized counterexample, if one was computed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub smallest: Option<Counterexample>,
    /// Additional checker-specific data.
    #[serde(default)]
    pub details: serde_json::Map<String, serde_json::Value>,
}

/// A few operations that have no valid order, whether or not the other operations took effect.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Counterexample {
    /// The operations to display, in history order.
    pub operations: Vec<QuotedOperation>,
    /// The invocation positions of the operations whose results cause the contradiction. The other
    /// operations are context.
    #[serde(default)]
    pub needed: Vec<usize>,
    /// The number of additional writes that may or may not have taken effect.
    pub open_writes: usize,
    /// Whether dropping any one more result would remove the contradiction.
    pub minimal: bool,
}

impl CheckerResult {
    /// Converts a check result and its duration to the stored form.
    pub fn new(check_result: CheckResult, took: Duration) -> Self {
        let CheckResult { verdict, algorithm, reason, evidence, details } = check_result;
        let millis = u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
        let details = details.iter().map(|(name, value)| (name.clone(), serde_json::json!(value))).collect();
        CheckerResult {
            verdict,
            algorithm: algorithm.into_owned(),
            millis,
            reason,
            evidence,
            smallest: None,
            details,
        }
    }
}

/// Check results by checker name, serialized as a JSON object that preserves their order.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CheckerResults(pub Vec<(String, CheckerResult)>);

impl FromIterator<(String, CheckerResult)> for CheckerResults {
    fn from_iter<I: IntoIterator<Item = (String, CheckerResult)>>(results: I) -> Self {
        CheckerResults(results.into_iter().collect())
    }
}

impl Serialize for CheckerResults {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.0.len()))?;
        for (name, result) in &self.0 {
            map.serialize_entry(name, result)?;
        }
        map.end()
    }
}

impl<'de> Deserialize<'de> for CheckerResults {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct InOrder;
        impl<'de> Visitor<'de> for InOrder {
            type Value = CheckerResults;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object that maps checker names to results")
            }
            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<CheckerResults, A::Error> {
                let mut results = Vec::new();
                while let Some(entry) = map.next_entry()? {
                    results.push(entry);
                }
                Ok(CheckerResults(results))
            }
        }
        deserializer.deserialize_map(InOrder)
    }
}

/// Whether the system became available again after all faults were healed.
#[derive(Clone, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Recovery {
    /// Whether the system recovered, or `None` if recovery was not tested.
    pub recovered: Option<bool>,
    /// The recovery time in seconds or, without recovery, how long the harness waited.
    #[serde(default)]
    pub seconds: Option<f64>,
    /// One sentence with details.
    #[serde(default)]
    pub reason: String,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compose::{RunError, compose};
    use crate::coverage::Requirements;
    use crate::testing::{history, writes};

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
        let results = RunResults::from(RunFindings {
            overall: compose(&checkers, &coverage, &recovery, &RunError::None),
            headline: None,
            checkers,
            coverage,
            stats: Stats::of(&history),
            recovery,
            seed: Some(7),
            plan: serde_json::json!({"target": "raft-kv"}),
        });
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
