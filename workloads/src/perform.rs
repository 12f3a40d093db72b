//! The trait for clients that know the causes of their errors, or that wrap another client.
//!
//! It makes them a [`Client`]. Callers get the cause from [`Client::invoke_with_cause`].

use async_trait::async_trait;
use checkers::Name;

use crate::client::{self, Client, Op};
use crate::outcome::{ErrorCause, Outcome, Pending};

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
