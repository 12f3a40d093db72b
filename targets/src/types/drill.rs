//! Drills: maintenance actions, such as a planned failover, that a system performs on request.

use std::time::Duration;

use serde_json::Value as Json;

/// The time after which the harness abandons a drill.
pub const TIME_LIMIT: Duration = Duration::from_secs(60);

/// A drill that `--faults drill:NAME` runs. It is one action and has nothing to undo.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Drill {
    /// The name after `drill:`.
    pub name: &'static str,
    /// A one-line description for `stormglass list faults`.
    pub summary: &'static str,
    /// Whether the drill acts on [`DrillRequest::nodes`]. If not, it chooses the servers itself.
    pub takes_nodes: bool,
    /// Whether the drill acts on an isolated primary, so that it begins with each `partition:primaries`.
    #[doc(hidden)]
    pub needs_isolation: bool,
    /// What the drill can do to the data of the servers' other users.
    #[doc(hidden)]
    pub harm: Option<&'static str>,
    /// The size of the smallest cluster on which the drill is possible.
    #[doc(hidden)]
    pub min_nodes: usize,
}

impl Drill {
    /// Describes a drill that chooses its servers itself.
    pub const fn new(name: &'static str, summary: &'static str) -> Self {
        Drill { name, summary, takes_nodes: false, needs_isolation: false, harm: None, min_nodes: 1 }
    }

    /// Makes the drill take a node selector, which defaults to `one`.
    #[must_use]
    pub const fn on_selected_nodes(self) -> Self {
        Drill { takes_nodes: true, ..self }
    }

    pub(crate) const fn harming(self, harm: &'static str) -> Self {
        Drill { harm: Some(harm), ..self }
    }

    pub(crate) const fn on_at_least(self, min_nodes: usize) -> Self {
        Drill { min_nodes, ..self }
    }

    pub(crate) const fn during_isolation(self) -> Self {
        Drill { needs_isolation: true, ..self }
    }
}

/// A request to perform a drill once.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct DrillRequest {
    /// The name of the drill.
    pub name: String,
    /// The names of the selected nodes. It is empty unless the drill takes nodes.
    pub nodes: Vec<String>,
    /// A random number from the schedule, so that a replay makes the same choice.
    pub choice: u64,
}

impl DrillRequest {
    /// Creates a request.
    pub fn new(name: impl Into<String>, nodes: Vec<String>, choice: u64) -> Self {
        DrillRequest { name: name.into(), nodes, choice }
    }

    /// Returns the candidate that the schedule chooses, or `None` if there is none.
    pub fn choose<'a, T>(&self, candidates: &'a [T]) -> Option<&'a T> {
        candidates.get(self.choice.checked_rem(candidates.len() as u64)? as usize)
    }

    /// Returns the outcome for a system that does not have this drill.
    #[doc(hidden)]
    pub fn unsupported(&self) -> DrillOutcome {
        DrillOutcome::Refused(format!("this system has no drill `{}`", self.name))
    }
}

/// The result of a drill.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum DrillOutcome {
    /// The effect was observed on the servers.
    Observed {
        /// The names of the affected nodes.
        nodes: Vec<String>,
        /// An object with the state before and after.
        evidence: Json,
    },
    /// Nothing changed, for a reason that may pass, such as an election. The harness tries again.
    NotNow(String),
    /// Nothing changed, for a lasting reason such as a missing permission.
    Refused(String),
    /// The request was sent, but its effect was not observed.
    Unknown(String),
}
