//! The engine's outcome of an operation. Unlike those of the released `client::Outcome`, its errors have a cause.

use std::pin::Pin;

use checkers::{Extra, Value};

pub(crate) const MISTAKE: &str = "client mistake: ";

/// Why an operation did not succeed. The history has it as the `outcome` of a completion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorCause {
    /// The system refused it correctly, because of what other clients did.
    Contention,
    /// The client program was not running.
    ClientDown,
    /// The system did not serve it.
    Unserved,
}

impl ErrorCause {
    /// The crate `results` reads these names.
    pub(crate) fn name(self) -> &'static str {
        match self {
            ErrorCause::Contention => "contention",
            ErrorCause::ClientDown => "client-down",
            ErrorCause::Unserved => "unserved",
        }
    }

    /// Returns an error with this cause.
    pub fn error(self, value: impl Into<Value>) -> OpError {
        OpError { value: value.into(), cause: self }
    }

    /// Returns the fields of a completion with this cause.
    pub fn with_error(self, error: Value) -> Box<Extra> {
        Box::new(Extra { error: Some(error), outcome: Some(self.name().to_owned()), ..Extra::default() })
    }
}

/// The error of an operation.
#[derive(Clone, Debug, PartialEq)]
pub struct OpError {
    /// What the history records.
    pub value: Value,
    /// The cause as the client knows it. [`Outcome::cause`] has the last word.
    pub cause: ErrorCause,
}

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
