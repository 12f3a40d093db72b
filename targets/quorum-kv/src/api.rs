//! Client requests and server responses, independent of the transport.
//!
//! [`Failure::is_definite`] alone decides whether a failed request may still take effect.

use serde::{Deserialize, Serialize};
use serving::failpoints::FailpointCommand;
use serving::{Members, NodeId};

use crate::version::VersionVector;

/// A client's request.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Request {
    /// Reads the value of a key.
    Read {
        /// The key to read.
        key: String,
        /// The read quorum (R), or `None` for the node's default.
        quorum: Option<usize>,
    },
    /// Sets or deletes a key.
    Write {
        /// The key to write.
        key: String,
        /// The new value, or `None` to delete the key.
        value: Option<String>,
        /// The causal context from the client's last read. With `None`, the write supersedes all
        /// versions that the coordinator knows.
        seen: Option<VersionVector>,
        /// The write quorum (W), or `None` for the node's default.
        quorum: Option<usize>,
    },
    /// Sets a key if it has the expected value. A correct node rejects this, because it requires
    /// consensus.
    CompareAndSet {
        /// The key to write.
        key: String,
        /// The expected current value.
        from: String,
        /// The new value.
        to: String,
    },
    /// Reads all keys that have a prefix.
    Scan {
        /// The prefix that the keys must start with.
        prefix: String,
    },
    /// Requests the server's local status. Every server responds immediately.
    Status,
    /// Reads the latest membership, confirmed by a majority.
    Members,
    /// Adds a member. The response follows once the keys have been transferred.
    AddServer {
        /// The full ID from the new server's status, including any suffix.
        id: NodeId,
        /// The peer address of the new server.
        address: String,
    },
    /// Removes a member. The response follows once other members have its keys.
    RemoveServer {
        /// The ID of the member to remove.
        id: NodeId,
    },
    /// Arms or disarms a failpoint. The process handles this request instead of the core.
    Order(FailpointCommand),
}

/// A server's response to a [`Request`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Response {
    /// The result of a read.
    Found {
        /// The current values. There are several if writes were concurrent.
        values: Vec<String>,
        /// The causal context that a write must pass to supersede these values.
        seen: VersionVector,
    },
    /// The write succeeded.
    Written,
    /// The matching keys with their values as in `Found`, excluding deleted keys.
    Scanned(Vec<(String, Vec<String>)>),
    /// The response to [`Request::Status`].
    Status(Status),
    /// The membership, with no key transfer in progress.
    Members(Members),
    /// The request failed, or its outcome is unknown.
    Failed(Failure),
}

/// The reason why a request failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum Failure {
    /// The request had no effect. A retry may succeed later or on another server.
    #[error("unavailable: {0}")]
    Unavailable(String),
    /// The write may have reached some replicas, or may still reach them.
    #[error("indefinite: {0}")]
    Indefinite(String),
    /// The request had no effect, and any other server would also reject it.
    #[error("refused: {0}")]
    Refused(String),
    /// The request could not be decoded or is invalid.
    #[error("malformed request: {0}")]
    Malformed(String),
}

impl Failure {
    /// Returns the answer to a `cas` that found another value.
    #[doc(hidden)]
    pub fn mismatch() -> Self {
        Failure::Refused("the key has a different value".to_owned())
    }

    /// Returns whether the request definitely had no effect and never will.
    pub fn is_definite(&self) -> bool {
        match self {
            Failure::Unavailable(_) | Failure::Refused(_) | Failure::Malformed(_) => true,
            Failure::Indefinite(_) => false,
        }
    }
}

/// A server's view of itself and its cluster.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Status {
    /// The ID of the responding server.
    pub id: NodeId,
    /// The latest known membership epoch, or 0 if the node is waiting to be added.
    pub epoch: u64,
    /// Whether the key transfer for that epoch is complete.
    pub is_settled: bool,
    /// Whether the node belongs to the cluster.
    pub is_member: bool,
    /// The members that the failure detector considers down.
    pub down: Vec<NodeId>,
    /// The number of stored keys, including tombstones.
    pub keys: u64,
    /// The number of keys held for unavailable replicas (hinted handoff).
    pub hints: u64,
}
