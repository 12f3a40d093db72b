//! What a run did beside its load, to tell a broken system from a slow, limited or full one.

use checkers::Value;
use serde::{Deserialize, Serialize};

use crate::record::nemesis::events::{FromValue, Payload};

/// What an address made of bursts of new connections before the load.
#[derive(Clone, Debug, Serialize)]
pub struct BurstsEvent {
    /// Its node.
    pub address: String,
    /// The number of connections in each later burst.
    pub size: u32,
    /// Whether it turned a burst away, as a limit on new connections does.
    pub is_limited: bool,
}

/// A system has worked again only after the recovery limit, which the user had not stated.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SlowRecoveryEvent {
    /// The time from the healing until the run saw it work.
    pub seconds: f64,
}

/// Only the reads of a list have failed, and the run has repeated its operations on a fresh system without faults.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct ControlEvent {
    /// The number of successful operations to repeat.
    pub operations: u64,
    /// The reads after those. There are none if the run could not get a fresh system that far.
    pub reads: u64,
    /// How many of them failed.
    pub failed: u64,
}

impl Payload for BurstsEvent {
    const NAME: &'static str = "bursts";
}

impl Payload for SlowRecoveryEvent {
    const NAME: &'static str = "slow-recovery";
}

impl Payload for ControlEvent {
    const NAME: &'static str = "control-run";
}

impl FromValue for SlowRecoveryEvent {
    fn from_value(value: &Value) -> Option<Self> {
        serde_json::to_value(value).and_then(serde_json::from_value).ok()
    }
}

impl FromValue for ControlEvent {
    fn from_value(value: &Value) -> Option<Self> {
        serde_json::to_value(value).and_then(serde_json::from_value).ok()
    }
}
