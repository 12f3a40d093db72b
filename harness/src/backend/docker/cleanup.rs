//! A process that outlives the controller by a moment, to remove what is on the engine.
//!
//! A container is no child of ours: the kernel does not take it down with us, as it does a sandbox.
//! So the controller forks this process before it has threads, and holds one end of a pipe. When
//! that closes, however the controller ended, the caretaker removes everything that carries the label
//! of the run. It does so after runs that end well, too: there is one way down, and each run takes it.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::time::Duration;

use nix::fcntl::OFlag;
use nix::sys::signal::{SigHandler, Signal, signal};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid, dup2_stdin, dup2_stdout, fork, pipe2, setsid};

use super::engine::DockerError;
use super::leftovers;
use super::owner::Owner;
use crate::say;

/// A controller that was killed may have asked for something that the engine makes only now: after
/// everything is gone we look this often again.
const RECHECKS: u32 = 3;
/// Before each of them.
const PAUSE: Duration = Duration::from_millis(500);

/// What the controller says through the pipe: there is something of the run on the engine.
const BEGUN: u8 = b'+';
/// The engine has answered everything.
const SETTLED: u8 = b'.';

/// The controller's end of it. When it is dropped, the run's containers and networks are removed
/// before the drop returns.
pub struct CleanupProcess {
    owner: Owner,
    /// Closes when the controller ends. `None` once it is closed.
    pipe: Option<File>,
    process: Pid,
}

impl CleanupProcess {
    /// Starts the caretaker of a new run.
    ///
    /// Must be called before the program has a second thread: it forks, and the child goes on with
    /// everything that a program may do.
    ///
    /// # Errors
    /// When there are threads already, or no process can be had.
    pub fn start() -> Result<Self, DockerError> {
        let local_error =
            |source| DockerError::Here { doing: "start the caretaker of the containers".to_owned(), source };
        let threads = std::fs::read_dir("/proc/self/task").map_or(1, Iterator::count);
        if threads > 1 {
            return Err(local_error(io::Error::other(format!(
                "{threads} threads run; call it first in main"
            ))));
        }
        // A parent that ignores the end of children hands that on, and we could not wait for ours.
        // SAFETY: the default action is no handler that could do harm.
        unsafe { signal(Signal::SIGCHLD, SigHandler::SigDfl) }.map_err(|error| local_error(error.into()))?;
        let owner = Owner::new().map_err(local_error)?;
        let (watch, pipe) = pipe2(OFlag::O_CLOEXEC).map_err(|error| local_error(error.into()))?;
        // What is buffered now would be written once per process.
        let _ = io::stdout().flush();
        // SAFETY: the process has one thread, so the child may do whatever the parent may.
        match unsafe { fork() }.map_err(|error| local_error(error.into()))? {
            ForkResult::Parent { child } => {
                Ok(CleanupProcess { owner, pipe: Some(pipe.into()), process: child })
            }
            ForkResult::Child => {
                drop(pipe);
                let code = wait_and_clean_up(watch, &owner);
                // SAFETY: _exit takes any number and does not return. The controller's exit handlers are
                // not ours to run.
                unsafe { libc::_exit(code) }
            }
        }
    }

    /// The run, as everything of it is labelled.
    pub(super) fn owner(&self) -> &Owner {
        &self.owner
    }

    /// Says that from now on there is something to remove.
    pub(super) fn begin(&mut self) {
        self.send(BEGUN);
    }

    /// Says that no request to the engine is under way any more, so that one look is enough.
    pub(super) fn settle(&mut self) {
        self.send(SETTLED);
    }

    fn send(&mut self, byte: u8) {
        if let Some(pipe) = &mut self.pipe {
            // A caretaker that is gone cannot hear it; then `drop` finds out.
            let _ = pipe.write_all(&[byte]);
        }
    }

    /// Has everything removed, and waits for that. Returns what a person must know if it went wrong.
    pub(super) fn finish(mut self) -> Option<String> {
        self.await_end()
    }

    fn await_end(&mut self) -> Option<String> {
        self.pipe.take()?;
        let ended = waitpid(self.process, None);
        (!matches!(ended, Ok(WaitStatus::Exited(_, 0)))).then(|| {
            let run = &self.owner.run;
            format!(
                "containers may be left on the Docker engine; `stormglass clean --run {run}` removes them"
            )
        })
    }
}

impl Drop for CleanupProcess {
    fn drop(&mut self) {
        if let Some(failure) = self.await_end() {
            tracing::warn!("{failure}");
        }
    }
}

/// Waits for the controller's end and cleans up. Returns the exit code.
fn wait_and_clean_up(watch: OwnedFd, owner: &Owner) -> i32 {
    detach();
    let mut received = Vec::new();
    // Ends when the last copy of the other end is closed, and there is but one.
    let _ = File::from(watch).read_to_end(&mut received);
    let rechecks = match received.last() {
        None => return 0,
        Some(&SETTLED) => 0,
        Some(_) => RECHECKS,
    };
    match clean_up(&owner.run, rechecks) {
        Ok(()) => 0,
        Err(error) => {
            say::err(format_args!(
                "error: {error}\n`stormglass clean --run {}` removes what is left of the run",
                owner.run
            ));
            1
        }
    }
}

/// Out of reach of what ends the controller: the terminal's Ctrl-C, a hang-up, a polite kill of
/// everybody. The caretaker ends by itself, soon after the controller.
fn detach() {
    // Another name than the program's, so that whoever kills that by name leaves this one alive.
    let _ = nix::sys::prctl::set_name(c"storm-caretaker");
    let _ = setsid();
    for ignored in [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP] {
        // SAFETY: ignoring is no handler that could do harm.
        let _ = unsafe { signal(ignored, SigHandler::SigIgn) };
    }
    // Whoever reads the controller's output must not wait for us; errors are still told.
    if let Ok(null) = File::options().read(true).write(true).open("/dev/null") {
        let _ = dup2_stdin(&null);
        let _ = dup2_stdout(&null);
    }
}

fn clean_up(run: &str, rechecks: u32) -> Result<(), DockerError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|source| DockerError::Here { doing: "start the runtime".to_owned(), source })?;
    runtime.block_on(async {
        leftovers::remove(run).await?;
        for _ in 0..rechecks {
            tokio::time::sleep(PAUSE).await;
            leftovers::remove(run).await?;
        }
        Ok(())
    })
}
