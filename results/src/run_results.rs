//! `results.json`: what a run found, whole.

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

/// The entry among the checkers that holds a failure of the harness when the verdict is `invalid`.
pub const HARNESS: &str = "harness";

/// Everything in `results.json`.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct RunResults {
    /// Version of the format: [`FORMAT`].
    pub format: u32,
    /// The verdict of the whole.
    pub verdict: Verdict,
    /// What the program exits with.
    pub exit_code: u8,
    /// One sentence: why this verdict and this code.
    pub reason: String,
    /// The first violation in a few words; absent if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub headline: Option<Headline>,
    /// Each checker's answer, in the order in which they were asked.
    #[serde(default)]
    pub checkers: CheckerResults,
    /// What was tried.
    pub coverage: Coverage,
    /// Counts, latencies, errors, availability.
    #[serde(default)]
    pub stats: Stats,
    /// Whether the system served again after the faults.
    #[serde(default)]
    pub recovery: Recovery,
    /// The seed of every choice of ours; absent for a history that somebody hands us.
    #[serde(default)]
    pub seed: Option<u64>,
    /// The plan as the harness validated it; `null` without one.
    ///
    /// The report and the summary look for these fields, and do without those that are absent:
    /// `target`, `workload`, `rerun` (the exact command, as text), `versions` (object),
    /// `kernel` (text or object), `git` (text or object).
    #[serde(default)]
    pub plan: serde_json::Value,
}

/// The parts of [`RunResults`] that a run brings along; the rest follows from them.
#[derive(Clone, Debug, PartialEq)]
pub struct RunFindings {
    /// The verdict composed from what follows.
    pub overall: Overall,
    /// The first violation in a few words.
    pub headline: Option<Headline>,
    /// Each checker's answer.
    pub checkers: CheckerResults,
    /// What was tried.
    pub coverage: Coverage,
    /// The numbers.
    pub stats: Stats,
    /// Whether the system served again.
    pub recovery: Recovery,
    /// The run's seed.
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
    /// A text field of the plan.
    pub fn plan_text(&self, field: &str) -> Option<&str> {
        self.plan.get(field)?.as_str()
    }

    /// The command that runs this again, as the plan states it.
    pub fn rerun(&self) -> Option<&str> {
        self.plan_text("rerun")
    }

    /// What was run: `raft-kv · register`, or the file that was judged.
    pub fn title(&self) -> String {
        let parts: Vec<&str> =
            ["target", "workload", "file"].iter().filter_map(|field| self.plan_text(field)).collect();
        if parts.is_empty() { "History".to_owned() } else { parts.join(" · ") }
    }

    /// Why the harness failed, if it did. A run that had proven a violation by then is still `invalid`.
    pub fn harness_failure(&self) -> Option<&str> {
        match self.exit_code {
            exit_code::HARNESS_FAILURE => Some(parse_failure(&self.reason)),
            _ => self.checker(HARNESS).map(|result| result.reason.as_str()),
        }
    }

    pub(crate) fn checker(&self, name: &str) -> Option<&CheckerResult> {
        self.checkers.0.iter().find(|(known, _)| known == name).map(|(_, result)| result)
    }

    /// All evidence with the name of the checker that found it.
    pub fn evidence(&self) -> impl Iterator<Item = (&str, &Evidence)> {
        self.checkers.0.iter().flat_map(|(name, result)| result.evidence.iter().map(|e| (name.as_str(), e)))
    }
}

/// A checker's answer as it is stored.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct CheckerResult {
    /// Its verdict.
    pub verdict: Verdict,
    /// Which algorithm answered.
    pub algorithm: String,
    /// How long it took, milliseconds.
    pub millis: u64,
    /// One sentence: why. Empty only for a plain `valid`.
    #[serde(default)]
    pub reason: String,
    /// What proves an `invalid`.
    #[serde(default)]
    pub evidence: Vec<Evidence>,
    /// The smallest part of the history that is still a violation, where one was looked for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub smallest: Option<Counterexample>,
    /// Whatever else was measured.
    #[serde(default)]
    pub details: serde_json::Map<String, serde_json::Value>,
}

/// A few operations that no order explains, though all else may have happened or not.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Counterexample {
    /// The operations that a person has to look at, in the order of the history.
    pub operations: Vec<QuotedOperation>,
    /// Those of them whose answers are needed, by the positions of their invocations. The others may have happened or not.
    #[serde(default)]
    pub needed: Vec<usize>,
    /// How many writes there were besides, which may have happened or not.
    pub open_writes: usize,
    /// Whether it cannot be made smaller by forgetting one more answer.
    pub minimal: bool,
}

impl CheckerResult {
    /// A judgement and the time that it took.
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

/// Checkers' answers by name, in the order given; an object in JSON.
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
                f.write_str("an object of checkers' answers by name")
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

/// Whether the system served again once all faults were lifted.
#[derive(Clone, Debug, Default, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Recovery {
    /// Whether it did; absent when nobody looked.
    pub recovered: Option<bool>,
    /// How long it took, or how long was waited in vain; seconds.
    #[serde(default)]
    pub seconds: Option<f64>,
    /// One sentence about it.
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
