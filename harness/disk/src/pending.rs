//! Requests whose replies are delayed, or blocked until a fault is healed.
//!
//! A separate thread holds them so that they do not block other requests. A killed process cannot exit
//! until its request is answered, so such requests are answered immediately.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How often to check whether the callers have been killed.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// A write that waits keeps its pages locked. Another fault may need those before the trap can be released.
const MAX_TRAPPED: Duration = Duration::from_secs(60);
/// The bit of SIGKILL in a set of signals.
const KILLED: u64 = 1 << (libc::SIGKILL - 1);

/// Why a pending request is released.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Release {
    /// The delay has passed or the fault was healed.
    Proceed,
    CallerKilled,
    PowerLost,
}

/// Why a request waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// The disk is slow or hangs.
    Conditions,
    /// A trap has caught it.
    Caught,
    /// A trap has caught an earlier request.
    Behind,
    /// An earlier `sync` or `syncfs` has not been applied yet.
    Sync,
}

/// The callback that completes a request.
type Answer = Box<dyn FnOnce(Release) + Send>;

struct PendingRequest {
    cause: Cause,
    /// `None` blocks the request until the fault is healed.
    due: Option<Instant>,
    /// The thread that made the request.
    caller: u32,
    answer: Answer,
}

#[derive(Default)]
pub(super) struct PendingRequests {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    waiting: Vec<PendingRequest>,
    /// Whether each cause blocks requests now.
    blocks: [bool; 4],
    closed: bool,
}

impl std::fmt::Debug for PendingRequests {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PendingRequests").field("waiting", &self.len()).finish()
    }
}

impl PendingRequests {
    /// Creates an empty queue and starts its thread.
    pub(super) fn open() -> std::io::Result<Arc<Self>> {
        let pending = Arc::new(PendingRequests::default());
        let shared = Arc::clone(&pending);
        std::thread::Builder::new().name("disk-waiting".to_owned()).spawn(move || shared.run())?;
        Ok(pending)
    }

    /// Holds a request until `due` or, if that is `None`, until the active fault is healed. `answer`
    /// runs on another thread, or immediately if the queue is closed.
    pub(super) fn push(
        &self,
        cause: Cause,
        due: Option<Instant>,
        caller: u32,
        answer: impl FnOnce(Release) + Send + 'static,
    ) {
        let mut state = self.state();
        if state.closed {
            drop(state);
            return answer(Release::PowerLost);
        }
        // The fault may have been healed since the caller checked.
        let due = due.or_else(|| (!state.blocks[cause as usize]).then(Instant::now));
        let due = due.or_else(|| (cause != Cause::Conditions).then(|| Instant::now() + MAX_TRAPPED));
        state.waiting.push(PendingRequest { cause, due, caller, answer: Box::new(answer) });
        self.changed.notify_all();
    }

    pub(super) fn len(&self) -> usize {
        self.state().waiting.len()
    }

    /// Starts blocking requests that have no due time.
    pub(super) fn block(&self, cause: Cause) {
        self.state().blocks[cause as usize] = true;
    }

    /// Releases the requests of one cause, including those that are not yet due.
    pub(super) fn release(&self, cause: Cause) {
        let mut state = self.state();
        state.blocks[cause as usize] = false;
        for waiting in state.waiting.iter_mut().filter(|waiting| waiting.cause == cause) {
            waiting.due = Some(Instant::now());
        }
        drop(state);
        self.changed.notify_all();
    }

    /// Fails all pending and future requests. The pending ones are answered before this returns.
    pub(super) fn close(&self) {
        let mut state = self.state();
        state.closed = true;
        let waiting = std::mem::take(&mut state.waiting);
        drop(state);
        self.changed.notify_all();
        for waiting in waiting {
            (waiting.answer)(Release::PowerLost);
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn run(&self) {
        let mut state = self.state();
        while !state.closed {
            let now = Instant::now();
            let released: Vec<(PendingRequest, Release)> = state
                .waiting
                .extract_if(.., |waiting| {
                    waiting.due.is_some_and(|due| due <= now) || is_killed(waiting.caller)
                })
                .map(|waiting| {
                    let due = waiting.due.is_some_and(|due| due <= now);
                    (waiting, if due { Release::Proceed } else { Release::CallerKilled })
                })
                .collect();
            if !released.is_empty() {
                drop(state);
                for (waiting, release) in released {
                    (waiting.answer)(release);
                }
                state = self.state();
                continue;
            }
            state = if state.waiting.is_empty() {
                self.changed.wait(state).unwrap_or_else(PoisonError::into_inner)
            } else {
                let next = state.waiting.iter().filter_map(|waiting| waiting.due).min();
                let until_next = next.map_or(POLL_INTERVAL, |due| due.saturating_duration_since(now));
                let waited = self.changed.wait_timeout(state, until_next.min(POLL_INTERVAL));
                waited.unwrap_or_else(PoisonError::into_inner).0
            };
        }
    }
}

/// Returns whether the thread has exited or has SIGKILL pending. FUSE interrupts would report any
/// signal, but only SIGKILL aborts an fsync on a real disk.
fn is_killed(thread: u32) -> bool {
    if thread == 0 {
        // The caller is outside this PID namespace.
        return false;
    }
    let Ok(status) = std::fs::read_to_string(format!("/proc/{thread}/status")) else { return true };
    let pending = |line: &str| {
        let set = line.strip_prefix("SigPnd:").or_else(|| line.strip_prefix("ShdPnd:"))?;
        u64::from_str_radix(set.trim(), 16).ok()
    };
    status.lines().filter_map(pending).any(|signals| signals & KILLED != 0)
}
