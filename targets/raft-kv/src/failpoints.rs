//! The places at which a server of this store can be told to die; see [`serving::failpoints`].

use std::fmt;
use std::str::FromStr;

use serving::failpoints::FailpointId;

/// A place at which a server can be told to die.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Failpoint {
    /// A vote is written and not fsynced.
    BeforeVoteFsync,
    /// A vote is on disk, and nobody has been told.
    AfterVoteFsync,
    /// Log entries are written and not fsynced.
    BeforeAppendFsync,
    /// Log entries are on disk, and nobody has been told.
    AfterAppendFsync,
    /// A snapshot is on disk and has not got its name.
    BeforeSnapshotRename,
    /// The new snapshot is in place, and the log is still the old one.
    BetweenSnapshotAndLog,
    /// Entries are known to be committed and have not been applied.
    BeforeApply,
    /// A leader has applied a command and has not answered the client.
    AfterApplyBeforeReply,
    /// An election is won, and nobody knows.
    OnBecomingLeader,
    /// A part of a snapshot is to be sent, or has arrived.
    InSnapshotTransfer,
}

/// What there is to know about a [`Failpoint`].
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct FailpointInfo {
    /// The place.
    pub failpoint: Failpoint,
    /// Its name in requests and on command lines.
    pub name: &'static str,
    /// In which moment the server dies, in one sentence.
    pub summary: &'static str,
}

/// All the failpoints there are.
pub const CATALOGUE: &[FailpointInfo] = &[
    FailpointInfo {
        failpoint: Failpoint::BeforeVoteFsync,
        name: "before-vote-fsync",
        summary: "a vote, its own or another's, is written to the log file and not yet fsynced",
    },
    FailpointInfo {
        failpoint: Failpoint::AfterVoteFsync,
        name: "after-vote-fsync",
        summary: "a vote is on disk, and the candidate has not been told",
    },
    FailpointInfo {
        failpoint: Failpoint::BeforeAppendFsync,
        name: "before-append-fsync",
        summary: "log entries are written to the log file and not yet fsynced",
    },
    FailpointInfo {
        failpoint: Failpoint::AfterAppendFsync,
        name: "after-append-fsync",
        summary: "log entries are on disk, and the leader has not been told",
    },
    FailpointInfo {
        failpoint: Failpoint::BeforeSnapshotRename,
        name: "before-snapshot-rename",
        summary: "a snapshot is on disk under a temporary name, and the former one is still in its place",
    },
    FailpointInfo {
        failpoint: Failpoint::BetweenSnapshotAndLog,
        name: "between-snapshot-and-log",
        summary: "the new snapshot is in place, and the log that it replaces still begins where the former one ended",
    },
    FailpointInfo {
        failpoint: Failpoint::BeforeApply,
        name: "before-apply",
        summary: "entries are known to be committed, and have not been applied to the state",
    },
    FailpointInfo {
        failpoint: Failpoint::AfterApplyBeforeReply,
        name: "after-apply-before-reply",
        summary: "a leader has applied a client's command, and has not answered it",
    },
    FailpointInfo {
        failpoint: Failpoint::OnBecomingLeader,
        name: "on-becoming-leader",
        summary: "a server has won an election, and nobody else knows",
    },
    FailpointInfo {
        failpoint: Failpoint::InSnapshotTransfer,
        name: "in-snapshot-transfer",
        summary: "a part of a snapshot is about to be sent to another server, or has just come from one",
    },
];

impl Failpoint {
    /// The catalogue's entry.
    pub fn info(self) -> &'static FailpointInfo {
        // The catalogue is in the order of the enum; a test says so.
        &CATALOGUE[self as usize]
    }
}

impl fmt::Display for Failpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.info().name)
    }
}

/// A failpoint's name that the catalogue does not have.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("unknown failpoint {name:?}; known are {}", known())]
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

/// Those of a server that are armed.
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
