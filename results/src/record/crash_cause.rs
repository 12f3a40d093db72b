//! The event of a process that ended, with what the engine knew at that time.

pub use model::crash_cause::{CrashCause, ProtocolMistake};
use serde::{Deserialize, Serialize};

use super::nemesis::Crash;
use super::nemesis::events::{CrashEvent, Payload};

/// Stands in place of the node in the exit of a client program. No node has a space in its name.
pub const CLIENT_PROGRAM: &str = "the client program";

impl Crash {
    /// Returns whether a client program has exited. That explains nothing about the servers.
    pub(crate) fn is_of_client(&self) -> bool {
        self.node == CLIENT_PROGRAM
    }

    /// Returns the subject of a sentence about it.
    pub(crate) fn who(&self) -> String {
        if self.is_of_client() { self.node.clone() } else { format!("the server on {}", self.node) }
    }
}

/// What the engine knew when a process exited. The event of the crash has these fields too.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Circumstances {
    /// The name of the process, unless it is the node's server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
    /// The faults that were acting on it, the most recent first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub exposures: Vec<Exposure>,
    /// Whether its restart policy starts it again.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_restarted: bool,
}

/// A fault that can end a process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exposure {
    /// What the fault did, such as `its disk was full`.
    pub reason: String,
    /// How it can end the process.
    pub causes: Endings,
}

/// The ways in which a fault can end a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Endings {
    /// A kill or a shutdown.
    Stop,
    /// Any exit code or signal that a command can cause, but no panic.
    AllButPanic,
    /// Any, as when a disk is full.
    All,
    /// The one that happened. Version 0.4 and earlier recorded only the fault that they accepted.
    Accepted,
}

/// A crash with its cause and its circumstances.
#[derive(Serialize)]
#[allow(missing_docs)]
pub struct ExitEvent<'a> {
    #[serde(flatten)]
    pub crash: CrashEvent,
    pub cause: &'a CrashCause,
    #[serde(flatten)]
    pub circumstances: Circumstances,
}

impl Payload for ExitEvent<'_> {
    const NAME: &'static str = CrashEvent::NAME;
}
