//! The engine's outcome of an operation. Unlike those of the released `client::Outcome`, its errors have a cause.

use std::pin::Pin;

use checkers::Value;
pub(crate) use model::answer::MISTAKE;
pub use model::answer::{ErrorCause, OpError};

/// The outcome of an operation: Jepsen's `ok`, `fail` or `info`.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// The operation took effect and returned this result.
    Ok(Value),
    /// The operation certainly had no effect.
    Fail(OpError),
    /// The operation may have taken effect, or may do so later.
    Info(OpError),
}

impl Outcome {
    /// Returns the `fail` of an operation that the system did not serve.
    pub fn fail(error: impl Into<Value>) -> Self {
        Outcome::Fail(ErrorCause::Unserved.error(error))
    }

    /// Returns the `info` of an operation that the system did not serve.
    pub fn info(error: impl Into<Value>) -> Self {
        Outcome::Info(ErrorCause::Unserved.error(error))
    }

    /// Returns the `info` of a success whose answer does not match the request.
    pub fn mistake(problem: impl std::fmt::Display) -> Self {
        Outcome::info(format!("{MISTAKE}{problem}"))
    }

    /// Returns the error, unless the outcome is `ok`.
    pub fn error(&self) -> Option<&Value> {
        match self {
            Outcome::Ok(_) => None,
            Outcome::Fail(error) | Outcome::Info(error) => Some(&error.value),
        }
    }
}

/// An operation in progress.
pub type Pending<'a> = Pin<Box<dyn Future<Output = Outcome> + Send + 'a>>;
