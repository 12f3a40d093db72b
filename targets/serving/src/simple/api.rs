//! What clients ask of a [`Server`](super::Server), and what it answers.

use serde::{Deserialize, Serialize};

use crate::core::Token;

/// An operation of a workload. Answer those that the system lacks with [`Response::unsupported`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum Request {
    /// Reads a register or a counter, for [`Response::Value`].
    Read { key: String },
    /// Writes a register.
    Write { key: String, value: i64 },
    /// Empties a register.
    Delete { key: String },
    /// Writes `to` if the register holds `from`, and otherwise gets [`Response::Mismatch`].
    CompareAndSet { key: String, from: i64, to: i64 },
    /// Adds to a counter, which starts at zero.
    Increment { key: String, by: i64 },
    /// Adds an element to the set.
    Add { element: i64 },
    /// Reads the set, for [`Response::Elements`].
    Elements,
    /// Creates those of the accounts that do not exist, with these balances.
    Open { accounts: Vec<(String, i64)> },
    /// Moves money, or gets [`Response::InsufficientFunds`] if that would need a forbidden overdraft.
    Transfer { from: String, to: String, amount: i64, overdraft: bool },
    /// Reads accounts, for [`Response::Balances`].
    Balances { accounts: Vec<String> },
    /// Commits a transaction in which every server takes part.
    Commit { txn: i64 },
    /// Asks for this server's decision on one transaction or on all, for [`Response::Outcomes`].
    Outcomes { txn: Option<i64> },
    /// Any other operation, with its value as JSON, for [`Response::Json`].
    Custom { f: String, value: String },
}

/// The answer to a [`Request`].
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Response {
    /// The change has taken effect.
    Done,
    /// The value of a register or counter, if it has one.
    Value(Option<i64>),
    /// The elements of the set.
    Elements(Vec<i64>),
    /// The balance of each account that exists.
    Balances(Vec<(String, i64)>),
    /// Transactions with their states, such as `committed`, `aborted` or `prepared`.
    Outcomes(Vec<(i64, String)>),
    /// The result of a custom operation.
    Json(String),
    /// The register did not hold the expected value.
    Mismatch,
    /// The account has too little money.
    InsufficientFunds,
    /// The request had no effect and never will, for this reason.
    Failed(String),
    /// The request had no effect here, for this reason, and another server may serve it.
    Elsewhere(String),
    /// The request may have taken effect or may still do so.
    Unknown(String),
    /// Like `Failed`, but the request has lost against another client, which is no outage.
    Contention(String),
}

impl Response {
    /// Returns the answer to a request that the system lacks.
    pub fn unsupported() -> Self {
        Response::Failed("this system does not support the operation".to_owned())
    }
}

/// Identifies a request. A retry has the same id only if the client uses idempotency keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RequestId {
    /// The number of the client process.
    pub client: u32,
    /// It increases from one request of the client to the next.
    pub number: u64,
}

/// A client that waits for a response. It is meaningless to other servers and after a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Caller {
    pub(super) token: Token,
    /// The id of its request.
    pub id: RequestId,
}

/// What a server says about itself.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Status {
    /// Whether the server believes that it leads.
    pub leads: bool,
    /// The term, ballot, view or epoch.
    pub term: u64,
    /// The number of changes that the server has applied.
    pub applied: u64,
    /// Whether the server does not serve yet.
    pub is_starting: bool,
}

impl Status {
    /// Describes a server that serves.
    pub fn new(leads: bool, term: u64, applied: u64) -> Self {
        Status { leads, term, applied, is_starting: false }
    }
}
