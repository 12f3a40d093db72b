//! Briefly stops the threads of another process and runs code on one of them.
//!
//! A session stays on one thread, because ptrace ties tracees to the tracing thread. Dropping the
//! [`PtraceSession`] resumes the tracees with their registers, signal masks and interrupted system calls
//! restored.

use std::cell::Cell;
use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::unistd::gettid;

use super::super::ClockError;
use super::memory;
use super::process::{ThreadState, filters, stack_pointer, thread_state, threads, tracer};
use super::prologue::SYSTEM_CALL;
use super::ptrace::{self, Filter, Registers, Stop};
use super::registers::{self, Saved, program_counter, restart_epoll_wait};
use crate::own_filter::HARMLESS_FILTERS;

/// The time limit for each operation.
pub const TIMEOUT: Duration = Duration::from_secs(5);
/// The time limit for restoring a borrowed thread, which may be frozen or starved. It is long because
/// the thread crashes unless it gets its registers back.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(60);
/// How many times to retry while another tracer is attached, since it may be about to detach.
const TRACER_TRIES: u32 = 500;
const TRACER_PAUSE: Duration = Duration::from_millis(1);
/// How many times to retry if no tracer is visible, since one may have just detached.
const MAX_DENIALS: u32 = 3;
/// Threads usually stop within microseconds, so the first polls yield rather than sleep.
const YIELDING_POLLS: u32 = 50;
const POLL_INTERVAL: Duration = Duration::from_micros(50);
/// How many bytes of a stack to scan for the return addresses of signal handlers.
const STACK_SEARCHED: usize = 64 << 10;
/// The mask of signals raised by faulting instructions. If one were raised while blocked, the kernel
/// would reset its handler.
const FAULTS: u64 = signal_bit(libc::SIGILL)
    | signal_bit(libc::SIGTRAP)
    | signal_bit(libc::SIGBUS)
    | signal_bit(libc::SIGFPE)
    | signal_bit(libc::SIGSEGV);

const fn signal_bit(signal: i32) -> u64 {
    1 << (signal - 1)
}

/// A set of traced threads of one process.
pub struct PtraceSession {
    pid: i32,
    threads: Vec<Thread>,
    deadline: Cell<Instant>,
}

#[derive(Debug, Clone, Copy)]
struct Thread {
    tid: i32,
    /// If false, the thread is in an uninterruptible wait and will stop when it leaves the kernel.
    is_stopped: bool,
}

impl PtraceSession {
    /// Stops every thread. Returns `None` if all are in uninterruptible waits; the caller should retry.
    ///
    /// # Errors
    /// Fails if the process cannot be traced or does not stop.
    pub fn all(pid: i32) -> Result<Option<PtraceSession>, ClockError> {
        let mut session = PtraceSession::none(pid);
        // A thread can spawn others until it stops, so repeat until no new threads appear.
        loop {
            let known = session.threads.len();
            for tid in threads(pid) {
                if !session.threads.iter().any(|thread| thread.tid == tid) && session.seize(tid)? {
                    session.threads.push(Thread { tid, is_stopped: false });
                }
            }
            if session.threads.len() == known {
                return Ok(session.threads.iter().any(|thread| thread.is_stopped).then_some(session));
            }
            for n in known..session.threads.len() {
                session.threads[n].is_stopped = session.await_interrupt(session.threads[n].tid)?;
            }
        }
    }

    /// Stops the thread that is least disturbed by it. Returns `None` if all are in uninterruptible
    /// waits; the caller should retry.
    ///
    /// # Errors
    /// Fails if the process cannot be traced or does not stop.
    pub fn one(pid: i32) -> Result<Option<PtraceSession>, ClockError> {
        let mut session = PtraceSession::none(pid);
        let mut others = Vec::new();
        for tid in threads(pid) {
            match stop_cost(thread_state(pid, tid)) {
                Some(0) if session.stop(tid)? => return Ok(Some(session)),
                Some(stop_cost) => others.push((stop_cost, tid)),
                None => session.reap(tid),
            }
        }
        others.sort_unstable();
        for (_, tid) in others {
            if session.stop(tid)? {
                return Ok(Some(session));
            }
        }
        Ok(None)
    }

    fn none(pid: i32) -> PtraceSession {
        PtraceSession { pid, threads: Vec::new(), deadline: Cell::new(Instant::now() + TIMEOUT) }
    }

    /// Stops one more thread. Returns `false` if it is uninterruptible or has exited.
    fn stop(&mut self, tid: i32) -> Result<bool, ClockError> {
        if !self.seize(tid)? {
            return Ok(false);
        }
        self.threads.push(Thread { tid, is_stopped: false });
        let is_stopped = self.await_interrupt(tid)?;
        self.threads.retain(|thread| thread.tid != tid);
        self.threads.push(Thread { tid, is_stopped });
        Ok(is_stopped)
    }

