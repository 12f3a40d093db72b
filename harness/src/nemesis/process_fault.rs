//! A fault on one named process of the selected nodes, such as `kill:proxy`.

use machines::nodes::node::ProcessAction;
use serde::{Deserialize, Serialize};

use super::any::{CLIENTS, ROLLING};
use super::class::FaultClass;
use super::selector::NodeSelector;
use super::spec::DEFAULT_GRACE_MS;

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
            Self::Kill => FaultClass::Kill.name(),
            Self::Pause => FaultClass::Pause.name(),
            Self::Terminate => FaultClass::Terminate.name(),
        }
    }
}

impl ProcessFault {
    /// Returns the action for a step that lasts `for_ms`.
    pub(super) fn action(&self, for_ms: u64) -> ProcessAction {
        match self.class {
            ProcessClass::Kill => ProcessAction::Kill,
            ProcessClass::Pause => ProcessAction::Pause,
            ProcessClass::Terminate => {
                ProcessAction::Terminate { grace_ms: self.grace_ms.unwrap_or(DEFAULT_GRACE_MS).min(for_ms) }
            }
        }
    }
}

/// Returns what `name` already means after the colon of a fault, if anything.
pub(crate) fn other_meaning(name: &str) -> Option<String> {
    let first = name.split('-').next();
    if NodeSelector::named(name).is_some() || first == Some(CLIENTS) {
        return Some("a selector".to_owned());
    }
    let class = FaultClass::ALL.into_iter().find(|class| class.varieties().iter().any(|it| it.name == name));
    let class = class.map(FaultClass::name).or(first.filter(|first| *first == ROLLING))?;
    Some(format!("a variety of the fault `{class}`"))
}
