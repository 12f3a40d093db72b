//! The inputs and outputs of the Raft core.

use bytes::Bytes;

use crate::api::{Request, Response, RoleName};
use crate::types::{Entry, HardState, Index, NodeId, Snapshot, SnapshotMeta, Term};

pub use serving::Token;

/// An event for the core to process.
#[derive(Debug, Clone, PartialEq)]
pub enum Input {
    /// The timer fired. The caller must send this at `Raft::next_deadline`.
    Tick,
    /// A message arrived from a peer or from the server itself.
    Message {
        /// The ID of the sender.
        from: NodeId,
        /// The protocol message.
        message: Message,
    },
    /// A client request arrived.
    Request {
        /// Identifies the request in [`Outputs::responses`].
        token: Token,
        /// The decoded request.
        request: Request,
    },
    /// Everything up to and including this [`Outputs::batch`] is on stable storage.
    Persisted {
        /// The number of the latest durable batch.
        batch: u64,
    },
}

/// The I/O that the caller must perform. Most fields are usually empty.
#[derive(Debug, Default)]
pub struct Outputs {
    /// The writes to persist in order and then report with `Input::Persisted`.
    pub persist: Vec<Persist>,
    /// The batch number. It increases by one whenever `persist` is not empty.
    pub batch: u64,
    /// Messages to send immediately. A leader replicates entries in parallel with its own disk write
    /// (thesis §10.2.1).
    pub send: Vec<Envelope>,
    /// Messages to send only once all batches up to `batch` are durable. They include a candidate's vote
    /// for itself.
    pub send_when_durable: Vec<Envelope>,
    /// The newly applied entries in order, so that tests can compare servers.
    pub applied: Vec<Entry>,
    /// Responses to client requests.
    pub responses: Vec<(Token, Response)>,
    /// Events to write to the server log.
    pub events: Vec<Event>,
}

/// A message and its recipient.
pub type Envelope = serving::Envelope<Message>;

/// A write to stable storage.
#[derive(Debug, Clone, PartialEq)]
pub enum Persist {
    /// Replaces the stored term and vote.
    HardState(HardState),
    /// Appends entries, replacing any stored entries at or after the first index.
    Entries(Vec<Entry>),
    /// Replaces the stored snapshot and log.
    Snapshot {
        /// The new snapshot.
        snapshot: Snapshot,
        /// The index and term of the entry that precedes the new log.
        base: (Index, Term),
        /// The entries after `base`.
        tail: Vec<Entry>,
    },
}

/// A message between servers. `term` is the sender's, except in `PreVote` and a granted
/// `PreVoteReply`, where it is the term that the sender would campaign in.
#[derive(Debug, Clone, PartialEq)]
pub enum Message {
    /// Asks whether the receiver would grant a vote, without changing its state (thesis §9.6).
    PreVote {
        /// The term of the election that would follow.
        term: Term,
        /// The index of the sender's last entry.
        last_index: Index,
        /// The term of the sender's last entry.
        last_term: Term,
    },
    /// The reply to `PreVote`.
    PreVoteReply {
        /// The requested term if granted, and otherwise the voter's own term.
        term: Term,
        /// Whether the voter would grant its vote.
        granted: bool,
    },
    /// RequestVote (§5.2).
    Vote {
        /// The candidate's term.
        term: Term,
        /// The index of the sender's last entry.
        last_index: Index,
        /// The term of the sender's last entry.
        last_term: Term,
    },
    /// The reply to `Vote`.
    VoteReply {
        /// The voter's term.
        term: Term,
        /// Whether the vote was granted.
        granted: bool,
    },
    /// AppendEntries (§5.3); without entries, a heartbeat.
    Append {
        /// The leader's term.
        term: Term,
        /// The index of the entry before `entries`.
        prev_index: Index,
        /// The term of the entry at `prev_index`.
        prev_term: Term,
        /// The entries, in order and without gaps.
        entries: Vec<Entry>,
        /// The leader's commit index.
        commit: Index,
        /// The leader's latest round of read confirmations (thesis §6.4).
        round: u64,
    },
    /// The reply to `Append`.
    AppendReply {
        /// The follower's term.
        term: Term,
        /// The round from the request.
        round: u64,
        /// Whether the entries were accepted.
        result: AppendResult,
    },
    /// InstallSnapshot (§7): one chunk of a snapshot.
    Install {
        /// The leader's term.
        term: Term,
        /// The last index, term and membership that the snapshot covers.
        meta: SnapshotMeta,
        /// Position of `data` in the encoded snapshot.
        offset: u64,
        /// The size of the encoded snapshot in bytes.
        total: u64,
        /// The contents of this chunk.
        data: Bytes,
        /// The read confirmation round, as in `Append`.
        round: u64,
    },
    /// The reply to `Install`.
    InstallReply {
        /// The follower's term.
        term: Term,
        /// The round from the request.
        round: u64,
        /// The last index that the snapshot covers.
        index: Index,
        /// The offset of the next chunk, or `None` if the follower needs no more.
        wanted: Option<u64>,
    },
}

/// The result of an `Append` on a follower.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppendResult {
    /// The follower's log equals the leader's up to this index.
    Matched(Index),
    /// The follower's entry at `prev_index` is missing or has a different term.
    Conflict {
        /// The `prev_index` of the rejected message.
        prev_index: Index,
        /// The term of the follower's entry at that index, or `None` if its log is shorter.
        term: Option<Term>,
        /// Where that term starts in the follower's log, or the index after its last entry.
        first: Index,
    },
}

/// A state change to record in the server log.
#[derive(Debug, Clone, PartialEq)]
pub enum Event {
    /// The role, the term or the known leader changed.
    Role {
        /// The new role.
        role: RoleName,
        /// The current term.
        term: Term,
        /// The current leader, if known.
        leader: Option<NodeId>,
        /// The cause of the change.
        reason: &'static str,
    },
    /// Entries that conflicted with the leader's log were removed.
    Truncated {
        /// The first entry removed.
        from: Index,
        /// The commit index at that time.
        commit: Index,
    },
    /// The server took a snapshot.
    SnapshotTaken {
        /// The last index that the snapshot covers.
        index: Index,
        /// The size of the snapshot in bytes.
        bytes: usize,
    },
    /// A leader began to send a snapshot.
    SnapshotSending {
        /// The ID of the recipient.
        to: NodeId,
        /// The last index that the snapshot covers.
        index: Index,
    },
    /// The server installed a snapshot from the leader.
    SnapshotInstalled {
        /// The last index that the snapshot covers.
        index: Index,
        /// The size of the snapshot in bytes.
        bytes: usize,
    },
    /// A leader's snapshot could not be decoded.
    SnapshotBroken {
        /// The last index that the snapshot covers.
        index: Index,
    },
    /// The active membership changed.
    Members {
        /// The log index at which the change takes effect.
        index: Index,
        /// The new members.
        members: Vec<NodeId>,
    },
}
