//! The stored results of the individual checks of a run.

use std::fmt;
use std::time::Duration;

use checkers::evidence::QuotedOperation;
use checkers::internal::Particulars;
use checkers::{CheckResult, Evidence, Value, Verdict};
use serde::de::{Deserialize, Deserializer, MapAccess, Visitor};
use serde::ser::{Serialize, SerializeMap, Serializer};

use crate::record::nemesis::events::Payload;

/// The entry among the checkers that records the cause of a harness failure.
pub const HARNESS: &str = "harness";
/// The detail of an `unknown` whose check reached its time limit.
pub const OUT_OF_TIME: &str = "out_of_time";
/// The detail of the result `run` if the run ended because a violation was proven.
pub const ENDED_AT_PROOF: &str = "ended_at_proof";
/// The name of the check of service, in the rule `progress`, among the checkers of a run.
pub const SERVICE: &str = "service";
/// The detail of that check that counts the operations of the load that made progress.
pub(crate) const PROGRESS: &str = "progress";
/// The detail of that check that counts the operations, other than `acquire`, that failed by contention.
pub(crate) const CONFLICTS: &str = "conflicts";
/// The detail of that check with the most frequent error of a failed run without faults.
pub(crate) const MAIN_ERROR: &str = "main_error";
/// The key in a result's details with the count and the times of each anomaly.
pub(crate) const TALLIES: &str = "violations";
/// The detail in which a check of the engine returns its failures.
pub(crate) const FAILURES: &str = "run_failures";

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
        let CheckResult { verdict, algorithm, reason, evidence, mut details } = check_result;
        if !evidence.is_empty() {
            // Even an empty list says that the sentences are not those of an earlier version.
            details.entry(Particulars::DETAIL.to_owned()).or_insert(Value::list([]));
        }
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

    /// Returns whether an earlier version wrote this result, so that only its sentences have the particulars.
    pub(crate) fn lacks_particulars(&self) -> bool {
        !self.details.contains_key(Particulars::DETAIL)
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

impl Payload for Recovery {
    const NAME: &'static str = "recovery";
}
