//! The events that a step can wait for.

use disk::internal::FilePoint;
use serde::{Deserialize, Serialize};

/// An event that a step waits for before it injects its fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Trigger {
    /// A node becomes primary, or reports a new term as primary, after the step begins to wait.
    NewPrimary,
    /// A server that was down is started.
    Recovery,
    /// A server writes this text to its log.
    Logged(String),
    /// A server makes this file operation, and waits in it for the fault.
    File(FilePoint),
}

impl std::str::FromStr for Trigger {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once(':') {
            None if text == "election" => Ok(Trigger::NewPrimary),
            None if text == "recovery" => Ok(Trigger::Recovery),
            Some(("log", wanted)) if !wanted.is_empty() => Ok(Trigger::Logged(wanted.to_owned())),
            Some(("before" | "after", _)) => text.parse().map(Trigger::File),
            _ => Err(format!(
                "unknown trigger `{text}`; use `election`, `recovery`, or `log:TEXT` to wait for TEXT \
                 in a server log, or a file operation such as `after:rename(snap/*)`"
            )),
        }
    }
}

impl std::fmt::Display for Trigger {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Trigger::NewPrimary => f.write_str("election"),
            Trigger::Recovery => f.write_str("recovery"),
            Trigger::Logged(text) => write!(f, "log:{text}"),
            Trigger::File(point) => point.fmt(f),
        }
    }
}
