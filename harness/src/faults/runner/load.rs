//! What the load and the nemesis report to each other.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use super::pacer::Pacing;

/// The state shared by the load and the nemesis, which run on different threads.
#[derive(Debug)]
pub(crate) struct LoadStatus {
    pub(super) pacing: Pacing,
    /// The start of the load, in nanoseconds since the start of the run.
    pub(super) began: u64,
    /// The invocation time of the latest successful operation, on the same scale; 0 before the first.
    served: AtomicU64,
    pub(super) has_refused: AtomicBool,
    has_failing_operation: AtomicBool,
    pub(super) needs_load: AtomicBool,
    pub(super) completes_first_round: AtomicBool,
    pub(super) is_stuck: AtomicBool,
    pub(super) awaits_clients: AtomicBool,
    pub(super) has_fault_begun: AtomicBool,
    pub(super) has_been_slow: AtomicBool,
    /// The number of steps and bursts that want no load.
    idle_steps: AtomicU64,
    may_withhold: AtomicBool,
    has_open_changes: AtomicBool,
    handover: Mutex<Option<Handover>>,
}

/// Where the load may send what while a step withholds writes.
#[derive(Clone, Debug)]
pub(crate) struct Handover {
    /// The primaries that get only reads.
    pub(crate) old: Vec<String>,
    /// The load sends no change until this is known.
    pub(crate) successor: Option<String>,
}

/// The old primaries get no changes until this is dropped.
pub(super) struct Withholding<'a> {
    load: &'a LoadStatus,
    pub(super) old: Vec<String>,
}

impl Withholding<'_> {
    pub(super) fn name_successor(&self, node: String) {
        *self.load.locked_handover() = Some(Handover { old: self.old.clone(), successor: Some(node) });
    }
}

impl Drop for Withholding<'_> {
    fn drop(&mut self) {
        *self.load.locked_handover() = None;
    }
}

/// The clients send nothing until this is dropped.
pub(crate) struct Idle<'a>(&'a LoadStatus);

impl Drop for Idle<'_> {
    fn drop(&mut self) {
        self.0.idle_steps.fetch_sub(1, Relaxed);
    }
}

impl LoadStatus {
    pub(crate) fn new(pacing: Pacing, began: u64) -> Self {
        LoadStatus {
            pacing,
            began,
            served: AtomicU64::new(0),
            has_refused: AtomicBool::new(false),
            has_failing_operation: AtomicBool::new(false),
            needs_load: AtomicBool::new(false),
            completes_first_round: AtomicBool::new(false),
            is_stuck: AtomicBool::new(false),
            awaits_clients: AtomicBool::new(false),
            has_fault_begun: AtomicBool::new(false),
            has_been_slow: AtomicBool::new(false),
            idle_steps: AtomicU64::new(0),
            may_withhold: AtomicBool::new(false),
            has_open_changes: AtomicBool::new(false),
            handover: Mutex::default(),
        }
    }

    /// Notes the success of an operation that was invoked at `started`.
    pub(crate) fn note_success(&self, started: u64) {
        self.served.fetch_max(started, Relaxed);
    }

    /// Notes that the system correctly rejected an operation, such as a request for a held lock.
    pub(crate) fn note_refusal(&self) {
        self.has_refused.store(true, Relaxed);
    }

    /// Notes whether the latest requests of some operation have failed.
    pub(crate) fn note_failing_operation(&self, is_failing: bool) {
        self.has_failing_operation.store(is_failing, Relaxed);
    }

    pub(super) fn has_failing_operation(&self) -> bool {
        self.has_failing_operation.load(Relaxed)
    }

    /// Returns whether the load must continue past its time limit.
    pub(crate) fn needs_load(&self) -> bool {
        self.needs_load.load(Relaxed)
    }

    /// Returns whether the first round is the reason for that.
    pub(crate) fn completes_first_round(&self) -> bool {
        self.completes_first_round.load(Relaxed)
    }

    /// Holds the faults back while the load adds clients.
    pub(crate) fn await_clients(&self, is_adding: bool) {
        self.awaits_clients.store(is_adding, Relaxed);
    }

    pub(crate) fn has_fault_begun(&self) -> bool {
        self.has_fault_begun.load(Relaxed)
    }

    /// Returns whether a fault has waited for a recovery past the usual limit.
    pub(crate) fn has_been_slow(&self) -> bool {
        self.has_been_slow.load(Relaxed)
    }

    /// Returns whether the load may end early, because its next trial waits for a recovery that is overdue.
    pub(crate) fn is_stuck(&self) -> bool {
        self.is_stuck.load(Relaxed)
    }

    pub(crate) fn hold_back(&self) -> Idle<'_> {
        self.idle_steps.fetch_add(1, Relaxed);
        Idle(self)
    }

    pub(crate) fn is_held_back(&self) -> bool {
        self.idle_steps.load(Relaxed) > 0
    }

    /// Tells the nemesis that the load follows a [`Handover`].
    pub(crate) fn allow_withholding(&self) {
        self.may_withhold.store(true, Relaxed);
    }

    pub(super) fn may_withhold(&self) -> bool {
        self.may_withhold.load(Relaxed)
    }

    /// Returns `None` if there is no primary, or if another step withholds writes.
    pub(super) fn withhold(&self, old: Vec<String>) -> Option<Withholding<'_>> {
        let mut handover = self.locked_handover();
        if old.is_empty() || handover.is_some() {
            return None;
        }
        *handover = Some(Handover { old: old.clone(), successor: None });
        Some(Withholding { load: self, old })
    }

    pub(crate) fn handover(&self) -> Option<Handover> {
        self.locked_handover().clone()
    }

    fn locked_handover(&self) -> MutexGuard<'_, Option<Handover>> {
        self.handover.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn note_open_changes(&self, has_any: bool) {
        self.has_open_changes.store(has_any, Relaxed);
    }

    pub(super) fn has_open_changes(&self) -> bool {
        self.has_open_changes.load(Relaxed)
    }

    /// Returns whether an operation has succeeded that was invoked at `time` of the run, or later.
    pub(super) fn has_served_since(&self, time: u64) -> bool {
        self.served.load(Relaxed) >= time
    }

    pub(super) fn served(&self) -> Option<Duration> {
        self.served.load(Relaxed).checked_sub(self.began.max(1)).map(Duration::from_nanos)
    }
}

/// How a run differed from its schedule.
#[derive(Clone, Debug, Default)]
pub(crate) struct Delays {
    pub(crate) steps_planned: usize,
    pub(crate) steps_begun: usize,
    pub(crate) waited_seconds: f64,
    pub(crate) slowest_recovery_seconds: f64,
}
