//! Applies a clock fault to all processes of a server.
//!
//! A process gets the real time back when it executes another program, as wrapper scripts do, and
//! children forked before the fault do not inherit it. While the fault is active, a monitor thread
//! therefore attaches to every process that lacks the faulty clock.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::Thread;
use std::time::{Duration, Instant};

use clock::{ClockError, ClockFault, ProcessClock, Reading};
use nix::errno::Errno;
use serde_json::{Value as Json, json};

use super::proc_scan::ProcessId;
use super::user::Peer;

/// How often the monitor checks whether the main process has executed another program.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// The pause between two process scans, as a multiple of the duration of a scan.
const SCAN_PAUSE_FACTOR: u32 = 100;
/// The maximum number of scans for processes that appear while others are being attached.
const MAX_SCANS: usize = 5;
/// How long a faulty clock may take to differ measurably from real time.
const OBSERVE_TIMEOUT: Duration = Duration::from_millis(200);
/// The pause between readings grows by this much, so that they do not stay in phase with a strobing
/// clock.
const READ_BACKOFF: Duration = Duration::from_micros(137);

/// The processes that share a clock fault.
pub(super) trait Family: Send + Sync {
    /// Returns the pid of the main process.
    fn pid(&self) -> i32;

    fn is_running(&self) -> bool;

    /// Returns all processes, or none if the main process has exited.
    fn processes(&self) -> Vec<ProcessId>;
}

/// Serializes attaching to a node's processes, because one of two concurrent attempts would lose them.
/// The monitor of an already healed fault may still be attaching.
#[derive(Clone, Debug, Default)]
pub(super) struct AttachLock(Arc<Mutex<()>>);

/// The clocks of a server's processes. Dropping this restores real time.
pub(super) struct ServerClock {
    shared: Arc<Shared>,
    monitor: Option<Thread>,
}

struct Shared {
    server: Arc<dyn Family>,
    is_over: AtomicBool,
    attach_lock: AttachLock,
    clocks: Mutex<Clocks>,
}

#[derive(Default)]
struct Clocks {
    attached: Vec<Arc<ProcessClock>>,
    /// The clock that the others follow while a fault is active.
    leader: Option<Arc<ProcessClock>>,
}

impl ServerClock {
    /// Creates the clocks of a server without a fault.
    pub(super) fn new(server: Arc<dyn Family>, attach_lock: AttachLock) -> Self {
        let (is_over, clocks) = (AtomicBool::new(false), Mutex::default());
        ServerClock { shared: Arc::new(Shared { server, is_over, attach_lock, clocks }), monitor: None }
    }

    /// Creates the clocks of a server whose main process was started with the faulty `clock`.
    ///
    /// # Errors
    /// Fails if the monitor thread cannot be spawned.
    pub(super) fn with_faulty_clock(
        server: Arc<dyn Family>,
        attach_lock: AttachLock,
        clock: ProcessClock,
    ) -> Result<Self, ClockError> {
        let mut all = ServerClock::new(server, attach_lock);
        let clock = Arc::new(clock);
        *all.shared.clocks() = Clocks { attached: vec![Arc::clone(&clock)], leader: Some(clock) };
        all.start_monitor()?;
        Ok(all)
    }

    /// Applies the fault to all processes and blocks until its effect is observed.
    ///
    /// # Errors
    /// Fails if the server does not see the expected time, or if that time is indistinguishable from
    /// real time.
    pub(super) fn inject(&mut self, fault: ClockFault) -> Result<Json, ClockError> {
        let _peer = Peer::of(self.shared.server.pid());
        let mut result = self.shared.inject(fault);
        for _ in 1..MAX_SCANS {
            // The server may be executing another program right now.
            if matches!(result, Err(ClockError::Replaced { .. })) {
                result = self.shared.inject(fault);
            }
        }
        let evidence = result?;
        self.start_monitor()?;
        Ok(evidence)
    }

