//! The decision that held bytes wait for.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;

use serde::{Deserialize, Serialize};

use crate::protocols::errors::{ErrorAnswer, http_answer};

/// What becomes of a call that is held.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fate {
    /// The bytes arrive.
    Pass,
    /// They are lost, and both ends see a reset.
    Reset,
    /// They are lost, and the connection ends in order, as when a proxy closes it or a process exits.
    Close,
    /// They are lost, and the caller gets an answer of HTTP with this status.
    Status(u16),
    /// They are lost, and the caller gets an error of its protocol if the call has one.
    Error,
}

/// Holds one direction of a connection until the nemesis has decided.
#[derive(Clone, Default)]
pub struct Gate(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    fate: Option<Fate>,
    waiting: Vec<Waker>,
    error: Option<ErrorAnswer>,
}

impl Gate {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn decided(fate: Fate) -> Self {
        let gate = Gate::default();
        gate.decide(fate);
        gate
    }

    /// Returns the decision, if there is one yet.
    pub fn fate(&self) -> Option<Fate> {
        self.state().fate
    }

    pub(crate) fn is(&self, other: &Gate) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    pub(crate) fn offer_error(&self, error: Option<ErrorAnswer>) {
        self.state().error = error;
    }

    /// Returns whether the decision takes only the held request, which is one whole message, and answers it.
    pub fn keeps_connection(&self) -> bool {
        let state = self.state();
        state.fate == Some(Fate::Error) && state.error.is_some_and(ErrorAnswer::keeps_connection)
    }

    /// Returns what the decision gives the caller in place of an answer.
    pub fn answer(&self) -> Option<Vec<u8>> {
        let state = self.state();
        match state.fate? {
            Fate::Status(status) => Some(http_answer(status)),
            Fate::Error => state.error.map(ErrorAnswer::bytes),
            Fate::Pass | Fate::Reset | Fate::Close => None,
        }
    }

    /// Like [`Gate::fate`], and a later decision wakes the task.
    pub fn poll(&self, waker: &Waker) -> Option<Fate> {
        let mut state = self.state();
        if !state.waiting.iter().any(|known| known.will_wake(waker)) {
            state.waiting.push(waker.clone());
        }
        state.fate
    }

    pub(crate) fn decide(&self, fate: Fate) {
        let mut state = self.state();
        state.fate.get_or_insert(fate);
        state.waiting.drain(..).for_each(Waker::wake);
    }
}
