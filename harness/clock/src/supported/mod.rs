//! The implementation for x86-64 and arm64. Only `code`, `prologue` and `registers` have a file for each.
//!
//! | module | purpose |
//! |---|---|
//! | `skew` | faults as functions of the true time |
//! | `control` | the shared page that controls the clock |
//! | `code` | the machine code of the hooks |
//! | `prologue` | relocates the instructions that a hook overwrites |
//! | `vdso` | parses the vDSO |
//! | `memory`, `process`, `ptrace` | inspect and trace another process |
//! | `registers` | the calling conventions, and the state of an interrupted thread |
//! | `session` | stops threads and runs code on them |
//! | `patch` | installs the hooks |
//! | `lease` | expires a fault if the controller dies |

mod code;
mod control;
mod lease;
mod memory;
mod patch;
mod probe;
mod process;
mod prologue;
mod ptrace;
mod registers;
mod session;
mod skew;
mod vdso;

use std::os::unix::process::CommandExt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, gettid};

use self::code::CODE;
use self::control::{Control, Layout, PAGE};
use self::lease::{Lease, expiry_from, true_ns};
use self::patch::{Prepared, prepare};
use self::process::Process;
use self::prologue::{MAX_DIVERSION, destination};
use self::ptrace::Stop;
use self::session::{PtraceSession, TIMEOUT};
use self::skew::Skew;
use super::{ClockError, ClockFault, Reading};

pub use self::probe::probe;

/// A reading with a higher uncertainty is repeated.
const MAX_UNCERTAINTY_NS: i64 = 20_000;
/// The maximum number of readings per measurement.
const READINGS: usize = 8;
/// How long to let threads run before retrying if one stopped at an unsafe point.
const RETRY_DELAY: Duration = Duration::from_micros(200);

/// Validates the parameters of a fault.
///
/// # Errors
/// Returns the violated limit and a remedy.
pub fn check(fault: ClockFault) -> Result<(), &'static str> {
    Skew::new(fault, 0).map(drop)
}

/// Controls the wall clock of one process.
///
/// The clock is correct until a fault is [injected](ProcessClock::inject). It heals when this handle is
/// dropped, or four seconds after the controller dies. Forked children share the clock. After an exec,
/// the process sees the host's time and calls fail with [`ClockError::Replaced`].
///
/// Methods that stop threads block for about a millisecond, or longer under load. Do not call them on
/// the threads of an async runtime.
pub struct ProcessClock {
    process: Arc<Process>,
    control: Arc<Control>,
    /// The address of the hook code in the process.
    code: u64,
    lease: Mutex<Option<Lease>>,
}

impl ProcessClock {
    /// Attaches to a running process, stopping all its threads for about a millisecond.
    ///
    /// A paused process stays paused. Any previous handle to the clock fails with
    /// [`ClockError::TakenOver`] from then on.
    ///
    /// Do not call `std::process::Child::wait` or `try_wait` on the process while this or
    /// [`read`](ProcessClock::read) runs, because they mistake a ptrace stop for an exit.
    /// `tokio::process::Child::wait` is safe.
    ///
    /// # Errors
    /// Fails if the process has exited, cannot be traced, or has an unsupported vDSO.
    pub fn attach(pid: i32) -> Result<ProcessClock, ClockError> {
        let process = Process::open(pid)?;
        let prepared = with_session(&process, PtraceSession::one, |session| {
            process.ensure_alive()?;
            prepare(session)
        })?;
        let Prepared { control, code, .. } = &prepared;
        if prepared.is_unfinished() {
            with_session(&process, PtraceSession::all, |session| {
                ensure_page_mapped(&process, control, *code)?;
                Ok(prepared.finish(session)?.then_some(()))
            })?;
        }
        let Prepared { control, code, .. } = prepared;
        let (process, control) = (Arc::new(process), Arc::new(control));
        Ok(ProcessClock { process, control, code, lease: Mutex::new(None) })
    }

    /// Makes `command` stop at exec, so that the spawning thread can call
    /// [`attach_at_exec`](ProcessClock::attach_at_exec) before the program's first instruction.
    pub fn stop_at_exec(command: &mut std::process::Command) {
        // SAFETY: between fork and exec only ptrace(2) is called, which is a bare system call.
        unsafe {
            command.pre_exec(|| ptrace::trace_me().map_err(std::io::Error::from));
        }
    }

