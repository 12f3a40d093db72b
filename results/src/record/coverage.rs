//! The operations and faults that a run exercised, as `results.json` has them.

use checkers::{History, OpStatus};
use serde::{Deserialize, Serialize};

use super::conflict::Conflict;

/// Set in the evidence sample of partitions if none of them separated servers from each other.
pub(crate) const ONLY_CLIENTS: &str = "only_clients";

/// Whether the run exercised the system enough for a `valid` verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum CoverageVerdict {
    /// The run met all [`Requirements`](crate::coverage::Requirements).
    Sufficient,
    /// Coverage was insufficient: too few operations succeeded, a requested fault tested nothing, or the
    /// clients never met.
    Thin,
}

/// The number of client operations by status.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OperationCounts {
    /// Operations that took effect.
    pub ok: u64,
    /// Operations that definitely did not take effect.
    pub fail: u64,
    /// Operations with an unknown outcome, including those that never completed.
    pub info: u64,
}

impl OperationCounts {
    /// Counts a history's operations.
    pub fn of(history: &History) -> Self {
        Self::since(history, 0)
    }

    pub(crate) fn since(history: &History, position: usize) -> Self {
        let mut counts = Self::default();
        for operation in history.operations().skip_while(|operation| operation.call < position) {
            match operation.status() {
                OpStatus::Ok => counts.ok += 1,
                OpStatus::Fail => counts.fail += 1,
                OpStatus::Info => counts.info += 1,
            }
        }
        counts
    }

    /// Returns the number of operations of any status.
    pub fn total(self) -> u64 {
        self.ok + self.fail + self.info
    }
}

/// The injection outcomes of one fault class.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct FaultCoverage {
    /// The fault class, such as `partition`, `kill` or `pause`.
    pub class: String,
    /// Whether the plan requested this class.
    pub requested: bool,
    /// The number of attempts that were confirmed to take effect.
    pub installed: u64,
    /// The number of attempts that changed nothing.
    pub skipped: u64,
    /// The number of attempts with an unknown outcome.
    pub indeterminate: u64,
    /// The number of faults that were confirmed to be healed.
    pub healed: u64,
    /// The distinct reasons for skipped and indeterminate attempts, in order of appearance.
    #[serde(default)]
    pub reasons: Vec<String>,
    /// The evidence for one of the installed faults.
    #[serde(default)]
    pub evidence_sample: Option<serde_json::Value>,
}

impl FaultCoverage {
    /// Returns whether these are partitions that all left the links between servers open.
    pub(crate) fn cut_only_clients(&self) -> bool {
        self.evidence_sample.as_ref().is_some_and(|sample| sample[ONLY_CLIENTS] == true)
    }
}

/// The operations and faults that the run exercised, and whether they were sufficient.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Coverage {
    /// Whether the run exercised the system enough for a `valid` verdict.
    pub verdict: CoverageVerdict,
    /// One sentence that states what was missing or, if nothing was, what the run covered.
    pub reason: String,
    /// The number of client operations by status, without those of the set-up.
    pub operations: OperationCounts,
    /// The requested fault classes in order, followed by any others that occurred.
    pub faults: Vec<FaultCoverage>,
    /// The conflict that the guarantee is about, if the clients never met it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub missing_conflict: Option<Conflict>,
}
