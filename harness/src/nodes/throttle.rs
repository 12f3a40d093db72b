//! A process that runs for a part of the time only: stopped and continued many times a second.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;

use super::census::Identity;
use super::process::ProcessHandle;

/// From one stop to the next. Short enough that a server seems slow rather than absent.
const PERIOD: Duration = Duration::from_millis(20);
/// How often the process is looked at to see that it is slow.
const SAMPLES: u32 = 40;
/// From one look to the next; no divisor of the period, so that looks fall everywhere in it.
const POLL_INTERVAL: Duration = Duration::from_millis(7);
/// How much longer than a search for the server's processes it is until the next one: on a machine with
/// thousands of processes it takes as long as a period.
const SCAN_PAUSE_FACTOR: u32 = 50;

/// Stops and continues a process until it is dropped; the process runs on then, unless it is held.
pub(super) struct Throttle {
    process: ProcessHandle,
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Shared {
    ended: AtomicBool,
    /// Whether somebody else has stopped the process. Locked while a signal is sent, so that none of
    /// ours comes after theirs.
    suspended: Mutex<bool>,
}

impl Shared {
    fn suspended(&self) -> MutexGuard<'_, bool> {
        self.suspended.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sends a signal unless the server is held; false if it is gone.
    fn signal(&self, server: &ProcessSet, signal: Signal) -> bool {
        let suspended = self.suspended();
        *suspended || server.signal(signal)
    }
}

/// The processes of a server, as they were found not long ago.
struct ProcessSet {
    first: ProcessHandle,
    /// Those that a signal to the group of the first does not reach.
    others: Vec<Identity>,
    next_scan: Instant,
}

impl ProcessSet {
    fn find(first: &ProcessHandle) -> ProcessSet {
        let began = Instant::now();
        let mut others = first.processes();
        others.retain(|member| !member.is_in_group_of(first.pid()));
        ProcessSet {
            first: first.clone(),
            others,
            next_scan: Instant::now() + began.elapsed() * SCAN_PAUSE_FACTOR,
        }
    }

    fn signal(&self, signal: Signal) -> bool {
        let exists = self.first.signal(signal).is_ok();
        if exists {
            self.others.iter().for_each(|member| member.signal(signal));
        }
        exists
    }
}

impl Throttle {
    /// Begins. `share` is how much of the time the process may run, above 0 and below 1.
    pub(super) fn start(process: ProcessHandle, share: f64) -> io::Result<Self> {
        let shared = Arc::new(Shared::default());
        let runs = PERIOD.mul_f64(share.clamp(0.001, 0.999));
        let thread = std::thread::Builder::new().name("throttle".to_owned()).spawn({
            let (process, shared) = (process.clone(), Arc::clone(&shared));
            move || {
                let mut server = ProcessSet::find(&process);
                while !shared.ended.load(SeqCst) && shared.signal(&server, Signal::SIGSTOP) {
                    std::thread::park_timeout(PERIOD - runs);
                    shared.signal(&server, Signal::SIGCONT);
                    std::thread::park_timeout(runs);
                    // Only now, so that whoever was stopped has been continued.
                    if Instant::now() >= server.next_scan {
                        server = ProcessSet::find(&process);
                    }
                }
            }
        })?;
        Ok(Throttle { process, shared, thread: Some(thread) })
    }

    /// Leaves the process alone, stopped by somebody else, or goes on.
    pub(super) fn suspend(&self, suspended: bool) {
        *self.shared.suspended() = suspended;
    }

    /// The share of looks that found the process running.
    pub(super) async fn observe(&self) -> f64 {
        let mut running = 0;
        for _ in 0..SAMPLES {
            running += u32::from(!self.process.threads().are_stopped());
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        f64::from(running) / f64::from(SAMPLES)
    }
}

impl Drop for Throttle {
    fn drop(&mut self) {
        self.shared.ended.store(true, SeqCst);
        if let Some(thread) = self.thread.take() {
            thread.thread().unpark();
            let _ = thread.join();
        }
        // It may be gone, and then there is nothing to continue.
        self.shared.signal(&ProcessSet::find(&self.process), Signal::SIGCONT);
    }
}
