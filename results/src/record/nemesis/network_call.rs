//! The network call at which a fault has struck.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::Attempt;

/// The key of a [`CaughtCall`] in the evidence of a fault.
pub const NETWORK_CALL: &str = "network_call";

/// A call that was held until a fault was in force.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CaughtCall {
    /// The node or client that made it.
    pub caller: String,
    /// The node that it went to.
    pub callee: String,
    /// Its command, statement or route.
    pub name: String,
    /// Whether its answer was held, and not its request.
    pub was_answered: bool,
    /// Whether only the end of that answer was held.
    pub was_partly_delivered: bool,
    /// Whether the bytes did not show that the callee had finished it, as under TLS or in an endless stream.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_uncertain: bool,
}

impl CaughtCall {
    /// Returns the call of a fault, if it has waited for one.
    pub fn of(attempt: &Attempt) -> Option<Self> {
        Self::deserialize(attempt.evidence.as_ref()?.get(NETWORK_CALL)?).ok()
    }
}

impl fmt::Display for CaughtCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let CaughtCall { caller, callee, name, .. } = self;
        match self.was_answered {
            true if self.was_partly_delivered => {
                write!(f, "before {caller} got the end of the answer to `{name}` from {callee}")
            }
            true if self.is_uncertain => write!(
                f,
                "before {caller} got an answer to `{name}` from {callee}, which may not have finished"
            ),
            true => write!(f, "before {caller} got the answer to `{name}` from {callee}"),
            false => write!(f, "before {callee} got `{name}` from {caller}"),
        }
    }
}
