//! A process that cannot be mistaken for another, and what `/proc` tells about its threads.

use std::os::fd::{AsFd, FromRawFd, OwnedFd};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use super::super::ClockError;

/// A process. Its number may belong to somebody else one day; this does not.
pub struct Process {
    /// Its number.
    pub pid: i32,
    handle: OwnedFd,
}

impl Process {
    /// # Errors
    /// [`ClockError::Gone`] if there is none of that number.
    pub fn open(pid: i32) -> Result<Process, ClockError> {
        // SAFETY: a bare system call with two numbers.
        let handle = Errno::result(unsafe { libc::syscall(libc::SYS_pidfd_open, pid, 0) });
        let handle = handle.map_err(|source| match source {
            Errno::ESRCH | Errno::EINVAL => ClockError::Gone { pid },
            source => ClockError::System { action: "watch a process (Linux 5.3 can)", source },
        })?;
        // SAFETY: a new descriptor that nobody else knows.
        let handle = unsafe { OwnedFd::from_raw_fd(handle as i32) };
        let process = Process { pid, handle };
        process.ensure_alive()?;
        Ok(process)
    }

    /// Whether it has not ended.
    pub fn is_alive(&self) -> bool {
        let mut end = [PollFd::new(self.handle.as_fd(), PollFlags::POLLIN)];
        poll(&mut end, PollTimeout::ZERO) == Ok(0)
    }

    /// The true cause of an error: what fails on a process that is about to end fails for that reason.
    pub fn gone_or(&self, error: ClockError) -> ClockError {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid)).unwrap_or_default();
        // It gives its memory back some time before it counts as ended.
        let has_memory = status.contains("\nVmSize:");
        if self.is_alive() && has_memory { error } else { ClockError::Gone { pid: self.pid } }
    }

    /// # Errors
    /// [`ClockError::Gone`] if it has ended.
    pub fn ensure_alive(&self) -> Result<(), ClockError> {
        if self.is_alive() { Ok(()) } else { Err(ClockError::Gone { pid: self.pid }) }
    }
}

/// What a thread does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ThreadState {
    /// It has ended; or it works for the kernel, and never comes back to the program.
    Gone,
    /// It runs, waits for a processor or for memory, or is stopped.
    Running,
    /// It sleeps in the system call of this number, and can be interrupted.
    Sleeping(i64),
    /// It sleeps in a system call and cannot be interrupted: it will not stop before that is over,
    /// but will not get out of it either without stopping.
    Uninterruptible,
}

/// What a thread does at this moment.
pub fn thread_state(pid: i32, tid: i32) -> ThreadState {
    let read = |file| std::fs::read_to_string(format!("/proc/{pid}/task/{tid}/{file}")).unwrap_or_default();
    // The name in parentheses may hold anything, a parenthesis too; the state follows it.
    let stat = read("stat");
    let state = stat.rsplit_once(") ").and_then(|(_, rest)| rest.chars().next());
    let is_stuck = match state {
        None | Some('Z' | 'X' | 'x') => return ThreadState::Gone,
        Some('S') => false,
        Some('D') => true,
        Some(_) => return ThreadState::Running,
    };
    // A number, which is -1 outside of system calls, its arguments, the stack, and where it will go
    // on; or `running`.
    let call = read("syscall");
    let words: Vec<&str> = call.split_whitespace().collect();
    match (words.first().and_then(|number| number.parse().ok()), words.last()) {
        // Threads of io_uring look like that.
        (Some(_), Some(&"0x0")) => ThreadState::Gone,
        (Some(0..), _) if is_stuck => ThreadState::Uninterruptible,
        (Some(number @ 0..), _) => ThreadState::Sleeping(number),
        _ => ThreadState::Running,
    }
}

/// Where the stack of a thread ends that does not run.
pub fn stack_pointer(pid: i32, tid: i32) -> Option<u64> {
    // As in `thread_state`: the last but one is the stack.
    let call = std::fs::read_to_string(format!("/proc/{pid}/task/{tid}/syscall")).ok()?;
    let stack = call.split_whitespace().rev().nth(1)?.strip_prefix("0x")?;
    u64::from_str_radix(stack, 16).ok()
}

/// How many filters stand between a thread and its system calls. Kernels before 5.9 do not count them
/// and say only whether there are any.
pub fn filters(tid: i32) -> u32 {
    let number = |name| status::<u32>(tid, name).unwrap_or(0);
    match number("Seccomp:") {
        0 => 0,
        _ => number("Seccomp_filters:").max(1),
    }
}

/// The numbers of its threads; none if it has ended.
pub fn threads(pid: i32) -> Vec<i32> {
    let tasks = std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    tasks.filter_map(|task| task.file_name().to_str()?.parse().ok()).collect()
}

/// Who traces a thread; 0 if nobody does.
pub fn tracer(tid: i32) -> i32 {
    status(tid, "TracerPid:").unwrap_or(0)
}

/// A number that the kernel tells of a thread.
fn status<T: std::str::FromStr>(tid: i32, name: &str) -> Option<T> {
    let status = std::fs::read_to_string(format!("/proc/{tid}/status")).ok()?;
    status.lines().find_map(|line| line.strip_prefix(name))?.trim().parse().ok()
}
