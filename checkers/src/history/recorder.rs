//! Records the operations of several threads as one history.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};

use super::{History, HistoryError};
use crate::event::{Event, EventType, Name, Process};
use crate::value::Value;

/// A thread-safe, in-memory recorder. The [crate documentation](crate) has an example.
///
/// Give each thread or task its own [`client`](Self::client). Record the invocation before calling the
/// system under test, and the completion after the call returns.
///
/// Events are appended under one lock, so their order is consistent with real time. There is no clock:
/// an event's `time` is its position, so latencies and other durations are meaningless.
#[derive(Debug, Default)]
pub struct Recorder {
    events: Mutex<Vec<Event>>,
    next_process: AtomicU64,
}

impl Recorder {
    /// Creates an empty recorder.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns a client with an unused process number.
    ///
    /// # Panics
    /// Panics if the process numbers exceed [`Process::MAX_CLIENT`].
    pub fn client(&self) -> RecorderClient<'_> {
        let number = self.next_process.fetch_add(1, Ordering::Relaxed);
        RecorderClient { recorder: self, process: Process::client(number).expect("too many processes") }
    }

    /// Returns the events recorded so far. Operations that are still pending are indeterminate.
    ///
    /// # Errors
    /// Fails if a value cannot be encoded or the history exceeds a size limit.
    pub fn history(&self) -> Result<History, HistoryError> {
        History::new(self.events.lock().unwrap_or_else(PoisonError::into_inner).iter())
    }
}

/// One sequential client of a [`Recorder`]. It continues as a new process after an `info`.
#[derive(Debug)]
pub struct RecorderClient<'r> {
    recorder: &'r Recorder,
    process: Process,
}

impl<'r> RecorderClient<'r> {
    /// Records the invocation of `f`. Call this before the operation starts.
    pub fn invoke(&mut self, f: &str, argument: impl Into<Value>) -> PendingOperation<'_, 'r> {
        let (f, value) = (Name::from(f), argument.into());
        self.record(EventType::Invoke, &f, value.clone());
        PendingOperation { client: self, f, completion: EventType::Info, value }
    }

    fn record(&self, event_type: EventType, f: &Name, value: Value) {
        let mut events = self.recorder.events.lock().unwrap_or_else(PoisonError::into_inner);
        let time = events.len() as u64;
        events.push(Event::new(time, self.process, event_type, f.clone(), value));
    }
}

/// An invoked operation. Dropping it, for example on a panic or cancellation, records `info`.
#[derive(Debug)]
#[must_use = "complete the operation with `ok`, `fail` or `info`"]
pub struct PendingOperation<'c, 'r> {
    client: &'c mut RecorderClient<'r>,
    f: Name,
    completion: EventType,
    value: Value,
}

impl PendingOperation<'_, '_> {
    /// Records that the operation took effect and returned `result`.
    pub fn ok(mut self, result: impl Into<Value>) {
        self.value = result.into();
        self.completion = EventType::Ok;
    }

    /// Records that the operation did not take effect and never will.
    pub fn fail(mut self) {
        self.completion = EventType::Fail;
    }

    /// Records that the outcome is unknown, as it is after a timeout.
    pub fn info(self) {}
}

impl Drop for PendingOperation<'_, '_> {
    fn drop(&mut self) {
        self.client.record(self.completion, &self.f, std::mem::take(&mut self.value));
        if self.completion == EventType::Info {
            *self.client = self.client.recorder.client();
        }
    }
}