    /// Like [`attach`](ProcessClock::attach), for a process stopped by
    /// [`stop_at_exec`](ProcessClock::stop_at_exec). The process resumes even if attaching fails.
    ///
    /// # Errors
    /// Fails like `attach`, and also if another thread spawned the process. Only that thread can resume
    /// it, by calling this or by exiting.
    pub fn attach_at_exec(pid: i32) -> Result<ProcessClock, ClockError> {
        if process::tracer(pid) != gettid().as_raw() {
            return Err(ClockError::NotAtExec { pid });
        }
        let deadline = Instant::now() + TIMEOUT;
        loop {
            match ptrace::stop(pid) {
                // The exec stop is reported as SIGTRAP. Replace it with SIGSTOP, which needs no tracer,
                // so that `attach` can take over.
                Ok(Some(Stop::Signal(libc::SIGTRAP))) => {
                    let _ = ptrace::detach(pid, libc::SIGSTOP);
                    break;
                }
                Ok(Some(Stop::Signal(signal))) => {
                    let _ = ptrace::resume(pid, signal);
                }
                Ok(_) if Instant::now() < deadline => std::thread::yield_now(),
                _ => return Err(ClockError::NotAtExec { pid }),
            }
        }
        let clock = ProcessClock::attach(pid);
        let _ = kill(Pid::from_raw(pid), Signal::SIGCONT);
        clock
    }

    /// Replaces the active fault without stopping the process. Jumps and strobes stay on time for
    /// periods down to 1 ms, even on a busy machine.
    ///
    /// # Errors
    /// Fails if the fault is invalid or this handle no longer controls the clock.
    pub fn inject(&self, fault: ClockFault) -> Result<(), ClockError> {
        let skew = Skew::new(fault, true_ns()).map_err(|reason| ClockError::Fault { reason })?;
        self.take(&skew)
    }

    /// Copies the fault of `other`, so that the processes of one server see the same time until either
    /// clock is changed.
    ///
    /// # Errors
    /// Fails if this handle no longer controls the clock.
    pub fn follow(&self, other: &ProcessClock) -> Result<(), ClockError> {
        self.take(&other.control.skew())
    }

    fn take(&self, skew: &Skew) -> Result<(), ClockError> {
        let mut lease = self.lease.lock().unwrap_or_else(PoisonError::into_inner);
        self.ensure_attached()?;
        if lease.is_none() {
            let begun = Lease::begin(Arc::clone(&self.control), Arc::clone(&self.process));
            *lease = Some(begun.map_err(ClockError::system("start a thread"))?);
        }
        self.control.set_skew(skew, expiry_from(true_ns()));
        Ok(())
    }

    /// Restores the true time.
    ///
    /// # Errors
    /// Fails if the process has exited or another controller has taken over.
    pub fn heal(&self) -> Result<(), ClockError> {
        self.clear_fault();
        match self.ensure_attached() {
            // After an exec, the process already sees the true time.
            Err(ClockError::Replaced { .. }) => Ok(()),
            result => result,
        }
    }

    /// Reads the clocks through the process's patched vDSO. This stops one of its threads for about 0.1
    /// ms.
    ///
    /// # Errors
    /// Fails if this handle no longer controls the clock or no thread can be stopped.
    pub fn read(&self) -> Result<Reading, ClockError> {
        with_session(&self.process, PtraceSession::one, |session| {
            // The PID may have been reused, or the process may have called exec, before it stopped.
            self.ensure_attached()?;
            let Some(mut worker) = session.borrow()? else { return Ok(None) };
            let mut readings = Vec::new();
            while readings.len() < READINGS && readings.last().is_none_or(is_imprecise) {
                let (start, end) = (self.code + CODE.observe as u64, self.code + CODE.observed as u64);
                worker.run_code(start, self.code + 2 * PAGE as u64, end)?;
                readings.push(self.compare());
            }
            Ok(readings.into_iter().min_by_key(|reading| reading.uncertainty_ns))
        })
    }

    /// Computes the current offset from the host's clock without stopping the process, for charts.
    /// Returns 0 if this handle no longer controls the clock.
    pub fn offset_ns(&self) -> i64 {
        if self.is_attached() { self.ahead_ns(true_ns()) } else { 0 }
    }

    /// Returns whether the process is alive and this handle still controls its clock.
    pub fn is_attached(&self) -> bool {
        self.ensure_attached().is_ok()
    }

