//! The error of a request, as the built-in clients use it. `compat` converts it from and to the released type.

use checkers::Value;
use workloads::internal::{ErrorCause, OpError, Outcome};

use super::definite::ErrorClass::{self, Doubtful, NotHere, Refused};
use super::definite::ErrorTable;

/// The error of a request to a server.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct ClientError {
    /// Whether the request may have taken effect.
    pub meaning: ErrorClass,
    /// The message to record in the history.
    pub reason: String,
    /// What the error says about the system.
    pub cause: ErrorCause,
    /// The code with which the server has answered.
    pub code: Option<String>,
}

impl ClientError {
    pub(crate) fn new(meaning: ErrorClass, reason: String) -> Self {
        ClientError { meaning, reason, cause: ErrorCause::Unserved, code: None }
    }

    /// Creates a definite error for a request that was never sent.
    pub(crate) fn unsent(reason: impl ToString) -> Self {
        Self::new(NotHere, reason.to_string())
    }

    /// Creates an indeterminate error for a request that was sent but got no complete response.
    pub(crate) fn unanswered(reason: impl ToString) -> Self {
        Self::new(Doubtful, reason.to_string())
    }

    /// Creates a definite error for a request that the server rejected.
    pub(crate) fn refused(reason: impl ToString) -> Self {
        Self::new(Refused, reason.to_string())
    }

    /// Creates a definite error for a request that lost against another client.
    pub(crate) fn contention(reason: impl ToString) -> Self {
        Self::refused(reason).contention_if(true)
    }

    /// Declares that the error is contention, if it is.
    pub(crate) fn contention_if(self, is_contention: bool) -> Self {
        if is_contention { ClientError { cause: ErrorCause::Contention, ..self } } else { self }
    }

    /// Adds the code with which the server has answered.
    pub(crate) fn with_code(self, code: impl ToString) -> Self {
        ClientError { code: Some(code.to_string()), ..self }
    }

    /// Creates the error of a compare-and-set that did not find the expected value.
    pub(crate) fn cas_mismatch() -> Self {
        Self::refused(workloads::client::CAS_MISMATCH)
    }

    /// Classifies an error by its number. The entries of `table` end with a colon.
    pub(super) fn numbered(table: ErrorTable, code: i64, message: &str) -> Self {
        Self::classify(table, &format!("{code}:"), format!("{message} (error {code})")).with_code(code)
    }

    /// Classifies `error` by the first matching prefix in `table`.
    pub(super) fn classify(table: ErrorTable, error: &str, reason: String) -> Self {
        match table.class_of(error) {
            Some(meaning) => Self::new(meaning, reason),
            None => Self::new(Doubtful, format!("unclassified: {reason}")),
        }
    }

    /// Returns the outcome of an operation that ended with this error. A read cannot have had an effect.
    pub(crate) fn into_outcome(self, is_read_only: bool) -> Outcome {
        let error = OpError { value: self.reason.into(), cause: self.cause, code: self.code };
        if self.meaning == Doubtful && !is_read_only { Outcome::Info(error) } else { Outcome::Fail(error) }
    }

    /// Returns the result of an operation that is one request of another operation.
    pub(crate) fn result_of(outcome: Outcome) -> Result<Value, Self> {
        let (meaning, OpError { value, cause, code }) = match outcome {
            Outcome::Ok(answer) => return Ok(answer),
            Outcome::Fail(error) => (Refused, error),
            Outcome::Info(error) => (Doubtful, error),
        };
        let reason = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        Err(ClientError { meaning, reason, cause, code })
    }
}
