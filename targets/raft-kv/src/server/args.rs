//! The command line of a server.

use std::time::Duration;

use serving::bugs::Bug as _;
use serving::server::{self, parse_duration};

use crate::bugs::{Bug, MembershipBug};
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

/// All options of a raft-kv server. [`Args`] can be built by a literal, so it cannot gain fields.
#[derive(Debug, Clone, clap::Args)]
#[non_exhaustive]
pub struct Options {
    /// The node, its timing, its read mode and its seeded bugs.
    #[command(flatten)]
    pub args: Args,

    /// Maximum number of snapshot bytes per message
    #[arg(long, value_name = "BYTES", value_parser = clap::value_parser!(u32).range(1..=16 << 20))]
    pub snapshot_chunk: Option<u32>,

    /// Enable a seeded bug in membership changes
    #[arg(long, value_name = "BUG", value_parser = MembershipBug::named)]
    pub membership_bug: Vec<MembershipBug>,
}

impl From<Args> for Options {
    fn from(args: Args) -> Self {
        Options { args, snapshot_chunk: None, membership_bug: Vec::new() }
    }
}

impl Options {
    pub(super) fn config(&self, id: NodeId) -> Config {
        let (args, defaults) = (&self.args, Config::new(id));
        Config {
            election_timeout: args.election_timeout,
            read_mode: args.read_mode,
            snapshot_threshold: args.snapshot_threshold,
            snapshot_chunk: self.snapshot_chunk.map_or(defaults.snapshot_chunk, |bytes| bytes as usize),
            bugs: args.bug.iter().copied().collect(),
            ..defaults
        }
    }
}