    /// Returns whether process `pid` shares this clock, because it was forked after attaching and has
    /// not called exec.
    pub fn applies_to(&self, pid: i32) -> bool {
        let owner = memory::read_word(pid, self.code + (PAGE + Layout::OWNER) as u64);
        owner == Ok(self.control.owner()) && self.is_hooked_in(pid)
    }

    fn ahead_ns(&self, true_ns: i64) -> i64 {
        self.control.shown_ns(true_ns) - true_ns
    }

    fn compare(&self) -> Reading {
        let [wall, monotonic] = self.control.seen();
        // The midpoint of the two true readings is the best estimate of when the faulty one was taken.
        let offset = |[before, shown, after]: [i64; 3]| shown - before - (after - before) / 2;
        let uncertainty = |[before, _, after]: [i64; 3]| (after - before) / 2 + 1;
        Reading {
            offset_ns: offset(wall),
            monotonic_offset_ns: offset(monotonic),
            uncertainty_ns: uncertainty(wall).max(uncertainty(monotonic)),
            expected_ns: [wall[0], wall[2]].map(|true_ns| self.ahead_ns(true_ns)),
        }
    }

    /// Returns whether the vDSO of process `pid` jumps to the hooks.
    fn is_hooked_in(&self, pid: i32) -> bool {
        let entry = self.control.entry();
        let function = memory::read(pid, entry, MAX_DIVERSION).unwrap_or_default();
        destination(entry, &function) == Some(self.code + CODE.clock_gettime as u64)
    }

    /// Checks that the process still uses this handle's hooks and control page.
    fn ensure_attached(&self) -> Result<(), ClockError> {
        ensure_page_mapped(&self.process, &self.control, self.code)?;
        if self.is_hooked_in(self.process.pid) {
            return Ok(());
        }
        // Two controllers attached concurrently, and the other finished last.
        Err(self.process.gone_or(ClockError::TakenOver { pid: self.process.pid }))
    }

    fn clear_fault(&self) {
        let mut lease = self.lease.lock().unwrap_or_else(PoisonError::into_inner);
        // Stop the lease first, or it could renew the fault again.
        *lease = None;
        self.control.heal();
    }
}

impl Drop for ProcessClock {
    fn drop(&mut self) {
        self.clear_fault();
    }
}

fn is_imprecise(reading: &Reading) -> bool {
    reading.uncertainty_ns > MAX_UNCERTAINTY_NS
}

/// Checks that the process still maps this control page.
fn ensure_page_mapped(process: &Process, control: &Control, code: u64) -> Result<(), ClockError> {
    let pid = process.pid;
    let constant = CODE.constant();
    let error = match memory::read_word(pid, code + (PAGE + Layout::OWNER) as u64) {
        Ok(owner) if owner == control.owner() => return process.ensure_alive(),
        Err(source) if source != Errno::EFAULT => {
            ClockError::System { action: "read the memory of the process", source }
        }
        _ if memory::read(pid, code, constant.len()).is_ok_and(|found| found == constant) => {
            ClockError::TakenOver { pid }
        }
        _ => ClockError::Replaced { pid },
    };
    Err(process.gone_or(error))
}

/// Starts a ptrace session and runs `work` in it, retrying while either step returns `None`.
///
/// This uses a temporary thread. The kernel detaches all tracees when that thread exits, so the process
/// never stays stopped, even if `work` panics.
fn with_session<T: Send>(
    process: &Process,
    take: fn(i32) -> Result<Option<PtraceSession>, ClockError>,
    work: impl Fn(&PtraceSession) -> Result<Option<T>, ClockError> + Sync,
) -> Result<T, ClockError> {
    let (pid, deadline) = (process.pid, Instant::now() + TIMEOUT);
    let trace = || {
        while Instant::now() < deadline {
            process.ensure_alive()?;
            if let Some(session) = take(pid)?
                && let Some(result) = work(&session)?
            {
                return Ok(result);
            }
            std::thread::sleep(RETRY_DELAY);
        }
        Err(ClockError::Unresponsive { pid, seconds: TIMEOUT.as_secs() })
    };
    let no_thread = ClockError::system("start a tracer thread");
    std::thread::scope(|scope| {
        let tracer = std::thread::Builder::new().name("clock-tracer".to_owned()).spawn_scoped(scope, trace);
        tracer.map_err(|_| no_thread(Errno::EAGAIN))?.join().unwrap_or_else(|_| Err(no_thread(Errno::EIO)))
    })
    .map_err(|error| process.gone_or(error))
}
