//! Checks that a failover is complete: all nodes agree on the primaries, and replicas have caught up.

use std::collections::BTreeSet;

use serving::internal::CollectTree;

use super::assembly::{ask, connect, node_error, sentinel_view};
use super::config::Topology;
use crate::clients::resp::Reply;
use crate::types::NodeAddress;

/// Queries each node once. The error says what is still in progress.
pub(super) async fn check(topology: Topology, nodes: &[NodeAddress]) -> Result<(), String> {
    if topology == Topology::Single {
        return Ok(());
    }
    let primaries = replication(nodes).await?;
    match topology {
        Topology::Sentinel => sentinels(nodes, &primaries).await,
        Topology::Cluster => slots(nodes).await,
        Topology::Single | Topology::Replicas => Ok(()),
    }
}

/// Returns the addresses of the primaries, if every replica has caught up with one.
async fn replication(nodes: &[NodeAddress]) -> Result<Vec<String>, String> {
    let offset = |info: &str| field(info, "master_repl_offset").and_then(|bytes| bytes.parse::<u64>().ok());
    let (mut primaries, mut replicas) = (Vec::new(), Vec::new());
    for node in nodes {
        let info = text(node, &["INFO", "replication"]).await?;
        match field(&info, "role") {
            Some("master") => primaries.push((node.peer.to_string(), offset(&info))),
            _ => replicas.push(node),
        }
    }
    // Replicas are asked last because pings advance the offset even without clients.
    for node in replicas {
        let info = text(node, &["INFO", "replication"]).await?;
        let followed =
            primaries.iter().find(|(address, _)| field(&info, "master_host") == Some(address.as_str()));
        match followed.filter(|_| field(&info, "master_link_status") == Some("up")) {
            None => return Err(format!("the replica {} is not attached to a primary", node.name)),
            Some((_, wanted)) if offset(&info) < *wanted => {
                return Err(format!("the replica {} is behind its primary", node.name));
            }
            Some(_) => {}
        }
    }
    Ok(primaries.into_iter().map(|(address, _)| address).collect())
}

async fn sentinels(nodes: &[NodeAddress], primaries: &[String]) -> Result<(), String> {
    for node in nodes {
        let view = sentinel_view(node).await.map_err(|error| node_error(node, &error))?;
        if view.is_failing_over {
            return Err(format!("the sentinel of {} is running a failover", node.name));
        }
        if primaries != [view.primary] {
            return Err(format!("the sentinel of {} names another primary", node.name));
        }
    }
    Ok(())
}

pub(super) async fn slots(nodes: &[NodeAddress]) -> Result<(), String> {
    let mut views = BTreeSet::new();
    for node in nodes {
        if field(&text(node, &["CLUSTER", "INFO"]).await?, "cluster_state") != Some("ok") {
            return Err(format!("{} reports that the cluster is down", node.name));
        }
        // Each line has the id of a node, seven other fields, and the slots that the node owns. Slots that are
        // being moved follow in brackets, only in the line of the node that answers.
        let owner = |line: &str| {
            let mut fields = line.split(" [").next()?.splitn(9, ' ');
            Some((fields.next()?.to_owned(), fields.nth(7)?.to_owned()))
        };
        views.insert(text(node, &["CLUSTER", "NODES"]).await?.lines().filter_map(owner).collect_set());
    }
    if views.len() > 1 { Err("the nodes disagree on the owners of slots".to_owned()) } else { Ok(()) }
}

async fn text(node: &NodeAddress, args: &[&str]) -> Result<String, String> {
    match ask(&mut connect(node).await?, node, args).await? {
        Reply::Text(text) => Ok(text),
        other => Err(format!("{}: unexpected reply to {}: {other:?}", node.name, args.join(" "))),
    }
}

fn field<'a>(info: &'a str, name: &str) -> Option<&'a str> {
    info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
}
