//! Server configuration. With the defaults, the store is linearizable.

use std::time::Duration;

use serving::{NodeId, named};

use crate::bugs::{Bug, Bugs};

/// The configuration of a server. All fields except `id` must be the same across a cluster.
#[derive(Clone, Debug)]
pub struct Config {
    /// The ID of this server.
    pub id: NodeId,
    /// An optional member that votes but stores no data.
    pub witness: Option<NodeId>,
    /// The members that must persist a change before the primary acknowledges it.
    pub replication: Replication,
    /// How a new primary is chosen.
    pub failover: Failover,
    /// Whether backups reject a primary with an outdated epoch.
    pub is_fenced: bool,
    /// Which servers serve reads.
    pub reads: Reads,
    /// The time without messages after which a primary is considered dead.
    pub failover_timeout: Duration,
    /// The time limit for one client request.
    pub request_timeout: Duration,
    /// The number of recent changes kept for lagging backups. A backup that lags further receives a full
    /// copy.
    pub backlog: usize,
    /// The set of enabled bugs.
    pub bugs: Bugs,
}

impl Config {
    /// Returns the default configuration, which is linearizable.
    pub fn new(id: NodeId) -> Self {
        Config {
            id,
            witness: None,
            replication: Replication::Sync,
            failover: Failover::Majority,
            is_fenced: true,
            reads: Reads::Primary,
            failover_timeout: Duration::from_millis(300),
            request_timeout: Duration::from_secs(1),
            backlog: 10_000,
            bugs: Bugs::default(),
        }
    }

    /// Returns the effective replication mode.
    pub(crate) fn replication(&self) -> Replication {
        // BUG backup.async-failover: ignores the configured mode and waits for no backup.
        if self.bugs.has(Bug::AsyncFailover) { Replication::Async } else { self.replication }
    }

    /// Returns whether primaries with an outdated epoch are rejected.
    pub(crate) fn is_fenced(&self) -> bool {
        // BUG backup.no-fencing: epochs are not compared.
        self.is_fenced && !self.bugs.has(Bug::NoFencing)
    }
}

/// The members that must persist a change before the primary acknowledges it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Replication {
    /// A majority, which guarantees that the next primary has the change. Waiting for all backups would
    /// be no safer, and one failed backup would block all writes.
    #[default]
    Sync,
    /// The primary and one backup.
    SemiSync,
    /// Only the primary.
    Async,
}

/// How a new primary is chosen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Failover {
    /// By majority vote. A member votes only if it has no live primary and the candidate has all its
    /// changes.
    #[default]
    Majority,
    /// The next member in rank takes over after a timeout, without a vote.
    Timeout,
}

/// Which servers serve reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Reads {
    /// The primary, after a majority has confirmed that it is still the primary.
    #[default]
    Primary,
    /// Any server, immediately and from its local data.
    Any,
}

named!(Replication, "replication mode", "sync" => Sync, "semi-sync" => SemiSync, "async" => Async);
named!(Failover, "failover mode", "majority" => Majority, "timeout" => Timeout);
named!(Reads, "read mode", "primary" => Primary, "any" => Any);
