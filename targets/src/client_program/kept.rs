//! Keeps the clients of a program whose library reconnects by itself, as an application keeps its library object.
//!
//! The run drops a client after an `info`, and opens one for the next process. That one takes over the conversation.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use checkers::Process;
use model::steady::seat;

use super::Running;

/// The process number of a client that its program must keep, whatever it has declared. It is in no history.
pub const WITNESS: u32 = Process::MAX_CLIENT - 1;

/// A conversation between two of its processes.
pub(super) struct Parked {
    pub(super) running: Running,
    pub(super) owes_answer: bool,
    pub(super) has_state: bool,
}

#[derive(Default)]
pub(super) struct Kept(Mutex<State>);

#[derive(Default)]
struct State {
    /// The number of client threads, or 0 if clients are replaced.
    threads: u32,
    /// By the seat of the process, and its home node.
    parked: BTreeMap<(u32, String), Parked>,
}

impl Kept {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Ends the parked clients, and keeps one for each of `threads` from now on.
    pub(super) fn reset(&self, threads: u32) {
        let ended = std::mem::replace(&mut *self.state(), State { threads, ..State::default() });
        drop(ended);
    }

    pub(super) fn is_used(&self) -> bool {
        self.state().threads > 0
    }

    pub(super) fn park(&self, process: u32, home: &str, conversation: Parked) {
        let mut state = self.state();
        if let Some(seat) = seat(process, state.threads) {
            state.parked.insert((seat, home.to_owned()), conversation);
        }
    }

    pub(super) fn take(&self, process: u32, home: &str) -> Option<Parked> {
        let mut state = self.state();
        let seat = seat(process, state.threads)?;
        state.parked.remove(&(seat, home.to_owned()))
    }
}
