//! Stops, resumes and kills one client program, and records each of these in the history.
//!
//! The lock checker relies on the order of those events, so each is recorded before its signal, under
//! the mutex that also guards the start of a request.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use checkers::{Name, Value};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use serde_json::{Value as Json, json};
use tokio::time::Instant;
use workloads::Op;

/// Records the value of a `client` event.
pub(super) type EventSink = Option<Arc<dyn Fn(Json) + Send + Sync>>;

/// Why a program is stopped. It runs again when no cause is left.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Cause {
    Fault,
    Stall,
}

/// The process group of a client program.
pub struct ProgramHandle {
    /// The number of the client process in the history.
    process: AtomicU32,
    events: EventSink,
    state: Mutex<State>,
}

/// Locks are identified by their name. The only lock of the `lock` workload is nil.
#[derive(Default)]
struct State {
    /// `None` once the process was killed or may be reaped.
    group: Option<Pid>,
    stopped_by: BTreeSet<Cause>,
    resumed_at: Option<Instant>,
    killed: bool,
    /// The function of the unanswered request.
    operation: Option<Name>,
    /// When that request was sent.
    sent_at: Option<Instant>,
    /// The lock that the current operation acquires.
    acquiring: Option<Value>,
    /// One entry for each acquire that is not released.
    held: Vec<Value>,
    lost: BTreeSet<Value>,
}

impl State {
    fn locks(&self) -> BTreeSet<&Value> {
        self.held.iter().chain(&self.acquiring).collect()
    }

    fn signal(&self, signal: Signal) -> bool {
        self.group.is_some_and(|group| killpg(group, signal).is_ok())
    }
}

fn lock_of(op: &Op) -> &Value {
    op.value.as_pair().map_or(&Value::Nil, |(name, _)| name)
}

impl ProgramHandle {
    pub(super) fn new(process: u32, pid: Option<u32>, events: EventSink) -> Self {
        let group = pid.and_then(|pid| i32::try_from(pid).ok()).map(Pid::from_raw);
        ProgramHandle {
            process: AtomicU32::new(process),
            events,
            state: Mutex::new(State { group, ..State::default() }),
        }
    }

    pub(super) fn process(&self) -> u32 {
        self.process.load(Relaxed)
    }

    /// A client that is kept continues as another process.
    pub(super) fn continue_as(&self, process: u32) {
        self.process.store(process, Relaxed);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn record(&self, change: &str, state: &State, mut locks: BTreeSet<&Value>) {
        let Some(record) = &self.events else { return };
        let mut event = json!({"process": self.process(), "state": change});
        if let Some(operation) = &state.operation {
            event["operation"] = json!(operation.as_str());
        }
        locks.remove(&Value::Nil);
        if !locks.is_empty() {
            event["locks"] = json!(locks);
        }
        record(event);
    }

    /// Ends the pause of a fault. Returns `false` if it had already ended, with the load or the program.
    pub fn resume(&self) -> bool {
        self.lift(Cause::Fault)
    }

    /// Returns whether the program was newly stopped for this cause.
    pub(super) fn stop(&self, cause: Cause) -> bool {
        let mut state = self.state();
        if state.group.is_none() || !state.stopped_by.insert(cause) {
            return false;
        }
        self.record("paused", &state, state.locks());
        state.signal(Signal::SIGSTOP)
    }

    /// Returns whether the program was stopped for this cause.
    pub(super) fn lift(&self, cause: Cause) -> bool {
        let mut state = self.state();
        let was_stopped = state.stopped_by.remove(&cause);
        if was_stopped && state.stopped_by.is_empty() {
            self.record("resumed", &state, BTreeSet::new());
            state.resumed_at = Some(Instant::now());
            state.signal(Signal::SIGCONT);
        }
        was_stopped
    }

    pub(super) fn kill(&self) {
        let mut state = self.state();
        self.record("killed", &state, state.locks());
        state.signal(Signal::SIGKILL);
        (state.group, state.killed) = (None, true);
        state.stopped_by.clear();
    }

    /// Forgets the process before it is killed and reaped, after which its pid may be reused.
    pub(super) fn detach(&self) {
        let mut state = self.state();
        // The `info` of the last operation ends only the hold of the lock that it names.
        if state.group.take().is_some() && state.held.iter().any(|lock| !lock.is_nil()) {
            self.record("killed", &state, state.locks());
        }
        state.stopped_by.clear();
    }

    /// The program no longer holds `lock`, or any lock if that is nil.
    pub(super) fn lose(&self, lock: &Value) {
        self.end_holds("lost", lock);
    }

    /// The program exited by itself, at some time since its last answer.
    pub(super) fn exited(&self) {
        self.end_holds("exited", &Value::Nil);
    }

    fn end_holds(&self, change: &str, lock: &Value) {
        let mut state = self.state();
        let is_new = |other: &&Value| (lock.is_nil() || *other == lock) && !state.lost.contains(*other);
        let lost: Vec<Value> = state.locks().into_iter().filter(is_new).cloned().collect();
        if !lost.is_empty() && state.group.is_some() {
            self.record(change, &state, lost.iter().collect());
            state.lost.extend(lost);
        }
    }

    /// Returns whether `op` needs a lock that the program reported as lost.
    pub(super) fn has_lost(&self, op: &Op) -> bool {
        op.f != *"release" && self.state().lost.contains(lock_of(op))
    }

    /// The request for `op` is about to be sent.
    pub(super) fn begin(&self, op: &Op) {
        self.lift(Cause::Stall);
        let mut state = self.state();
        state.operation = Some(op.f.clone());
        state.sent_at = Some(Instant::now());
        state.acquiring = (op.f == *"acquire").then(|| lock_of(op).clone());
        // The checker must see that the pause also delays this operation.
        if !state.stopped_by.is_empty() {
            self.record("paused", &state, state.locks());
        }
    }

    /// An answer arrived.
    pub(super) fn answered(&self) {
        self.state().operation = None;
    }

    pub(super) fn complete(&self, op: &Op, is_ok: bool) {
        let State { held, acquiring, lost, .. } = &mut *self.state();
        held.extend(acquiring.take().filter(|_| is_ok));
        if let Some(at) = held.iter().position(|lock| op.f == *"release" && lock == lock_of(op)) {
            held.remove(at);
        }
        lost.retain(|lock| held.contains(lock));
    }

    pub(super) fn pid(&self) -> Option<i32> {
        self.state().group.map(Pid::as_raw)
    }

    pub(super) fn operation(&self) -> Option<Name> {
        self.state().operation.clone()
    }

    /// Returns whether the program has been inside an operation `f` for at least this long.
    pub(super) fn is_waiting_in(&self, f: &Name, time: Duration) -> bool {
        let state = self.state();
        state.operation.as_ref() == Some(f) && state.sent_at.is_some_and(|sent| sent.elapsed() >= time)
    }

    pub(super) fn holds_lock(&self) -> bool {
        !self.state().held.is_empty()
    }

    pub(super) fn was_killed(&self) -> bool {
        self.state().killed
    }

    /// Returns whether a fault or a stall keeps the program stopped.
    pub fn is_stopped(&self) -> bool {
        !self.state().stopped_by.is_empty()
    }

    /// Returns the latest time at which the program was stopped.
    pub(super) fn last_stopped(&self) -> Option<Instant> {
        let state = self.state();
        if state.stopped_by.is_empty() { state.resumed_at } else { Some(Instant::now()) }
    }
}
