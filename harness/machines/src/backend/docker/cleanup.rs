//! A process that briefly outlives the controller to remove the run's containers, networks and volumes, and to start
//! the containers of others that the run has stopped.
//!
//! Containers are not children of the controller, so the kernel does not kill them with it as it does a
//! sandbox. The controller therefore forks this process before it starts any thread, and holds one end
//! of a pipe. When the pipe closes for any reason, the process removes everything that has the run's
//! label. Successful runs use the same path, so every run exercises it.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsRawFd, OwnedFd};
use std::time::Duration;

use nix::fcntl::OFlag;
use nix::sys::signal::{SigHandler, Signal, killpg, signal};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid, dup2_stdin, dup2_stdout, fork, pipe2, setsid};
use serde::{Deserialize, Serialize};

use super::engine::DockerError;
use super::leftovers;
use super::owner::Owner;
use crate::output;

/// The number of extra cleanup passes. The engine may still be creating something that a killed
/// controller requested.
const RECHECKS: u32 = 3;
/// The pause before each extra pass.
const PAUSE: Duration = Duration::from_millis(500);

/// A message from the controller. Each is a line of JSON.
#[derive(Serialize, Deserialize)]
pub(in crate::backend) enum Note {
    /// The run may now have resources on the engine.
    Begun,
    /// No request to the engine is in flight.
    Settled,
    /// This process group creates resources on behalf of the run. `None` means that it has ended.
    Creator(Option<i32>),
    /// The run is about to stop this container of another user.
    Stopping(String),
    /// The run is about to kill the main process of such a container, which the engine may restart.
    Crashing(String),
    /// That container runs again.
    Started(String),
}

/// The controller's handle to the cleanup process. Dropping it blocks until the run's containers and
/// networks are removed.
pub struct CleanupProcess {
    owner: Owner,
    /// Closing this pipe starts the cleanup. It is `None` afterwards.
    pipe: Option<File>,
    process: Pid,
}

impl CleanupProcess {
    /// Starts the cleanup process for a new run.
    ///
    /// This must be called while the program has only one thread, because the forked child runs
    /// arbitrary code.
    ///
    /// # Errors
    /// Fails if other threads are running or the process cannot be created.
    pub fn start() -> Result<Self, DockerError> {
        let local_error =
            |source| DockerError::Here { doing: "start the container cleanup process".to_owned(), source };
        let threads = std::fs::read_dir("/proc/self/task").map_or(1, Iterator::count);
        if threads > 1 {
            return Err(local_error(io::Error::other(format!(
                "{threads} threads are running; call this before spawning any"
            ))));
        }
        // An ignored SIGCHLD is inherited from the parent and would make `waitpid` fail.
        //
        // SAFETY: the default action installs no handler.
        unsafe { signal(Signal::SIGCHLD, SigHandler::SigDfl) }.map_err(|error| local_error(error.into()))?;
        let owner = Owner::new().map_err(local_error)?;
        let (watch, pipe) = pipe2(OFlag::O_CLOEXEC).map_err(|error| local_error(error.into()))?;
        // The child must inherit the choice, since the user can change the context during the run.
        let _ = super::engine_address();
        // Otherwise both processes would write the buffered output.
        let _ = io::stdout().flush();
        // SAFETY: the process has one thread, so the child may do whatever the parent may.
        match unsafe { fork() }.map_err(|error| local_error(error.into()))? {
            ForkResult::Parent { child } => {
                Ok(CleanupProcess { owner, pipe: Some(pipe.into()), process: child })
            }
            ForkResult::Child => {
                drop(pipe);
                let code = wait_and_clean_up(watch, &owner);
                // SAFETY: _exit accepts any code and does not return. It skips the controller's exit
                // handlers, which must not run here.
                unsafe { libc::_exit(code) }
            }
        }
    }

    /// Returns the identity that labels the run's resources.
    pub(in crate::backend) fn owner(&self) -> &Owner {
        &self.owner
    }

    /// Signals that there may be resources to remove from now on.
    pub(in crate::backend) fn begin(&mut self) {
        self.send(&Note::Begun);
    }

