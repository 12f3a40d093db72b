//! The arrivals of the dirty page by which `witness` observes a sync.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Far below the age at which the kernel writes a page back.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);

/// What the FUSE threads share with the thread of a `SyncWitness`.
#[derive(Debug, Default)]
pub(super) struct Sightings {
    state: Mutex<State>,
    pub(super) changed: Condvar,
}

#[derive(Debug, Default)]
pub(super) struct State {
    /// Whether the page has arrived since the last sync was applied.
    pub(super) has_arrived: bool,
    /// Whether changes wait from the next arrival on.
    pub(super) may_hold: bool,
    pub(super) holds: bool,
    pub(super) is_ending: bool,
}

impl Sightings {
    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns whether changes must wait for a sync to be applied.
    pub(super) fn holds_changes(&self) -> bool {
        self.state().holds
    }

    /// Waits for an arrival, the end or the next renewal. Returns whether the witness goes on.
    pub(super) fn wait(&self) -> bool {
        let mut state = self.state();
        state.may_hold = true;
        let is_idle = |state: &mut State| !state.has_arrived && !state.is_ending;
        let waited = self.changed.wait_timeout_while(state, RENEWAL_INTERVAL, is_idle);
        let (state, _) = waited.unwrap_or_else(PoisonError::into_inner);
        !state.is_ending
    }

    pub(super) fn take_arrival(&self) -> bool {
        std::mem::take(&mut self.state().has_arrived)
    }
}
