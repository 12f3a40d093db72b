//! The system calls of tracing, one to one.
//!
//! They obey the thread that seized, and no other. Waiting is for stops alone, never for ends: the
//! exit status belongs to whoever started the process.

use std::ffi::{c_long, c_void};

use nix::errno::Errno;

/// The registers of a thread.
pub type Registers = libc::user_regs_struct;

/// A thread that was seized has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stop {
    /// As we asked, or with its whole process. It will go on as if nothing had been.
    Interrupt,
    /// Before or after a system call.
    SystemCall,
    /// Before a signal is delivered: this one.
    Signal(i32),
}

// From linux/ptrace.h; the libraries lack them for some C libraries.
const EVENT_STOP: i32 = 128;
const SYSTEM_CALLS_MARKED: usize = 1;
const FILTER_SUSPENDED: usize = 1 << 21;
const GET_RSEQ_CONFIGURATION: i32 = 0x420f;

fn ptrace(request: i32, tid: i32, address: usize, data: usize) -> Result<c_long, Errno> {
    // SAFETY: the callers below pass addresses of ours only where they are valid for what the
    // request reads or writes; everything else happens to the traced process.
    let answer = unsafe { libc::ptrace(request as _, tid, address as *mut c_void, data as *mut c_void) };
    Errno::result(answer)
}

/// What becomes of the filter that a thread may have for its system calls.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Filter {
    /// It is suspended for as long as the thread is traced.
    Suspended,
    /// It stays in force: only root may suspend it.
    Active,
}

/// Becomes the tracer of a thread, which runs on.
pub fn seize(tid: i32) -> Result<Filter, Errno> {
    let seize = |options| ptrace(libc::PTRACE_SEIZE as i32, tid, 0, options);
    match seize(SYSTEM_CALLS_MARKED | FILTER_SUSPENDED) {
        Ok(_) => Ok(Filter::Suspended),
        Err(_) => seize(SYSTEM_CALLS_MARKED).map(|_| Filter::Active),
    }
}

/// Asks a seized thread to stop.
pub fn interrupt(tid: i32) -> Result<(), Errno> {
    ptrace(libc::PTRACE_INTERRUPT as i32, tid, 0, 0).map(drop)
}

/// Lets a stopped thread go on, with a signal if not 0.
pub fn resume(tid: i32, signal: i32) -> Result<(), Errno> {
    ptrace(libc::PTRACE_CONT as i32, tid, 0, signal as usize).map(drop)
}

/// The same up to the next system call.
pub fn resume_until_syscall(tid: i32, signal: i32) -> Result<(), Errno> {
    ptrace(libc::PTRACE_SYSCALL as i32, tid, 0, signal as usize).map(drop)
}

/// Lets a stopped thread go for good, with a signal if not 0.
pub fn detach(tid: i32, signal: i32) -> Result<(), Errno> {
    ptrace(libc::PTRACE_DETACH as i32, tid, 0, signal as usize).map(drop)
}

/// The registers of a stopped thread.
pub fn registers(tid: i32) -> Result<Registers, Errno> {
    // SAFETY: plain numbers, for which 0 is valid.
    let mut registers: Registers = unsafe { std::mem::zeroed() };
    ptrace(libc::PTRACE_GETREGS as i32, tid, 0, (&raw mut registers).addr())?;
    Ok(registers)
}

/// Sets them.
pub fn set_registers(tid: i32, registers: &Registers) -> Result<(), Errno> {
    ptrace(libc::PTRACE_SETREGS as i32, tid, 0, std::ptr::from_ref(registers).addr()).map(drop)
}

/// The signals that a stopped thread blocks, a bit each.
pub fn blocked_signals(tid: i32) -> Result<u64, Errno> {
    let mut mask = 0_u64;
    ptrace(libc::PTRACE_GETSIGMASK as i32, tid, size_of_val(&mask), (&raw mut mask).addr())?;
    Ok(mask)
}

/// Sets them.
pub fn block_signals(tid: i32, mask: u64) -> Result<(), Errno> {
    ptrace(libc::PTRACE_SETSIGMASK as i32, tid, size_of_val(&mask), (&raw const mask).addr()).map(drop)
}

/// Writes eight bytes into the memory of a stopped thread, also where it may not write itself.
pub fn poke(tid: i32, address: u64, bytes: [u8; 8]) -> Result<(), Errno> {
    ptrace(libc::PTRACE_POKEDATA as i32, tid, address as usize, usize::from_ne_bytes(bytes)).map(drop)
}

/// Where a stopped thread registered for restartable sequences; 0 if it did not.
pub fn restartable_sequences(tid: i32) -> Result<u64, Errno> {
    // struct ptrace_rseq_configuration: an address, three halves, and a gap.
    let mut configuration = [0_u64; 3];
    let size = size_of_val(&configuration);
    ptrace(GET_RSEQ_CONFIGURATION, tid, size, (&raw mut configuration).addr())?;
    Ok(configuration[0])
}

/// Lets the calling process be traced by the thread that forked it.
pub fn trace_me() -> Result<(), Errno> {
    ptrace(libc::PTRACE_TRACEME as i32, 0, 0, 0).map(drop)
}

/// Whether a thread that we trace has stopped since the last time we asked.
pub fn stop(tid: i32) -> Result<Option<Stop>, Errno> {
    // SAFETY: plain numbers, for which 0 is valid.
    let mut info: libc::siginfo_t = unsafe { std::mem::zeroed() };
    // Without WEXITED: an end is not for us.
    let options = libc::WSTOPPED | libc::WNOHANG | libc::__WALL | libc::__WNOTHREAD;
    // SAFETY: `info` is ours to be written.
    Errno::result(unsafe { libc::waitid(libc::P_PID, tid as libc::id_t, &raw mut info, options) })?;
    // SAFETY: waitid fills these fields, or leaves them 0 if there is nothing to tell.
    let (pid, status) = unsafe { (info.si_pid(), info.si_status()) };
    let stop = match (status >> 8, status & 0xff) {
        (EVENT_STOP, _) => Stop::Interrupt,
        (_, signal) if signal == libc::SIGTRAP | 0x80 => Stop::SystemCall,
        (_, signal) => Stop::Signal(signal),
    };
    Ok((pid != 0).then_some(stop))
}

/// Takes note of the end of a thread that we trace and that is not the first of its process. Until somebody
/// does, its whole process cannot end.
pub fn reap(tid: i32) {
    let options = libc::WEXITED | libc::WNOHANG | libc::__WALL | libc::__WNOTHREAD;
    // SAFETY: waitid may be given nowhere to write to.
    unsafe { libc::waitid(libc::P_PID, tid as libc::id_t, std::ptr::null_mut(), options) };
}
