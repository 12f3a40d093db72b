//! Threads of another process, stopped for a moment, and one of them borrowed to work for us.
//!
//! All of it happens on one thread of ours, since tracing belongs to a thread. What is stopped here
//! is let go when the [`Grip`] is dropped, with its registers, signals and waits as they were.

use std::cell::Cell;
use std::ops::Range;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::unistd::gettid;

use super::super::ClockError;
use super::memory;
use super::process::{Doing, doing, filters, stack_pointer, threads, tracer};
use super::ptrace::{self, Filter, Registers, Stop};

/// No operation takes longer.
pub const PATIENCE: Duration = Duration::from_secs(5);
/// But a thread that has registers of ours must get its own back, or it will crash. This is for those
/// that are frozen or starved at that very moment.
const LAST_PATIENCE: Duration = Duration::from_secs(60);
/// A tracer before us may just be finishing: so often we try again, and so long we wait in between.
const TRACER_TRIES: u32 = 500;
const TRACER_PAUSE: Duration = Duration::from_millis(1);
/// One that has finished since the last try shows as no tracer at all.
const REFUSALS: u32 = 3;
/// Stops come within microseconds, so at first we only offer the processor.
const EAGER_LOOKS: u32 = 50;
const LOOK_EVERY: Duration = Duration::from_micros(50);
/// How much of a stack is searched for the places where handlers return to, bytes.
const STACK_SEARCHED: usize = 64 << 10;
/// A wait that is begun again lasts its whole time again. Longer ones are rather ended early.
const LONGEST_REPEAT_MS: i32 = 1000;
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
pub struct Grip {
    pid: i32,
    threads: Vec<Thread>,
    deadline: Cell<Instant>,
}

#[derive(Debug, Clone, Copy)]
struct Thread {
    tid: i32,
    /// If not, it is stuck in the kernel and will stop on its way out.
    at_rest: bool,
}

impl Grip {
    /// Stops every thread. `None` if all are stuck; try again then.
    ///
    /// # Errors
    /// When it cannot be traced, or does not stop.
    pub fn all(pid: i32) -> Result<Option<Grip>, ClockError> {
        let mut grip = Grip::none(pid);
        // A thread may start others until it has stopped itself.
        loop {
            let known = grip.threads.len();
            for tid in threads(pid) {
                if !grip.threads.iter().any(|thread| thread.tid == tid) && grip.seize(tid)? {
                    grip.threads.push(Thread { tid, at_rest: false });
                }
            }
            if grip.threads.len() == known {
                return Ok(grip.threads.iter().any(|thread| thread.at_rest).then_some(grip));
            }
            for n in known..grip.threads.len() {
                grip.threads[n].at_rest = grip.await_rest(grip.threads[n].tid)?;
            }
        }
    }

    /// Stops one thread, that which minds least. `None` if all are stuck; try again then.
    ///
    /// # Errors
    /// When it cannot be traced, or does not stop.
    pub fn one(pid: i32) -> Result<Option<Grip>, ClockError> {
        let mut grip = Grip::none(pid);
        let mut others = Vec::new();
        for tid in threads(pid) {
            match reluctance(doing(pid, tid)) {
                Some(0) if grip.stop(tid)? => return Ok(Some(grip)),
                Some(reluctance) => others.push((reluctance, tid)),
                None => grip.bury(tid),
            }
        }
        others.sort_unstable();
        for (_, tid) in others {
            if grip.stop(tid)? {
                return Ok(Some(grip));
            }
        }
        Ok(None)
    }

    fn none(pid: i32) -> Grip {
        Grip { pid, threads: Vec::new(), deadline: Cell::new(Instant::now() + PATIENCE) }
    }

    /// Stops a further thread; false if it is stuck, or has ended.
    fn stop(&mut self, tid: i32) -> Result<bool, ClockError> {
        if !self.seize(tid)? {
            return Ok(false);
        }
        self.threads.push(Thread { tid, at_rest: false });
        let at_rest = self.await_rest(tid)?;
        self.threads.retain(|thread| thread.tid != tid);
        self.threads.push(Thread { tid, at_rest });
        Ok(at_rest)
    }

    /// Whose threads these are.
    pub fn pid(&self) -> i32 {
        self.pid
    }

