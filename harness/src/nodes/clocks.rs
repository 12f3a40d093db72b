//! The wall clock of a server: the clocks of all its processes, which go wrong as one.
//!
//! A process that executes another program has the right time from then on, as a wrapper that ends in
//! `exec` does, and so have children that are older than the fault. So for as long as a clock is to be
//! wrong a thread looks after it, and takes hold of whoever is not shown it.

use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::Thread;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use serde_json::{Value as Json, json};

use super::census::Identity;
use super::process::ProcessHandle;
use crate::clock::{Clock, ClockError, ClockFault, Reading};

/// How often we look whether the first process has executed another program.
const POLL_INTERVAL: Duration = Duration::from_millis(5);
/// How much longer than a search for further processes it is until the next one.
const SCAN_PAUSE_FACTOR: u32 = 100;
/// How often we search for processes that appear while we take hold of others.
const MAX_SCANS: usize = 5;
/// How long it may take until a clock can be told from a right one.
const OBSERVE_TIMEOUT: Duration = Duration::from_millis(200);
/// From one reading to the next it is a little longer each time, so that they do not keep step with a
/// clock that flips.
const READ_BACKOFF: Duration = Duration::from_micros(137);

/// Whose turn it is to take hold of a node's processes: of two who do it at the same moment one would lose
/// them, and whoever looked after clocks that are right again may still be at it.
#[derive(Clone, Debug, Default)]
pub(super) struct AttachLock(Arc<Mutex<()>>);

/// The clocks of a server's processes. All are right when this is dropped.
pub(super) struct ServerClock {
    shared: Arc<Shared>,
    monitor: Option<Thread>,
}

struct Shared {
    server: ProcessHandle,
    is_over: AtomicBool,
    /// Locked while processes are taken hold of.
    attach_lock: AttachLock,
    clocks: Mutex<Clocks>,
}

#[derive(Default)]
struct Clocks {
    attached: Vec<Arc<Clock>>,
    /// The one that the others follow, if they are to be wrong.
    leader: Option<Arc<Clock>>,
}

impl ServerClock {
    /// The clocks of a server, right so far.
    pub(super) fn new(server: ProcessHandle, attach_lock: AttachLock) -> Self {
        let (is_over, clocks) = (AtomicBool::new(false), Mutex::default());
        ServerClock { shared: Arc::new(Shared { server, is_over, attach_lock, clocks }), monitor: None }
    }

    /// The clocks of a server whose first process has been started with this one, which is wrong.
    ///
    /// # Errors
    /// When there can be no further thread.
    pub(super) fn with_faulty_clock(
        server: ProcessHandle,
        attach_lock: AttachLock,
        clock: Clock,
    ) -> Result<Self, ClockError> {
        let mut all = ServerClock::new(server, attach_lock);
        let clock = Arc::new(clock);
        *all.shared.clocks() = Clocks { attached: vec![Arc::clone(&clock)], leader: Some(clock) };
        all.start_monitor()?;
        Ok(all)
    }

    /// Makes the clocks of all processes go wrong, and waits until that can be seen. Blocks.
    ///
    /// # Errors
    /// When the server is not shown what it should be; also when nobody could tell the difference from a
    /// right clock.
    pub(super) fn inject(&mut self, fault: ClockFault) -> Result<Json, ClockError> {
        let mut result = self.shared.inject(fault);
        for _ in 1..MAX_SCANS {
            // It may execute another program at this very moment.
            if matches!(result, Err(ClockError::Replaced { .. })) {
                result = self.shared.inject(fault);
            }
        }
        let seen = result?;
        self.start_monitor()?;
        Ok(seen)
    }

    /// Makes all clocks right for good, and reads them. Blocks.
    ///
    /// # Errors
    /// When one is not found right.
    pub(super) fn heal(self) -> Result<Json, ClockError> {
        // First, so that nobody is made to follow it any more.
        self.shared.clocks().leader = None;
        let _guard = lock(&self.shared.attach_lock.0);
        let attached = self.shared.clocks().attached.clone();
        // All of them, before anything can go wrong with one.
        let restored: Vec<_> = attached.iter().map(|clock| clock.mend()).collect();
        restored.into_iter().try_for_each(ignore_exited)?;
        self.shared.read_all(Reading::is_as_expected)
    }

