//! From servers that run to servers that belong together, and what sentinels believe.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::config::{PRIMARY, Topology};
use super::{PORT, SENTINEL_PORT, client_address};
use crate::clients::definite::ClientError;
use crate::clients::redis::{Redis, RespConnection, unexpected};
use crate::clients::resp::Reply;
use crate::target::NodeAddress;

/// How long servers may take to find each other.
const LIMIT: Duration = Duration::from_secs(30);
/// How often they are asked meanwhile.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// All keys of a cluster are in one of these.
const SLOTS: usize = 16_384;

/// What a sentinel believes.
pub(super) struct SentinelView {
    /// The configuration's epoch: each failover has its own.
    pub(super) epoch: u64,
    /// Where the primary is.
    pub(super) primary: String,
    pub(super) is_failing_over: bool,
    others: u64,
    replicas: u64,
}

/// Asks the sentinel of a node.
pub(super) async fn sentinel_view(node: &NodeAddress) -> Result<SentinelView, ClientError> {
    let mut connection = Redis::default().dial(&format!("{}:{SENTINEL_PORT}", node.client)).await?;
    let mut before = view(&mut connection).await?;
    loop {
        // In the middle of a failover `MASTER` has the new epoch and the old address; this has the new one.
        let reply = connection.call(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", PRIMARY]).await?;
        let primary = match &reply {
            Reply::List(address) => match address.first() {
                Some(Reply::Text(ip)) => ip.clone(),
                _ => return Err(unexpected(&reply)),
            },
            _ => return Err(unexpected(&reply)),
        };
        let after = view(&mut connection).await?;
        // The address was that of the epoch if the epoch has not changed around it.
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
        let mut pairs = fields.chunks_exact(2);
        pairs.find_map(|pair| match pair {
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

/// Waits until replicas follow and sentinels know each other; makes a cluster of its nodes.
///
/// # Errors
/// What was still missing when the time was over.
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

/// Waits a moment if something is missing; gives up if the time is over.
async fn wait_to_retry(deadline: Instant, missing: String) -> Result<(), String> {
    if Instant::now() >= deadline {
        return Err(format!("{missing}, {} s after the servers had started", LIMIT.as_secs()));
    }
    sleep(POLL_INTERVAL).await;
    Ok(())
}

pub(super) async fn connect(node: &NodeAddress) -> Result<RespConnection, String> {
    Redis::default().dial(&client_address(node)).await.map_err(|error| node_error(node, &error))
}

pub(super) async fn ask(
    connection: &mut RespConnection,
    node: &NodeAddress,
    args: &[&str],
) -> Result<Reply, String> {
    connection.call(args).await.map_err(|error| format!("{}: {}", args.join(" "), node_error(node, &error)))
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
        return Err(format!("{} does not follow its primary", node.name));
    }
    let others = cluster.len() as u64 - 1;
    match topology {
        Topology::Sentinel => {
            let view = sentinel_view(node).await.map_err(|error| node_error(node, &error))?;
            if view.others != others || view.replicas != others {
                return Err(format!("the sentinel of {} does not know all others", node.name));
            }
        }
        Topology::Cluster => {
            let info = ask(&mut connection, node, &["CLUSTER", "INFO"]).await?;
            let Reply::Text(info) = &info else { return Err(format!("{} answers {info:?}", node.name)) };
            if !info.contains("cluster_state:ok") || !info.contains(&format!("known_nodes:{}", others + 1)) {
                return Err(format!("for {} the cluster is not whole", node.name));
            }
        }
        Topology::Single | Topology::Replicas => {}
    }
    Ok(())
}

/// Makes a cluster: the first half are primaries with equal shares of the slots, the others their replicas.
async fn join(cluster: &[NodeAddress], deadline: Instant) -> Result<(), String> {
    let (primaries, replicas) = cluster.split_at(cluster.len() / 2);
    let Some(first) = cluster.first() else { return Ok(()) };
    let mut names = Vec::new();
    for (number, node) in cluster.iter().enumerate() {
        let mut connection = connect(node).await?;
        // No two may begin with the same epoch.
        ask(&mut connection, node, &["CLUSTER", "SET-CONFIG-EPOCH", &(number + 1).to_string()]).await?;
        if number < primaries.len() {
            let share = |n: usize| SLOTS * n / primaries.len();
            let (from, to) = (share(number).to_string(), (share(number + 1) - 1).to_string());
            ask(&mut connection, node, &["CLUSTER", "ADDSLOTSRANGE", &from, &to]).await?;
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
        // It must have heard of its primary.
        while let Err(missing) = ask(&mut connection, node, &["CLUSTER", "REPLICATE", of]).await {
            wait_to_retry(deadline, missing).await?;
        }
    }
    Ok(())
}
