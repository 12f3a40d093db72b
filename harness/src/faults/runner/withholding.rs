//! Has the load keep its changes away from the primary, for a step with `withholds_writes`.
//!
//! Some stores answer no read while a write waits. A primary that is cut off cannot finish a write, so the first one
//! would hide every stale read. `harness/src/engine/load/withheld.rs` has the load's side.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::effect::other_primary;
use super::load::{LoadStatus, Withholding};
use super::{FaultRunner, selection};

const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The longest wait for the changes that are under way.
const FINISHING: Duration = Duration::from_secs(1);
/// A store may still work on a change after its answer.
const SETTLING: Duration = Duration::from_millis(200);
/// The old primary gets only reads for this long after its successor has taken a change.
const READING: Duration = Duration::from_secs(1);

impl FaultRunner {
    /// Stops the changes, and waits until the primary has finished those that it has. Returns `None` if the load cannot
    /// spare it.
    pub(super) async fn withhold_writes(&self) -> Option<Withholding<'_>> {
        let load: &LoadStatus = self.load.get().filter(|load| load.may_withhold())?;
        let mut old = selection::primaries(&self.cluster).await;
        old.retain(|node| self.cluster.serving().contains(node));
        let withholding = load.withhold(old)?;
        let finished = async {
            while load.has_open_changes() {
                sleep(POLL_INTERVAL).await;
            }
        };
        let _ = timeout(FINISHING, finished).await;
        sleep(SETTLING).await;
        Some(withholding)
    }

    /// Sends the changes to the successor once there is one. Ends when the old primary has had its reads.
    pub(super) async fn hand_over(&self, withholding: Withholding<'_>) {
        let Some(successor) = other_primary(&self.cluster, &withholding.old).await else { return };
        let since = self.recorder.now();
        withholding.name_successor(successor);
        while self.load.get().is_some_and(|load| !load.has_served_since(since)) {
            sleep(POLL_INTERVAL).await;
        }
        sleep(READING).await;
    }
}