    /// Restores real time in all processes and blocks until it is read back.
    ///
    /// # Errors
    /// Fails if a clock is still skewed.
    pub(super) fn heal(self) -> Result<Json, ClockError> {
        let _peer = Peer::of(self.shared.server.pid());
        // Clear the leader first, so that no new clock follows it.
        self.shared.clocks().leader = None;
        let _guard = lock(&self.shared.attach_lock.0);
        let attached = self.shared.clocks().attached.clone();
        // Restore all clocks before returning any error.
        let restored: Vec<_> = attached.iter().map(|clock| clock.heal()).collect();
        restored.into_iter().try_for_each(ignore_exited)?;
        self.shared.read_all(Reading::is_as_expected)
    }

    /// Returns the offset of the main process's clock from the machine's clock.
    pub(super) fn offset_ns(&self) -> i64 {
        let first = self.shared.server.pid();
        let _peer = Peer::of(first);
        let clocks = self.shared.clocks();
        clocks.attached.iter().find(|clock| clock.applies_to(first)).map_or(0, |clock| clock.offset_ns())
    }

    /// Starts the thread that extends the fault to new processes, unless it is running.
    fn start_monitor(&mut self) -> Result<(), ClockError> {
        if self.monitor.is_none() {
            let shared = Arc::clone(&self.shared);
            let monitor = std::thread::Builder::new().name("clock-monitor".to_owned());
            let monitor = monitor.spawn(move || shared.monitor());
            let no_thread = |_| ClockError::System { action: "start a thread", source: Errno::EAGAIN };
            self.monitor = Some(monitor.map_err(no_thread)?.thread().clone());
        }
        Ok(())
    }
}

impl Drop for ServerClock {
    fn drop(&mut self) {
        self.shared.is_over.store(true, SeqCst);
        let clocks = std::mem::take(&mut *self.shared.clocks());
        drop(clocks);
        // Do not join the monitor: it may be blocked on a server thread that does not stop.
        if let Some(monitor) = &self.monitor {
            monitor.unpark();
        }
    }
}

