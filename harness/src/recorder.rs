//! Assigns each event an index and a timestamp, and writes it to disk within milliseconds.
//!
//! The index, the timestamp and the encoded line are produced under one lock, so the file is in
//! real-time order. A dedicated thread does the writing. A killed controller loses at most the last few
//! milliseconds, and the remaining prefix is still a well-formed history.

pub(crate) mod tally;

use std::fs::{File, OpenOptions};
use std::hash::{Hash, Hasher};
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, UNIX_EPOCH};

use checkers::{Event, EventType, History, jsonl};
use results::internal::Ledger;
use results::nemesis::events::WallClockEvent;
use results::overview::Addresses;
use serving::simulator::Digest;
use thiserror::Error;
// It is the virtual time in a simulation, and the system's time elsewhere.
use tokio::time::Instant;

use tally::{Snapshot, Tally};

/// How long an event may wait in memory before it is written.
const LINGER: Duration = Duration::from_millis(5);
/// How long a reader of the history waits for the writer.
const FLUSH_LIMIT: Duration = Duration::from_secs(30);
/// The buffer size at which the writer is woken immediately.
const WAKE_BYTES: usize = 256 << 10;

/// An error writing the history. It makes the run a harness failure.
#[derive(Clone, Debug, Error)]
#[error("cannot write the history {path}: {reason}; free space or choose another --out")]
pub struct RecorderError {
    path: PathBuf,
    reason: String,
}

/// Counts of client events so far, for the status line.
#[derive(Debug, Default)]
pub struct Counts {
    /// The number of invocations.
    pub invoked: AtomicU64,
    /// The number of successful operations.
    pub ok: AtomicU64,
    /// The number of operations that definitely failed.
    pub fail: AtomicU64,
    /// The number of operations with an unknown outcome.
    pub info: AtomicU64,
}

type Mask = Box<dyn Fn(&mut Event) + Send + Sync>;

/// Writes `history.jsonl`.
pub struct Recorder {
    shared: Arc<Shared>,
    began: Instant,
    mask: OnceLock<Mask>,
    writer: Mutex<Option<JoinHandle<()>>>,
}

struct Shared {
    path: PathBuf,
    state: Mutex<State>,
    wake: Condvar,
    counts: Counts,
    /// Those of `counts.fail` that the system has answered by its rules.
    declined: AtomicU64,
}

