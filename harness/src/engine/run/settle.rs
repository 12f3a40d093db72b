//! Waits for the end of a failover before the final reads.
//!
//! A deposed primary still has the writes that it is about to discard, so its answers would hide their loss.

use std::time::Duration;

use machines::nodes::Cluster;
use machines::nodes::cluster::futures_all;
use results::internal::SeveralPrimariesEvent;
use results::nemesis::events::{SettleEvent, StrictString};
use targets::NodeAddress;
use tokio::time::{Instant, sleep, timeout};

use crate::engine::progress::Progress;
use crate::faults::runner::record_event;
use crate::recorder::Recorder;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The timeout for one round of status requests.
const ROUND_LIMIT: Duration = Duration::from_secs(15);
/// Shorter waits are not reported.
const ANNOUNCE_AFTER: Duration = Duration::from_secs(1);

/// A condition that the cluster does not meet.
pub(super) struct Unsettled {
    pub(super) reason: String,
    /// The nodes that claim to be primary, if that is the reason.
    pub(super) primaries: Vec<String>,
}

impl From<String> for Unsettled {
    fn from(reason: String) -> Self {
        Unsettled { reason, primaries: Vec::new() }
    }
}

/// Records how the wait has ended.
pub(super) fn record(recorder: &Recorder, seconds: f64, unsettled: Option<Unsettled>) {
    if let Some(unsettled) = unsettled.as_ref().filter(|it| !it.primaries.is_empty()) {
        record_event(recorder, &SeveralPrimariesEvent { nodes: unsettled.primaries.clone() });
    }
    record_event(recorder, &SettleEvent { seconds, missing: unsettled.map(|it| StrictString(it.reason)) });
}

/// The state to which a cluster must return after the faults.
pub(super) struct Settled<'a> {
    cluster: &'a Cluster,
    /// False for sharded and multi-primary systems.
    has_one_primary: bool,
}

impl<'a> Settled<'a> {
    /// Takes the expected state from a cluster before its first fault.
    pub(super) async fn from_healthy(cluster: &'a Cluster) -> Self {
        let statuses = cluster.statuses().await;
        let primaries = statuses.iter().filter(|(_, status)| status.as_ref().is_ok_and(|s| s.primary));
        Settled { cluster, has_one_primary: primaries.count() <= 1 }
    }

    /// Waits until the cluster has settled. Nodes in `exempt` may stay down. The error describes the
    /// condition that was still unmet at `limit`.
    pub(super) async fn wait(
        &self,
        exempt: &[String],
        limit: Duration,
        progress: &Progress,
    ) -> Result<(), Unsettled> {
        let began = Instant::now();
        let mut announced = false;
        loop {
            let (running, down) = self.running(exempt).await;
            let round = timeout(ROUND_LIMIT, self.check(&running)).await;
            let Err(mut missing) =
                round.unwrap_or_else(|_| Err("the servers do not answer".to_owned().into()))
            else {
                // Nothing restarts a server in this phase, so waiting for it is pointless.
                return down
                    .map_or(Ok(()), |node| Err(format!("the server on {node} is not running").into()));
            };
            if began.elapsed() >= limit {
                missing.reason += &format!(" after {:.1} s (--recovery-limit)", limit.as_secs_f64());
                return Err(missing);
            }
            if !announced && began.elapsed() >= ANNOUNCE_AFTER {
                announced = true;
                progress.println(&format!(
                    "waiting for the system to settle: {}",
                    results::text::visible(&missing.reason)
                ));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns the running nodes and, if there is any, one node that is unexpectedly down.
    async fn running(&self, exempt: &[String]) -> (Vec<NodeAddress>, Option<&'a String>) {
        let (mut running, mut down) = (Vec::new(), None);
        for (name, address) in self.cluster.names().iter().zip(self.cluster.addresses()) {
            match self.cluster.server_state(name).await {
                _ if exempt.contains(name) => {}
                Ok(look) if look.running => running.push(address.clone()),
                // The recovery has shown that it stays up. It may still exit and be restarted at any time.
                _ if !self.cluster.adapter().restart_policies(name).is_empty() => {}
                _ => down = Some(name),
            }
        }
        (running, down)
    }

    async fn check(&self, nodes: &[NodeAddress]) -> Result<(), Unsettled> {
        let target = self.cluster.adapter();
        // Existing servers may stay down, and two addresses may lead to one server.
        if nodes.iter().any(|node| target.existing_servers().endpoint(node).is_some()) {
            return Ok(target.lifecycle().settled(nodes, self.cluster.options()).await?);
        }
        let mut primaries = Vec::new();
        for (node, status) in
            nodes.iter().zip(futures_all(nodes.iter().map(|node| target.status(node))).await)
        {
            if status.map_err(|reason| format!("{} does not answer ({reason})", node.name))?.primary {
                primaries.push(node.name.to_string());
            }
        }
        match primaries.len() {
            0 if target.about().elects_primary => Err("no node is primary".to_owned().into()),
            2.. if self.has_one_primary => {
                let reason = format!("{} each claim to be primary", primaries.join(" and "));
                Err(Unsettled { reason, primaries })
            }
            _ => Ok(target.lifecycle().settled(nodes, self.cluster.options()).await?),
        }
    }
}
