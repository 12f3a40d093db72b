//! Client requests and server responses, independent of the transport.
//!
//! [`Failure::definite`] alone decides whether a failed request may still take effect.

use serde::Serialize;

use crate::machine::{Command, Rejection, SessionCommand, SessionId, Value};
use crate::types::{Index, Members, NodeId, SnapshotMeta, Term};

/// A client's request.
#[derive(Debug, Clone, PartialEq)]
pub enum Request {
    /// Opens a session.
    RegisterClient,
    /// Executes a write through the log.
    Command(SessionCommand),
    /// Reads a key. Reads are linearizable by default.
    Get {
        /// The key to read.
        key: String,
    },
    /// Requests the server's local status. Every server responds immediately.
    Status,
    /// Adds one voting member.
    AddServer {
        /// The full ID from the new server's status, including any suffix.
        id: NodeId,
        /// The peer address of the new server.
        address: String,
    },
    /// Removes one voting member.
    RemoveServer {
        /// The ID of the member to remove.
        id: NodeId,
    },
    /// Reads the latest committed membership linearizably.
    Members,
    /// Makes the server kill itself with SIGKILL when it next reaches the named failpoint.
    Arm {
        /// A name from the [catalogue](crate::failpoints::CATALOGUE).
        failpoint: String,
    },
    /// Disarms all failpoints of the server.
    Disarm,
}

impl Request {
    /// Creates a command without a session. Each retry executes it again.
    pub fn plain(command: Command) -> Self {
        Request::Command(SessionCommand { session: crate::machine::NO_SESSION, seq: 0, command })
    }
}

/// A server's response to a [`Request`].
#[derive(Debug, Clone, PartialEq)]
pub enum Response {
    /// The result of a command or read. `Nil` if there is none.
    Value(Value),
    /// A session was opened.
    Registered {
        /// The ID to send with each command.
        session: SessionId,
    },
    /// The response to [`Request::Status`].
    Status(Box<Status>),
    /// The committed membership.
    Members(Members),
    /// The request failed, or its outcome is unknown.
    Failed(Failure),
}

/// The reason why a request failed.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
#[non_exhaustive]
pub enum Failure {
    /// The server is not the leader. The request had no effect.
    #[error("not the leader; {}", leader_hint(hint.as_ref()))]
    NotLeader {
        /// The current leader, if known.
        hint: Option<NodeId>,
        /// The leader's client address, if known.
        address: Option<String>,
    },
    /// The state machine rejected the command without changing anything.
    #[error("rejected: {0}")]
    Rejected(Rejection),
    /// The session is unknown or was evicted. This attempt had no effect, but an earlier attempt of the
    /// same command may have.
    #[error("the session has expired")]
    SessionExpired,
    /// The session has already executed a later command, so the outcome of this one is unknown.
    #[error("the session has executed a later command")]
    StaleSequence,
    /// The request was never appended to the log.
    #[error("unavailable: {0}")]
    Unavailable(String),
    /// The leader appended the request but lost leadership before committing it.
    #[error("indefinite: {0}")]
    Indefinite(String),
    /// The request could not be decoded or is invalid.
    #[error("malformed request: {0}")]
    Malformed(String),
}

fn leader_hint(leader: Option<&NodeId>) -> String {
    leader.map_or_else(|| "no leader is known".to_owned(), |leader| format!("ask {leader}"))
}

impl Failure {
    /// Returns whether *this attempt* definitely had no effect and never will.
    pub fn definite(&self) -> bool {
        match self {
            Failure::NotLeader { .. }
            | Failure::Rejected(_)
            | Failure::SessionExpired
            | Failure::Unavailable(_)
            | Failure::Malformed(_) => true,
            Failure::StaleSequence | Failure::Indefinite(_) => false,
        }
    }
}

/// The Raft role of a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum RoleName {
    /// Follows a leader, or waits for one.
    Follower,
    /// Asks whether it could win an election (thesis §9.6).
    PreCandidate,
    /// Asks for votes.
    Candidate,
    /// Leads its term.
    Leader,
}

impl std::fmt::Display for RoleName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(match self {
            RoleName::Follower => "follower",
            RoleName::PreCandidate => "pre-candidate",
            RoleName::Candidate => "candidate",
            RoleName::Leader => "leader",
        })
    }
}

/// A server's view of itself and its cluster.
#[derive(Debug, Clone, PartialEq)]
pub struct Status {
    /// The ID of the responding server.
    pub id: NodeId,
    /// The current role.
    pub role: RoleName,
    /// The current term.
    pub term: Term,
    /// The current leader, if known.
    pub leader: Option<NodeId>,
    /// The leader's client address, if known.
    pub leader_address: Option<String>,
    /// The highest index known to be committed.
    pub commit: Index,
    /// The highest index applied to the state machine.
    pub applied: Index,
    /// The index of the last log entry.
    pub last_index: Index,
    /// The metadata of the latest snapshot. Its index is 0 if there is none.
    pub snapshot: SnapshotMeta,
    /// The active membership, which may be uncommitted.
    pub members: Members,
}
