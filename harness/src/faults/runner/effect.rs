//! Waits until a fault has had its effect, so that it lasts no longer than a test of that effect needs.

use std::time::Duration;

use futures_util::future::select_all;
use machines::nodes::Cluster;
use tokio::time::{Instant, sleep, timeout};

use super::{FaultRunner, selection};
use crate::faults::schedule::EFFECT_PATIENCE;
use crate::faults::{Fault, FaultClass, NodeSelector, PartitionKind, Step};

/// A status request costs some servers a connection, so this is slower than the poll of a trigger.
const STATUS_INTERVAL: Duration = Duration::from_millis(50);
const SUCCESS_INTERVAL: Duration = Duration::from_millis(5);
/// A replay may wait at least this long, however quickly the effect came.
const MIN_WAIT_MS: u64 = 1000;

impl FaultRunner {
    /// Returns the primaries that must be replaced before the step's fault has had its effect.
    pub(super) async fn primaries_to_replace(&self, step: &Step) -> Vec<String> {
        let can_fail_over = self.cluster.adapter().about().elects_primary;
        if step.effect_within_ms.is_none() || !can_fail_over || !removes_primary(&step.fault) {
            return Vec::new();
        }
        let mut primaries = selection::primaries(&self.cluster).await;
        if step.fault.class() == FaultClass::Partition && step.fault.kind() != PartitionKind::Primaries.name()
        {
            // A minority forms around the first of them. Another that still claims the role may keep it.
            primaries.truncate(1);
        }
        primaries
    }

    /// Waits until another node than `replaced` is primary, and then until a new operation succeeds.
    pub(super) async fn await_effect(&self, id: u64, within_ms: u64, replaced: &[String]) {
        let began = Instant::now();
        let effect = async {
            if !replaced.is_empty() {
                other_primary(&self.cluster, replaced).await;
            }
            let since = self.recorder.now();
            while self.load.get().is_some_and(|load| !load.has_served_since(since)) {
                sleep(SUCCESS_INTERVAL).await;
            }
        };
        if timeout(Duration::from_millis(within_ms), effect).await.is_err() {
            return;
        }
        // A search estimates the length of a replay from this.
        let enough_ms = (began.elapsed().as_millis() as u64 * EFFECT_PATIENCE).max(MIN_WAIT_MS);
        if let Some(step) = self.begun().iter_mut().rfind(|step| step.id == id) {
            step.effect_within_ms = Some(enough_ms.min(within_ms));
        }
    }
}

fn removes_primary(fault: &Fault) -> bool {
    match fault.class() {
        FaultClass::Partition => fault.depends_on_primaries(),
        class => {
            let stops = fault.brings_down() || class == FaultClass::Pause;
            stops && fault.selector() == Some(NodeSelector::Primaries)
        }
    }
}

/// Asks each node on its own, because one that is paused answers only at a timeout.
pub(super) async fn other_primary(cluster: &Cluster, replaced: &[String]) -> Option<String> {
    let becomes_primary = async |name: &String| {
        while !cluster.status(name).await.is_ok_and(|status| status.primary) {
            sleep(STATUS_INTERVAL).await;
        }
        name.clone()
    };
    let others = cluster.names().iter().filter(|name| !replaced.contains(name));
    let waits = Vec::from_iter(others.map(|name| Box::pin(becomes_primary(name))));
    if waits.is_empty() {
        return None;
    }
    Some(select_all(waits).await.0)
}
