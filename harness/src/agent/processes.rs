//! Processes that are to end, whoever their parents are.

use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;

use crate::nodes::census::Seen;

/// How often `/proc` is looked at while processes die.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Kills all processes that `which` means, and those that it means once their parents are gone.
/// Returns how many that were.
///
/// # Errors
/// The number of one that is still there after `limit`.
pub(super) fn kill_all(which: impl Fn(&Seen) -> bool, limit: Duration) -> Result<usize, i32> {
    let began = Instant::now();
    let mut killed = std::collections::BTreeSet::new();
    loop {
        // Children of ours that nobody waits for would be seen for ever.
        while matches!(waitpid(None, Some(WaitPidFlag::WNOHANG)), Ok(status) if status != WaitStatus::StillAlive)
        {
        }
        let left: Vec<Seen> = Seen::all().into_iter().filter(|seen| which(seen)).collect();
        let Some(one) = left.first() else { return Ok(killed.len()) };
        if began.elapsed() > limit {
            return Err(one.identity.pid);
        }
        for seen in &left {
            killed.insert(seen.identity.pid);
            // Whoever is gone by now needs no signal.
            let _ = kill(Pid::from_raw(seen.identity.pid), Signal::SIGKILL);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
