//! The state of a Job and its pods.

use serde_json::Value;

use super::kubectl::{list, text};
use super::manifest::{COLLECT, SUITE};

/// A Job and its pods at one moment.
pub(super) struct Snapshot {
    /// Null if the Job does not exist.
    pub(super) job: Value,
    pub(super) pods: Vec<Value>,
}

impl Snapshot {
    pub(super) fn in_phase(&self, phase: &'static str) -> impl Iterator<Item = &Value> {
        self.pods.iter().filter(move |pod| pod["status"]["phase"] == phase)
    }

    /// Returns whether no pod can write results any more.
    pub(super) fn is_quiet(&self) -> bool {
        self.in_phase("Succeeded").chain(self.in_phase("Failed")).count() == self.pods.len()
    }

    /// Returns a condition of the Job, if it holds.
    pub(super) fn condition(&self, kind: &str) -> Option<&Value> {
        list(&self.job["status"]["conditions"]).iter().find(|it| it["type"] == kind && it["status"] == "True")
    }
}

/// Returns the state of Stormglass's container. Admission webhooks may have added others.
pub(super) fn container_state(pod: &Value) -> &Value {
    let found = list(&pod["status"]["containerStatuses"])
        .iter()
        .find(|it| matches!(text(&it["name"]), SUITE | COLLECT));
    found.map_or(&Value::Null, |status| &status["state"])
}
