//! Runs a probe in a child process with a timeout.

use std::fs::File;
use std::io::{Read, Write};
use std::os::fd::AsFd;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use nix::fcntl::OFlag;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::waitpid;
use nix::unistd::{ForkResult, Pid, fork, getpid, pipe2, setpgid};

/// Probes take milliseconds, so only a hung probe reaches this timeout.
const TIME_LIMIT: Duration = Duration::from_secs(3);
/// Pipe writes up to this size are atomic.
const MAX_MESSAGE_BYTES: usize = 4096;

const WORKS: u8 = b'+';
const FAILS: u8 = b'-';

/// Runs `attempt` in a child process, then kills the child and its descendants.
pub(super) fn in_child(attempt: fn() -> Result<String, String>) -> Result<String, String> {
    let (answer, report) =
        pipe2(OFlag::O_CLOEXEC).map_err(|error| format!("cannot create a pipe for the probe: {error}"))?;
    // SAFETY: the child allocates, which is safe after fork if no other thread holds the allocator's
    // lock. `examine` requires a single-threaded process.
    match unsafe { fork() }.map_err(|error| format!("cannot start the probe: {error}"))? {
        ForkResult::Child => {
            drop(answer);
            run_child(attempt, File::from(report))
        }
        ForkResult::Parent { child } => {
            drop(report);
            // Parent and child both set the process group, because either may run first.
            let _ = setpgid(child, child);
            let message = await_message(File::from(answer));
            let _ = kill(Pid::from_raw(-child.as_raw()), Signal::SIGKILL);
            let _ = waitpid(child, None);
            message
        }
    }
}

fn run_child(attempt: fn() -> Result<String, String>, mut report: File) -> ! {
    let _ = setpgid(getpid(), getpid());
    let _ = nix::sys::prctl::set_pdeathsig(Signal::SIGKILL);
    let outcome = catch_unwind(AssertUnwindSafe(attempt))
        .unwrap_or_else(|_| Err("the probe panicked; please report this bug".to_owned()));
    let (verdict, text) = match outcome {
        Ok(detail) => (WORKS, detail),
        Err(reason) => (FAILS, reason),
    };
    let mut message = vec![verdict];
    message.extend(text.into_bytes());
    message.truncate(MAX_MESSAGE_BYTES);
    let _ = report.write_all(&message);
    // SAFETY: `_exit` has no preconditions. It skips the exit handlers, which belong to the parent.
    unsafe { libc::_exit(0) }
}

/// Reads once instead of waiting for EOF, because a hung grandchild would keep the pipe open.
fn await_message(mut answer: File) -> Result<String, String> {
    let limit = PollTimeout::try_from(TIME_LIMIT).unwrap_or(PollTimeout::MAX);
    let ready = {
        let mut ends = [PollFd::new(answer.as_fd(), PollFlags::POLLIN)];
        poll(&mut ends, limit).unwrap_or(0)
    };
    if ready == 0 {
        return Err(format!("no answer within {} s", TIME_LIMIT.as_secs()));
    }
    let mut message = [0; MAX_MESSAGE_BYTES];
    let length = answer.read(&mut message).unwrap_or(0);
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    match message[..length].split_first() {
        Some((&WORKS, detail)) => Ok(text(detail)),
        Some((_, reason)) => Err(text(reason)),
        None => Err("the probe was killed".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hung_probe_times_out() {
        let answer = in_child(|| {
            loop {
                nix::unistd::pause();
            }
        });
        assert_eq!(answer, Err("no answer within 3 s".to_owned()));
    }

    #[test]
    fn probe_reports_success_and_failure() {
        assert_eq!(in_child(|| Ok("fine".to_owned())), Ok("fine".to_owned()));
        assert_eq!(in_child(|| Err("not so".to_owned())), Err("not so".to_owned()));
    }
}
