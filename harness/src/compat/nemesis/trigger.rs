//! The released triggers.

use serde::{Deserialize, Serialize};

use crate::faults;

/// A cluster event that a step waits for before it injects its fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Trigger {
    /// A node becomes primary, or reports a new term as primary, after the step begins to wait.
    NewPrimary,
    /// A server that was down is started.
    Recovery,
    /// A server writes this text to its log.
    Logged(String),
}

impl Trigger {
    pub(in crate::compat) fn current(&self) -> faults::Trigger {
        match self {
            Trigger::NewPrimary => faults::Trigger::NewPrimary,
            Trigger::Recovery => faults::Trigger::Recovery,
            Trigger::Logged(text) => faults::Trigger::Logged(text.clone()),
        }
    }

    pub(super) fn of(trigger: faults::Trigger) -> Option<Self> {
        match trigger {
            faults::Trigger::NewPrimary => Some(Trigger::NewPrimary),
            faults::Trigger::Recovery => Some(Trigger::Recovery),
            faults::Trigger::Logged(text) => Some(Trigger::Logged(text)),
            _ => None,
        }
    }
}

/// Parses `election`, `recovery` or `log:TEXT`.
impl std::str::FromStr for Trigger {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Trigger::of(text.parse()?)
            .ok_or_else(|| format!("only the `stormglass` program has the trigger `{text}`"))
    }
}

impl std::fmt::Display for Trigger {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.current().fmt(f)
    }
}