    /// What the server's first process is shown now minus the machine's time, ns.
    pub(super) fn offset_ns(&self) -> i64 {
        let first = self.shared.server.pid();
        let clocks = self.shared.clocks();
        clocks.attached.iter().find(|clock| clock.is_shown_to(first)).map_or(0, |clock| clock.offset_ns())
    }

    /// Sees to it from now on that every process is shown the wrong time.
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
        // It is not waited for: it may be held up by a thread that does not stop.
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
        leader.go_wrong(fault)?;
        self.clocks().leader = Some(Arc::clone(leader));
        attached[1..].iter().map(|other| other.follow(leader)).try_for_each(ignore_exited)?;
        let seen = self.read_all(|reading| reading.is_as_expected() && reading.tells_from_right())?;
        if self.is_shown_to(pid) { Ok(seen) } else { Err(ClockError::Replaced { pid }) }
    }

    fn monitor(&self) {
        let mut next_scan = Instant::now();
        while !self.is_over.load(SeqCst) && self.server.is_running() {
            let is_wrong = self.clocks().leader.is_some();
            if is_wrong && (Instant::now() >= next_scan || !self.is_shown_to(self.server.pid())) {
                let _guard = lock(&self.attach_lock.0);
                let began = Instant::now();
                if let Err(error) = self.attach_all() {
                    tracing::debug!(%error, "a clock that is to be wrong");
                }
                next_scan = Instant::now() + began.elapsed() * SCAN_PAUSE_FACTOR;
            }
            std::thread::park_timeout(POLL_INTERVAL);
        }
    }

    fn is_shown_to(&self, pid: i32) -> bool {
        self.clocks().attached.iter().any(|clock| clock.is_shown_to(pid))
    }

    /// The processes that are shown the machine's time, or that of somebody before us.
    fn unattached(&self) -> Vec<Identity> {
        let mut processes = self.server.processes();
        processes.retain(|member| !self.is_shown_to(member.pid));
        processes
    }

    /// Takes hold of every process that is not shown one of our clocks. If those are wrong, so is the new
    /// one.
    fn attach_all(&self) -> Result<(), ClockError> {
        self.clocks().attached.retain(|clock| clock.is_held());
        let mut last_error = None;
        for _ in 0..MAX_SCANS {
            let unattached = self.unattached();
            // When it is over, everybody looks like one.
            if unattached.is_empty() || self.is_over.load(SeqCst) {
                return Ok(());
            }
            last_error = None;
            for process in unattached {
                match self.attach(process.pid) {
                    // It has executed another program meanwhile, and is looked at again.
                    Ok(()) | Err(ClockError::Gone { .. } | ClockError::Replaced { .. }) => {}
                    Err(error) if process.pid == self.server.pid() => return Err(error),
                    Err(error) => last_error = Some(error),
                }
            }
        }
        last_error.map_or(Ok(()), Err)
    }

    fn attach(&self, pid: i32) -> Result<(), ClockError> {
        let clock = Arc::new(Clock::attach(pid)?);
        let mut clocks = self.clocks();
        // Otherwise it is dropped, and right.
        if !self.is_over.load(SeqCst) {
            if let Some(leader) = &clocks.leader {
                clock.follow(leader)?;
            }
            let at = if pid == self.server.pid() { 0 } else { clocks.attached.len() };
            clocks.attached.insert(at, clock);
        }
        Ok(())
    }

    /// Reads all clocks in their processes' places until each is `found` as it should be, and says what the
    /// first one shows.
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
        let processes = processes.iter().filter(|member| self.is_shown_to(member.pid)).count();
        let ms = |ns: i64| ns as f64 / 1e6;
        let mut seen = json!({"pid": pid, "processes": processes});
        // None is left if each has executed another program, which has the machine's time.
        let offset = first.map_or(0, |reading| reading.offset_ns);
        seen["offset_ms"] = json!(ms(offset));
        if let Some(reading) = first {
            seen["expected_ms"] = json!(ms(reading.expected_ns[0]));
            seen["monotonic_offset_ms"] = json!(ms(reading.monotonic_offset_ns));
        }
        Ok(seen)
    }
}

fn read_until(
    clock: &Clock,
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

/// Processes may end at any time, and execute other programs, which are looked at later.
fn ignore_exited(result: Result<(), ClockError>) -> Result<(), ClockError> {
    match result {
        Err(ClockError::Gone { .. } | ClockError::Replaced { .. }) => Ok(()),
        result => result,
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
