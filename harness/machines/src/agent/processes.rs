//! Kills leftover processes, regardless of their parents.

use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

use crate::nodes::proc_scan::ProcessInfo;

const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Kills all processes that match `which`, including those that match only after being reparented.
/// Returns how many it killed.
///
/// # Errors
/// Returns the ID of a process that is still running after `limit`.
pub(super) fn kill_all(which: impl Fn(&ProcessInfo) -> bool, limit: Duration) -> Result<usize, i32> {
    let began = Instant::now();
    let mut killed = std::collections::BTreeSet::new();
    loop {
        // Reap children, or their zombies would stay in `/proc`.
        while matches!(waitpid(None, Some(WaitPidFlag::WNOHANG)), Ok(status) if status != WaitStatus::StillAlive)
        {
        }
        let left: Vec<ProcessInfo> = ProcessInfo::all().into_iter().filter(|seen| which(seen)).collect();
        let Some(one) = left.first() else { return Ok(killed.len()) };
        if began.elapsed() > limit {
            return Err(one.identity.pid);
        }
        for seen in &left {
            killed.insert(seen.identity.pid);
            // The process may have exited already.
            let _ = kill(Pid::from_raw(seen.identity.pid), Signal::SIGKILL);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
