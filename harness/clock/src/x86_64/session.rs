//! Threads of another process, stopped for a moment, and one of them borrowed to work for us.
//!
//! All of it happens on one thread of ours, since tracing belongs to a thread. What is stopped here
//! is let go when the [`PtraceSession`] is dropped, with its registers, signals and waits as they were.

use std::cell::Cell;
use std::ops::Range;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::unistd::gettid;

use super::super::ClockError;
use super::memory;
use super::process::{ThreadState, filters, stack_pointer, thread_state, threads, tracer};
use super::ptrace::{self, Filter, Registers, Stop};

/// No operation takes longer.
pub const TIMEOUT: Duration = Duration::from_secs(5);
/// But a thread that has registers of ours must get its own back, or it will crash. This is for those
/// that are frozen or starved at that very moment.
const RESTORE_TIMEOUT: Duration = Duration::from_secs(60);
/// A tracer before us may just be finishing: so often we try again, and so long we wait in between.
const TRACER_TRIES: u32 = 500;
const TRACER_PAUSE: Duration = Duration::from_millis(1);
/// One that has finished since the last try shows as no tracer at all.
const MAX_DENIALS: u32 = 3;
/// Stops come within microseconds, so at first we only offer the processor.
const YIELDING_POLLS: u32 = 50;
const POLL_INTERVAL: Duration = Duration::from_micros(50);
/// How much of a stack is searched for the places where handlers return to, bytes.
const STACK_SEARCHED: usize = 64 << 10;
/// A wait that is begun again lasts its whole time again. Longer ones are rather ended early.
const MAX_RESTARTED_WAIT_MS: i32 = 1000;
/// Signals, a bit each, that only a fault of the running code raises. If one were blocked then, the
/// kernel would take away its handler.
const FAULTS: u64 = signal_bit(libc::SIGILL)
    | signal_bit(libc::SIGTRAP)
    | signal_bit(libc::SIGBUS)
    | signal_bit(libc::SIGFPE)
    | signal_bit(libc::SIGSEGV);

const fn signal_bit(signal: i32) -> u64 {
    1 << (signal - 1)
}

/// Threads that we have stopped.
pub struct PtraceSession {
    pid: i32,
    threads: Vec<Thread>,
    deadline: Cell<Instant>,
}

#[derive(Debug, Clone, Copy)]
struct Thread {
    tid: i32,
    /// If not, it is stuck in the kernel and will stop on its way out.
    is_stopped: bool,
}

