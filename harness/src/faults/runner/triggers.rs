//! Waits for the events that trigger faults.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use machines::nodes::links::{LinkActivity, Links};
use machines::nodes::{Answer, Cluster, Task};
use network::{Partition, client_name};
use tokio::time::Instant;

use super::parts::Parts;
use super::selection;
use crate::faults::{Fault, PartitionKind, Trigger};

/// How often the server logs are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// How often the counters of the links are read.
const LINK_POLL_INTERVAL: Duration = Duration::from_millis(1);
/// The time within which a transfer must deliver its bytes. In a longer time, ordinary replication adds up.
const TRANSFER_WINDOW: Duration = Duration::from_millis(100);

/// Waits until `trigger` occurs.
pub(super) async fn wait_for(cluster: &Cluster, links: &dyn Links, trigger: &Trigger) {
    match trigger {
        Trigger::NewPrimary => {
            let before = selection::claims(cluster).await;
            selection::new_primary(cluster, &before).await;
        }
        Trigger::Recovery => cluster.next_start().await,
        Trigger::Logged(text) => logged(cluster, text).await,
        // `file_points`, `call_points` and `job_gate` wait for these, because they must also release the server.
        Trigger::File(_) | Trigger::Call(_) | Trigger::Job(_) | Trigger::Request | Trigger::Write => {}
        // `holder` waits for it, and names the client.
        Trigger::Lock => {}
        Trigger::Connection => watch(links, |before, now| now.connections > before.connections).await,
        Trigger::Transfer(size) => {
            let is_large = |(before, now): (&u64, &u64)| now - before >= size.get();
            watch(links, |before, now| before.bytes.iter().zip(&now.bytes).any(is_large)).await;
        }
    }
}

/// Waits until a client holds a lock, and returns its thread.
pub(super) async fn holder(parts: &Parts) -> u32 {
    loop {
        if let Some(thread) = parts.work().holder() {
            return thread;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Makes a partition of one client cut off this one.
pub(super) fn aim_at_client(fault: &mut Fault, thread: u32, cluster: &Cluster) {
    if let Fault::Partition { kind, grudge } = fault
        && kind == PartitionKind::OneClient.name()
    {
        let nodes = Vec::from_iter(cluster.names().iter().map(String::as_str));
        *grudge = Some(Partition::between(&nodes, &[&client_name(thread)]));
    }
}

/// Waits until `occurred` holds for the counters at the start and at the end of a [`TRANSFER_WINDOW`].
async fn watch(links: &dyn Links, occurred: impl Fn(&LinkActivity, &LinkActivity) -> bool) {
    let mut window: VecDeque<(Instant, LinkActivity)> = VecDeque::new();
    while let Some(now) = links.activity() {
        if window.front().is_some_and(|(_, before)| occurred(before, &now)) {
            return;
        }
        window.retain(|(at, _)| at.elapsed() < TRANSFER_WINDOW);
        window.push_back((Instant::now(), now));
        tokio::time::sleep(LINK_POLL_INTERVAL).await;
    }
    // The plan refuses the backends that do not see their links.
    std::future::pending().await
}

/// Waits until a server writes `text` to its log. Unreadable logs are ignored.
async fn logged(cluster: &Cluster, text: &str) {
    let mut read_to: BTreeMap<&String, u64> = BTreeMap::new();
    loop {
        for name in cluster.names() {
            let from = read_to.get(name).copied();
            let Ok(Answer::Done(read)) = cluster.perform(name, Task::ReadLog { from }).await else {
                continue;
            };
            // The text may span two reads, so let them overlap.
            let next = read["next"].as_u64().unwrap_or(0);
            read_to.insert(name, next.saturating_sub(text.len() as u64).max(from.unwrap_or(next)));
            if from.is_some() && read["text"].as_str().is_some_and(|new| new.contains(text)) {
                return;
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
