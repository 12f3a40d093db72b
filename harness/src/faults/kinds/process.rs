//! A fault on one named process of the selected nodes, such as `kill:proxy`.

use machines::nodes::node::ProcessAction;
use serde::{Deserialize, Serialize};

use crate::faults::selector::NodeSelector;

/// The time that `terminate` gives a process to exit.
pub(crate) const DEFAULT_GRACE_MS: u64 = 2000;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ProcessFault {
    pub(crate) class: ProcessClass,
    pub(crate) process: String,
    pub(crate) aim: NodeSelector,
    /// Until the schedule is drawn, these are the nodes that have the process.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) nodes: Option<Vec<String>>,
    /// The grace period of `terminate`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) grace_ms: Option<u64>,
}

/// The classes that can aim at one process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum ProcessClass {
    Kill,
    Pause,
    Terminate,
}

impl ProcessClass {
    pub(crate) fn named(name: &str) -> Option<Self> {
        [Self::Kill, Self::Pause, Self::Terminate].into_iter().find(|class| class.name() == name)
    }

    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::Pause => "pause",
            Self::Terminate => "terminate",
        }
    }
}

impl ProcessFault {
    /// Returns the action for a step that lasts `for_ms`.
    pub(crate) fn action(&self, for_ms: u64) -> ProcessAction {
        match self.class {
            ProcessClass::Kill => ProcessAction::Kill,
            ProcessClass::Pause => ProcessAction::Pause,
            ProcessClass::Terminate => {
                ProcessAction::Terminate { grace_ms: self.grace_ms.unwrap_or(DEFAULT_GRACE_MS).min(for_ms) }
            }
        }
    }
}
