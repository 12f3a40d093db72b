//! The registers of arm64.
//!
//! The kernel prepares the restart of a system call before a stop: it moves the program counter back to the
//! `svc` and forgets the call. See `do_signal` in `arch/arm64/kernel/signal.c`. A signal that arrives while
//! the thread is borrowed is therefore handled as if it had arrived just before the call.

use nix::errno::Errno;

use super::super::prologue::SYSTEM_CALL;
use super::super::ptrace::{self, Registers};
use super::super::{memory, process};

/// The resumed calls that not every architecture has.
pub const OTHER_RESUMED_CALLS: &[i64] = &[];

// From linux/elf.h and asm/ptrace.h.
const NT_ARM_SVE: i32 = 0x405;
const NT_ARM_SSVE: i32 = 0x40b;
/// The offset of `flags` in `struct user_sve_header`.
const SVE_FLAGS: usize = 12;
const SVE_PT_REGS_SVE: u8 = 1;
/// Enough for the longest vectors, of 2,048 bits.
const MAX_SVE_BYTES: usize = 16 << 10;
/// The bits of `pstate` that make the next instruction fault unless it is a branch target.
const BRANCH_TYPE: u64 = 0b11 << 10;

/// The registers that injected code can change.
pub struct Saved {
    pub general: Registers,
    /// The set of scalable vectors that is in use, if any. Every system call clears them.
    vectors: Option<(i32, Vec<u8>)>,
}

impl Saved {
    pub fn read(tid: i32) -> Result<Saved, Errno> {
        let vectors = [NT_ARM_SVE, NT_ARM_SSVE].into_iter().find_map(|set| {
            // The request fails on a processor without this extension.
            let bytes = ptrace::register_set(tid, set, MAX_SVE_BYTES).ok()?;
            let is_in_use = bytes.get(SVE_FLAGS)? & SVE_PT_REGS_SVE != 0;
            is_in_use.then_some((set, bytes))
        });
        Ok(Saved { general: ptrace::registers(tid)?, vectors })
    }

    pub fn restore(&self, tid: i32) -> Result<(), Errno> {
        ptrace::set_registers(tid, &self.general)?;
        match &self.vectors {
            Some((set, bytes)) => ptrace::set_register_set(tid, *set, bytes),
            None => Ok(()),
        }
    }
}

pub fn program_counter(registers: &Registers) -> u64 {
    registers.pc
}

pub fn stack_pointer(registers: &Registers) -> u64 {
    registers.sp
}

/// Returns the result of the system call that has just ended.
pub fn result(registers: &Registers) -> u64 {
    registers.regs[0]
}

/// Returns the number and the fourth argument of the system call that has just ended.
pub fn call_and_fourth_argument(registers: &Registers) -> (i64, u64) {
    (registers.regs[8].cast_signed(), registers.regs[3])
}

/// Returns the registers that make a system call with the instruction at `start`.
pub fn for_system_call(saved: &Registers, start: u64, number: i64, arguments: [u64; 6]) -> Registers {
    let mut call = for_code(saved, start, saved.sp);
    call.regs[..6].copy_from_slice(&arguments);
    call.regs[8] = number.cast_unsigned();
    call
}

/// Returns the registers that run the code at `start` on the stack below `stack`.
pub fn for_code(saved: &Registers, start: u64, stack: u64) -> Registers {
    Registers { pc: start, sp: stack, pstate: saved.pstate & !BRANCH_TYPE, ..*saved }
}

/// Returns the registers that repeat an interrupted `epoll_wait`, or `None` if it must fail.
///
/// The result has overwritten the descriptor, and ptrace does not show the kernel's copy. It is known only if
/// the process has no other.
pub fn for_epoll_restart(tid: i32, registers: &Registers) -> Option<Registers> {
    let call = registers.pc.wrapping_sub(SYSTEM_CALL.len() as u64);
    // A signal handler may have just returned here. With a signal mask, the program relies on its EINTR.
    let has_mask = registers.regs[4] != 0;
    if has_mask || !is_system_call(tid, call) || process::has_pending_signal(tid) {
        return None;
    }
    let [descriptor] = process::epoll_descriptors(tid)[..] else { return None };
    let mut again = Registers { pc: call, ..*registers };
    again.regs[0] = descriptor;
    Some(again)
}

/// Returns whether restoring these registers would start an interrupted sleep from the beginning. The kernel
/// replaces the call with `restart_syscall` only if the thread resumes directly from the stop.
pub fn would_repeat_sleep(tid: i32, registers: &Registers) -> bool {
    let (call, timeout) = call_and_fourth_argument(registers);
    let is_sleep = match call {
        libc::SYS_nanosleep | libc::SYS_clock_nanosleep => true,
        // The other operations have a deadline, or do not wait.
        libc::SYS_futex => {
            registers.regs[1] as i32 & libc::FUTEX_CMD_MASK == libc::FUTEX_WAIT && timeout != 0
        }
        _ => false,
    };
    is_sleep && is_system_call(tid, registers.pc)
}

fn is_system_call(tid: i32, address: u64) -> bool {
    memory::read(tid, address, SYSTEM_CALL.len()).is_ok_and(|code| code == SYSTEM_CALL)
}
