//! The interface through which the runner sends operations to a system under test.

use async_trait::async_trait;
use checkers::{Name, Value};

use crate::outcome::{self, ErrorCause, Pending};

/// The operation by which a generator crashes a client. The runner drops the client instead of passing
/// the operation on, and records `info`.
pub const CRASH: &str = "crash";
/// The prefix of the error in an [`Outcome::mistake`].
pub const MISTAKE: &str = outcome::MISTAKE;
/// The error of a `cas` that found another value.
#[doc(hidden)]
pub const CAS_MISMATCH: &str = "the register does not hold the expected value";

/// An operation that a generator emits and a client performs.
#[derive(Clone, Debug, PartialEq)]
pub struct Op {
    /// The function, such as `read`, `write` or `cas`.
    pub f: Name,
    /// The argument of the function.
    pub value: Value,
}

impl Op {
    /// Creates an operation that calls `f` with `value`.
    pub fn new(f: impl Into<Name>, value: impl Into<Value>) -> Self {
        Op { f: f.into(), value: value.into() }
    }
}

/// The outcome of an operation: Jepsen's `ok`, `fail` or `info`.
///
/// A client may return `Fail` only if it is certain that the operation had no effect and never will. Any
/// other error must be `Info`.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// The operation took effect and returned this result.
    Ok(Value),
    /// The operation certainly had no effect. The value is the error.
    Fail(Value),
    /// The operation may have taken effect, or may do so later. The value is the error.
    Info(Value),
}

impl Outcome {
    /// Returns the `info` outcome for a client that reported success with an answer that does not match
    /// the request.
    pub fn mistake(problem: impl std::fmt::Display) -> Self {
        Outcome::Info(format!("{MISTAKE}{problem}").into())
    }
}

impl From<Outcome> for outcome::Outcome {
    fn from(released: Outcome) -> Self {
        match released {
            Outcome::Ok(value) => Self::Ok(value),
            Outcome::Fail(error) => Self::fail(error),
            Outcome::Info(error) => Self::info(error),
        }
    }
}

/// The connection of one client process to the system under test.
///
/// The runner opens one client per process, applies a timeout to each call, and drops the client after
/// an [`Outcome::Info`].
#[async_trait]
pub trait Client: Send {
    /// Performs one operation. If the runner cancels the future, the outcome is `info`.
    async fn invoke(&mut self, op: &Op) -> Outcome;

    /// Returns the node that the last call used. `None` means the client's home node, and an empty name
    /// means that no single node answered.
    fn last_node(&self) -> Option<&Name> {
        None
    }

    /// Like `invoke`, for the engine.
    #[doc(hidden)]
    fn invoke_with_cause<'a>(&'a mut self, op: &'a Op) -> Pending<'a> {
        Box::pin(async move { self.invoke(op).await.into() })
    }

    /// Returns why the last call did not end, after the runner has cancelled it.
    #[doc(hidden)]
    fn cause_of_timeout(&self) -> ErrorCause {
        ErrorCause::Unserved
    }
}
