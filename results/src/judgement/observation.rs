//! What a run has seen besides its operations, each with the rule that excused it. An excuse deletes nothing.

use checkers::CheckResult;
use serde::{Deserialize, Serialize};

use crate::record::check_results::CheckerResult;

/// The detail in which a rule returns the observations that only its own input shows.
pub(crate) const OBSERVATIONS: &str = "run_observations";

/// Something that can be a failure.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Observation {
    pub(crate) kind: ObservationKind,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) node: Option<String>,
    /// In ns since the start of the run. The lines of a log have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) time: Option<u64>,
    /// The status of an exit, or the message of an error.
    pub(crate) text: String,
    /// How often it occurred.
    pub(crate) count: u64,
    /// Without one, it is among the failures of the run.
    pub(crate) excuse: Option<Excuse>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ObservationKind {
    Exit,
    LogError,
    /// A violation or a plain assertion of a client program or a worker.
    Assertion,
}

/// Why an observation is no failure of its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Excuse {
    pub(crate) rule: ExcuseRule,
    /// The rule as it applied, such as `its disk was full`.
    pub(crate) reason: String,
}

/// `results/FORMATS.md` describes each rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ExcuseRule {
    /// A fault or the recovery from it explains it.
    Fault,
    /// A process lost a connection while a fault or an exit kept its dependency unavailable.
    LostDependency,
    /// A process exited without a panic, and its restart policy started it again.
    RestartPolicy,
    /// It belongs to an exit, which is judged in its place.
    PartOfExit,
    /// It belongs to the failure `not-recovered`.
    PartOfOutage,
    /// The target's `log_ignore` has its text.
    LogIgnore,
    /// An I/O error that the server survived.
    IoError,
    /// An exception that the server may have caught on purpose.
    Handled,
    /// An outage while a shared server was silent, restarted or changed its role.
    ServerEvent,
    /// An outage of a system that recovered.
    Recovered,
    /// A plain assertion failed after its operation had timed out, or after the end of the run.
    Abandoned,
}

impl ExcuseRule {
    pub(crate) fn because(self, reason: impl Into<String>) -> Excuse {
        Excuse { rule: self, reason: reason.into() }
    }
}

impl Observation {
    pub(crate) fn is_excused_by(&self, rule: ExcuseRule) -> bool {
        self.excuse.as_ref().is_some_and(|excuse| excuse.rule == rule)
    }

    pub(crate) fn attach(observations: &[Observation], result: CheckResult) -> CheckResult {
        result.with(OBSERVATIONS, observations)
    }

    pub(crate) fn attached(result: &CheckerResult) -> Vec<Observation> {
        result.details.get(OBSERVATIONS).and_then(|list| Vec::deserialize(list).ok()).unwrap_or_default()
    }
}
