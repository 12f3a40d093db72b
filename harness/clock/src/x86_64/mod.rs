//! How it is done on x86_64.
//!
//! | module | what it owns |
//! |---|---|
//! | `skew` | what a clock that goes wrong shows at each moment |
//! | `control` | the page shared with the process, from which its clock is steered |
//! | `code` | the instructions put before the vDSO's functions |
//! | `prologue` | the instructions that stood there, moved elsewhere |
//! | `vdso` | reads the vDSO |
//! | `memory`, `process`, `ptrace` | another process, looked at and traced |
//! | `session` | its threads, stopped for a moment, one of them working for us |
//! | `patch` | all of these together |
//! | `lease` | a clock stays wrong only while somebody wants it so |

mod code;
mod control;
mod lease;
mod memory;
mod patch;
mod probe;
mod process;
mod prologue;
mod ptrace;
mod session;
mod skew;
mod vdso;

use std::os::unix::process::CommandExt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::signal::{Signal, kill};
use nix::time::{ClockId, clock_gettime};
use nix::unistd::{Pid, gettid};

use self::code::CODE;
use self::control::{Control, Layout, PAGE};
use self::lease::{Lease, expiry_from};
use self::patch::{Prepared, prepare};
use self::process::Process;
use self::prologue::{JUMP, destination};
use self::ptrace::Stop;
use self::session::{PtraceSession, TIMEOUT};
use self::skew::Skew;
use super::{ClockError, ClockFault, Reading};

pub use self::probe::probe;

/// A reading is taken again if it is less sure than this, ns, …
const MAX_UNCERTAINTY_NS: i64 = 20_000;
/// … so many times.
const READINGS: usize = 8;
/// How long threads run before the next attempt, if one was in the way.
const RETRY_DELAY: Duration = Duration::from_micros(200);

/// Whether a clock can go wrong like this.
///
/// # Errors
/// A reason, and what would be possible.
pub fn check(fault: ClockFault) -> Result<(), &'static str> {
    Skew::new(fault, 0).map(drop)
}

/// The clock of one process, in our hands.
///
/// It is right until it is told to [go wrong](ProcessClock::inject), and again when this is dropped. If
/// the controller dies without a word, it is right after four seconds. Children that the process
/// forks share its clock; a program that it executes has the machine's time, and every call here
/// says [`ClockError::Replaced`] from then on.
///
/// The calls that stop threads block for about a millisecond, on a loaded machine longer: keep them
/// off the threads of an async runtime.
pub struct ProcessClock {
    process: Arc<Process>,
    control: Arc<Control>,
    /// Where our instructions lie in the process.
    code: u64,
    lease: Mutex<Option<Lease>>,
}

impl ProcessClock {
    /// Takes hold of a running process: all its threads stop for about a millisecond.
    ///
    /// A process that was stopped stays so. Whoever held the clock before loses it, and is told so
    /// when asking for something.
    ///
    /// While this or [`read`](ProcessClock::read) runs, nobody else in this program may call
    /// `std::process::Child::wait` or `try_wait` on the process: they would take our stopping it for
    /// its end. The `wait` of `tokio::process::Child` does not.
    ///
    /// # Errors
    /// When the process has ended, may not be traced, or has a vDSO that we do not know.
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

    /// Makes `command` stop at its exec, for [`attach_at_exec`](ProcessClock::attach_at_exec) by the same
    /// thread that spawns it. So the clock is ours before the program's first instruction.
    pub fn stop_at_exec(command: &mut std::process::Command) {
        // SAFETY: between fork and exec only ptrace(2) is called, which is a bare system call.
        unsafe {
            command.pre_exec(|| ptrace::trace_me().map_err(std::io::Error::from));
        }
    }

