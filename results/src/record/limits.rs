//! The limits on availability that a run states, and what it measured against them.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::record::check_results::CheckerResult;
use crate::record::run_results::RunResults;
use crate::text::words::{clean, list};

/// The name of the result that judges the limits, and of its detail with the measurements.
pub(crate) const LIMITS: &str = "limits";
const MAX_ROLE_BYTES: usize = 200;

/// One promise about availability.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
#[allow(missing_docs)]
pub enum Limit {
    /// No outage of the whole service is longer than this.
    MaxOutage { ms: f64 },
    /// This percentile of the latencies is not higher than this.
    MaxLatency { percentile: f64, ms: f64 },
    /// The service works while these roles do not.
    ServesWithout { roles: Vec<String> },
}

impl Limit {
    const ANOMALIES: [&str; 3] = ["long-outage", "high-latency", "needs-optional-role"];

    /// Returns the anomaly of a run that breaks it.
    pub(crate) fn anomaly(&self) -> &'static str {
        let [outage, latency, role] = Self::ANOMALIES;
        match self {
            Limit::MaxOutage { .. } => outage,
            Limit::MaxLatency { .. } => latency,
            Limit::ServesWithout { .. } => role,
        }
    }

    pub(crate) fn is_anomaly(name: &str) -> bool {
        Self::ANOMALIES.contains(&name)
    }
}

/// The words follow `checked for`.
impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Limit::MaxOutage { ms } => write!(f, "outages of at most {}", stated(*ms)),
            Limit::MaxLatency { percentile, ms } => {
                write!(f, "a p{percentile} latency of at most {}", stated(*ms))
            }
            Limit::ServesWithout { roles } => write!(f, "service without {}", role_list(roles)),
        }
    }
}

/// Formats a limit without rounding it.
pub(crate) fn stated(ms: f64) -> String {
    if ms < 1e3 { format!("{ms} ms") } else { format!("{} s", (ms * 1e3).round() / 1e6) }
}

pub(crate) fn role_list(roles: &[String]) -> String {
    clean(&list(roles), MAX_ROLE_BYTES)
}

/// What a run shows about a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum LimitStatus {
    Kept,
    Broken,
    /// It would have held without the time in which the harness was stalled.
    Stalled,
    /// The run had nothing to measure.
    Untested,
}

/// A limit with the worst case that the run has for it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Measurement {
    pub(crate) limit: Limit,
    pub(crate) status: LimitStatus,
    /// The length of the outage, or the latency at the percentile.
    pub(crate) measured_ms: Option<f64>,
    /// The start and the end of that outage or operation, in ns.
    pub(crate) span: Option<(u64, u64)>,
    /// A few words for the summary.
    pub(crate) text: String,
}

impl Measurement {
    pub(crate) fn all(results: &RunResults) -> Vec<Self> {
        results.checker(LIMITS).map(Self::of_result).unwrap_or_default()
    }

    pub(crate) fn of_result(result: &CheckerResult) -> Vec<Self> {
        result.details.get(LIMITS).and_then(|list| Vec::deserialize(list).ok()).unwrap_or_default()
    }

    /// Returns the measurement behind a piece of evidence. Each broken limit has one, in the same order.
    pub(crate) fn of_evidence(result: &CheckerResult, index: usize) -> Option<Self> {
        Self::of_result(result).into_iter().filter(|it| it.status == LimitStatus::Broken).nth(index)
    }
}
