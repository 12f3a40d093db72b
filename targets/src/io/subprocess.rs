//! Child processes such as client programs and probe commands. They never outlive the harness, with or
//! without a sandbox.

use std::io;
use std::process::ExitStatus;
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::{Signal, killpg};
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use nix::unistd::{Pid, getpid, getppid};
use tokio::process::{Child, Command};
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// A child process. Dropping it kills its whole process group.
pub struct Subprocess {
    /// The process handle. Wait for it only through [`Subprocess::wait`].
    pub child: Child,
}

impl Subprocess {
    pub fn start(command: &mut Command) -> io::Result<Self> {
        let parent = getpid();
        // A separate process group lets `kill` reach the program's descendants.
        command.process_group(0).kill_on_drop(true);
        let die_with_parent = move || {
            // The signal fires when the forking thread exits. That is a runtime thread, which lives as
            // long as the run.
            set_pdeathsig(Signal::SIGKILL)?;
            // No signal arrives if the parent died before `set_pdeathsig`.
            if getppid() == parent { Ok(()) } else { Err(Errno::ESRCH.into()) }
        };
        // SAFETY: between fork and exec, the closure makes two system calls and does not allocate.
        unsafe { command.pre_exec(die_with_parent) };
        Ok(Subprocess { child: command.spawn()? })
    }

    pub fn has_ended(&self) -> bool {
        // Do not reap the process: its PID is also the group ID and must not be reused yet.
        let flags = WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT | WaitPidFlag::WNOHANG;
        self.pid().is_none_or(|pid| !matches!(waitid(Id::Pid(pid), flags), Ok(WaitStatus::StillAlive)))
    }

    /// Waits for the process to exit, then kills the rest of its group.
    pub async fn wait(&mut self) -> io::Result<ExitStatus> {
        while !self.has_ended() {
            sleep(POLL_INTERVAL).await;
        }
        self.kill();
        self.child.wait().await
    }

    fn kill(&self) {
        if let Some(pid) = self.pid() {
            // The group may already be empty.
            let _ = killpg(pid, Signal::SIGKILL);
        }
    }

    /// Returns the PID, or `None` once the process is reaped.
    fn pid(&self) -> Option<Pid> {
        self.child.id().and_then(|pid| i32::try_from(pid).ok()).map(Pid::from_raw)
    }
}

impl Drop for Subprocess {
    fn drop(&mut self) {
        self.kill();
    }
}
