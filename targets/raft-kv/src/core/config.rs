//! Server configuration.

use std::str::FromStr;
use std::time::Duration;

use crate::bugs::Bugs;
use crate::types::NodeId;

/// Which servers serve reads, and with what consistency.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum ReadMode {
    /// The leader, after a heartbeat round has confirmed its leadership. Linearizable (thesis §6.4).
    #[default]
    ReadIndex,
    /// The leader, from its local state. Stale if it has been deposed without noticing.
    LeaderLocal,
    /// Any server, from its local state. Reads may be stale.
    AnyNode,
}

impl FromStr for ReadMode {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        match name {
            "read-index" => Ok(ReadMode::ReadIndex),
            "leader-local" => Ok(ReadMode::LeaderLocal),
            "any-node" => Ok(ReadMode::AnyNode),
            other => Err(format!("unknown read mode {other:?}; use read-index, leader-local or any-node")),
        }
    }
}

/// The configuration of one server.
#[derive(Debug, Clone)]
pub struct Config {
    /// The ID of this server.
    pub id: NodeId,
    /// The base election timeout t. Each timeout is drawn from [t, 2t). Heartbeats are sent every t/6.
    pub election_timeout: Duration,
    /// Which servers serve reads.
    pub read_mode: ReadMode,
    /// The number of applied entries between snapshots.
    pub snapshot_threshold: u64,
    /// The maximum number of snapshot bytes per message.
    pub snapshot_chunk: usize,
    /// The maximum number of pending requests on a leader. Further requests fail as unavailable.
    pub max_pending: usize,
    /// The set of enabled bugs.
    pub bugs: Bugs,
}

impl Config {
    /// Returns the default configuration for the server `id`.
    pub fn new(id: NodeId) -> Self {
        Config {
            id,
            election_timeout: Duration::from_millis(300),
            read_mode: ReadMode::ReadIndex,
            snapshot_threshold: 10_000,
            snapshot_chunk: 256 << 10,
            max_pending: 16_384,
            bugs: Bugs::default(),
        }
    }

    /// Returns the time between a leader's heartbeats.
    pub fn heartbeat_interval(&self) -> Duration {
        self.election_timeout / 6
    }
}
