//! The command line of a server.

use std::time::Duration;

use serving::bugs::Bug as _;
use serving::server::{self, parse_duration};

use crate::bugs::Bug;
use crate::core::{Config, ReadMode};
use crate::types::NodeId;

/// Options of a raft-kv server.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// The name, addresses, peers and data directory of the server.
    #[command(flatten)]
    pub place: server::NodeArgs,

    /// How reads are served: read-index, leader-local or any-node
    #[arg(long, default_value = "read-index", value_name = "MODE")]
    pub read_mode: ReadMode,

    /// Base election timeout t; timeouts are drawn from [t, 2t), and heartbeats are sent every t/6
    #[arg(long, default_value = "300ms", value_parser = parse_duration, value_name = "TIME")]
    pub election_timeout: Duration,

    /// Number of applied entries between snapshots
    #[arg(long, default_value_t = 10_000, value_name = "N",
          value_parser = clap::value_parser!(u64).range(1..))]
    pub snapshot_threshold: u64,

    /// Enable a seeded bug (repeatable)
    #[arg(long = "bug", value_name = "BUG", value_parser = Bug::named)]
    pub bug: Vec<Bug>,
}

impl Args {
    pub(super) fn config(&self, id: NodeId) -> Config {
        Config {
            election_timeout: self.election_timeout,
            read_mode: self.read_mode,
            snapshot_threshold: self.snapshot_threshold,
            bugs: self.bug.iter().copied().collect(),
            ..Config::new(id)
        }
    }
}
