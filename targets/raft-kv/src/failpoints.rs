//! The failpoints of raft-kv. See [`serving::failpoints`].

use std::fmt;
use std::str::FromStr;

use serving::failpoints::FailpointId;

/// A point in the code at which a server can be made to crash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failpoint {
    /// A vote is written but not fsynced.
    BeforeVoteFsync,
    /// A vote is durable but has not been sent.
    AfterVoteFsync,
    /// Log entries are written but not fsynced.
    BeforeAppendFsync,
    /// Log entries are durable but not acknowledged.
    AfterAppendFsync,
    /// A snapshot is durable under its temporary name.
    BeforeSnapshotRename,
    /// The snapshot file has been replaced, but the log file has not.
    BetweenSnapshotAndLog,
    /// Entries are committed but not applied.
    BeforeApply,
    /// A leader has applied a command but has not responded to the client.
    AfterApplyBeforeReply,
    /// A server has won an election but has not announced it.
    OnBecomingLeader,
    /// A snapshot chunk is about to be sent or has just arrived.
    InSnapshotTransfer,
}

/// The name and description of a [`Failpoint`].
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct FailpointInfo {
    /// The failpoint that this entry describes.
    pub failpoint: Failpoint,
    /// The name used in requests and on the command line.
    pub name: &'static str,
    /// One sentence that describes the moment of the crash.
    pub summary: &'static str,
}

/// All failpoints, in the order of the enum.
pub const CATALOGUE: &[FailpointInfo] = &[
    FailpointInfo {
        failpoint: Failpoint::BeforeVoteFsync,
        name: "before-vote-fsync",
        summary: "a vote for this or another server is written to the log file but not yet fsynced",
    },
    FailpointInfo {
        failpoint: Failpoint::AfterVoteFsync,
        name: "after-vote-fsync",
        summary: "a vote is durable but not yet sent to the candidate",
    },
    FailpointInfo {
        failpoint: Failpoint::BeforeAppendFsync,
        name: "before-append-fsync",
        summary: "log entries are written to the log file but not yet fsynced",
    },
    FailpointInfo {
        failpoint: Failpoint::AfterAppendFsync,
        name: "after-append-fsync",
        summary: "log entries are durable but not yet acknowledged to the leader",
    },
    FailpointInfo {
        failpoint: Failpoint::BeforeSnapshotRename,
        name: "before-snapshot-rename",
        summary: "a new snapshot is durable under a temporary name but has not yet replaced the old one",
    },
    FailpointInfo {
        failpoint: Failpoint::BetweenSnapshotAndLog,
        name: "between-snapshot-and-log",
        summary: "the snapshot file has been replaced, but the log file has not",
    },
    FailpointInfo {
        failpoint: Failpoint::BeforeApply,
        name: "before-apply",
        summary: "entries are committed but not yet applied",
    },
    FailpointInfo {
        failpoint: Failpoint::AfterApplyBeforeReply,
        name: "after-apply-before-reply",
        summary: "a leader has applied a command but has not yet responded to the client",
    },
    FailpointInfo {
        failpoint: Failpoint::OnBecomingLeader,
        name: "on-becoming-leader",
        summary: "a server has won an election but has not yet announced it",
    },
    FailpointInfo {
        failpoint: Failpoint::InSnapshotTransfer,
        name: "in-snapshot-transfer",
        summary: "a snapshot chunk is about to be sent or has just arrived",
    },
];

impl Failpoint {
    /// Returns this failpoint's entry in the [`CATALOGUE`].
    pub fn info(self) -> &'static FailpointInfo {
        // A test ensures that the catalogue follows the order of the enum.
        &CATALOGUE[self as usize]
    }
}

impl fmt::Display for Failpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.info().name)
    }
}

/// The error for a name that is not in the [`CATALOGUE`].
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown failpoint {name:?}; expected one of: {}", known())]
pub struct UnknownFailpoint {
    name: String,
}

fn known() -> String {
    let names: Vec<_> = CATALOGUE.iter().map(|info| info.name).collect();
    names.join(", ")
}

impl FromStr for Failpoint {
    type Err = UnknownFailpoint;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        let found = CATALOGUE.iter().find(|info| info.name == name);
        found.map(|info| info.failpoint).ok_or_else(|| UnknownFailpoint { name: name.to_owned() })
    }
}

impl FailpointId for Failpoint {
    fn position(self) -> u32 {
        self as u32
    }
}

/// The armed failpoints of one server.
pub type Failpoints = serving::failpoints::Failpoints<Failpoint>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_failpoint_is_found_by_its_name() {
        for (position, info) in CATALOGUE.iter().enumerate() {
            assert_eq!(info.failpoint as usize, position);
            assert_eq!(info.name.parse(), Ok(info.failpoint));
        }
        assert!("before-lunch".parse::<Failpoint>().is_err());
    }
}