impl Shared {
    fn clocks(&self) -> MutexGuard<'_, Clocks> {
        lock(&self.clocks)
    }

    fn inject(&self, fault: ClockFault) -> Result<Json, ClockError> {
        let _guard = lock(&self.attach_lock.0);
        self.attach_all()?;
        let pid = self.server.pid();
        let attached = self.clocks().attached.clone();
        let leader = attached.first().ok_or(ClockError::Gone { pid })?;
        leader.inject(fault)?;
        self.clocks().leader = Some(Arc::clone(leader));
        attached[1..].iter().map(|other| other.follow(leader)).try_for_each(ignore_exited)?;
        let evidence = self.read_all(|reading| reading.is_as_expected() && reading.proves_fault())?;
        if self.applies_to(pid) { Ok(evidence) } else { Err(ClockError::Replaced { pid }) }
    }

    fn monitor(&self) {
        let _peer = Peer::of(self.server.pid());
        let mut next_scan = Instant::now();
        while !self.is_over.load(SeqCst) && self.server.is_running() {
            let is_wrong = self.clocks().leader.is_some();
            if is_wrong && (Instant::now() >= next_scan || !self.applies_to(self.server.pid())) {
                let _guard = lock(&self.attach_lock.0);
                let began = Instant::now();
                if let Err(error) = self.attach_all() {
                    tracing::debug!(%error, "cannot apply the clock fault to a process");
                }
                next_scan = Instant::now() + began.elapsed() * SCAN_PAUSE_FACTOR;
            }
            std::thread::park_timeout(POLL_INTERVAL);
        }
    }

    fn applies_to(&self, pid: i32) -> bool {
        self.clocks().attached.iter().any(|clock| clock.applies_to(pid))
    }

    /// Returns the processes that see the machine's time or the clock of an earlier fault.
    fn unattached(&self) -> Vec<ProcessId> {
        let mut processes = self.server.processes();
        processes.retain(|member| !self.applies_to(member.pid));
        processes
    }

    /// Attaches to every unattached process and applies the active fault to it.
    fn attach_all(&self) -> Result<(), ClockError> {
        self.clocks().attached.retain(|clock| clock.is_attached());
        let mut last_error = None;
        for _ in 0..MAX_SCANS {
            let unattached = self.unattached();
            // After the drop, every process appears to be unattached.
            if unattached.is_empty() || self.is_over.load(SeqCst) {
                return Ok(());
            }
            last_error = None;
            for process in unattached {
                match self.attach(process.pid) {
                    // A process that has just executed another program is found again by the next scan.
                    Ok(()) | Err(ClockError::Gone { .. } | ClockError::Replaced { .. }) => {}
                    Err(error) if process.pid == self.server.pid() => return Err(error),
                    Err(error) => last_error = Some(error),
                }
            }
        }
        last_error.map_or(Ok(()), Err)
    }

    fn attach(&self, pid: i32) -> Result<(), ClockError> {
        let clock = Arc::new(ProcessClock::attach(pid)?);
        let mut clocks = self.clocks();
        // Otherwise the clock is dropped here, which restores real time.
        if !self.is_over.load(SeqCst) {
            if let Some(leader) = &clocks.leader {
                clock.follow(leader)?;
            }
            let at = if pid == self.server.pid() { 0 } else { clocks.attached.len() };
            clocks.attached.insert(at, clock);
        }
        Ok(())
    }

    /// Reads each clock as its process sees it until `found` accepts the reading. Returns the first
    /// clock's reading as evidence.
    fn read_all(&self, found: impl Fn(&Reading) -> bool) -> Result<Json, ClockError> {
        let deadline = Instant::now() + OBSERVE_TIMEOUT;
        let attached = self.clocks().attached.clone();
        let mut first = None;
        for clock in attached {
            match read_until(&clock, deadline, &found) {
                Ok(reading) => first = first.or(Some(reading)),
                Err(error) => ignore_exited(Err(error))?,
            }
        }
        let pid = self.server.pid();
        if !self.server.is_running() {
            return Err(ClockError::Gone { pid });
        }
        let processes = self.server.processes();
        let processes = processes.iter().filter(|member| self.applies_to(member.pid)).count();
        let ms = |ns: i64| ns as f64 / 1e6;
        let mut evidence = json!({"pid": pid, "processes": processes});
        // There is no reading if every process has executed another program, and so sees real time.
        let offset = first.map_or(0, |reading| reading.offset_ns);
        evidence["offset_ms"] = json!(ms(offset));
        if let Some(reading) = first {
            evidence["expected_ms"] = json!(ms(reading.expected_ns[0]));
            evidence["monotonic_offset_ms"] = json!(ms(reading.monotonic_offset_ns));
        }
        Ok(evidence)
    }
}

fn read_until(
    clock: &ProcessClock,
    deadline: Instant,
    found: impl Fn(&Reading) -> bool,
) -> Result<Reading, ClockError> {
    let mut pause = READ_BACKOFF;
    loop {
        let reading = clock.read()?;
        if found(&reading) {
            return Ok(reading);
        }
        if Instant::now() >= deadline {
            let (expected_ns, offset_ns) = (reading.expected_ns[0], reading.offset_ns);
            return Err(if reading.is_as_expected() {
                ClockError::Unnoticeable { after_ms: OBSERVE_TIMEOUT.as_millis() }
            } else {
                ClockError::NoEffect { expected_ns, offset_ns }
            });
        }
        std::thread::sleep(pause);
        pause += READ_BACKOFF;
    }
}

/// Ignores errors from processes that have exited or executed another program. A later scan finds the
/// latter.
fn ignore_exited(result: Result<(), ClockError>) -> Result<(), ClockError> {
    match result {
        Err(ClockError::Gone { .. } | ClockError::Replaced { .. }) => Ok(()),
        result => result,
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
