//! Process handles, and thread information from `/proc`.

use std::os::fd::{AsFd, FromRawFd, OwnedFd};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use super::super::ClockError;

/// A process, identified by a pidfd so that PID reuse cannot affect it.
pub struct Process {
    pub pid: i32,
    handle: OwnedFd,
}

impl Process {
    /// # Errors
    /// Returns [`ClockError::Gone`] if the process does not exist.
    pub fn open(pid: i32) -> Result<Process, ClockError> {
        // SAFETY: `pidfd_open` takes no pointers.
        let handle = Errno::result(unsafe { libc::syscall(libc::SYS_pidfd_open, pid, 0) });
        let handle = handle.map_err(|source| match source {
            Errno::ESRCH | Errno::EINVAL => ClockError::Gone { pid },
            source => ClockError::System { action: "open a pidfd (requires Linux 5.3)", source },
        })?;
        // SAFETY: the descriptor was just opened and has no other owner.
        let handle = unsafe { OwnedFd::from_raw_fd(handle as i32) };
        let process = Process { pid, handle };
        process.ensure_alive()?;
        Ok(process)
    }

    pub fn is_alive(&self) -> bool {
        let mut end = [PollFd::new(self.handle.as_fd(), PollFlags::POLLIN)];
        poll(&mut end, PollTimeout::ZERO) == Ok(0)
    }

    /// Replaces `error` with [`ClockError::Gone`] if the process is exiting, since that is the real
    /// cause.
    pub fn gone_or(&self, error: ClockError) -> ClockError {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid)).unwrap_or_default();
        // An exiting process releases its memory before its pidfd becomes readable.
        let has_memory = status.contains("\nVmSize:");
        if self.is_alive() && has_memory { error } else { ClockError::Gone { pid: self.pid } }
    }

    /// # Errors
    /// Returns [`ClockError::Gone`] if the process has exited.
    pub fn ensure_alive(&self) -> Result<(), ClockError> {
        if self.is_alive() { Ok(()) } else { Err(ClockError::Gone { pid: self.pid }) }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ThreadState {
    /// The thread has exited, or is a kernel worker that never returns to user space.
    Gone,
    /// The thread is running, waiting for a CPU or memory, or stopped.
    Running,
    /// The thread is in an interruptible sleep in the system call with this number.
    Sleeping(i64),
    /// The thread is in an uninterruptible system call. It stops only when the call ends, but before it
    /// returns to user space.
    Uninterruptible,
}

pub fn thread_state(pid: i32, tid: i32) -> ThreadState {
    let read = |file| std::fs::read_to_string(format!("/proc/{pid}/task/{tid}/{file}")).unwrap_or_default();
    // The state follows the command name, which may itself contain parentheses.
    let stat = read("stat");
    let state = stat.rsplit_once(") ").and_then(|(_, rest)| rest.chars().next());
    let is_stuck = match state {
        None | Some('Z' | 'X' | 'x') => return ThreadState::Gone,
        Some('S') => false,
        Some('D') => true,
        Some(_) => return ThreadState::Running,
    };
    // The file contains `running`, or the call number (-1 outside a call), the arguments, the stack
    // pointer and the program counter.
    let call = read("syscall");
    let words: Vec<&str> = call.split_whitespace().collect();
    match (words.first().and_then(|number| number.parse().ok()), words.last()) {
        // io_uring workers have a program counter of 0.
        (Some(_), Some(&"0x0")) => ThreadState::Gone,
        (Some(0..), _) if is_stuck => ThreadState::Uninterruptible,
        (Some(number @ 0..), _) => ThreadState::Sleeping(number),
        _ => ThreadState::Running,
    }
}

/// Returns the stack pointer of a blocked thread.
pub fn stack_pointer(pid: i32, tid: i32) -> Option<u64> {
    // The stack pointer is the second to last field.
    let call = std::fs::read_to_string(format!("/proc/{pid}/task/{tid}/syscall")).ok()?;
    let stack = call.split_whitespace().rev().nth(1)?.strip_prefix("0x")?;
    u64::from_str_radix(stack, 16).ok()
}

/// Returns the descriptors of a thread's epoll instances.
#[cfg(target_arch = "aarch64")]
pub fn epoll_descriptors(tid: i32) -> Vec<u64> {
    let descriptors = std::fs::read_dir(format!("/proc/{tid}/fd")).into_iter().flatten().flatten();
    let epolls = descriptors.filter(|descriptor| {
        std::fs::read_link(descriptor.path()).is_ok_and(|file| file.as_os_str() == "anon_inode:[eventpoll]")
    });
    epolls.filter_map(|descriptor| descriptor.file_name().to_str()?.parse().ok()).collect()
}

/// Returns whether a signal waits that the thread does not block.
#[cfg(target_arch = "aarch64")]
pub fn has_pending_signal(tid: i32) -> bool {
    let signals = |name| {
        let digits = status::<String>(tid, name).unwrap_or_default();
        u64::from_str_radix(&digits, 16).unwrap_or(0)
    };
    (signals("SigPnd:") | signals("ShdPnd:")) & !signals("SigBlk:") != 0
}

/// Returns the number of seccomp filters on a thread. Before Linux 5.9, this is at most 1.
pub fn filters(tid: i32) -> u32 {
    let number = |name| status::<u32>(tid, name).unwrap_or(0);
    match number("Seccomp:") {
        0 => 0,
        _ => number("Seccomp_filters:").max(1),
    }
}

/// Returns the thread IDs of a process, or none if it has exited.
pub fn threads(pid: i32) -> Vec<i32> {
    let tasks = std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    tasks.filter_map(|task| task.file_name().to_str()?.parse().ok()).collect()
}

/// Returns the ID of the thread's tracer, or 0.
pub fn tracer(tid: i32) -> i32 {
    status(tid, "TracerPid:").unwrap_or(0)
}

/// Parses a field of `/proc/TID/status`.
fn status<T: std::str::FromStr>(tid: i32, name: &str) -> Option<T> {
    let status = std::fs::read_to_string(format!("/proc/{tid}/status")).ok()?;
    status.lines().find_map(|line| line.strip_prefix(name))?.trim().parse().ok()
}
