//! Programs of the user's that run beside us: clients, and those that answer questions. None outlives us,
//! on whatever machine and in whatever sandbox we are.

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

/// How often a program is looked at while we wait for its end.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// A program that was started. Killed with everything that it started when dropped.
pub struct Subprocess {
    /// The program itself. Not to be waited for but with [`Subprocess::wait`].
    pub child: Child,
}

impl Subprocess {
    /// Starts it.
    ///
    /// # Errors
    /// When that cannot be done.
    pub fn start(command: &mut Command) -> io::Result<Self> {
        let parent = getpid();
        // A group of its own, so that what it starts can be ended with it.
        command.process_group(0).kill_on_drop(true);
        let die_with_parent = move || {
            // It comes when the thread that forks ends. Ours are those of the runtimes, which end with
            // the run.
            set_pdeathsig(Signal::SIGKILL)?;
            // Whoever died before that sends no signal any more.
            if getppid() == parent { Ok(()) } else { Err(Errno::ESRCH.into()) }
        };
        // SAFETY: between fork and exec it makes two system calls, and allocates nothing.
        unsafe { command.pre_exec(die_with_parent) };
        Ok(Subprocess { child: command.spawn()? })
    }

    /// Whether it has ended.
    pub fn has_ended(&self) -> bool {
        // It is not reaped by that: its number, which is that of its group, must not become another's.
        let flags = WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT | WaitPidFlag::WNOHANG;
        self.pid().is_none_or(|pid| !matches!(waitid(Id::Pid(pid), flags), Ok(WaitStatus::StillAlive)))
    }

    /// Waits until it has ended, and ends whatever it has left behind.
    ///
    /// # Errors
    /// When its status cannot be had.
    pub async fn wait(&mut self) -> io::Result<ExitStatus> {
        while !self.has_ended() {
            sleep(POLL_INTERVAL).await;
        }
        self.kill();
        self.child.wait().await
    }

    fn kill(&self) {
        if let Some(pid) = self.pid() {
            // There may be nobody left.
            let _ = killpg(pid, Signal::SIGKILL);
        }
    }

    /// Its number, until it is reaped.
    fn pid(&self) -> Option<Pid> {
        self.child.id().and_then(|pid| i32::try_from(pid).ok()).map(Pid::from_raw)
    }
}

impl Drop for Subprocess {
    fn drop(&mut self) {
        self.kill();
    }
}
