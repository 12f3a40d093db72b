//! Orders the kinds of violations by their harm, so that a result begins with the gravest.

use checkers::registry::anomaly_matches;

use crate::record::limits::Limit;

/// Acknowledged data is gone, or the system has data that it must not have.
const OF_WRONG_DATA: [&str; 16] = [
    "lost",
    "lost-write",
    "lost-job",
    "aborted-read",
    "aborted-event",
    "G1a",
    "garbage-read",
    "made-up",
    "never-sent",
    "unwritten-value",
    "unexpected-element",
    "unexpected-key",
    "unexpected-write",
    "unexpected-job",
    "duplicated",
    "revived",
];
/// The right result came, but too late.
const OF_DELAY: [&str; 2] = ["stale", "late-job"];

/// How much harm a kind of violation does, the gravest first. Within one level, the order of the checker counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Gravity {
    WrongData,
    /// Operations in a wrong order, and data that may yet arrive.
    Other,
    Delay,
}

impl Gravity {
    pub(crate) fn of(anomaly: &str) -> Self {
        if OF_WRONG_DATA.iter().any(|listed| anomaly_matches(listed, anomaly)) {
            Gravity::WrongData
        } else if OF_DELAY.contains(&anomaly) || Limit::is_anomaly(anomaly) {
            Gravity::Delay
        } else {
            Gravity::Other
        }
    }
}
