//! Reads processes from `/proc`, with their parent, process group and session.

use std::io;

use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, getpgid};
use serde::{Deserialize, Serialize};

/// Identifies a process even if its pid is reused later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ProcessId {
    /// The number of the process.
    pub pid: i32,
    /// The start time, in kernel clock ticks.
    pub(crate) began: u64,
}

/// A snapshot of a live process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProcessInfo {
    pub(crate) identity: ProcessId,
    pub(crate) parent: i32,
    pub(crate) group: i32,
    pub(crate) session: i32,
}

impl ProcessInfo {
    /// Reads the process that currently has this pid.
    pub(crate) fn now(pid: i32) -> Option<Self> {
        Self::parse(pid, &std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?)
    }

    /// Reads all live processes.
    pub(crate) fn all() -> Vec<Self> {
        let entries = std::fs::read_dir("/proc").into_iter().flatten().flatten();
        entries.filter_map(|entry| Self::now(entry.file_name().to_str()?.parse().ok()?)).collect()
    }

    fn parse(pid: i32, stat: &str) -> Option<Self> {
        // The command name may contain parentheses, so split at the last one. The state follows it.
        let fields: Vec<&str> = stat.rsplit_once(") ")?.1.split(' ').collect();
        let number = |at: usize| fields.get(at)?.parse::<i32>().ok();
        // The main thread can be a zombie while other threads still run.
        let has_ended = matches!(*fields.first()?, "Z" | "X") && number(17)? <= 1;
        let identity = ProcessId { pid, began: fields.get(19)?.parse().ok()? };
        let process = ProcessInfo { identity, parent: number(1)?, group: number(2)?, session: number(3)? };
        (!has_ended).then_some(process)
    }
}

impl ProcessId {
    /// Returns whether this process is still alive.
    pub(crate) fn is_alive(self) -> bool {
        ProcessInfo::now(self.pid).is_some_and(|process| process.identity == self)
    }

    /// Sends a signal if the process is still alive.
    pub(crate) fn signal(self, signal: Signal) {
        if self.is_alive() {
            // The process may have just exited, which is harmless.
            let _ = kill(Pid::from_raw(self.pid), signal);
        }
    }

    /// Returns whether the process is in the process group led by `first`.
    pub(crate) fn is_in_group_of(self, first: i32) -> bool {
        getpgid(Some(Pid::from_raw(self.pid))) == Ok(Pid::from_raw(first))
    }
}

/// Moves the descendants of `ancestor` out of a list of processes.
pub(crate) fn take_descendants(processes: &mut Vec<ProcessInfo>, ancestor: i32) -> Vec<ProcessId> {
    let mut parents = vec![ancestor];
    let mut found = Vec::new();
    while let Some(parent) = parents.pop() {
        for child in processes.extract_if(.., |process| process.parent == parent) {
            parents.push(child.identity.pid);
            found.push(child.identity);
        }
    }
    found
}

/// Returns the parent of a process, also if that process has ended and is not reaped yet.
pub(super) fn parent_of(pid: i32) -> Option<i32> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    stat.rsplit_once(") ")?.1.split(' ').nth(1)?.parse().ok()
}

pub(super) type Resource = libc::__rlimit_resource_t;

/// Returns a limit of the process, and replaces it with `new` if that is given.
pub(super) fn prlimit(pid: i32, resource: Resource, new: Option<libc::rlimit>) -> io::Result<libc::rlimit> {
    let mut old = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    let new = new.as_ref().map_or(std::ptr::null(), std::ptr::from_ref);
    // SAFETY: each pointer is null or points to an rlimit that outlives the call.
    let answer = unsafe { libc::prlimit(pid, resource, new, &raw mut old) };
    if answer == 0 { Ok(old) } else { Err(io::Error::last_os_error()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_own_parent_group_and_session() {
        let current = ProcessInfo::now(std::process::id().try_into().unwrap()).expect("the test process");
        assert_eq!(current.parent, nix::unistd::getppid().as_raw());
        assert_eq!(current.group, nix::unistd::getpgrp().as_raw());
        assert_eq!(current.session, nix::unistd::getsid(None).unwrap().as_raw());
        assert!(current.identity.is_alive());
        assert!(!ProcessId { began: current.identity.began + 1, ..current.identity }.is_alive());
    }

    #[test]
    fn parses_parentheses_in_name_and_ignores_zombies() {
        let stat = |state, threads| {
            format!("7 (a) Z (b) {state} 3 7 5 0 -1 0 0 0 0 0 0 0 0 0 20 0 {threads} 0 4711 0 0")
        };
        let process = ProcessInfo::parse(7, &stat("S", 1)).expect("a process");
        assert_eq!((process.parent, process.group, process.session, process.identity.began), (3, 7, 5, 4711));
        assert!(ProcessInfo::parse(7, &stat("Z", 1)).is_none());
        assert!(ProcessInfo::parse(7, &stat("Z", 2)).is_some(), "other threads are still running");
    }
}