    /// Whether some thread would go on at one of these places, now or when the handler of a signal
    /// returns.
    pub fn is_in_the_way(&self, places: &[Range<u64>]) -> Result<bool, ClockError> {
        let is_there = |at: u64| places.iter().any(|place| place.contains(&at));
        for thread in &self.threads {
            let stack = if thread.at_rest {
                let registers = ptrace::registers(thread.tid).map_err(|source| self.lost(source))?;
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
        let hand = self.threads.iter().find(|thread| thread.at_rest).ok_or(unresponsive(self.pid))?;
        for (address, bytes) in (address..).step_by(8).zip(bytes.chunks(8)) {
            let mut word = [0; 8];
            if bytes.len() < 8 {
                word = memory::read_word(self.pid, address).map_err(failed)?.to_ne_bytes();
            }
            word[..bytes.len()].copy_from_slice(bytes);
            ptrace::poke(hand.tid, address, word).map_err(failed)?;
        }
        Ok(())
    }

    /// A thread to work for us; `None` if all are in the middle of something that cannot wait.
    pub fn borrow(&self) -> Result<Option<Borrowed<'_>>, ClockError> {
        for thread in self.threads.iter().filter(|thread| thread.at_rest) {
            let registers = ptrace::registers(thread.tid).map_err(|source| self.lost(source))?;
            if in_system_call(&registers) || !self.in_restartable_sequence(thread.tid, registers.rip) {
                let mask = ptrace::blocked_signals(thread.tid).map_err(|source| self.lost(source))?;
                // A handler that ran in between would see registers of ours.
                ptrace::block_signals(thread.tid, !FAULTS).map_err(|source| self.lost(source))?;
                return Ok(Some(Borrowed { grip: self, tid: thread.tid, registers, mask, at_rest: true }));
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
            let registered = ptrace::restartable_sequences(tid).ok().filter(|place| *place != 0)?;
            let current = memory::read_word(self.pid, registered + 8).ok().filter(|at| *at != 0)?;
            let start = memory::read_word(self.pid, current + 8).ok()?;
            let length = memory::read_word(self.pid, current + 16).ok()?;
            Some(at.wrapping_sub(start) < length)
        };
        sequence().unwrap_or(false)
    }

    /// Becomes the tracer of a thread and asks it to stop; false if it has ended.
    fn seize(&self, tid: i32) -> Result<bool, ClockError> {
        let mut refusals = 0;
        for attempt in 1.. {
            let refusal = match ptrace::seize(tid) {
                // It may kill the process for calls that we make in its place. What we live behind
                // ourselves, as in a container, does not.
                Ok(Filter::InForce) if filters(tid) > filters(gettid().as_raw()) => {
                    return Err(ClockError::Filtered { pid: self.pid });
                }
                Ok(_) => match ptrace::interrupt(tid) {
                    Ok(()) => return Ok(true),
                    Err(refusal) => refusal,
                },
                Err(refusal) => refusal,
            };
            if refusal == Errno::ESRCH {
                return Ok(false);
            }
            if doing(self.pid, tid) == Doing::Nothing {
                self.bury(tid);
                return Ok(false);
            }
            match tracer(tid) {
                // From an earlier attempt, when it was stuck.
                own if own == gettid().as_raw() => return Ok(ptrace::interrupt(tid).is_ok()),
                0 if refusals == REFUSALS => return Err(not_allowed(self.pid, refusal)),
                0 => refusals += 1,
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
    fn await_rest(&self, tid: i32) -> Result<bool, ClockError> {
        loop {
            match self.await_stop(tid)? {
                Some(Stop::Rest) => return Ok(true),
                // What was on its way arrives first, as it would have.
                Some(Stop::Signal(signal)) => {
                    let _ = ptrace::interrupt(tid).and_then(|()| ptrace::go_on(tid, signal));
                }
                Some(Stop::SystemCall) => {
                    let _ = ptrace::interrupt(tid).and_then(|()| ptrace::go_on(tid, 0));
                }
                None => return Ok(false),
            }
        }
    }

    /// Waits until a thread stops for whatever reason; `None` if it is stuck, or has ended.
    fn await_stop(&self, tid: i32) -> Result<Option<Stop>, ClockError> {
        for look in 0.. {
            if let Ok(Some(stop)) = ptrace::stop(tid) {
                return Ok(Some(stop));
            }
            if look < EAGER_LOOKS {
                std::thread::yield_now();
                continue;
            }
            let doing = doing(self.pid, tid);
            if matches!(doing, Doing::Nothing | Doing::Stuck) {
                // It may have stopped since we looked.
                let stop = ptrace::stop(tid).ok().flatten();
                if doing == Doing::Nothing && stop.is_none() {
                    self.bury(tid);
                }
                return Ok(stop);
            }
            if Instant::now() >= self.deadline.get() {
                break;
            }
            std::thread::sleep(LOOK_EVERY);
        }
        Err(unresponsive(self.pid))
    }

    /// Lets a thread go that has ended while it was ours, as one may that was stuck. The end of the first
    /// one is its parent's business.
    fn bury(&self, tid: i32) {
        if tid != self.pid {
            ptrace::bury(tid);
        }
    }

    /// A thread that had stopped does not obey: it was killed, and the rest with it.
    fn lost(&self, source: Errno) -> ClockError {
        match source {
            Errno::ESRCH => ClockError::Gone { pid: self.pid },
            source => ClockError::System { action: "trace a stopped thread", source },
        }
    }
}

impl Drop for Grip {
    fn drop(&mut self) {
        for thread in &self.threads {
            // One that was stuck may have stopped meanwhile. If not, it stays ours until this thread
            // of ours ends, which lets it go.
            let stop =
                if thread.at_rest { Some(Stop::Rest) } else { ptrace::stop(thread.tid).ok().flatten() };
            let signal = match stop {
                None => continue,
                Some(Stop::Signal(signal)) => signal,
                Some(_) => 0,
            };
            spare_the_interruption(thread.tid);
            let _ = ptrace::detach(thread.tid, signal);
        }
    }
}

/// A stopped thread that works for us. Afterwards it is as it was.
pub struct Borrowed<'a> {
    grip: &'a Grip,
    /// Its number.
    pub tid: i32,
    registers: Registers,
    mask: u64,
    at_rest: bool,
}

impl Borrowed<'_> {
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
            return Err(ClockError::Refused { pid: self.grip.pid, action, source });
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
        let (tid, grip) = (self.tid, self.grip);
        let lost = |source| grip.lost(source);
        // No system call, so that the kernel does not begin the interrupted one again.
        let registers = Registers { rip: start, orig_rax: u64::MAX, ..*registers };
        ptrace::set_registers(tid, &registers).map_err(lost)?;
        self.at_rest = false;
        let mut signal = 0;
        loop {
            ptrace::go_on_to_system_call(tid, signal).map_err(lost)?;
            signal = match grip.await_stop(tid)? {
                Some(Stop::SystemCall) if ptrace::registers(tid).map_err(lost)?.rip == end => break,
                // Another call of the code, or a stop of the whole process, in which we go on.
                Some(Stop::SystemCall | Stop::Rest) => 0,
                Some(Stop::Signal(libc::SIGSTOP)) => libc::SIGSTOP,
                // All others are blocked.
                Some(Stop::Signal(_)) => {
                    return Err(ClockError::Vdso {
                        pid: grip.pid,
                        reason: "its functions crash when called",
                    });
                }
                None => return Err(self.vanished()),
            };
        }
        // Through the call and to rest, where the kernel will look at the interrupted one again.
        ptrace::interrupt(tid).and_then(|()| ptrace::go_on(tid, 0)).map_err(lost)?;
        if !grip.await_rest(tid)? {
            return Err(self.vanished());
        }
        self.at_rest = true;
        Ok(ptrace::registers(tid).map_err(lost)?.rax)
    }

    fn vanished(&self) -> ClockError {
        match doing(self.grip.pid, self.tid) {
            Doing::Nothing => ClockError::Gone { pid: self.grip.pid },
            _ => unresponsive(self.grip.pid),
        }
    }

    /// Whose thread it is.
    pub fn pid(&self) -> i32 {
        self.grip.pid
    }
}

impl Drop for Borrowed<'_> {
    fn drop(&mut self) {
        // After a mishap it may still be under way, or have stopped elsewhere.
        if !self.at_rest && ptrace::interrupt(self.tid).is_ok() {
            let _ = ptrace::go_on(self.tid, 0);
            let give_up = Instant::now() + LAST_PATIENCE;
            self.grip.deadline.set(give_up);
            while !matches!(self.grip.await_rest(self.tid), Ok(true))
                && doing(self.grip.pid, self.tid) != Doing::Nothing
                && Instant::now() < give_up
            {
                std::thread::sleep(LOOK_EVERY);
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
fn reluctance(doing: Doing) -> Option<u8> {
    match doing {
        Doing::Nothing => None,
        // The kernel goes on with these waits by itself, for the time that is left.
        Doing::Sleeping(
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
        Doing::Running => Some(1),
        // Some of these end with EINTR.
        Doing::Sleeping(_) => Some(2),
        Doing::Stuck => Some(3),
    }
}

/// A wait for events ends with EINTR when its thread is stopped, unlike most waits, and not every
/// program is prepared for that. Has the kernel begin it again, unless a signal with a handler is
/// due, as it does with the others.
fn spare_the_interruption(tid: i32) {
    const ERESTARTNOHAND: i64 = 514;
    let Ok(registers) = ptrace::registers(tid) else { return };
    let longest_ms = match registers.orig_rax.cast_signed() {
        libc::SYS_epoll_wait | libc::SYS_epoll_pwait => registers.r10 as i32,
        libc::SYS_epoll_pwait2 if registers.r10 == 0 => -1,
        _ => return,
    };
    if registers.rax.cast_signed() == -i64::from(libc::EINTR) && longest_ms <= LONGEST_REPEAT_MS {
        let again = Registers { rax: (-ERESTARTNOHAND).cast_unsigned(), ..registers };
        let _ = ptrace::set_registers(tid, &again);
    }
}

fn unresponsive(pid: i32) -> ClockError {
    ClockError::Unresponsive { pid, seconds: PATIENCE.as_secs() }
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
