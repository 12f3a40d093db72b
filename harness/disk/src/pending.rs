//! Where requests wait whose answers are slow or do not come before a fault ends.
//!
//! They wait on a thread of their own, so that nobody else waits with them. A program that was killed
//! cannot end before its last request is answered, so those are answered at once.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How often the processes behind waiting requests are looked at.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The bit of SIGKILL in a set of signals.
const KILLED: u64 = 1 << (libc::SIGKILL - 1);

/// Why a request need not wait any longer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Release {
    /// Its time has come, or the fault has ended.
    Proceed,
    /// Nobody is there to hear the answer.
    CallerKilled,
    /// The disk is gone.
    PowerLost,
}

/// What is done with a request when it need not wait any longer.
type Answer = Box<dyn FnOnce(Release) + Send>;

struct PendingRequest {
    /// Without one it waits until the fault ends.
    due: Option<Instant>,
    /// The thread that made the request.
    caller: u32,
    answer: Answer,
}

/// The requests that wait.
#[derive(Default)]
pub(super) struct PendingRequests {
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    waiting: Vec<PendingRequest>,
    /// Whether there is a fault whose end can be waited for.
    has_fault: bool,
    closed: bool,
}

impl std::fmt::Debug for PendingRequests {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("PendingRequests").field("waiting", &self.len()).finish()
    }
}

impl PendingRequests {
    /// Opens a room, with the thread that watches over it.
    pub(super) fn open() -> std::io::Result<Arc<Self>> {
        let pending = Arc::new(PendingRequests::default());
        let shared = Arc::clone(&pending);
        std::thread::Builder::new().name("disk-waiting".to_owned()).spawn(move || shared.run())?;
        Ok(pending)
    }

    /// Lets a request wait until it is due, or without that until the fault ends, if one is in force;
    /// `answer` is called from another thread, or at once if there is no power.
    pub(super) fn push(
        &self,
        due: Option<Instant>,
        caller: u32,
        answer: impl FnOnce(Release) + Send + 'static,
    ) {
        let mut state = self.state();
        if state.closed {
            drop(state);
            return answer(Release::PowerLost);
        }
        // The fault may have ended while the request was on its way here.
        let due = due.or_else(|| (!state.has_fault).then(Instant::now));
        state.waiting.push(PendingRequest { due, caller, answer: Box::new(answer) });
        self.changed.notify_all();
    }

    /// How many wait.
    pub(super) fn len(&self) -> usize {
        self.state().waiting.len()
    }

    /// From now on requests can wait for the end of a fault.
    pub(super) fn block(&self) {
        self.state().has_fault = true;
    }

    /// Lets everybody go on, whatever they waited for: the fault has ended.
    pub(super) fn release_all(&self) {
        let mut state = self.state();
        state.has_fault = false;
        for waiting in &mut state.waiting {
            waiting.due = Some(Instant::now());
        }
        drop(state);
        self.changed.notify_all();
    }

    /// Sends everybody away, and whoever comes later. Those who waited have been answered when this returns.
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

/// Whether SIGKILL waits for this thread, or it is gone. The kernel would tell of any signal, but only this
/// one ends an fsync of a real disk.
fn is_killed(thread: u32) -> bool {
    if thread == 0 {
        // Somebody outside of our process namespace.
        return false;
    }
    let Ok(status) = std::fs::read_to_string(format!("/proc/{thread}/status")) else { return true };
    let pending = |line: &str| {
        let set = line.strip_prefix("SigPnd:").or_else(|| line.strip_prefix("ShdPnd:"))?;
        u64::from_str_radix(set.trim(), 16).ok()
    };
    status.lines().filter_map(pending).any(|signals| signals & KILLED != 0)
}