impl PtraceSession {
    /// Stops every thread. `None` if all are stuck; try again then.
    ///
    /// # Errors
    /// When it cannot be traced, or does not stop.
    pub fn all(pid: i32) -> Result<Option<PtraceSession>, ClockError> {
        let mut session = PtraceSession::none(pid);
        // A thread may start others until it has stopped itself.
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

    /// Stops one thread, that which minds least. `None` if all are stuck; try again then.
    ///
    /// # Errors
    /// When it cannot be traced, or does not stop.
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

    /// Stops a further thread; false if it is stuck, or has ended.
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

    /// Whose threads these are.
    pub fn pid(&self) -> i32 {
        self.pid
    }

    /// Whether some thread would go on at one of these places, now or when the handler of a signal
    /// returns.
    pub fn would_resume_in(&self, locations: &[Range<u64>]) -> Result<bool, ClockError> {
        let is_there = |at: u64| locations.iter().any(|location| location.contains(&at));
        for thread in &self.threads {
            let stack = if thread.is_stopped {
                let registers = ptrace::registers(thread.tid).map_err(|source| self.trace_error(source))?;
                if is_there(registers.rip) {
                    return Ok(true);
                }
                Some(registers.rsp)
            } else {
                stack_pointer(self.pid, thread.tid)
            };
            // Where a handler will return to lies on its stack, wherever in what the kernel put there.
            let words = stack.map(|stack| memory::read_words(self.pid, stack, STACK_SEARCHED));
            if words.unwrap_or_default().into_iter().any(is_there) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Writes into the memory of the process, also where it may not write itself.
    ///
    /// # Errors
    /// When there is no such memory.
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

    /// A thread to work for us; `None` if all are in the middle of something that cannot wait.
    pub fn borrow(&self) -> Result<Option<BorrowedThread<'_>>, ClockError> {
        for thread in self.threads.iter().filter(|thread| thread.is_stopped) {
            let registers = ptrace::registers(thread.tid).map_err(|source| self.trace_error(source))?;
            if in_system_call(&registers) || !self.in_restartable_sequence(thread.tid, registers.rip) {
                let mask = ptrace::blocked_signals(thread.tid).map_err(|source| self.trace_error(source))?;
                // A handler that ran in between would see registers of ours.
                ptrace::block_signals(thread.tid, !FAULTS).map_err(|source| self.trace_error(source))?;
                return Ok(Some(BorrowedThread {
                    session: self,
                    tid: thread.tid,
                    registers,
                    mask,
                    is_stopped: true,
                }));
            }
        }
        Ok(None)
    }

    /// The kernel restarts such a sequence when it was interrupted, but not if it comes back by way
    /// of other instructions.
    fn in_restartable_sequence(&self, tid: i32, at: u64) -> bool {
        // struct rseq: the second word points to struct rseq_cs, whose second and third are where
        // the sequence begins and how long it is.
        let sequence = || {
            let registered = ptrace::restartable_sequences(tid).ok().filter(|location| *location != 0)?;
            let current = memory::read_word(self.pid, registered + 8).ok().filter(|at| *at != 0)?;
            let start = memory::read_word(self.pid, current + 8).ok()?;
            let length = memory::read_word(self.pid, current + 16).ok()?;
            Some(at.wrapping_sub(start) < length)
        };
        sequence().unwrap_or(false)
    }

    /// Becomes the tracer of a thread and asks it to stop; false if it has ended.
    fn seize(&self, tid: i32) -> Result<bool, ClockError> {
        let mut denials = 0;
        for attempt in 1.. {
            let error = match ptrace::seize(tid) {
                // It may kill the process for calls that we make in its place. What we live behind
                // ourselves, as in a container, does not.
                Ok(Filter::Active) if filters(tid) > filters(gettid().as_raw()) => {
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
                // From an earlier attempt, when it was stuck.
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

    /// Waits until a thread stops as we asked; false if it is stuck, or has ended.
    fn await_interrupt(&self, tid: i32) -> Result<bool, ClockError> {
        loop {
            match self.await_stop(tid)? {
                Some(Stop::Interrupt) => return Ok(true),
                // What was on its way arrives first, as it would have.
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

    /// Waits until a thread stops for whatever reason; `None` if it is stuck, or has ended.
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
                // It may have stopped since we looked.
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

    /// Lets a thread go that has ended while it was ours, as one may that was stuck. The end of the first
    /// one is its parent's business.
    fn reap(&self, tid: i32) {
        if tid != self.pid {
            ptrace::reap(tid);
        }
    }

    /// A thread that had stopped does not obey: it was killed, and the rest with it.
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
            // One that was stuck may have stopped meanwhile. If not, it stays ours until this thread
            // of ours ends, which lets it go.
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

/// A stopped thread that works for us. Afterwards it is as it was.
pub struct BorrowedThread<'a> {
    session: &'a PtraceSession,
    /// Its number.
    pub tid: i32,
    registers: Registers,
    mask: u64,
    is_stopped: bool,
}

impl BorrowedThread<'_> {
    /// Makes a system call in its place, with the instruction at `instruction`.
    ///
    /// # Errors
    /// [`ClockError::Refused`] if the kernel refuses to do the `action`.
    pub fn system_call(
        &mut self,
        action: &'static str,
        instruction: u64,
        number: i64,
        arguments: [u64; 6],
    ) -> Result<u64, ClockError> {
        let [rdi, rsi, rdx, r10, r8, r9] = arguments;
        let call = Registers { rax: number as u64, rdi, rsi, rdx, r10, r8, r9, ..self.registers };
        let answer = self.run(&call, instruction, instruction + 2)?.cast_signed();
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
    /// When the process dies over it.
    pub fn run_code(&mut self, start: u64, stack: u64, end: u64) -> Result<(), ClockError> {
        // The direction flag cleared, as functions expect it.
        let code = Registers { rsp: stack, rbp: 0, eflags: 0x202, ..self.registers };
        self.run(&code, start, end).map(drop)
    }

    /// Runs from `start` through the system call that ends at `end`, and returns its answer.
    fn run(&mut self, registers: &Registers, start: u64, end: u64) -> Result<u64, ClockError> {
        let (tid, session) = (self.tid, self.session);
        let trace_error = |source| session.trace_error(source);
        // No system call, so that the kernel does not begin the interrupted one again.
        let registers = Registers { rip: start, orig_rax: u64::MAX, ..*registers };
        ptrace::set_registers(tid, &registers).map_err(trace_error)?;
        self.is_stopped = false;
        let mut signal = 0;
        loop {
            ptrace::resume_until_syscall(tid, signal).map_err(trace_error)?;
            signal = match session.await_stop(tid)? {
                Some(Stop::SystemCall) if ptrace::registers(tid).map_err(trace_error)?.rip == end => break,
                // Another call of the code, or a stop of the whole process, in which we go on.
                Some(Stop::SystemCall | Stop::Interrupt) => 0,
                Some(Stop::Signal(libc::SIGSTOP)) => libc::SIGSTOP,
                // All others are blocked.
                Some(Stop::Signal(_)) => {
                    return Err(ClockError::Vdso {
                        pid: session.pid,
                        reason: "its functions crash when called",
                    });
                }
                None => return Err(self.stop_error()),
            };
        }
        // Through the call and to rest, where the kernel will look at the interrupted one again.
        ptrace::interrupt(tid).and_then(|()| ptrace::resume(tid, 0)).map_err(trace_error)?;
        if !session.await_interrupt(tid)? {
            return Err(self.stop_error());
        }
        self.is_stopped = true;
        Ok(ptrace::registers(tid).map_err(trace_error)?.rax)
    }

    fn stop_error(&self) -> ClockError {
        match thread_state(self.session.pid, self.tid) {
            ThreadState::Gone => ClockError::Gone { pid: self.session.pid },
            _ => unresponsive(self.session.pid),
        }
    }

    /// Whose thread it is.
    pub fn pid(&self) -> i32 {
        self.session.pid
    }
}

impl Drop for BorrowedThread<'_> {
    fn drop(&mut self) {
        // After a mishap it may still be under way, or have stopped elsewhere.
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
        let _ = ptrace::set_registers(self.tid, &self.registers);
        let _ = ptrace::block_signals(self.tid, self.mask);
    }
}

fn in_system_call(registers: &Registers) -> bool {
    registers.orig_rax.cast_signed() >= 0
}

/// How much a thread minds being stopped; `None` if it cannot be.
fn stop_cost(thread_state: ThreadState) -> Option<u8> {
    match thread_state {
        ThreadState::Gone => None,
        // The kernel goes on with these waits by itself, for the time that is left.
        ThreadState::Sleeping(
            libc::SYS_futex
            | libc::SYS_nanosleep
            | libc::SYS_clock_nanosleep
            | libc::SYS_poll
            | libc::SYS_ppoll
            | libc::SYS_select
            | libc::SYS_pselect6
            | libc::SYS_pause
            | libc::SYS_wait4
            | libc::SYS_waitid,
        ) => Some(0),
        ThreadState::Running => Some(1),
        // Some of these end with EINTR.
        ThreadState::Sleeping(_) => Some(2),
        ThreadState::Uninterruptible => Some(3),
    }
}

/// A wait for events ends with EINTR when its thread is stopped, unlike most waits, and not every
/// program is prepared for that. Has the kernel begin it again, unless a signal with a handler is
/// due, as it does with the others.
fn restart_epoll_wait(tid: i32) {
    const ERESTARTNOHAND: i64 = 514;
    let Ok(registers) = ptrace::registers(tid) else { return };
    let longest_ms = match registers.orig_rax.cast_signed() {
        libc::SYS_epoll_wait | libc::SYS_epoll_pwait => registers.r10 as i32,
        libc::SYS_epoll_pwait2 if registers.r10 == 0 => -1,
        _ => return,
    };
    if registers.rax.cast_signed() == -i64::from(libc::EINTR) && longest_ms <= MAX_RESTARTED_WAIT_MS {
        let again = Registers { rax: (-ERESTARTNOHAND).cast_unsigned(), ..registers };
        let _ = ptrace::set_registers(tid, &again);
    }
}

fn unresponsive(pid: i32) -> ClockError {
    ClockError::Unresponsive { pid, seconds: TIMEOUT.as_secs() }
}

fn not_allowed(pid: i32, source: Errno) -> ClockError {
    let yama = std::fs::read_to_string("/proc/sys/kernel/yama/ptrace_scope").unwrap_or_default();
    let remedy = match yama.trim() {
        "1" => {
            "this machine lets us trace only what we started ourselves: run as root, or \
                `sysctl kernel.yama.ptrace_scope=0`"
        }
        "2" => "this machine lets only root trace: run as root, or `sysctl kernel.yama.ptrace_scope=1`",
        "3" => {
            "this machine forbids all tracing until it is started again without `kernel.yama.ptrace_scope=3`"
        }
        _ => "run as root or as the owner of the process; a container needs `--cap-add SYS_PTRACE`",
    };
    ClockError::NotAllowed { pid, source, remedy }
}
