//! The engine's outcome of an operation. Unlike the released [`client::Outcome`], its errors have a cause.
//!
//! A client that knows causes, or that wraps another client, implements [`Perform`], which makes it a [`Client`].
//! Callers get the cause from [`Client::invoke_with_cause`].

use std::pin::Pin;

use async_trait::async_trait;
use checkers::{Event, Extra, Name, Value};

use crate::action::{INSUFFICIENT_FUNDS, ROW_EXISTS};
use crate::client::{self, CAS_MISMATCH, Client, MISTAKE, Op};

/// The error of renewing or releasing a lock that is no longer held.
pub const LOCK_LOST: &str = "the lock was lost";
/// The error of a write that fencing rejects.
pub const STALE_TOKEN: &str = "the resource has seen a newer fencing token";
/// The refusals that the workloads define. They are codes, which mean contention from any client.
const DEFINED_REFUSALS: [&str; 5] = [CAS_MISMATCH, INSUFFICIENT_FUNDS, ROW_EXISTS, LOCK_LOST, STALE_TOKEN];
/// How the answer to `acquire` begins if another client has the lock.
const HELD: &str = "held";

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
    fn name(self) -> &'static str {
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

    /// Returns whether a completion is a refusal by contention.
    pub fn is_contention(completion: &Event) -> bool {
        match completion.extra.as_ref().and_then(|extra| extra.outcome.as_deref()) {
            Some(name) => name == ErrorCause::Contention.name(),
            None => completion.error().is_some_and(|error| is_defined_refusal(completion.f.as_str(), error)),
        }
    }
}

fn is_defined_refusal(f: &str, error: &Value) -> bool {
    error
        .as_str()
        .is_some_and(|error| DEFINED_REFUSALS.contains(&error) || f == "acquire" && error.starts_with(HELD))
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

    /// Returns why `op` did not succeed, unless the outcome is `ok`.
    pub fn cause(&self, op: &Op) -> Option<ErrorCause> {
        use ErrorCause::{Contention, Unserved};
        Some(match self {
            Outcome::Ok(_) => return None,
            Outcome::Fail(OpError { value, cause: Unserved }) if is_defined_refusal(&op.f, value) => {
                Contention
            }
            // An earlier attempt may have had an effect.
            Outcome::Info(OpError { cause: Contention, .. }) => Unserved,
            Outcome::Fail(error) | Outcome::Info(error) => error.cause,
        })
    }
}

impl From<client::Outcome> for Outcome {
    fn from(outcome: client::Outcome) -> Self {
        match outcome {
            client::Outcome::Ok(value) => Outcome::Ok(value),
            client::Outcome::Fail(error) => Outcome::fail(error),
            client::Outcome::Info(error) => Outcome::info(error),
        }
    }
}

/// An operation in progress.
pub type Pending<'a> = Pin<Box<dyn Future<Output = Outcome> + Send + 'a>>;

/// A [`Client`] whose errors have causes.
#[async_trait]
pub trait Perform: Send {
    /// Performs one operation. If the runner cancels the future, the outcome is `info`.
    async fn perform(&mut self, op: &Op) -> Outcome;

    /// Returns the client to which this one passed the last call.
    fn wrapped(&self) -> Option<&dyn Client> {
        None
    }

    /// See [`Client::last_node`].
    fn node(&self) -> Option<&Name> {
        self.wrapped()?.last_node()
    }

    /// Returns why the last call did not end, after the runner has cancelled it.
    fn timeout_cause(&self) -> ErrorCause {
        self.wrapped().map_or(ErrorCause::Unserved, Client::cause_of_timeout)
    }
}

#[async_trait]
impl<T: Perform> Client for T {
    async fn invoke(&mut self, op: &Op) -> client::Outcome {
        match self.perform(op).await {
            Outcome::Ok(value) => client::Outcome::Ok(value),
            Outcome::Fail(error) => client::Outcome::Fail(error.value),
            Outcome::Info(error) => client::Outcome::Info(error.value),
        }
    }

    fn last_node(&self) -> Option<&Name> {
        self.node()
    }

    fn invoke_with_cause<'a>(&'a mut self, op: &'a Op) -> Pending<'a> {
        self.perform(op)
    }

    fn cause_of_timeout(&self) -> ErrorCause {
        self.timeout_cause()
    }
}

#[cfg(test)]
mod tests {
    use super::ErrorCause::{ClientDown, Contention, Unserved};
    use super::*;

    fn cause(f: &str, outcome: &Outcome) -> Option<ErrorCause> {
        outcome.cause(&Op::new(f, ()))
    }

    #[test]
    fn the_words_of_an_error_are_no_contention() {
        for error in ["too many concurrent requests", "deadlock", "409 conflict", "held up"] {
            assert_eq!(cause("write", &Outcome::fail(error)), Some(Unserved), "{error}");
        }
        assert_eq!(cause("acquire", &Outcome::fail("held by c3")), Some(Contention));
        assert_eq!(cause("cas", &Outcome::fail(CAS_MISMATCH)), Some(Contention));
        assert_eq!(cause("cas", &Outcome::Ok(Value::Nil)), None);
    }

    #[test]
    fn only_a_fail_is_contention() {
        assert_eq!(cause("txn", &Outcome::Fail(Contention.error("lost"))), Some(Contention));
        assert_eq!(cause("txn", &Outcome::Info(Contention.error("lost"))), Some(Unserved));
        assert_eq!(cause("cas", &Outcome::info(CAS_MISMATCH)), Some(Unserved));
        assert_eq!(cause("txn", &Outcome::Info(ClientDown.error("killed"))), Some(ClientDown));
    }
}
