//! The registers of x86-64.
//!
//! The kernel decides after a stop whether to restart a system call, from `orig_rax` and `rax`. Restoring
//! the registers therefore restores the call.

use nix::errno::Errno;

use super::super::ptrace::{self, Registers};

/// The resumed calls that not every architecture has.
pub const OTHER_RESUMED_CALLS: &[i64] = &[libc::SYS_poll, libc::SYS_select, libc::SYS_pause];
/// As `orig_rax`, this keeps the kernel from restarting the interrupted system call.
const NO_SYSTEM_CALL: u64 = u64::MAX;

/// The registers that injected code can change.
pub struct Saved {
    pub general: Registers,
}

impl Saved {
    pub fn read(tid: i32) -> Result<Saved, Errno> {
        Ok(Saved { general: ptrace::registers(tid)? })
    }

    pub fn restore(&self, tid: i32) -> Result<(), Errno> {
        ptrace::set_registers(tid, &self.general)
    }
}

pub fn program_counter(registers: &Registers) -> u64 {
    registers.rip
}

pub fn stack_pointer(registers: &Registers) -> u64 {
    registers.rsp
}

/// Returns the result of the system call that has just ended.
pub fn result(registers: &Registers) -> u64 {
    registers.rax
}

/// Returns the number and the fourth argument of the system call that has just ended.
pub fn call_and_fourth_argument(registers: &Registers) -> (i64, u64) {
    (registers.orig_rax.cast_signed(), registers.r10)
}

/// Returns the registers that make a system call with the instruction at `start`.
pub fn for_system_call(saved: &Registers, start: u64, number: i64, arguments: [u64; 6]) -> Registers {
    let [rdi, rsi, rdx, r10, r8, r9] = arguments;
    let rax = number.cast_unsigned();
    Registers { rip: start, orig_rax: NO_SYSTEM_CALL, rax, rdi, rsi, rdx, r10, r8, r9, ..*saved }
}

/// Returns the registers that run the code at `start` on the stack below `stack`.
pub fn for_code(saved: &Registers, start: u64, stack: u64) -> Registers {
    // Clear the direction flag, as the ABI requires.
    Registers { rip: start, orig_rax: NO_SYSTEM_CALL, rsp: stack, rbp: 0, eflags: 0x202, ..*saved }
}

/// Returns the registers that repeat an interrupted `epoll_wait`.
pub fn for_epoll_restart(_tid: i32, registers: &Registers) -> Option<Registers> {
    const ERESTARTNOHAND: i64 = 514;
    Some(Registers { rax: (-ERESTARTNOHAND).cast_unsigned(), ..*registers })
}

/// Returns whether restoring these registers would start an interrupted sleep from the beginning.
pub fn would_repeat_sleep(_tid: i32, _registers: &Registers) -> bool {
    false
}
