//! The events in which a run records a failure that its operations do not show.

use checkers::Value;
use serde::{Deserialize, Serialize};

use crate::record::nemesis::events::{FromValue, Payload, WarningEvent};

/// Simulated servers disagreed on a fact. Version 0.3 recorded only `text` and `invariant`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct BrokenInvariantEvent {
    /// What happened.
    pub text: String,
    /// The subject of the fact, such as `entry`.
    pub invariant: String,
    /// The fact, such as `entry 7`.
    pub fact: Option<String>,
    /// The node that stated it first, and the one that contradicted it.
    #[serde(default)]
    pub nodes: Vec<String>,
    /// Their values.
    #[serde(default)]
    pub values: Vec<String>,
    /// The time of the contradiction, in ns since the start of the run.
    pub time: Option<u64>,
}

impl Payload for BrokenInvariantEvent {
    // Stored histories have it under this name.
    const NAME: &'static str = WarningEvent::NAME;
}

/// The extra client, which keeps its library object through the faults, was not served again, and a new one was.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct BrokenWitnessEvent {}

impl Payload for BrokenWitnessEvent {
    const NAME: &'static str = "broken-client";
}

/// Several nodes claimed to be primary when the wait for the cluster to settle ended.
#[derive(Clone, Debug, Default, Serialize)]
pub struct SeveralPrimariesEvent {
    /// Those nodes.
    pub nodes: Vec<String>,
}

impl Payload for SeveralPrimariesEvent {
    const NAME: &'static str = "several-primaries";
}

impl FromValue for SeveralPrimariesEvent {
    fn from_value(value: &Value) -> Option<Self> {
        Some(SeveralPrimariesEvent { nodes: FromValue::read(&value["nodes"]) })
    }
}

/// A server has not served again since it was restarted with other options.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct FailedUpgradeEvent {
    /// Its node.
    pub node: String,
    /// The options that changed, each as `name=value`.
    pub options: Vec<String>,
}

impl FailedUpgradeEvent {
    /// Says why the system has not recovered.
    pub fn reason(&self) -> String {
        format!("the upgrade failed: {} does not run with {}", self.node, self.options.join(" and "))
    }
}

impl Payload for FailedUpgradeEvent {
    const NAME: &'static str = "failed-upgrade";
}

impl FromValue for FailedUpgradeEvent {
    fn from_value(value: &Value) -> Option<Self> {
        Some(FailedUpgradeEvent {
            node: FromValue::read(&value["node"]),
            options: FromValue::read(&value["options"]),
        })
    }
}
