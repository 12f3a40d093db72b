//! Runs this program again in a child process, and reads what it prints.

use std::fs::File;
use std::io::{self, Read, Seek};
use std::process::{Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::Value as Json;

use super::signals;

pub(crate) use crate::engine::flags::rerun::THIS_PROGRAM;

/// How often a child process is polled for its exit.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Runs a command and parses its output. The error quotes the last line of its error output.
pub(crate) fn printed_json(command: &mut Command, limit: Duration) -> io::Result<Json> {
    printed_json_until(command, limit, &|| signals::stopped().map(|_| signals::for_runs()))
}

/// Like [`printed_json`]. The command receives the first signal that `stop` returns, and any later SIGKILL.
/// The error of a run that was refused has the kind `InvalidInput`.
pub(crate) fn printed_json_until(
    command: &mut Command,
    limit: Duration,
    stop: &dyn Fn() -> Option<Signal>,
) -> io::Result<Json> {
    let stdout = machines::temporary::file()?;
    let stderr = machines::temporary::file()?;
    command.stdin(Stdio::null()).stdout(stdout.try_clone()?).stderr(stderr.try_clone()?);
    // The suite writes one summary for all runs.
    command.env_remove(crate::drivers::suite::job_summary::STEP_SUMMARY);
    let status = wait(command, limit, stop)?;
    serde_json::from_str(&contents(stdout)?).or_else(|_| {
        let stderr = contents(stderr)?;
        let last = stderr.lines().rfind(|line| !line.trim().is_empty()).unwrap_or("no error output");
        let is_refused = status.code() == Some(results::compose::exit_code::BAD_INPUT.into());
        let kind = if is_refused { io::ErrorKind::InvalidInput } else { io::ErrorKind::Other };
        Err(io::Error::new(kind, format!("{status}: {last}")))
    })
}

fn contents(mut file: File) -> io::Result<String> {
    let mut bytes = Vec::new();
    file.rewind()?;
    file.read_to_end(&mut bytes)?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// If this process is killed, the run that `command` starts gets SIGTERM and cleans up.
pub(crate) fn end_with_parent(command: &mut Command) {
    serving::internal::child::signal_at_parent_death(command, Signal::SIGTERM);
}

fn wait(command: &mut Command, limit: Duration, stop: &dyn Fn() -> Option<Signal>) -> io::Result<ExitStatus> {
    end_with_parent(command);
    let mut child = command.spawn()?;
    let (began, mut is_signalled) = (Instant::now(), false);
    while began.elapsed() < limit {
        if let Some(status) = child.try_wait()? {
            return Ok(status);
        }
        if let Some(signal) = stop().filter(|signal| !is_signalled || *signal == Signal::SIGKILL) {
            is_signalled = kill(Pid::from_raw(child.id().cast_signed()), signal).is_ok();
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    // Killing the child also destroys its sandbox.
    let _ = child.kill();
    let _ = child.wait();
    Err(io::Error::other(format!("the run did not end within {} s", limit.as_secs())))
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::os::unix::process::ExitStatusExt;

    use super::*;

    #[test]
    fn a_child_that_survives_its_first_signal_can_be_killed() {
        let is_first = Cell::new(true);
        let stop = || Some(if is_first.replace(false) { Signal::SIGCONT } else { Signal::SIGKILL });
        let status = wait(Command::new("sleep").arg("60"), Duration::from_secs(30), &stop).unwrap();
        assert_eq!(status.signal(), Some(Signal::SIGKILL as i32));
    }
}
