//! What a server says about itself and about the other servers of its system.

use std::net::SocketAddr;
use std::time::Duration;

use crate::clients::error::ClientError;

/// The role of a server. An etcd leader is a primary.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Role {
    Primary,
    Replica,
    #[default]
    Unknown,
}

/// The answers of one server. What it withholds stays empty.
#[derive(Clone, Debug, Default)]
pub(super) struct Report {
    /// The address that was dialled.
    pub(super) address: String,
    /// The IP addresses of `address`.
    pub(super) resolved: Vec<SocketAddr>,
    /// Where a Redis server has accepted the connection, and the port on which it listens.
    pub(super) accepted_at: Option<SocketAddr>,
    pub(super) port: Option<u16>,
    /// The run id, cluster node id or member id.
    pub(super) id: Option<String>,
    /// Servers of one system share at least one of these: replication ids, node ids or the cluster id.
    pub(super) system_ids: Vec<String>,
    pub(super) role: Role,
    pub(super) version: Option<String>,
    pub(super) peers: Vec<Peer>,
    /// The ids of an etcd cluster's voting members, also of those without a usable address.
    pub(super) voters: Vec<String>,
    /// Whether it is a replica without a link to its primary, or a cluster node that reports failed slots.
    pub(super) degraded: bool,
    /// Whether it is a node of a Redis Cluster.
    pub(super) sharded: bool,
    /// Where a cluster node that withholds `CLUSTER SLOTS` redirects each sample key.
    pub(super) redirections: Vec<Option<String>>,
    /// The time for connecting, logging in and one request.
    pub(super) connect_time: Duration,
}

/// A server as another one announces it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Peer {
    pub(super) address: String,
    pub(super) id: Option<String>,
    /// Whether the announcing server replicates this one.
    pub(super) upstream: bool,
    /// In a Redis Cluster, the address of the primary whose slots this server holds.
    pub(super) shard: Option<String>,
}

/// Why an address cannot be used. The text omits the address.
#[derive(Clone, Debug)]
pub(super) enum Problem {
    /// The server does not serve now, but may later.
    Down(String),
    /// The settings or the address are wrong.
    Refused { cause: String, remedy: Option<String> },
}

impl Problem {
    pub(super) fn refused(cause: impl Into<String>, remedy: impl Into<String>) -> Self {
        Problem::Refused { cause: cause.into(), remedy: Some(remedy.into()) }
    }

    pub(super) fn without_remedy(cause: impl Into<String>) -> Self {
        Problem::Refused { cause: cause.into(), remedy: None }
    }

    pub(super) fn text(&self) -> String {
        match self {
            Problem::Refused { cause, remedy: Some(remedy) } => format!("{cause}; {remedy}"),
            Problem::Down(cause) | Problem::Refused { cause, .. } => cause.clone(),
        }
    }
}

impl Report {
    pub(super) fn has_address(&self, address: &str) -> bool {
        self.address == address || address.parse().is_ok_and(|address| self.resolved.contains(&address))
    }

    pub(super) fn is(&self, peer: &Peer) -> bool {
        self.id.is_some() && self.id == peer.id
    }

    pub(super) fn is_same_server(&self, other: &Report) -> bool {
        match (&self.id, &other.id) {
            // The member ids of unrelated etcd clusters can be equal.
            (Some(id), Some(other_id)) => {
                id == other_id && (self.system_ids.is_empty() || self.shares_id(other))
            }
            _ => self.resolved.iter().any(|address| other.resolved.contains(address)),
        }
    }

    fn shares_id(&self, other: &Report) -> bool {
        self.system_ids.iter().any(|id| other.system_ids.contains(id))
    }

    /// Returns whether this server's own answers show that it belongs to the system of `member`.
    pub(super) fn belongs_with(&self, member: &Report) -> bool {
        // A replica that has not synchronized yet has a replication id of its own.
        let lacks_ids =
            |report: &Report| report.system_ids.is_empty() || (report.degraded && !report.sharded);
        if self.sharded != member.sharded {
            return false;
        }
        if self.shares_id(member) || !(lacks_ids(self) || lacks_ids(member)) {
            return self.shares_id(member);
        }
        let agree = |(own, other): (&Option<String>, &Option<String>)| own.is_some() && own == other;
        self.peers.iter().any(|peer| member.has_address(&peer.address))
            || self.redirections.iter().zip(&member.redirections).any(agree)
    }
}

/// Awaits one step of a probe.
pub(crate) async fn within<T>(
    limit: Duration,
    step: impl Future<Output = Result<T, ClientError>>,
) -> Result<T, ClientError> {
    let late = |_| Err(ClientError::unanswered(format!("no response within {} ms", limit.as_millis())));
    tokio::time::timeout(limit, step).await.unwrap_or_else(late)
}
