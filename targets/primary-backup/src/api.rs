//! Client requests and server responses, independent of the transport.
//!
//! [`Failure::is_definite`] alone decides whether a failed request may still take effect.

use serde::{Deserialize, Serialize};
use serving::NodeId;
use serving::failpoints::FailpointCommand;

/// A client's request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// Reads the value of a key.
    Read {
        /// The key to read.
        key: String,
    },
    /// Sets or deletes a key.
    Write {
        /// The key to write.
        key: String,
        /// The new value, or `None` to delete the key.
        value: Option<String>,
    },
    /// Sets a key if it has the expected value.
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
    /// Arms or disarms a failpoint. The process handles this request instead of the core.
    Order(FailpointCommand),
}

/// A server's response to a [`Request`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Response {
    /// The value of the key, or `None` if the key does not exist.
    Found(Option<String>),
    /// The write succeeded.
    Written,
    /// The matching keys and their values.
    Scanned(Vec<(String, String)>),
    /// The response to [`Request::Status`].
    Status(Status),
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
    /// The primary stepped down or lost contact with its backups. The change may still take effect.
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
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// The ID of the responding server.
    pub id: NodeId,
    /// The highest epoch that the server has accepted.
    pub epoch: u64,
    /// Whether the server considers itself the primary.
    pub is_primary: bool,
    /// The current primary, if the server has heard from one recently.
    pub primary: Option<NodeId>,
    /// The number of changes that the server has applied.
    pub changes: u64,
}
