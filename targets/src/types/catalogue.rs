//! The seeded bugs and the failpoints that a target lists.

use serde::Serialize;

/// A seeded bug that `--bug` enables.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Bug {
    /// The name for `--bug`.
    pub name: &'static str,
    /// A one-sentence description of the defect.
    pub summary: &'static str,
    /// A real occurrence of the bug, or a source that warns about it.
    pub precedent: &'static str,
    /// The workload that exposes the bug.
    pub workload: &'static str,
    /// The faults that expose the bug, in `--faults` syntax.
    pub faults: &'static str,
    /// The options of a run that exposes the bug, except `--bug` and `--seed`.
    pub run: &'static str,
    /// The expected anomalies and a description, as in `lost-write|stale-read: acknowledged writes are
    /// gone`. Use [`Bug::anomalies`] to get the names.
    pub anomaly: &'static str,
}

impl Bug {
    /// Returns the names of the anomalies that count as detecting this bug.
    pub fn anomalies(&self) -> impl Iterator<Item = &'static str> {
        self.anomaly.split(':').next().unwrap_or_default().split('|')
    }
}

/// A named point in a server's code at which it can be made to crash.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct Failpoint {
    /// The name for [`Failpoints::arm`](crate::adapter::Failpoints::arm).
    pub name: &'static str,
    /// A one-sentence description of when the server crashes.
    pub summary: &'static str,
}