    /// Signals that no request to the engine is in flight, so one cleanup pass is enough.
    pub(in crate::backend) fn settle(&mut self) {
        self.send(&Note::Settled);
    }

    pub(in crate::backend) fn send(&self, note: &Note) {
        if let Some(mut pipe) = self.pipe.as_ref() {
            // If the cleanup process has died, `drop` reports it.
            let _ = pipe.write_all(format!("{}\n", serde_json::json!(note)).as_bytes());
        }
    }

    /// Closes the pipe in a forked child, which must not delay the cleanup. The child must never drop this value.
    #[doc(hidden)]
    pub fn close_in_child(&self) {
        if let Some(pipe) = &self.pipe {
            let _ = nix::unistd::close(pipe.as_raw_fd());
        }
    }

    /// Starts the cleanup and waits for it. Returns a message for the user if it failed.
    pub(in crate::backend) fn finish(mut self) -> Option<String> {
        self.await_end()
    }

    pub(in crate::backend) fn await_end(&mut self) -> Option<String> {
        self.pipe.take()?;
        let ended = waitpid(self.process, None);
        (!matches!(ended, Ok(WaitStatus::Exited(_, 0)))).then(|| {
            let run = &self.owner.run;
            format!(
                "containers may remain on the Docker engine; remove them with `stormglass clean --run \
                 {run}`"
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

/// The main function of the cleanup process. Returns its exit code.
fn wait_and_clean_up(watch: OwnedFd, owner: &Owner) -> i32 {
    detach();
    let mut received = Vec::new();
    // This returns when the controller closes the only write end of the pipe.
    let _ = File::from(watch).read_to_end(&mut received);
    let mut rechecks = None;
    let mut creator = None;
    let mut stopped = BTreeSet::new();
    let mut crashed = BTreeSet::new();
    for note in serde_json::Deserializer::from_slice(&received).into_iter().map_while(Result::ok) {
        match note {
            Note::Begun => rechecks = Some(RECHECKS),
            Note::Settled => rechecks = Some(0),
            Note::Creator(group) => creator = group,
            Note::Stopping(container) => _ = stopped.insert(container),
            Note::Crashing(container) => _ = crashed.insert(container),
            Note::Started(container) => {
                stopped.remove(&container);
                crashed.remove(&container);
            }
        }
    }
    if let Some(group) = creator {
        let _ = killpg(Pid::from_raw(group), Signal::SIGKILL);
    }
    let Some(rechecks) = rechecks else { return 0 };
    match clean_up(&owner.run, &stopped, &crashed, rechecks) {
        Ok(()) => 0,
        Err(error) => {
            output::err(format_args!(
                "error: {error}\nremove the run's remaining resources with `stormglass clean --run {}`",
                owner.run
            ));
            1
        }
    }
}

/// Shields the process from Ctrl-C, SIGHUP and SIGTERM. It exits on its own soon after the controller.
pub fn detach() {
    // With a different name, this process survives a kill of `stormglass` by name.
    let _ = nix::sys::prctl::set_name(c"storm-caretaker");
    let _ = setsid();
    for ignored in [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP] {
        // SAFETY: ignoring a signal installs no handler.
        let _ = unsafe { signal(ignored, SigHandler::SigIgn) };
    }
    // Readers of the controller's output must not wait for this process. Standard error stays open.
    if let Ok(null) = File::options().read(true).write(true).open("/dev/null") {
        let _ = dup2_stdin(&null);
        let _ = dup2_stdout(&null);
    }
}

fn clean_up(
    run: &str,
    stopped: &BTreeSet<String>,
    crashed: &BTreeSet<String>,
    rechecks: u32,
) -> Result<(), DockerError> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|source| DockerError::Here { doing: "start the runtime".to_owned(), source })?;
    runtime.block_on(async {
        // A failure of one step must not prevent the others.
        let (started, removed) = tokio::join!(leftovers::start_again(stopped), leftovers::remove(run));
        let mut result = started.and(removed).and(leftovers::start_crashed(crashed).await);
        for _ in 0..rechecks {
            tokio::time::sleep(PAUSE).await;
            if result.is_ok() {
                result = leftovers::remove(run).await;
            }
            result = result.and(leftovers::start_crashed(crashed).await);
        }
        result
    })
}
