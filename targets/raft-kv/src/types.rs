//! Basic Raft types: terms, entries, snapshots and members.

use std::sync::Arc;

pub use serving::identity::{BadNodeName, Identity, Members, NodeId};

use crate::machine::command::SessionCommand;

/// A Raft term (§5.1): a logical clock that numbers elections. Term 0 is "before any election".
pub type Term = u64;

/// A position in the replicated log, counted from 1. Index 0 is "before the first entry".
pub type Index = u64;

/// The persistent state of figure 2, excluding the log.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HardState {
    /// The latest term this server has seen.
    pub term: Term,
    /// The candidate that this server voted for in `term`.
    pub vote: Option<NodeId>,
}

/// One entry of the replicated log.
#[derive(Debug, Clone, PartialEq)]
pub struct Entry {
    /// Position in the log.
    pub index: Index,
    /// Term of the leader that created it.
    pub term: Term,
    /// The operation to apply.
    pub payload: Payload,
}

/// The contents of an entry. Cloning is cheap, because each entry goes to every peer and to the disk.
#[derive(Debug, Clone, PartialEq)]
pub enum Payload {
    /// A new leader's first entry, which lets it commit inherited entries (§8).
    Noop,
    /// Opens a client session (thesis §6.3); the entry's index becomes its id.
    Register,
    /// A client's command.
    Command(Arc<SessionCommand>),
    /// A new membership, which takes effect before it is committed (thesis §4.1).
    Members(Arc<Members>),
}

/// Describes the log prefix that a snapshot replaces (§7).
#[derive(Debug, Clone, Default, PartialEq)]
pub struct SnapshotMeta {
    /// The snapshot replaces all entries up to and including this one.
    pub index: Index,
    /// The term of that entry.
    pub term: Term,
    /// The members as of that entry.
    pub members: Members,
}

/// A snapshot: the encoded state machine, sessions included, after `meta.index`.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Snapshot {
    /// The last index, term and membership that the snapshot covers.
    pub meta: SnapshotMeta,
    /// The encoded state machine.
    pub data: bytes::Bytes,
}
