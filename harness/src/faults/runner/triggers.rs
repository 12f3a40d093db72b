//! Waits for the events that trigger faults.

use std::collections::BTreeMap;
use std::time::Duration;

use machines::nodes::{Answer, Cluster, Task};

use super::selection;
use crate::faults::Trigger;

/// How often the server logs are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Waits until `trigger` occurs.
pub(super) async fn wait_for(cluster: &Cluster, trigger: &Trigger) {
    match trigger {
        Trigger::NewPrimary => {
            let before = selection::claims(cluster).await;
            selection::new_primary(cluster, &before).await;
        }
        Trigger::Recovery => cluster.next_start().await,
        Trigger::Logged(text) => logged(cluster, text).await,
        // `file_points` waits for it, because it must also release the server.
        Trigger::File(_) => {}
    }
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
