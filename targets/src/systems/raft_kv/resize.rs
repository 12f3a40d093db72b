//! The drill `resize`: asks every leader to remove a member and to add it again, without a pause.
//!
//! A `membership` fault waits for one change before the next. Here, a deposed and a new leader each have their
//! own change under way. A removed server keeps its data, so it may return under its old identity.

use std::time::Duration;

use futures_util::future::join_all;
use raft_kv::api::{Request, Response, RoleName};
use raft_kv::server::RaftServer;
use serde_json::json;
use serving::NodeId;
use tokio::time::{Instant, sleep};

use crate::systems::in_repo::{self, members};
use crate::types::NodeAddress;
use crate::types::drill::{Drill, DrillOutcome};

pub(super) const DRILL: Drill =
    Drill::new("resize", "asks every leader for 3 s to remove a member and to add it again, without a pause")
        .on_at_least(MIN_MEMBERS + 1);

const DURATION: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// A smaller cluster would tolerate no fault.
const MIN_MEMBERS: usize = 3;

pub(super) async fn perform(cluster: &[NodeAddress], choice: u64) -> DrillOutcome {
    if cluster.len() < DRILL.min_nodes {
        return DrillOutcome::Refused(format!("it needs at least {} nodes", DRILL.min_nodes));
    }
    let mut servers = Vec::new();
    for node in cluster {
        match identity(node).await {
            Some(id) => servers.push((id, node)),
            None => return DrillOutcome::NotNow(format!("{} does not answer", node.name)),
        }
    }
    let end = Instant::now() + DURATION;
    let each = (0..cluster.len()).map(|at| change_until(end, &servers, at, choice as usize));
    let changes: usize = join_all(each).await.into_iter().sum();
    for node in cluster {
        if let Err(reason) = members::add::<RaftServer>(cluster, node).await {
            return DrillOutcome::Unknown(format!("cannot add {} again: {reason}", node.name));
        }
    }
    match changes {
        0 => DrillOutcome::NotNow("no leader committed a change".to_owned()),
        _ => DrillOutcome::Observed { nodes: Vec::new(), evidence: json!({"changes_committed": changes}) },
    }
}

async fn identity(node: &NodeAddress) -> Option<NodeId> {
    match in_repo::ask_status::<RaftServer>(node, Request::Status).await {
        Ok(Response::Status(status)) => Some(status.id),
        _ => None,
    }
}

/// Sends changes to one server whenever it leads. Returns how many it has committed.
async fn change_until(end: Instant, servers: &[(NodeId, &NodeAddress)], at: usize, mut turn: usize) -> usize {
    let (node, mut changes) = (servers[at].1, 0);
    while Instant::now() < end {
        sleep(POLL_INTERVAL).await;
        let status = match in_repo::ask_status::<RaftServer>(node, Request::Status).await {
            Ok(Response::Status(status)) if status.role == RoleName::Leader => status,
            _ => continue,
        };
        turn += 1;
        let request = match servers.iter().find(|(id, _)| !status.members.contains_key(id)) {
            // A membership fault may have wiped it. Members that never return would cost the majority for good.
            Some((id, absent)) if identity(absent).await != Some(*id) => continue,
            Some((id, absent)) => Request::AddServer { id: *id, address: in_repo::peer_address(absent) },
            None => {
                Request::RemoveServer { id: servers[(at + 1 + turn % (servers.len() - 1)) % servers.len()].0 }
            }
        };
        changes +=
            usize::from(matches!(in_repo::ask::<RaftServer>(node, request).await, Ok(Response::Members(_))));
    }
    changes
}
