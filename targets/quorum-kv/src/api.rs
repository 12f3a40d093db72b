//! What a client can ask and what a node answers, independent of how it travels.
//!
//! [`Failure::is_definite`] is the only place that says whether a failed request may still take
//! effect.

use serde::{Deserialize, Serialize};
use serving::failpoints::FailpointCommand;
use serving::{Members, NodeId};

use crate::version::VersionVector;

/// A client's request.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Request {
    /// What is under a key.
    Read {
        /// Which.
        key: String,
        /// How many replicas must answer (R), if not as many as this node asks for by default.
        quorum: Option<usize>,
    },
    /// Puts a value under a key, or deletes the key.
    Write {
        /// Which.
        key: String,
        /// The value; `None` deletes.
        value: Option<String>,
        /// What the writer had read, where versions are causal. `None`: whatever the node asked
        /// knows of is replaced.
        seen: Option<VersionVector>,
        /// How many replicas must have it (W), if not as many as this node asks for by default.
        quorum: Option<usize>,
    },
    /// Puts a value under a key if another is there. Quorums cannot promise this.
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
    /// What this node knows about itself; answered by every node at once.
    Status,
    /// The members as of the latest change, of which a majority knows.
    Members,
    /// Adds a member; answered when the keys that it is to have are there.
    AddServer {
        /// Who it is, with its mark if it joined: its status says.
        id: NodeId,
        /// Where its peers reach it.
        address: String,
    },
    /// Removes a member; answered when others have its keys.
    RemoveServer {
        /// Its name.
        id: NodeId,
    },
    /// Something that the process is to do, rather than its core.
    Order(FailpointCommand),
}

/// A node's answer.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum Response {
    /// What is under the key.
    Found {
        /// Nothing, one value, or several that were written without knowing of each other.
        values: Vec<String>,
        /// What a write that is to replace these must say that it has seen.
        seen: VersionVector,
    },
    /// It is written.
    Written,
    /// Keys with their values, as in `Found`; without those that are deleted.
    Scanned(Vec<(String, Vec<String>)>),
    /// What the node knows about itself.
    Status(Status),
    /// These are the members, and all keys are where they belong.
    Members(Members),
    /// It did not work, or may not have.
    Failed(Failure),
}

/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[non_exhaustive]
pub enum Failure {
    /// Nothing was changed and nothing will be. Another node may be able to do it, or this one later.
    #[error("unavailable: {0}")]
    Unavailable(String),
    /// Some replicas may have it, or get it.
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

/// What a node knows about itself and its cluster.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Status {
    /// Its name.
    pub id: NodeId,
    /// The number of the latest change of members that it knows of; 0 if it waits to be added.
    pub epoch: u64,
    /// Whether the keys are where that change put them.
    pub is_settled: bool,
    /// Whether it belongs to the cluster.
    pub is_member: bool,
    /// The members that it takes for down.
    pub down: Vec<NodeId>,
    /// How many keys it has, the deleted ones among them.
    pub keys: u64,
    /// How many keys it keeps for others until they are back.
    pub hints: u64,
}
