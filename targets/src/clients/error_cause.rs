//! What the error of an operation says about the system. The history has it as the `outcome` of a completion.
//!
//! [`Outcome`] and `ClientError` are released and cannot gain a field. A client therefore declares the cause of an
//! error to its task, where the runner finds it through any client in between.

use std::cell::RefCell;

use checkers::{Event, Extra, Value};
use workloads::action::{INSUFFICIENT_FUNDS, ROW_EXISTS};
use workloads::client::CAS_MISMATCH;
use workloads::{Op, Outcome};

pub(crate) const LOCK_LOST: &str = "the lock was lost";
pub(crate) const STALE_TOKEN: &str = "the resource has seen a newer fencing token";
/// The refusals that the workloads define. They are codes, which mean contention from any client.
const DEFINED_REFUSALS: [&str; 5] = [CAS_MISMATCH, INSUFFICIENT_FUNDS, ROW_EXISTS, LOCK_LOST, STALE_TOKEN];
/// How the answer to `acquire` begins if another client has the lock.
const HELD: &str = "held";

tokio::task_local! {
    static DECLARED: RefCell<Vec<(Value, ErrorCause)>>;
}

/// Why an operation did not succeed.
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

    /// Runs an operation whose client may declare causes.
    pub fn scope<F: Future>(operation: F) -> impl Future<Output = F::Output> {
        DECLARED.scope(RefCell::default(), operation)
    }

    /// Declares the cause of an error. It counts only if the current operation ends with that error.
    pub(crate) fn declare(self, error: impl Into<Value>) -> Value {
        let error = error.into();
        let _ = DECLARED.try_with(|declared| declared.borrow_mut().push((error.clone(), self)));
        error
    }

    /// Returns the cause of an outcome in the current [`scope`](Self::scope), unless that is `ok`.
    pub fn of(op: &Op, outcome: &Outcome) -> Option<Self> {
        let (Outcome::Fail(error) | Outcome::Info(error)) = outcome else { return None };
        let declared = DECLARED.try_with(|declared| {
            declared.borrow().iter().rfind(|(known, _)| known == error).map(|(_, cause)| *cause)
        });
        let defined = is_defined_refusal(op.f.as_str(), error).then_some(ErrorCause::Contention);
        match declared.ok().flatten().or(defined) {
            // An earlier attempt may have had an effect.
            Some(ErrorCause::Contention) if matches!(outcome, Outcome::Info(_)) => Some(ErrorCause::Unserved),
            cause => cause.or(Some(ErrorCause::Unserved)),
        }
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

#[cfg(test)]
mod tests {
    use super::ErrorCause::{Contention, Unserved};
    use super::*;
    use crate::clients::ClientError;

    async fn cause(f: &str, outcome: impl FnOnce() -> Outcome) -> Option<ErrorCause> {
        ErrorCause::scope(async { ErrorCause::of(&Op::new(f, ()), &outcome()) }).await
    }

    #[tokio::test]
    async fn the_words_of_an_error_are_no_contention() {
        for error in ["too many concurrent requests", "deadlock", "409 conflict", "held up"] {
            assert_eq!(cause("write", || Outcome::Fail(error.into())).await, Some(Unserved), "{error}");
        }
        assert_eq!(cause("acquire", || Outcome::Fail("held by c3".into())).await, Some(Contention));
        assert_eq!(cause("cas", || Outcome::Fail(CAS_MISMATCH.into())).await, Some(Contention));
        assert_eq!(cause("cas", || Outcome::Ok(Value::Nil)).await, None);
    }

    #[tokio::test]
    async fn a_declaration_counts_only_for_a_fail_with_that_error() {
        assert_eq!(cause("txn", || Outcome::Fail(Contention.declare("lost"))).await, Some(Contention));
        assert_eq!(cause("txn", || Outcome::Fail("lost".into())).await, Some(Unserved));
        assert_eq!(cause("txn", || Outcome::Info(Contention.declare("lost"))).await, Some(Unserved));
        let retried = || {
            Contention.declare("lost");
            Outcome::Fail("no leader".into())
        };
        assert_eq!(cause("txn", retried).await, Some(Unserved));
    }

    #[tokio::test]
    async fn postgres_names_contention_by_its_code_in_any_language() {
        for (state, expected) in [("40001", Contention), ("40P01", Contention), ("53300", Unserved)] {
            let failed = || Outcome::Fail(ClientError::postgres(state, "Konflikt").reason.into());
            assert_eq!(cause("txn", failed).await, Some(expected), "{state}");
        }
    }
}