#[derive(Default)]
struct State {
    next_index: u64,
    /// The size of the file once all pending bytes are written.
    length: u64,
    pending: Vec<u8>,
    /// The events, if they go to no file.
    kept: Option<Vec<Event>>,
    /// Copies of the nemesis events, while they are asked for.
    copied: Option<Vec<Event>>,
    /// The hash of the client events of a simulation.
    digest: Digest,
    tally: Tally,
    /// Only a run that gathers evidence has one.
    ledger: Option<Ledger>,
    closed: bool,
    error: Option<RecorderError>,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, State> {
        // Poisoning is harmless, because lines are appended whole.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Recorder {
    /// Creates the file, which must not exist, and starts the run's clock.
    ///
    /// # Errors
    /// Fails if the file cannot be created.
    pub fn create(path: &Path) -> Result<Self, RecorderError> {
        let fail = |error: std::io::Error| RecorderError { path: path.to_owned(), reason: error.to_string() };
        let file = OpenOptions::new().write(true).create_new(true).open(path).map_err(fail)?;
        let shared = Arc::new(Shared {
            path: path.to_owned(),
            state: Mutex::default(),
            wake: Condvar::new(),
            counts: Counts::default(),
            declined: AtomicU64::default(),
        });
        let writer = std::thread::Builder::new()
            .name("recorder".to_owned())
            .spawn({
                let shared = Arc::clone(&shared);
                move || write_until_closed(&shared, file)
            })
            .map_err(fail)?;
        Ok(Recorder {
            shared,
            began: Instant::now(),
            mask: OnceLock::new(),
            writer: Mutex::new(Some(writer)),
        })
    }

    /// Creates a recorder without a file, for one of the many runs of a search.
    pub(crate) fn in_memory() -> Self {
        let state = Mutex::new(State { kept: Some(Vec::new()), ..State::default() });
        let shared = Shared {
            path: PathBuf::new(),
            state,
            wake: Condvar::new(),
            counts: Counts::default(),
            declined: AtomicU64::default(),
        };
        Recorder {
            shared: Arc::new(shared),
            began: Instant::now(),
            mask: OnceLock::new(),
            writer: Mutex::default(),
        }
    }

    /// Sets the function that removes the secrets from each later event. Only the first call counts.
    pub(crate) fn mask_with(&self, mask: Mask) {
        let _ = self.mask.set(mask);
    }

    /// Returns whether the run has a directory.
    pub(crate) fn is_stored(&self) -> bool {
        self.shared.lock().kept.is_none()
    }

    /// Returns the events of a recorder without a file.
    pub(crate) fn take_events(&self) -> Vec<Event> {
        self.shared.lock().kept.replace(Vec::new()).unwrap_or_default()
    }

    /// Returns the nemesis events since the previous call. The first call returns none.
    pub(crate) fn take_nemesis_events(&self) -> Vec<Event> {
        self.shared.lock().copied.replace(Vec::new()).unwrap_or_default()
    }

    /// Returns the history so far, or `None` if it cannot be read back. Blocks until it is in the file.
    pub(crate) fn history(&self) -> Option<History> {
        let length = {
            let state = self.shared.lock();
            if let Some(kept) = &state.kept {
                return History::new(kept).ok();
            }
            state.length
        };
        self.shared.wake.notify_one();
        let file = File::open(&self.shared.path).ok()?;
        for _ in 0..FLUSH_LIMIT.as_millis() {
            if file.metadata().ok()?.len() >= length || self.error().is_some() {
                break;
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        let lines = std::io::BufReader::new(std::io::Read::take(file, length));
        Some(jsonl::read(lines, jsonl::TruncatedTail::Refuse).ok()?.history)
    }

    /// Passes each later event to `ledger`.
    pub(crate) fn count_in(&self, ledger: Ledger) {
        self.shared.lock().ledger = Some(ledger);
    }

    /// Reads the ledger, if the run keeps one.
    pub(crate) fn ledger<T>(&self, read: impl FnOnce(&Ledger) -> T) -> Option<T> {
        self.shared.lock().ledger.as_ref().map(read)
    }

    /// Tells the ledger that each request has a connection of its own from now on.
    pub(crate) fn count_new_connections(&self) {
        let now = self.now();
        if let Some(ledger) = &mut self.shared.lock().ledger {
            ledger.connect_anew(now);
        }
    }

    /// Returns a hash of the client events of a simulation.
    pub(crate) fn digest(&self) -> u64 {
        self.shared.lock().digest.finish()
    }

    /// Returns the start of the run's clock.
    pub(crate) fn began(&self) -> std::time::Instant {
        self.began.into_std()
    }

    /// Returns the nanoseconds since the run started.
    pub fn now(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_nanos()).unwrap_or(u64::MAX)
    }

    /// Records an event; its `time` is set here. Returns the event as recorded.
    pub fn record(&self, mut event: Event) -> Event {
        if let Some(mask) = self.mask.get() {
            mask(&mut event);
        }
        if !event.process.is_nemesis() {
            let counts = &self.shared.counts;
            match event.event_type {
                EventType::Invoke => &counts.invoked,
                EventType::Ok => &counts.ok,
                EventType::Fail => {
                    let is_declined = workloads::internal::is_contention(&event)
                        || model::answer::is_mismatch_of_own_store(event.extra.as_deref());
                    self.shared.declined.fetch_add(is_declined.into(), Relaxed);
                    &counts.fail
                }
                EventType::Info => &counts.info,
            }
            .fetch_add(1, Relaxed);
        }
        let mut state = self.shared.lock();
        event.time = self.now();
        if serving::simulator::is_active() && !event.process.is_nemesis() {
            (event.time, event.process.number(), event.event_type as u8, &event.value)
                .hash(&mut state.digest);
        }
        if let Some(ledger) = &mut state.ledger {
            ledger.note(&event);
        }
        if let Some(kept) = &mut state.kept {
            kept.push(event.clone());
            return event;
        }
        if let Some(copied) = state.copied.as_mut().filter(|_| event.process.is_nemesis()) {
            copied.push(event.clone());
        }
        state.tally.add(&event);
        let index = state.next_index;
        let start = state.pending.len();
        match jsonl::write_event(&mut state.pending, index, &event) {
            Ok(()) => {
                state.next_index += 1;
                state.length += (state.pending.len() - start) as u64;
            }
            Err(error) => {
                // Values are JSON-like, so only a bug in the harness can cause this. A gap in the
                // history must still be reported.
                state.pending.truncate(start);
                state.error.get_or_insert(RecorderError {
                    path: self.shared.path.clone(),
                    reason: format!("event {index} cannot be encoded: {error}"),
                });
            }
        }
        if state.pending.len() >= WAKE_BYTES {
            self.shared.wake.notify_one();
        }
        event
    }

    /// Returns the path of the file `name` in the history's directory.
    pub fn beside(&self, name: &str) -> PathBuf {
        self.shared.path.with_file_name(name)
    }

    /// Returns the counts of the client events recorded so far.
    pub fn counts(&self) -> &Counts {
        &self.shared.counts
    }

    pub(crate) fn declined(&self) -> u64 {
        self.shared.declined.load(Relaxed)
    }

    pub(crate) fn snapshot(&self) -> Snapshot {
        self.shared.lock().tally.snapshot()
    }

    /// Returns the addresses of the existing servers recorded so far.
    pub(crate) fn addresses(&self) -> Addresses {
        self.shared.lock().tally.addresses()
    }

    /// Returns the event that relates the run's clock to the wall clock.
    pub(crate) fn wall_clock(&self) -> WallClockEvent {
        let start = UNIX_EPOCH.elapsed().ok().map(|now| now.saturating_sub(self.began.elapsed()));
        let mut event = WallClockEvent::default();
        event.unix_ms = start.map(|start| start.as_millis() as u64);
        event
    }

    /// Returns the first write error, if any.
    pub fn error(&self) -> Option<RecorderError> {
        self.shared.lock().error.clone()
    }

    /// Flushes pending events, fsyncs, and closes the file.
    ///
    /// # Errors
    /// Fails if any part of the history did not reach the disk.
    pub fn close(&self) -> Result<(), RecorderError> {
        self.shared.lock().closed = true;
        self.shared.wake.notify_one();
        let writer = self.writer.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(writer) = writer
            && writer.join().is_err()
        {
            return Err(RecorderError {
                path: self.shared.path.clone(),
                reason: "the writing thread panicked".to_owned(),
            });
        }
        self.error().map_or(Ok(()), Err)
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        // Flush the events even after an early return. An error was either reported by an earlier
        // `close` or cannot be reported any more.
        let _ = self.close();
    }
}

fn write_until_closed(shared: &Shared, mut file: File) {
    let mut batch = Vec::new();
    loop {
        let closed = {
            let mut state = shared.lock();
            if state.pending.len() < WAKE_BYTES && !state.closed {
                state = shared.wake.wait_timeout(state, LINGER).unwrap_or_else(PoisonError::into_inner).0;
            }
            std::mem::swap(&mut batch, &mut state.pending);
            state.closed
        };
        let mut result = file.write_all(&batch);
        batch.clear();
        if closed && result.is_ok() {
            result = file.sync_all();
        }
        if let Err(error) = result {
            let mut state = shared.lock();
            state.error.get_or_insert(RecorderError { path: shared.path.clone(), reason: error.to_string() });
            return;
        }
        if closed {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use checkers::{Process, Value};
    use std::io::BufReader;

    #[test]
    fn events_of_many_threads_form_a_history() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("history.jsonl");
        let recorder = Recorder::create(&path).unwrap();
        std::thread::scope(|scope| {
            for process in 0..4 {
                let recorder = &recorder;
                scope.spawn(move || {
                    let process = Process::client(process).unwrap();
                    for n in 0..500 {
                        for event_type in [EventType::Invoke, EventType::Ok] {
                            recorder.record(Event::new(0, process, event_type, "write", Value::Int(n)));
                        }
                    }
                });
            }
        });
        recorder.close().unwrap();
        let file = BufReader::new(File::open(&path).unwrap());
        let reading = jsonl::read(file, jsonl::TruncatedTail::Refuse).unwrap();
        assert_eq!(reading.history.operations().count(), 2000);
        assert_eq!(recorder.counts().ok.load(Relaxed), 2000);
    }

    #[test]
    fn a_full_disk_is_an_error_with_the_path() {
        // /dev/full fails every write with ENOSPC; it exists, so it is opened without create_new.
        let file = OpenOptions::new().write(true).open("/dev/full").unwrap();
        let shared = Arc::new(Shared {
            path: "/dev/full".into(),
            state: Mutex::default(),
            wake: Condvar::new(),
            counts: Counts::default(),
            declined: AtomicU64::default(),
        });
        let writer = std::thread::spawn({
            let shared = Arc::clone(&shared);
            move || write_until_closed(&shared, file)
        });
        let recorder = Recorder {
            shared,
            began: Instant::now(),
            writer: Mutex::new(Some(writer)),
            mask: OnceLock::new(),
        };
        recorder.record(Event::new(0, Process::NEMESIS, EventType::Info, "phase", Value::Nil));
        let error = recorder.close().unwrap_err().to_string();
        assert!(error.contains("/dev/full") && error.contains("No space left"), "{error}");
    }
}
