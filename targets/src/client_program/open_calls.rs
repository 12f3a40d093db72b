//! The calls of kept library objects that have timed out, and have not returned since.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// A helper starts no further call while a client has 100.
const MAX_CALLS: usize = 1_000;
const MAX_NAME_CHARS: usize = 100;

/// By the id of the program's process and of the request, each with its operation and the time of its timeout.
type Calls = BTreeMap<(u32, u64), (String, Instant)>;

#[derive(Default)]
pub(super) struct OpenCalls(Mutex<Calls>);

impl OpenCalls {
    fn calls(&self) -> MutexGuard<'_, Calls> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn note_running(&self, pid: u32, id: u64, f: &str) {
        let mut calls = self.calls();
        if calls.len() < MAX_CALLS {
            calls.insert((pid, id), (f.chars().take(MAX_NAME_CHARS).collect(), Instant::now()));
        }
    }

    pub(super) fn note_return(&self, pid: u32, id: u64) {
        self.calls().remove(&(pid, id));
    }

    /// The exit of a program is judged instead of its calls.
    pub(super) fn forget(&self, pid: u32) {
        self.calls().retain(|(other, _), _| *other != pid);
    }

    pub(super) fn with_ages(&self) -> Vec<(String, Duration)> {
        self.calls().values().map(|(f, since)| (f.clone(), since.elapsed())).collect()
    }
}
