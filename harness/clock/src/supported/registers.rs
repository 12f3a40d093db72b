//! The calling conventions, and the state of a thread that a stop has interrupted.

#[cfg_attr(target_arch = "aarch64", path = "registers/aarch64.rs")]
#[cfg_attr(target_arch = "x86_64", path = "registers/x86_64.rs")]
mod native;

pub use native::{
    Saved, for_code, for_system_call, program_counter, result, stack_pointer, would_repeat_sleep,
};

use super::ptrace;

/// A restarted wait gets its full timeout again, so waits longer than this return EINTR instead.
const MAX_RESTARTED_WAIT_MS: i32 = 1000;

/// Returns whether this system call continues after a stop, with the remaining timeout.
pub fn is_resumed(call: i64) -> bool {
    let everywhere = [
        libc::SYS_futex,
        libc::SYS_nanosleep,
        libc::SYS_clock_nanosleep,
        libc::SYS_ppoll,
        libc::SYS_pselect6,
        libc::SYS_wait4,
        libc::SYS_waitid,
    ];
    everywhere.contains(&call) || native::OTHER_RESUMED_CALLS.contains(&call)
}

/// Unlike most blocking calls, `epoll_wait` fails with EINTR after a stop, which some programs do not
/// handle. This restarts it like the others, unless a signal handler is about to run.
pub fn restart_epoll_wait(tid: i32) {
    let Ok(registers) = ptrace::registers(tid) else { return };
    let (call, timeout) = native::call_and_fourth_argument(&registers);
    let longest_ms = match call {
        #[cfg(target_arch = "x86_64")]
        libc::SYS_epoll_wait => timeout as i32,
        libc::SYS_epoll_pwait => timeout as i32,
        libc::SYS_epoll_pwait2 if timeout == 0 => -1,
        _ => return,
    };
    let is_interrupted = result(&registers).cast_signed() == -i64::from(libc::EINTR);
    if is_interrupted
        && longest_ms <= MAX_RESTARTED_WAIT_MS
        && let Some(again) = native::for_epoll_restart(tid, &registers)
    {
        let _ = ptrace::set_registers(tid, &again);
    }
}