    /// The same as [`attach`](ProcessClock::attach) for a process that
    /// [`stop_at_exec`](ProcessClock::stop_at_exec) has stopped; it runs on afterwards, also on an error.
    ///
    /// # Errors
    /// As for `attach`, and when another thread has spawned the process: that one alone can let it run,
    /// by calling this or by ending.
    pub fn attach_at_exec(pid: i32) -> Result<ProcessClock, ClockError> {
        if process::tracer(pid) != gettid().as_raw() {
            return Err(ClockError::NotAtExec { pid });
        }
        let deadline = Instant::now() + TIMEOUT;
        loop {
            match ptrace::stop(pid) {
                // The stop at the exec looks like this signal. It is stopped by another one instead,
                // which does not depend on the tracer, so that `attach` can do the rest.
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

    /// From now on the clock goes wrong so, instead of as before. Never stops the process, and needs
    /// nobody to drive it: jumps and strobes come on time from 1 ms on, however busy the machine is.
    ///
    /// # Errors
    /// When the clock is no longer in our hands, or cannot go wrong like that.
    pub fn inject(&self, fault: ClockFault) -> Result<(), ClockError> {
        let skew = Skew::new(fault, true_ns()).map_err(|reason| ClockError::Fault { reason })?;
        self.take(&skew)
    }

    /// From now on the clock shows what `other` shows, until either is told something else: for the
    /// processes of one server.
    ///
    /// # Errors
    /// When the clock is no longer in our hands.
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

    /// The clock is right again.
    ///
    /// # Errors
    /// When the process has ended, or its clock is in other hands.
    pub fn heal(&self) -> Result<(), ClockError> {
        self.clear_fault();
        match self.ensure_attached() {
            // The new program has the right time, which is all that was asked for.
            Err(ClockError::Replaced { .. }) => Ok(()),
            result => result,
        }
    }

    /// Reads the clocks in the process' place: through its own (patched) vDSO entries, on one of its
    /// threads, which stops for about a tenth of a millisecond.
    ///
    /// # Errors
    /// When the clock is no longer in our hands, or no thread can be stopped.
    pub fn read(&self) -> Result<Reading, ClockError> {
        with_session(&self.process, PtraceSession::one, |session| {
            // The number may have changed hands before we held it, the program as well.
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

    /// What the process is being shown now minus the machine's time, ns, without touching it: for
    /// drawing. It is 0 once the clock is out of our hands.
    pub fn offset_ns(&self) -> i64 {
        if self.is_attached() { self.ahead_ns(true_ns()) } else { 0 }
    }

    /// Whether the process lives, and is shown this clock.
    pub fn is_attached(&self) -> bool {
        self.ensure_attached().is_ok()
    }

    /// Whether this other process is shown the same clock: it was forked by ours since we took hold of
    /// that, and has executed nothing.
    pub fn applies_to(&self, pid: i32) -> bool {
        let owner = memory::read_word(pid, self.code + (PAGE + Layout::OWNER) as u64);
        owner == Ok(self.control.owner()) && self.is_hooked_in(pid)
    }

    fn ahead_ns(&self, true_ns: i64) -> i64 {
        self.control.shown_ns(true_ns) - true_ns
    }

    fn compare(&self) -> Reading {
        let [wall, monotonic] = self.control.seen();
        // In the middle between its two neighbours is the best guess for the moment of a reading.
        let offset = |[before, shown, after]: [i64; 3]| shown - before - (after - before) / 2;
        let uncertainty = |[before, _, after]: [i64; 3]| (after - before) / 2 + 1;
        Reading {
            offset_ns: offset(wall),
            monotonic_offset_ns: offset(monotonic),
            uncertainty_ns: uncertainty(wall).max(uncertainty(monotonic)),
            expected_ns: [wall[0], wall[2]].map(|true_ns| self.ahead_ns(true_ns)),
        }
    }

    /// Whether the functions of this process' vDSO lead to our instructions.
    fn is_hooked_in(&self, pid: i32) -> bool {
        let entry = self.control.entry();
        let function = memory::read(pid, entry, JUMP).unwrap_or_default();
        destination(entry, &function) == Some(self.code + CODE.clock_gettime as u64)
    }

    /// Whether the process still asks our instructions, and they our page.
    fn ensure_attached(&self) -> Result<(), ClockError> {
        ensure_page_mapped(&self.process, &self.control, self.code)?;
        if self.is_hooked_in(self.process.pid) {
            return Ok(());
        }
        // Of two that attached at the same moment, the other one was last.
        Err(self.process.gone_or(ClockError::TakenOver { pid: self.process.pid }))
    }

    fn clear_fault(&self) {
        let mut lease = self.lease.lock().unwrap_or_else(PoisonError::into_inner);
        // First: it would put the end off once more.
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

/// The machine's wall clock, ns since 1970.
fn true_ns() -> i64 {
    clock_gettime(ClockId::CLOCK_REALTIME)
        .map_or(0, |now| now.tv_sec().saturating_mul(1_000_000_000).saturating_add(now.tv_nsec()))
}

/// Whether the process still has the page that we steer.
fn ensure_page_mapped(process: &Process, control: &Control, code: u64) -> Result<(), ClockError> {
    let pid = process.pid;
    let constant = CODE.constant();
    let error = match memory::read_word(pid, code + (PAGE + Layout::OWNER) as u64) {
        Ok(owner) if owner == control.owner() => return process.ensure_alive(),
        Err(source) if source != Errno::EFAULT => {
            ClockError::System { action: "look at the memory of the process", source }
        }
        _ if memory::read(pid, code, constant.len()).is_ok_and(|found| found == constant) => {
            ClockError::TakenOver { pid }
        }
        _ => ClockError::Replaced { pid },
    };
    Err(process.gone_or(error))
}

/// Takes hold of threads and works on them, again if the moment was bad.
///
/// It happens on a thread of its own, since tracing belongs to a thread and ends with it: whatever
/// happens to `work`, no process stays stopped.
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
    let no_thread = ClockError::system("start a thread that traces");
    std::thread::scope(|scope| {
        let tracer = std::thread::Builder::new().name("clock-tracer".to_owned()).spawn_scoped(scope, trace);
        tracer.map_err(|_| no_thread(Errno::EAGAIN))?.join().unwrap_or_else(|_| Err(no_thread(Errno::EIO)))
    })
    .map_err(|error| process.gone_or(error))
}
