//! Node configuration and presets.

use std::time::Duration;

use serving::{NodeId, named};

use crate::bugs::Bugs;

/// The configuration of a server. All fields except `id` must be the same across a cluster.
#[derive(Clone, Debug)]
pub struct Config {
    /// The ID of this server.
    pub id: NodeId,
    /// The replication factor, N.
    pub copies: usize,
    /// The read quorum, R.
    pub reads: usize,
    /// The write quorum, W.
    pub writes: usize,
    /// How versions are ordered.
    pub stamps: Stamps,
    /// How a read repairs replicas with outdated versions.
    pub read_repair: ReadRepair,
    /// Whether fallback nodes count toward quorums (Dynamo §4.6).
    pub is_sloppy: bool,
    /// The time limit for one client request.
    pub request_timeout: Duration,
    /// How long tombstones are kept. A replica that is down for longer resurrects deleted keys.
    pub tombstone_grace: Duration,
    /// The set of enabled bugs.
    pub bugs: Bugs,
}

impl Config {
    /// Returns the configuration of a preset with a replication factor of 3.
    pub fn new(id: NodeId, preset: Preset) -> Self {
        Config::of(id, preset, 3)
    }

    /// Returns the size of a majority of a key's replicas.
    pub fn majority(&self) -> usize {
        self.copies / 2 + 1
    }

    /// Returns the configuration of a preset with the given replication factor.
    pub fn of(id: NodeId, preset: Preset, copies: usize) -> Self {
        let majority = copies / 2 + 1;
        let (reads, writes) = match preset {
            Preset::Strong | Preset::Quorum | Preset::Sloppy => (majority, majority),
            Preset::Eventual => (1, 1),
            Preset::WriteOptimised => (copies, 1),
            Preset::ReadOptimised => (1, copies),
        };
        Config {
            id,
            copies,
            reads,
            writes,
            stamps: if preset == Preset::Strong { Stamps::Logical } else { Stamps::WallClock },
            read_repair: match preset {
                Preset::Strong | Preset::Quorum => ReadRepair::Blocking,
                _ => ReadRepair::Background,
            },
            is_sloppy: preset == Preset::Sloppy,
            request_timeout: Duration::from_secs(1),
            tombstone_grace: Duration::from_secs(3600),
            bugs: Bugs::default(),
        }
    }
}

/// A named combination of settings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Preset {
    /// The atomic register of Attiya, Bar-Noy and Dolev: linearizable.
    #[default]
    Strong,
    /// R + W > N with last-write-wins by wall clock. Correct as long as the clocks agree.
    Quorum,
    /// R = W = 1: fast and highly available, but reads may be stale.
    Eventual,
    /// W = 1, R = N. A permanently lost member cannot be replaced, because any replica may hold the only
    /// copy of a write.
    WriteOptimised,
    /// R = 1, W = N.
    ReadOptimised,
    /// Majority quorums in which fallback nodes substitute for unavailable replicas.
    Sloppy,
}

/// How versions of a key are ordered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stamps {
    /// By logical timestamp. A write first queries a read quorum and picks a higher number.
    Logical,
    /// By the coordinator's wall clock.
    WallClock,
    /// By causality. Concurrent versions are kept as siblings.
    Causal,
}

/// How a read repairs replicas with outdated versions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadRepair {
    /// Responds only after a write quorum has the result, so that no later read returns an older
    /// version.
    Blocking,
    /// Writes the result back without delaying the response.
    Background,
    /// Does not repair.
    Off,
}

named!(Preset, "preset",
    "strong" => Strong, "quorum" => Quorum, "eventual" => Eventual,
    "write-optimised" => WriteOptimised, "read-optimised" => ReadOptimised, "sloppy" => Sloppy);
named!(Stamps, "version order",
    "logical" => Logical, "wall-clock" => WallClock, "causal" => Causal);
named!(ReadRepair, "read repair mode", "blocking" => Blocking, "background" => Background, "off" => Off);
