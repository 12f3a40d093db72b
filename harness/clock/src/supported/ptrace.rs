//! Thin wrappers around ptrace(2).
//!
//! They work only on the thread that attached. They never wait for the process to exit, because the exit
//! status belongs to its parent.

use std::ffi::{c_long, c_void};

use nix::errno::Errno;

pub type Registers = libc::user_regs_struct;

/// Why a traced thread stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stop {
    /// A requested interrupt or a group stop. The thread can resume unaffected.
    Interrupt,
    /// Before or after a system call.
    SystemCall,
    /// This signal is about to be delivered.
    Signal(i32),
}

// From linux/ptrace.h. The `libc` crate lacks them on some targets.
const EVENT_STOP: i32 = 128;
const SYSTEM_CALLS_MARKED: usize = 1;
const FILTER_SUSPENDED: usize = 1 << 21;
const GET_RSEQ_CONFIGURATION: i32 = 0x420f;

fn ptrace(request: i32, tid: i32, address: usize, data: usize) -> Result<c_long, Errno> {
    // SAFETY: the callers below pass local pointers only if they are valid for the request. All other
    // addresses refer to the traced process.
    let answer = unsafe { libc::ptrace(request as _, tid, address as *mut c_void, data as *mut c_void) };
    Errno::result(answer)
}

/// The state of a traced thread's seccomp filter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Filter {
    /// The filter is suspended while the thread is traced.
    Suspended,
    /// The filter stays active, because only root can suspend it.
    Active,
}

/// Attaches to a thread without stopping it.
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

/// Resumes a stopped thread, delivering `signal` unless it is 0.
pub fn resume(tid: i32, signal: i32) -> Result<(), Errno> {
    ptrace(libc::PTRACE_CONT as i32, tid, 0, signal as usize).map(drop)
}

/// Like [`resume`], but stops again at the next system call.
pub fn resume_until_syscall(tid: i32, signal: i32) -> Result<(), Errno> {
    ptrace(libc::PTRACE_SYSCALL as i32, tid, 0, signal as usize).map(drop)
}

/// Detaches from a stopped thread, delivering `signal` unless it is 0.
pub fn detach(tid: i32, signal: i32) -> Result<(), Errno> {
    ptrace(libc::PTRACE_DETACH as i32, tid, 0, signal as usize).map(drop)
}

/// Returns the registers of a stopped thread.
pub fn registers(tid: i32) -> Result<Registers, Errno> {
    // SAFETY: the struct contains only integers, so all zeros is valid.
    let mut registers: Registers = unsafe { std::mem::zeroed() };
    let size = size_of_val(&registers);
    // A 32-bit thread has a smaller set.
    match transfer(libc::PTRACE_GETREGSET as i32, tid, libc::NT_PRSTATUS, (&raw mut registers).cast(), size)?
    {
        read if read == size => Ok(registers),
        _ => Err(Errno::EINVAL),
    }
}

pub fn set_registers(tid: i32, registers: &Registers) -> Result<(), Errno> {
    let start = std::ptr::from_ref(registers).cast_mut().cast();
    transfer(libc::PTRACE_SETREGSET as i32, tid, libc::NT_PRSTATUS, start, size_of_val(registers)).map(drop)
}

/// Returns at most `limit` bytes of another set of registers.
#[cfg(target_arch = "aarch64")]
pub fn register_set(tid: i32, set: i32, limit: usize) -> Result<Vec<u8>, Errno> {
    let mut bytes = vec![0_u8; limit];
    let read = transfer(libc::PTRACE_GETREGSET as i32, tid, set, bytes.as_mut_ptr().cast(), limit)?;
    bytes.truncate(read);
    Ok(bytes)
}

#[cfg(target_arch = "aarch64")]
pub fn set_register_set(tid: i32, set: i32, bytes: &[u8]) -> Result<(), Errno> {
    transfer(libc::PTRACE_SETREGSET as i32, tid, set, bytes.as_ptr().cast_mut().cast(), bytes.len()).map(drop)
}

/// Reads or writes a set of registers, and returns the number of bytes.
fn transfer(request: i32, tid: i32, set: i32, start: *mut c_void, size: usize) -> Result<usize, Errno> {
    let mut buffer = libc::iovec { iov_base: start, iov_len: size };
    ptrace(request, tid, set as usize, (&raw mut buffer).expose_provenance())?;
    Ok(buffer.iov_len)
}

/// Returns the signal mask of a stopped thread.
pub fn blocked_signals(tid: i32) -> Result<u64, Errno> {
    let mut mask = 0_u64;
    ptrace(libc::PTRACE_GETSIGMASK as i32, tid, size_of_val(&mask), (&raw mut mask).addr())?;
    Ok(mask)
}

/// Sets the signal mask of a stopped thread.
pub fn block_signals(tid: i32, mask: u64) -> Result<(), Errno> {
    ptrace(libc::PTRACE_SETSIGMASK as i32, tid, size_of_val(&mask), (&raw const mask).addr()).map(drop)
}

/// Writes eight bytes to the memory of a stopped thread, even if it is read-only.
pub fn poke(tid: i32, address: u64, bytes: [u8; 8]) -> Result<(), Errno> {
    ptrace(libc::PTRACE_POKEDATA as i32, tid, address as usize, usize::from_ne_bytes(bytes)).map(drop)
}

/// Returns the address of a stopped thread's rseq area, or 0 if it has none.
pub fn restartable_sequences(tid: i32) -> Result<u64, Errno> {
    // struct ptrace_rseq_configuration: an address, three 32-bit fields, and padding.
    let mut configuration = [0_u64; 3];
    let size = size_of_val(&configuration);
    ptrace(GET_RSEQ_CONFIGURATION, tid, size, (&raw mut configuration).addr())?;
    Ok(configuration[0])
}

/// Lets the calling process be traced by the thread that forked it.
pub fn trace_me() -> Result<(), Errno> {
    ptrace(libc::PTRACE_TRACEME as i32, 0, 0, 0).map(drop)
}

/// Returns the thread's next unreported stop, without blocking.
pub fn stop(tid: i32) -> Result<Option<Stop>, Errno> {
    // SAFETY: all zeros is a valid `siginfo_t`.
    let mut info: libc::siginfo_t = unsafe { std::mem::zeroed() };
    // Omit WEXITED to leave the exit status to the parent.
    let options = libc::WSTOPPED | libc::WNOHANG | libc::__WALL | libc::__WNOTHREAD;
    // SAFETY: `info` is valid for writes.
    Errno::result(unsafe { libc::waitid(libc::P_PID, tid as libc::id_t, &raw mut info, options) })?;
    // SAFETY: `waitid` fills in these fields, or leaves them 0 if there is no event.
    let (pid, status) = unsafe { (info.si_pid(), info.si_status()) };
    let stop = match (status >> 8, status & 0xff) {
        (EVENT_STOP, _) => Stop::Interrupt,
        (_, signal) if signal == libc::SIGTRAP | 0x80 => Stop::SystemCall,
        (_, signal) => Stop::Signal(signal),
    };
    Ok((pid != 0).then_some(stop))
}

/// Reaps a traced thread other than the main thread. Its process cannot exit until this is done.
pub fn reap(tid: i32) {
    let options = libc::WEXITED | libc::WNOHANG | libc::__WALL | libc::__WNOTHREAD;
    // SAFETY: `waitid` accepts a null info pointer.
    unsafe { libc::waitid(libc::P_PID, tid as libc::id_t, std::ptr::null_mut(), options) };
}
