//! Tells the callers who wait for a step how far it has come.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde_json::Value as Json;
use tokio::sync::watch;

/// What is known of a step.
#[derive(Clone, Default)]
pub(crate) struct StepState {
    /// Whether it is ready for the traffic or the trigger that it waits for.
    pub(crate) is_armed: bool,
    /// Set once its effect is verified.
    pub(crate) evidence: Option<Json>,
    pub(crate) nodes: Vec<String>,
    /// Whether a fault on links has also affected a connection of the tests.
    pub(crate) has_met_test: bool,
    /// Whether its healing has shown that it affected nothing, as a cut without any packet does.
    pub(crate) has_met_nothing: bool,
    /// The connections that its variation has reset after the first one.
    pub(crate) further_resets: u64,
    pub(crate) problem: Option<Problem>,
    pub(crate) has_ended: bool,
}

#[derive(Clone)]
pub(crate) enum Problem {
    NoEffect(String),
    MetNoTraffic,
    NotHealed(String),
}

#[derive(Default)]
pub(super) struct Watchers(Mutex<BTreeMap<u64, watch::Sender<StepState>>>);

impl Watchers {
    fn steps(&self) -> MutexGuard<'_, BTreeMap<u64, watch::Sender<StepState>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn watch(&self, step: u64) -> watch::Receiver<StepState> {
        self.steps().entry(step).or_default().subscribe()
    }

    /// Such a step has no time limits, because its caller ends it.
    pub(super) fn has(&self, step: u64) -> bool {
        self.steps().contains_key(&step)
    }

    pub(super) fn note(&self, step: u64, change: impl FnOnce(&mut StepState)) {
        if let Some(state) = self.steps().get(&step) {
            state.send_modify(change);
        }
    }

    pub(super) fn note_armed(&self, step: u64) {
        self.note(step, |state| state.is_armed = true);
    }

    pub(super) fn note_end(&self, step: u64) {
        self.note(step, |state| state.has_ended = true);
        self.steps().remove(&step);
    }
}
