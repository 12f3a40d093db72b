//! The command line of a server.

use std::time::Duration;

use serving::bugs::Bug as _;
use serving::server::{self, parse_duration};

use crate::bugs::Bug;
use crate::core::{Config, ReadMode};
use crate::types::NodeId;

/// How to run a Raft server.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// Where it is and who the others are.
    #[command(flatten)]
    pub place: server::NodeArgs,

    /// Who answers reads: read-index, leader-local or any-node
    #[arg(long, default_value = "read-index", value_name = "MODE")]
    pub read_mode: ReadMode,

    /// Election timeout t; waits are drawn from [t, 2t), heartbeats go out every t/6
    #[arg(long, default_value = "300ms", value_parser = parse_duration, value_name = "TIME")]
    pub election_timeout: Duration,

    /// Take a snapshot when this many entries have been applied since the last
    #[arg(long, default_value_t = 10_000, value_name = "N",
          value_parser = clap::value_parser!(u64).range(1..))]
    pub snapshot_threshold: u64,

    /// Break a rule of Raft on purpose; may be repeated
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
