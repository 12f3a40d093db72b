//! Forms a deployment from running Redis servers, and queries sentinels.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::config::{PRIMARY, Topology};
use super::{PORT, SENTINEL_PORT, client_address, login};
use crate::clients::error::ClientError;
use crate::clients::redis::{RespConnection, unexpected};
use crate::clients::resp::Reply;
use crate::types::NodeAddress;

/// The timeout for servers to discover each other.
const LIMIT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The number of hash slots in a Redis cluster.
const SLOTS: usize = 16_384;

/// One sentinel's view of the deployment.
pub(super) struct SentinelView {
    /// The configuration epoch, which increases with each failover.
    pub(super) epoch: u64,
    /// The IP address of the primary.
    pub(super) primary: String,
    pub(super) is_failing_over: bool,
    others: u64,
    replicas: u64,
}

/// Queries the sentinel on a node.
pub(super) async fn sentinel_view(node: &NodeAddress) -> Result<SentinelView, ClientError> {
    let mut connection = login::protocol(node).dial(&format!("{}:{SENTINEL_PORT}", node.client)).await?;
    let mut before = view(&mut connection).await?;
    loop {
        // During a failover, `SENTINEL MASTER` reports the new epoch with the old address. This command
        // reports the new address.
        let reply = connection.call(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", PRIMARY]).await?;
        let primary = match &reply {
            Reply::List(address) => match address.first() {
                Some(Reply::Text(ip)) => ip.clone(),
                _ => return Err(unexpected(&reply)),
            },
            _ => return Err(unexpected(&reply)),
        };
        let after = view(&mut connection).await?;
        // The address belongs to the epoch only if the epoch was the same before and after.
        if after.epoch == before.epoch {
            return Ok(SentinelView { primary, ..after });
        }
        before = after;
    }
}

async fn view(connection: &mut RespConnection) -> Result<SentinelView, ClientError> {
    let reply = connection.call(&["SENTINEL", "MASTER", PRIMARY]).await?;
    let Reply::List(fields) = &reply else { return Err(unexpected(&reply)) };
    let field = |name: &str| {
        let (pairs, _) = fields.as_chunks();
        pairs.iter().find_map(|pair| match pair {
            [Reply::Text(field), Reply::Text(value)] if field == name => Some(value.as_str()),
            _ => None,
        })
    };
    let number =
        |name: &str| field(name).and_then(|text| text.parse().ok()).ok_or_else(|| unexpected(&reply));
    Ok(SentinelView {
        epoch: number("config-epoch")?,
        primary: field("ip").unwrap_or_default().to_owned(),
        is_failing_over: field("flags").is_some_and(|flags| flags.contains("failover_in_progress")),
        others: number("num-other-sentinels")?,
        replicas: number("num-slaves")?,
    })
}

/// Creates the cluster if the topology has one, then waits until replicas are attached and sentinels
/// know each other.
///
/// # Errors
/// Fails on timeout, with the condition that is still unmet.
pub(super) async fn assemble(topology: Topology, cluster: &[NodeAddress]) -> Result<(), String> {
    let deadline = Instant::now() + LIMIT;
    if topology == Topology::Cluster {
        join(cluster, deadline).await?;
    }
    for node in cluster {
        while let Err(missing) = is_ready(topology, cluster, node).await {
            wait_to_retry(deadline, missing).await?;
        }
    }
    Ok(())
}

/// Sleeps for one poll interval, or fails with `missing` if the deadline has passed.
async fn wait_to_retry(deadline: Instant, missing: String) -> Result<(), String> {
    if Instant::now() >= deadline {
        return Err(format!("{missing} ({} s after the servers started)", LIMIT.as_secs()));
    }
    sleep(POLL_INTERVAL).await;
    Ok(())
}

pub(super) async fn connect(node: &NodeAddress) -> Result<RespConnection, String> {
    login::protocol(node).dial(&client_address(node)).await.map_err(|error| node_error(node, &error))
}

pub(super) async fn ask(
    connection: &mut RespConnection,
    node: &NodeAddress,
    args: &[&str],
) -> Result<Reply, String> {
    let command = args[..args.len().min(2)].join(" ");
    connection.call(args).await.map_err(|error| format!("{command}: {}", node_error(node, &error)))
}

pub(super) fn node_error(node: &NodeAddress, error: &ClientError) -> String {
    format!("{}: {error}", node.name)
}

async fn is_ready(topology: Topology, cluster: &[NodeAddress], node: &NodeAddress) -> Result<(), String> {
    let mut connection = connect(node).await?;
    let role = ask(&mut connection, node, &["ROLE"]).await?;
    if let Reply::List(role) = &role
        && role.first() == Some(&Reply::Text("slave".to_owned()))
        && role.get(3) != Some(&Reply::Text("connected".to_owned()))
    {
        return Err(format!("{} is not connected to its primary", node.name));
    }
    let others = cluster.len() as u64 - 1;
    match topology {
        Topology::Sentinel => {
            let view = sentinel_view(node).await.map_err(|error| node_error(node, &error))?;
            if view.others != others || view.replicas < others {
                return Err(format!("the sentinel on {} has not discovered all other nodes", node.name));
            }
        }
        Topology::Cluster => {
            let info = ask(&mut connection, node, &["CLUSTER", "INFO"]).await?;
            let Reply::Text(info) = &info else {
                return Err(format!("{}: unexpected reply: {info:?}", node.name));
            };
            if !info.contains("cluster_state:ok") || !info.contains(&format!("known_nodes:{}", others + 1)) {
                return Err(format!("{} does not see a complete cluster", node.name));
            }
        }
        Topology::Single | Topology::Replicas => {}
    }
    Ok(())
}

/// Creates a cluster. The first half of the nodes become primaries with equal shares of the slots, and
/// the rest become their replicas.
async fn join(cluster: &[NodeAddress], deadline: Instant) -> Result<(), String> {
    let (primaries, replicas) = cluster.split_at(cluster.len() / 2);
    let Some(first) = cluster.first() else { return Ok(()) };
    let mut names = Vec::new();
    for (number, node) in cluster.iter().enumerate() {
        let mut connection = connect(node).await?;
        // Each node must start with a distinct epoch.
        ask(&mut connection, node, &["CLUSTER", "SET-CONFIG-EPOCH", &(number + 1).to_string()]).await?;
        if number < primaries.len() {
            let share = |n: usize| SLOTS * n / primaries.len();
            // `ADDSLOTSRANGE` needs Redis 7.0.
            let slots: Vec<_> = (share(number)..share(number + 1)).map(|slot| slot.to_string()).collect();
            let args: Vec<_> =
                ["CLUSTER", "ADDSLOTS"].into_iter().chain(slots.iter().map(String::as_str)).collect();
            ask(&mut connection, node, &args).await?;
        }
        if let Reply::Text(name) = ask(&mut connection, node, &["CLUSTER", "MYID"]).await? {
            names.push(name);
        }
        if number > 0 {
            let (ip, port) = (first.peer.to_string(), PORT.to_string());
            ask(&mut connection, node, &["CLUSTER", "MEET", &ip, &port]).await?;
        }
    }
    for (node, of) in replicas.iter().zip(names.iter().take(primaries.len()).cycle()) {
        let mut connection = connect(node).await?;
        // This fails until the replica has learned about its primary.
        while let Err(missing) = ask(&mut connection, node, &["CLUSTER", "REPLICATE", of]).await {
            wait_to_retry(deadline, missing).await?;
        }
    }
    Ok(())
}