    pub fn pid(&self) -> i32 {
        self.pid
    }

    /// Returns whether a thread would resume in one of these ranges, now or after a signal handler
    /// returns.
    pub fn would_resume_in(&self, locations: &[Range<u64>]) -> Result<bool, ClockError> {
        let is_there = |at: u64| locations.iter().any(|location| location.contains(&at));
        for thread in &self.threads {
            let stack = if thread.is_stopped {
                let general = ptrace::registers(thread.tid).map_err(|source| self.trace_error(source))?;
                if is_there(program_counter(&general)) {
                    return Ok(true);
                }
                Some(registers::stack_pointer(&general))
            } else {
                stack_pointer(self.pid, thread.tid)
            };
            // A signal handler's return address is somewhere in the signal frame on the stack.
            let words = stack.map(|stack| memory::read_words(self.pid, stack, STACK_SEARCHED));
            if words.unwrap_or_default().into_iter().any(is_there) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Writes to the process's memory, even if it is read-only.
    ///
    /// # Errors
    /// Fails if the address is not mapped.
    pub fn write(&self, address: u64, bytes: &[u8]) -> Result<(), ClockError> {
        let failed =
            |source| ClockError::Refused { pid: self.pid, action: "have its memory written", source };
        let thread = self.threads.iter().find(|thread| thread.is_stopped).ok_or(unresponsive(self.pid))?;
        for (address, bytes) in (address..).step_by(8).zip(bytes.chunks(8)) {
            let mut word = [0; 8];
            if bytes.len() < 8 {
                word = memory::read_word(self.pid, address).map_err(failed)?.to_ne_bytes();
            }
            word[..bytes.len()].copy_from_slice(bytes);
            ptrace::poke(thread.tid, address, word).map_err(failed)?;
        }
        Ok(())
    }

    /// Borrows a thread to run code on. Returns `None` if no thread can be used safely.
    pub fn borrow(&self) -> Result<Option<BorrowedThread<'_>>, ClockError> {
        for thread in self.threads.iter().filter(|thread| thread.is_stopped) {
            let tid = thread.tid;
            let trace_error = |source| self.trace_error(source);
            // On arm64, the first injected call erases the argument that a restart needs.
            restart_epoll_wait(tid);
            let saved = Saved::read(tid).map_err(trace_error)?;
            if self.in_restartable_sequence(tid, program_counter(&saved.general)) {
                continue;
            }
            let mask = ptrace::blocked_signals(tid).map_err(trace_error)?;
            // Block signals, because a handler would see the modified registers.
            ptrace::block_signals(tid, !FAULTS).map_err(trace_error)?;
            let mut borrowed = BorrowedThread { session: self, tid, saved, mask, is_stopped: true };
            borrowed.keep_remaining_timeout()?;
            return Ok(Some(borrowed));
        }
        Ok(None)
    }

    /// The kernel restarts an interrupted rseq critical section, but not if the thread runs other code
    /// before returning to it.
    fn in_restartable_sequence(&self, tid: i32, at: u64) -> bool {
        // The second word of struct rseq points to struct rseq_cs, whose second and third words are the
        // start and length of the section.
        let sequence = || {
            let registered = ptrace::restartable_sequences(tid).ok().filter(|location| *location != 0)?;
            let current = memory::read_word(self.pid, registered + 8).ok().filter(|at| *at != 0)?;
            let start = memory::read_word(self.pid, current + 8).ok()?;
            let length = memory::read_word(self.pid, current + 16).ok()?;
            Some(at.wrapping_sub(start) < length)
        };
        sequence().unwrap_or(false)
    }

    /// Attaches to a thread and asks it to stop. Returns `false` if it has exited.
    fn seize(&self, tid: i32) -> Result<bool, ClockError> {
        let mut denials = 0;
        for attempt in 1.. {
            let error = match ptrace::seize(tid) {
                // The process's seccomp filter may kill it for injected system calls. Filters that the
                // harness shares, as in a container, are known to be safe.
                Ok(Filter::Active)
                    if filters(tid) > filters(gettid().as_raw()) + HARMLESS_FILTERS.load(Relaxed) =>
                {
                    return Err(ClockError::Filtered { pid: self.pid });
                }
                Ok(_) => match ptrace::interrupt(tid) {
                    Ok(()) => return Ok(true),
                    Err(error) => error,
                },
                Err(error) => error,
            };
            if error == Errno::ESRCH {
                return Ok(false);
            }
            if thread_state(self.pid, tid) == ThreadState::Gone {
                self.reap(tid);
                return Ok(false);
            }
            match tracer(tid) {
                // Still attached from an earlier attempt, when the thread was uninterruptible.
                this_thread if this_thread == gettid().as_raw() => return Ok(ptrace::interrupt(tid).is_ok()),
                0 if denials == MAX_DENIALS => return Err(not_allowed(self.pid, error)),
                0 => denials += 1,
                tracer if attempt >= TRACER_TRIES => {
                    return Err(ClockError::Traced { pid: self.pid, tracer });
                }
                _ => {}
            }
            std::thread::sleep(TRACER_PAUSE);
        }
        Ok(false)
    }

    /// Waits for the requested stop. Returns `false` if the thread is uninterruptible or has exited.
    fn await_interrupt(&self, tid: i32) -> Result<bool, ClockError> {
        loop {
            match self.await_stop(tid)? {
                Some(Stop::Interrupt) => return Ok(true),
                // Deliver a pending signal first, as would have happened without tracing.
                Some(Stop::Signal(signal)) => {
                    let _ = ptrace::interrupt(tid).and_then(|()| ptrace::resume(tid, signal));
                }
                Some(Stop::SystemCall) => {
                    let _ = ptrace::interrupt(tid).and_then(|()| ptrace::resume(tid, 0));
                }
                None => return Ok(false),
            }
        }
    }

    /// Waits for any stop. Returns `None` if the thread is uninterruptible or has exited.
    fn await_stop(&self, tid: i32) -> Result<Option<Stop>, ClockError> {
        for poll in 0.. {
            if let Ok(Some(stop)) = ptrace::stop(tid) {
                return Ok(Some(stop));
            }
            if poll < YIELDING_POLLS {
                std::thread::yield_now();
                continue;
            }
            let thread_state = thread_state(self.pid, tid);
            if matches!(thread_state, ThreadState::Gone | ThreadState::Uninterruptible) {
                // The thread may have stopped since the last poll.
                let stop = ptrace::stop(tid).ok().flatten();
                if thread_state == ThreadState::Gone && stop.is_none() {
                    self.reap(tid);
                }
                return Ok(stop);
            }
            if Instant::now() >= self.deadline.get() {
                break;
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Err(unresponsive(self.pid))
    }

    /// Reaps a thread that exited while traced. The main thread is left for the process's parent to
    /// reap.
    fn reap(&self, tid: i32) {
        if tid != self.pid {
            ptrace::reap(tid);
        }
    }

    /// Converts a ptrace error. For a stopped thread, ESRCH means that the process was killed.
    fn trace_error(&self, source: Errno) -> ClockError {
        match source {
            Errno::ESRCH => ClockError::Gone { pid: self.pid },
            source => ClockError::System { action: "trace a stopped thread", source },
        }
    }
}

impl Drop for PtraceSession {
    fn drop(&mut self) {
        for thread in &self.threads {
            // An uninterruptible thread may have stopped by now. If not, the kernel detaches it when the
            // tracing thread exits.
            let stop = if thread.is_stopped {
                Some(Stop::Interrupt)
            } else {
                ptrace::stop(thread.tid).ok().flatten()
            };
            let signal = match stop {
                None => continue,
                Some(Stop::Signal(signal)) => signal,
                Some(_) => 0,
            };
            restart_epoll_wait(thread.tid);
            let _ = ptrace::detach(thread.tid, signal);
        }
    }
}

/// A stopped thread that runs injected code. Dropping this restores its state.
pub struct BorrowedThread<'a> {
    session: &'a PtraceSession,
    pub tid: i32,
    saved: Saved,
    mask: u64,
    is_stopped: bool,
}

impl BorrowedThread<'_> {
    /// Makes a system call on this thread, using the system call instruction at `instruction`.
    ///
    /// # Errors
    /// Returns [`ClockError::Refused`] with `action` if the call fails.
    pub fn system_call(
        &mut self,
        action: &'static str,
        instruction: u64,
        number: i64,
        arguments: [u64; 6],
    ) -> Result<u64, ClockError> {
        let call = registers::for_system_call(&self.saved.general, instruction, number, arguments);
        let answer = self.run(&call, instruction + SYSTEM_CALL.len() as u64)?.cast_signed();
        if (-4095..0).contains(&answer) {
            let source = Errno::from_raw(-answer as i32);
            return Err(ClockError::Refused { pid: self.session.pid, action, source });
        }
        Ok(answer as u64)
    }

    /// Runs the code at `start` on the stack below `stack`, up to the system call that ends at
    /// `end`.
    ///
    /// # Errors
    /// Fails if the process dies or the code crashes.
    pub fn run_code(&mut self, start: u64, stack: u64, end: u64) -> Result<(), ClockError> {
        let code = registers::for_code(&self.saved.general, start, stack);
        self.run(&code, end).map(drop)
    }

    /// Lets the kernel restart an interrupted sleep once, if the saved registers would start it from the
    /// beginning. They then continue it instead.
    fn keep_remaining_timeout(&mut self) -> Result<(), ClockError> {
        let general = self.saved.general;
        if registers::would_repeat_sleep(self.tid, &general) {
            self.run(&general, program_counter(&general) + SYSTEM_CALL.len() as u64)?;
            self.saved = Saved::read(self.tid).map_err(|source| self.session.trace_error(source))?;
        }
        Ok(())
    }

    /// Runs with these registers through the system call that ends at `end`, and returns its result.
    fn run(&mut self, start: &Registers, end: u64) -> Result<u64, ClockError> {
        let (tid, session) = (self.tid, self.session);
        let trace_error = |source| session.trace_error(source);
        let current = || ptrace::registers(tid).map_err(trace_error);
        ptrace::set_registers(tid, start).map_err(trace_error)?;
        self.is_stopped = false;
        let mut signal = 0;
        loop {
            ptrace::resume_until_syscall(tid, signal).map_err(trace_error)?;
            signal = match self.until_stopped(|| session.await_stop(tid))? {
                Stop::SystemCall if program_counter(&current()?) == end => break,
                // Continue past other system calls and group stops.
                Stop::SystemCall | Stop::Interrupt => 0,
                Stop::Signal(libc::SIGSTOP) => libc::SIGSTOP,
                // All signals other than faults are blocked.
                Stop::Signal(_) => {
                    return Err(ClockError::Vdso {
                        pid: session.pid,
                        reason: "its functions crash when called",
                    });
                }
            };
        }
        // Finish the call and stop at a point where the kernel can restart the interrupted one.
        ptrace::interrupt(tid).and_then(|()| ptrace::resume(tid, 0)).map_err(trace_error)?;
        self.until_stopped(|| Ok(session.await_interrupt(tid)?.then_some(())))?;
        self.is_stopped = true;
        Ok(registers::result(&current()?))
    }

    /// Repeats `wait` until the session's deadline. Even a quick system call can be uninterruptible for
    /// some milliseconds, as when the table of descriptors grows.
    fn until_stopped<T>(&self, wait: impl Fn() -> Result<Option<T>, ClockError>) -> Result<T, ClockError> {
        let pid = self.session.pid;
        loop {
            if let Some(stop) = wait()? {
                return Ok(stop);
            }
            if thread_state(pid, self.tid) == ThreadState::Gone {
                return Err(ClockError::Gone { pid });
            }
            if Instant::now() >= self.session.deadline.get() {
                return Err(unresponsive(pid));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    pub fn pid(&self) -> i32 {
        self.session.pid
    }
}

impl Drop for BorrowedThread<'_> {
    fn drop(&mut self) {
        // After an error, the thread may still be running or may have stopped elsewhere.
        if !self.is_stopped && ptrace::interrupt(self.tid).is_ok() {
            let _ = ptrace::resume(self.tid, 0);
            let give_up = Instant::now() + RESTORE_TIMEOUT;
            self.session.deadline.set(give_up);
            while !matches!(self.session.await_interrupt(self.tid), Ok(true))
                && thread_state(self.session.pid, self.tid) != ThreadState::Gone
                && Instant::now() < give_up
            {
                std::thread::sleep(POLL_INTERVAL);
            }
        }
        let _ = self.saved.restore(self.tid);
        let _ = ptrace::block_signals(self.tid, self.mask);
    }
}

/// Ranks how much a stop would disturb a thread. Returns `None` if it cannot be stopped.
fn stop_cost(thread_state: ThreadState) -> Option<u8> {
    match thread_state {
        ThreadState::Gone => None,
        ThreadState::Sleeping(call) if registers::is_resumed(call) => Some(0),
        ThreadState::Running => Some(1),
        // Some of these end with EINTR.
        ThreadState::Sleeping(_) => Some(2),
        ThreadState::Uninterruptible => Some(3),
    }
}

fn unresponsive(pid: i32) -> ClockError {
    ClockError::Unresponsive { pid, seconds: TIMEOUT.as_secs() }
}

fn not_allowed(pid: i32, source: Errno) -> ClockError {
    let yama = std::fs::read_to_string("/proc/sys/kernel/yama/ptrace_scope").unwrap_or_default();
    let remedy = match yama.trim() {
        "1" => {
            "this machine allows tracing only child processes: run as root, or `sysctl \
             kernel.yama.ptrace_scope=0`"
        }
        "2" => "this machine allows only root to trace: run as root, or `sysctl kernel.yama.ptrace_scope=1`",
        "3" => "this machine forbids tracing: reboot without `kernel.yama.ptrace_scope=3`",
        _ => "run as root or as the owner of the process; a container needs `--cap-add SYS_PTRACE`",
    };
    ClockError::NotAllowed { pid, source, remedy }
}

#[cfg(test)]
mod tests;
