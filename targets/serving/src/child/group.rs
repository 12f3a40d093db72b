//! A child and its descendants. They never outlive the harness, with or without a sandbox.

use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::Duration;

use nix::errno::Errno;
use nix::sys::prctl::set_pdeathsig;
use nix::sys::signal::{Signal, killpg};
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid};
use nix::unistd::{Pid, getpid, getppid};

const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// Kills its process group when its input closes. The parent-death signal reaches only the group's leader.
const GUARD: &str = "read -r line; kill -s KILL 0";

/// Returns the program of a command. A relative path starts at `dir`, and a bare name is looked up in `PATH`.
pub fn executable(words: &[String], dir: &Path) -> PathBuf {
    let word = words.first().map_or("", String::as_str);
    if word.contains('/') { dir.join(word).components().collect() } else { word.into() }
}

/// Prepares to run a program and its arguments in `dir`.
pub fn command_in(words: &[String], dir: &Path) -> Command {
    let mut command = Command::new(executable(words, dir));
    command.args(words.iter().skip(1)).current_dir(dir);
    command
}

/// Makes the kernel send `signal` to the child when the thread that starts it ends.
pub fn signal_at_parent_death(command: &mut Command, signal: Signal) {
    let parent = getpid();
    let request = move || {
        set_pdeathsig(signal)?;
        // No signal arrives if the parent died before `set_pdeathsig`.
        if getppid() == parent { Ok(()) } else { Err(Errno::ESRCH.into()) }
    };
    // SAFETY: between fork and exec, the closure makes two system calls and does not allocate.
    unsafe { command.pre_exec(request) };
}

/// A child that leads a process group. Dropping it kills the group, and so does the end of the thread that started it.
pub struct ProcessGroup {
    pub(super) leader: Child,
    guard: Option<Child>,
    /// Set when the leader is reaped. Another process may have its ID from then on.
    status: Option<ExitStatus>,
}

impl ProcessGroup {
    pub(super) fn start(command: &mut Command) -> io::Result<Self> {
        signal_at_parent_death(command, Signal::SIGKILL);
        // The group includes the program that `go run` or a script has started.
        let leader = command.process_group(0).spawn()?;
        Ok(ProcessGroup { leader, guard: None, status: None })
    }

    /// Makes the descendants end even if the harness is killed outside a sandbox.
    pub(super) fn guard(&mut self) {
        let mut guard = Command::new("/bin/sh");
        guard.args(["-c", GUARD, "stormglass-program-guard"]).process_group(self.pid().as_raw());
        guard.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        // An image may have no shell.
        self.guard = guard.spawn().ok();
    }

    /// Returns the ID of the child and its group.
    pub fn id(&self) -> u32 {
        self.leader.id()
    }

    fn pid(&self) -> Pid {
        Pid::from_raw(self.id().cast_signed())
    }

    /// Returns whether the child has ended. It is not reaped, so the ID of its group stays valid.
    pub fn has_ended(&self) -> bool {
        let flags = WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT | WaitPidFlag::WNOHANG;
        self.status.is_some() || !matches!(waitid(Id::Pid(self.pid()), flags), Ok(WaitStatus::StillAlive))
    }

    /// Waits for the child to end, then kills the rest of its group.
    pub async fn wait(&mut self) -> io::Result<ExitStatus> {
        while !self.has_ended() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        self.end()
    }

    /// Kills the group, and blocks until the child has ended.
    pub(super) fn end(&mut self) -> io::Result<ExitStatus> {
        self.kill();
        let status = self.leader.wait()?;
        self.status = Some(status);
        if let Some(mut guard) = self.guard.take() {
            guard.wait()?;
        }
        Ok(status)
    }

    fn kill(&mut self) {
        if self.status.is_none() {
            _ = killpg(self.pid(), Signal::SIGKILL);
            // The child may have joined another group.
            _ = self.leader.kill();
        }
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        self.kill();
        if self.status.is_none() && matches!(self.leader.try_wait(), Ok(None)) {
            // A large process takes long to end, and must not delay the tasks of a runtime.
            let pid = self.pid();
            _ = std::thread::Builder::new().spawn(move || nix::sys::wait::waitpid(pid, None));
        }
    }
}
