//! What a client can ask and what a server answers, independent of how it travels.
//!
//! [`Failure::is_definite`] is the only place that says whether a failed request may still take
//! effect.

use serde::{Deserialize, Serialize};
use serving::NodeId;
use serving::failpoints::FailpointCommand;

/// A client's request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Request {
    /// What is under a key.
    Read {
        /// Which.
        key: String,
    },
    /// Puts a value under a key, or deletes the key.
    Write {
        /// Which.
        key: String,
        /// The value; `None` deletes.
        value: Option<String>,
    },
    /// Puts a value under a key if another is there.
    CompareAndSet {
        /// Which.
        key: String,
        /// What must be there.
        from: String,
        /// What shall be there.
        to: String,
    },
    /// All keys that begin so, with their values.
    Scan {
        /// How they begin.
        prefix: String,
    },
    /// What this server knows about itself; answered by every server at once.
    Status,
    /// Something that the process is to do, rather than its core.
    Order(FailpointCommand),
}

/// A server's answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Response {
    /// What is under the key.
    Found(Option<String>),
    /// It is written.
    Written,
    /// Keys with their values.
    Scanned(Vec<(String, String)>),
    /// What the server knows about itself.
    Status(Status),
    /// It did not work, or may not have.
    Failed(Failure),
}

/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum Failure {
    /// Nothing was changed and nothing will be. Another server may be able to do it, or this one later.
    #[error("unavailable: {0}")]
    Unavailable(String),
    /// The primary may have lost its office, or its backups; the change may outlive that.
    #[error("indefinite: {0}")]
    Indefinite(String),
    /// Nothing was changed, and nobody would do it.
    #[error("refused: {0}")]
    Refused(String),
    /// The request made no sense.
    #[error("malformed request: {0}")]
    Malformed(String),
}

impl Failure {
    /// Whether it is certain that this request changed nothing and never will.
    pub fn is_definite(&self) -> bool {
        match self {
            Failure::Unavailable(_) | Failure::Refused(_) | Failure::Malformed(_) => true,
            Failure::Indefinite(_) => false,
        }
    }
}

/// What a server knows about itself and its cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Status {
    /// Its name.
    pub id: NodeId,
    /// The newest epoch that it has promised to obey.
    pub epoch: u64,
    /// Whether it takes itself for the primary.
    pub is_primary: bool,
    /// Whom it takes for the primary, if it has heard of one lately.
    pub primary: Option<NodeId>,
    /// How many changes it has.
    pub changes: u64,
}
