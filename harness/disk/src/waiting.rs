//! Where requests wait whose answers are slow or do not come before a fault ends.
//!
//! They wait on a thread of their own, so that nobody else waits with them. A program that was killed
//! cannot end before its last request is answered, so those are answered at once.

use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How often the processes behind waiting requests are looked at.
const LOOK_EVERY: Duration = Duration::from_millis(5);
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

struct Waiting {
    /// Without one it waits until the fault ends.
    due: Option<Instant>,
    /// The thread that made the request.
    caller: u32,
    answer: Answer,
}

/// The requests that wait.
#[derive(Default)]
pub(super) struct WaitingRoom {
    inside: Mutex<Inside>,
    changed: Condvar,
}

#[derive(Default)]
struct Inside {
    waiting: Vec<Waiting>,
    /// Whether there is a fault whose end can be waited for.
    has_fault: bool,
    closed: bool,
}

impl std::fmt::Debug for WaitingRoom {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("WaitingRoom").field("waiting", &self.len()).finish()
    }
}

impl WaitingRoom {
    /// Opens a room, with the thread that watches over it.
    pub(super) fn open() -> std::io::Result<Arc<Self>> {
        let room = Arc::new(WaitingRoom::default());
        let watched = Arc::clone(&room);
        std::thread::Builder::new().name("disk-waiting".to_owned()).spawn(move || watched.watch())?;
        Ok(room)
    }

    /// Lets a request wait until it is due, or without that until the fault ends, if one is in force;
    /// `answer` is called from another thread, or at once if there is no power.
    pub(super) fn enter(
        &self,
        due: Option<Instant>,
        caller: u32,
        answer: impl FnOnce(Release) + Send + 'static,
    ) {
        let mut inside = self.inside();
        if inside.closed {
            drop(inside);
            return answer(Release::PowerLost);
        }
        // The fault may have ended while the request was on its way here.
        let due = due.or_else(|| (!inside.has_fault).then(Instant::now));
        inside.waiting.push(Waiting { due, caller, answer: Box::new(answer) });
        self.changed.notify_all();
    }

    /// How many wait.
    pub(super) fn len(&self) -> usize {
        self.inside().waiting.len()
    }

    /// From now on requests can wait for the end of a fault.
    pub(super) fn begin_of_fault(&self) {
        self.inside().has_fault = true;
    }

    /// Lets everybody go on, whatever they waited for: the fault has ended.
    pub(super) fn end_of_fault(&self) {
        let mut inside = self.inside();
        inside.has_fault = false;
        for waiting in &mut inside.waiting {
            waiting.due = Some(Instant::now());
        }
        drop(inside);
        self.changed.notify_all();
    }

    /// Sends everybody away, and whoever comes later. Those who waited have been answered when this returns.
    pub(super) fn close(&self) {
        let mut inside = self.inside();
        inside.closed = true;
        let waiting = std::mem::take(&mut inside.waiting);
        drop(inside);
        self.changed.notify_all();
        for waiting in waiting {
            (waiting.answer)(Release::PowerLost);
        }
    }

    fn inside(&self) -> MutexGuard<'_, Inside> {
        self.inside.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn watch(&self) {
        let mut inside = self.inside();
        while !inside.closed {
            let now = Instant::now();
            let released: Vec<(Waiting, Release)> = inside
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
                drop(inside);
                for (waiting, release) in released {
                    (waiting.answer)(release);
                }
                inside = self.inside();
                continue;
            }
            inside = if inside.waiting.is_empty() {
                self.changed.wait(inside).unwrap_or_else(PoisonError::into_inner)
            } else {
                let next = inside.waiting.iter().filter_map(|waiting| waiting.due).min();
                let until_next = next.map_or(LOOK_EVERY, |due| due.saturating_duration_since(now));
                let waited = self.changed.wait_timeout(inside, until_next.min(LOOK_EVERY));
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
