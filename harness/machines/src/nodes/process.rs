//! Starts, monitors, kills and pauses the server process of a local node.
//!
//! Sending a signal does not prove that it took effect, so every state is read back from `/proc`.

mod log;

use std::collections::BTreeSet;
use std::fs::OpenOptions;
use std::os::fd::{OwnedFd, RawFd};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use clock::{ClockError, ClockFault, ProcessClock};
use disk::Disk;
use disk::internal::SyncObserver;
use model::crash_cause::CrashCause;
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use serde::{Deserialize, Serialize};
use targets::target::Launch;
use targets::{ProcessSpec, Program, StopSignal};
use thiserror::Error;
use tokio::process::Command;
use tokio::sync::watch;
use tokio::time::Instant;

pub use self::log::log_tail;
pub(crate) use self::log::{log_tail_before, read_log};
use super::clocks::Family;
use super::node::exit_of;
use super::proc_scan::ProcessId;
use super::process_tree::{self, Tag, Threads};
use super::user::{Peer, User};
use super::{host_names, log_relay, shared_memory};

/// How long a signal may take to have an effect.
const SIGNAL_LIMIT: Duration = Duration::from_secs(5);
/// After this time, a thread in uninterruptible sleep counts as stopped. It will stop before it returns
/// to user space.
const KERNEL_LIMIT: Duration = Duration::from_millis(100);
/// How long to wait for a server to stop before killing it.
const FREEZE_LIMIT: Duration = Duration::from_millis(100);
/// How long the last output of a process may take to reach the log. A detached child can hold the pipe open.
const RELAY_LIMIT: Duration = Duration::from_secs(1);
/// How often `/proc` is polled during these waits.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// An error in starting or signalling a server process.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ProcessError {
    /// The program could not be started.
    #[error("cannot start `{program}`: {source}")]
    Spawn {
        /// The path of the program.
        program: String,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// The log file could not be opened.
    #[error("cannot open the log {path}: {source}")]
    Log {
        /// The path of the log.
        path: PathBuf,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// The active clock fault could not be applied to the new process.
    #[error("cannot start `{program}` with a clock fault: {source}")]
    Clock {
        /// The path of the program.
        program: String,
        /// The underlying clock error.
        source: ClockError,
    },
    /// A signal could not be sent.
    #[error("cannot send {signal} to process {pid}: {source}")]
    Signal {
        /// The signal to send.
        signal: Signal,
        /// The process to signal.
        pid: i32,
        /// The underlying system error.
        source: nix::Error,
    },
    /// A signal was sent but had no effect in time.
    #[error("process {pid} was sent {signal} and {seconds} s later was still {state}")]
    NoEffect {
        /// The signal that was sent.
        signal: Signal,
        /// The process that was signalled.
        pid: i32,
        /// How long the harness waited.
        seconds: u64,
        /// The last state read from `/proc`.
        state: String,
    },
}

/// A server process, which may have exited.
pub struct ServerProcess {
    handle: ProcessHandle,
    /// The signal that requests a graceful exit.
    stop: Signal,
    expected: Arc<AtomicBool>,
    /// Whether it has received its stop signal.
    asked_to_stop: Arc<AtomicBool>,
}

/// A cloneable handle for signalling and inspecting a server process.
#[derive(Clone)]
pub(super) struct ProcessHandle {
    pid: Pid,
    tag: Tag,
    ended: watch::Receiver<Option<ExitStatus>>,
}

/// A process exit that the harness did not request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Crashed {
    /// The pid that the process had.
    pub pid: i32,
    /// The name of the process, unless it is the node's server.
    pub process: Option<String>,
    /// Why it ended.
    pub cause: CrashCause,
}

impl Crashed {
    /// Returns a text such as `exit code 101` or `killed by SIGSEGV`.
    pub fn status(&self) -> String {
        exit_of(self.process.as_deref().unwrap_or(Launch::SERVER), &self.cause.to_string())
    }
}

/// The surroundings of a new process.
#[derive(Default)]
pub(crate) struct SpawnOptions {
    pub(crate) netns: Option<RawFd>,
    pub(crate) clock: Option<ClockFault>,
    pub(super) host_name: Option<String>,
    /// The name to put in front of each line of output.
    pub(super) log_name: Option<String>,
    pub(super) clears_env: bool,
    pub(super) user: User,
    /// The standard input and output. The log then gets only the standard error.
    pub(super) pipes: Option<[OwnedFd; 2]>,
    /// The simulated disk under its data.
    pub(super) disk: Option<Arc<Disk>>,
    pub(super) dies_with_harness: bool,
}

impl ServerProcess {
    /// Starts `spec`, and appends its output to `log`. A `clock` fault applies from the first instruction.
    /// `on_crash` gets the pid if the process exits without a request from the harness.
    pub(crate) fn spawn_with(
        spec: &ProcessSpec,
        SpawnOptions { netns, clock, host_name, log_name, clears_env, user, pipes, disk, dies_with_harness }: SpawnOptions,
        dir: &Path,
        log: &Path,
        on_crash: impl FnOnce(i32, CrashCause) + Send + 'static,
    ) -> Result<(Self, Option<ProcessClock>), ProcessError> {
        let log_error = |source| ProcessError::Log { path: log.to_owned(), source };
        let file = OpenOptions::new().create(true).append(true).open(log).map_err(log_error)?;
        let (output, copied) = match log_name {
            None => (OwnedFd::from(file), None),
            Some(name) => {
                let (pipe, copied) = log_relay::start(&name, file).map_err(log_error)?;
                (pipe.into(), Some(copied))
            }
        };
        let program: &Path = match &spec.program {
            // This is the running binary, even if the file has been replaced on disk.
            Program::Own => Path::new("/proc/self/exe"),
            Program::Path(path) | Program::Brought(path) => path,
        };
        let mut command = Command::new(program);
        if clears_env {
            command.env_clear();
        }
        command
            .args(&spec.args)
            .envs(spec.env.iter().map(|(name, value)| (name, value)))
            .current_dir(dir)
            .stdin(Stdio::null())
            .stdout(output.try_clone().map_err(log_error)?)
            .stderr(output)
            // In a separate group, signals reach the children too and Ctrl-C does not reach the server.
            .process_group(0)
            .kill_on_drop(true);
        if let Some([input, output]) = pipes {
            command.stdin(input).stdout(output);
        }
        if spec.program == Program::Own {
            command.arg0("stormglass");
        }
        if let Some(netns) = netns {
            // SAFETY: between fork and exec only setns(2) is called, which is a bare system call.
            unsafe {
                command.pre_exec(move || network::enter(netns));
            }
        }
        let tag = Tag::new();
        // SAFETY: between fork and exec only setrlimit(2) is called, which is a bare system call.
        unsafe {
            command.pre_exec(move || {
                tag.apply();
                Ok(())
            });
        }
        if let Some(name) = host_name {
            // SAFETY: between fork and exec only system calls are made, without allocation.
            unsafe {
                command.pre_exec(move || host_names::enter(&name));
            }
        }
        let spawn_error = |source| ProcessError::Spawn { program: program.display().to_string(), source };
        let syncs = disk.map(|disk| SyncObserver::prepare(disk, command.as_std_mut()));
        let syncs = syncs.transpose().map_err(spawn_error)?;
        user.apply(&mut command);
        if dies_with_harness {
            // SAFETY: between fork and exec only prctl(2) is called, which is a bare system call.
            unsafe { command.pre_exec(|| Ok(nix::sys::prctl::set_pdeathsig(Signal::SIGKILL)?)) };
        }
        if clock.is_some() {
            ProcessClock::stop_at_exec(command.as_std_mut());
        }
        let mut child = command.spawn().map_err(|error| user.explain(error)).map_err(spawn_error)?;
        if let Some(syncs) = syncs
            && syncs.start().map_err(spawn_error)?
        {
            clock::internal::trust_own_filter();
        }
        let pid = Pid::from_raw(child.id().and_then(|id| i32::try_from(id).ok()).unwrap_or(0));
        shared_memory::note_start(pid);
        // Attach on this thread, because it is the child's tracer. On error, dropping the child kills
        // it.
        let clock = clock.map(|fault| {
            let _peer = Peer::of(pid.as_raw());
            let clock = ProcessClock::attach_at_exec(pid.as_raw())?;
            clock.inject(fault)?;
            Ok(clock)
        });
        let clock = clock
            .transpose()
            .map_err(|source| ProcessError::Clock { program: program.display().to_string(), source })?;
        let (ended_tx, ended) = watch::channel(None);
        let [expected, asked_to_stop] = [(); 2].map(|()| Arc::new(AtomicBool::new(false)));
        tokio::spawn({
            let (expected, asked_to_stop) = (Arc::clone(&expected), Arc::clone(&asked_to_stop));
            async move {
                let status = child.wait().await.unwrap_or_else(|_| ExitStatus::from_raw(0));
                shared_memory::look();
                // Kill any orphaned children, which could hold the server's port.
                let _ = killpg(pid, Signal::SIGKILL);
                // A server that crashed just before the harness signalled it still counts as a crash.
                let requested = expected.load(SeqCst) && is_requested_exit(status)
                    // Nomad and Consul end an orderly shutdown with this code. Panics have others.
                    || asked_to_stop.load(SeqCst) && status.code() == Some(1);
                if !requested {
                    tag.kill_all();
                    if let Some(copied) = copied {
                        let _ = tokio::time::timeout(RELAY_LIMIT, copied).await;
                    }
                    on_crash(pid.as_raw(), cause(status));
                }
                let _ = ended_tx.send(Some(status));
            }
        });
        let stop = match spec.stop {
            StopSignal::Terminate => Signal::SIGTERM,
            StopSignal::Interrupt => Signal::SIGINT,
            StopSignal::Quit => Signal::SIGQUIT,
        };
        Ok((
            ServerProcess { handle: ProcessHandle { pid, tag, ended }, stop, expected, asked_to_stop },
            clock,
        ))
    }

    /// Returns the pid as seen inside the sandbox.
    pub fn pid(&self) -> i32 {
        self.handle.pid.as_raw()
    }

    /// Returns whether the process is alive, even if paused.
    pub fn is_running(&self) -> bool {
        self.handle.is_running()
    }

    /// Describes the exit status, if the process has exited.
    pub fn end(&self) -> Option<String> {
        self.handle.end()
    }

    /// Returns whether the harness has requested the exit.
    pub fn ended_by_us(&self) -> bool {
        self.expected.load(SeqCst)
    }

    pub(super) fn handle(&self) -> ProcessHandle {
        self.handle.clone()
    }

    /// Asks the process to exit and waits for it. Returns the exit status, or `None` if `grace_period`
    /// completes first.
    ///
    /// # Errors
    /// Fails if the signal cannot be sent or a remaining child cannot be killed.
    pub async fn terminate(
        &mut self,
        grace_period: impl Future<Output = ()>,
    ) -> Result<Option<String>, ProcessError> {
        self.expected.store(true, SeqCst);
        self.asked_to_stop.store(true, SeqCst);
        let processes = self.handle.processes();
        self.handle.signal(self.stop)?;
        tokio::select! {
            status = self.handle.reaped() => {
                self.handle.kill_remaining(&processes).await?;
                Ok(Some(describe(status)))
            }
            () = grace_period => Ok(None),
        }
    }

    /// Kills all processes of the server and waits for them. Returns the exit status of the main
    /// process.
    ///
    /// # Errors
    /// Fails if a process does not exit in time.
    pub async fn kill(&mut self) -> Result<String, ProcessError> {
        self.expected.store(true, SeqCst);
        // Stop the processes first. A child forked during the kill would be missed, and could not be
        // traced once its parent is dead.
        let (processes, _) =
            self.handle.signal_until(Signal::SIGSTOP, FREEZE_LIMIT, Threads::are_halted).await;
        shared_memory::look();
        // Kill the group too, in case it did not stop. It may already be gone.
        let _ = self.handle.signal(Signal::SIGKILL);
        self.handle.kill_remaining(&processes).await?;
        let reaped = tokio::time::timeout(SIGNAL_LIMIT, self.handle.reaped()).await;
        reaped.map(describe).map_err(|_| self.handle.no_effect(Signal::SIGKILL))
    }

    /// Sends SIGSTOP to all processes of the server and waits until no thread runs.
    ///
    /// # Errors
    /// Fails if a thread keeps running or the server has exited. All processes are then resumed.
    pub async fn pause(&self) -> Result<Threads, ProcessError> {
        let began = Instant::now();
        let is_paused = |threads: &Threads| {
            threads.are_halted() && (threads.in_kernel == 0 || began.elapsed() >= KERNEL_LIMIT)
        };
        match self.handle.signal_until(Signal::SIGSTOP, SIGNAL_LIMIT, is_paused).await {
            (_, Some(threads)) => Ok(threads),
            (processes, None) => {
                let error = self.handle.no_effect(Signal::SIGSTOP);
                processes.iter().for_each(|member| member.signal(Signal::SIGCONT));
                Err(error)
            }
        }
    }

    /// Returns whether no thread is running. If `was_signalled` is true, all threads were sent SIGSTOP,
    /// so those in uninterruptible sleep count as stopped.
    pub fn is_stopped(&self, was_signalled: bool) -> bool {
        let is_still = |threads: Threads| threads.are_stopped() || was_signalled && threads.are_halted();
        // Check the main process first, because finding the others is expensive.
        is_still(Threads::of([self.pid()])) && is_still(self.handle.threads())
    }

    /// Returns all processes of the server, starting with the main one.
    pub(super) fn processes(&self) -> Vec<ProcessId> {
        self.handle.processes()
    }

    /// Sends SIGCONT to all processes of the server and waits until no thread is stopped.
    ///
    /// # Errors
    /// Fails if a thread stays stopped or the server has exited.
    pub async fn resume(&self) -> Result<Threads, ProcessError> {
        let is_resumed = |threads: &Threads| threads.all > 0 && threads.stopped == 0;
        let (_, threads) = self.handle.signal_until(Signal::SIGCONT, SIGNAL_LIMIT, is_resumed).await;
        threads.ok_or_else(|| self.handle.no_effect(Signal::SIGCONT))
    }
}

impl Family for ProcessHandle {
    fn pid(&self) -> i32 {
        self.pid.as_raw()
    }

    fn is_running(&self) -> bool {
        self.ended.borrow().is_none()
    }

    fn processes(&self) -> Vec<ProcessId> {
        // After the exit, the pid may have been reused.
        if self.is_running() { self.tag.find(self.pid.as_raw()) } else { Vec::new() }
    }
}

impl ProcessHandle {
    pub(super) fn threads(&self) -> Threads {
        Threads::of(self.processes().iter().map(|member| member.pid))
    }

    fn end(&self) -> Option<String> {
        self.ended.borrow().map(describe)
    }

    /// Waits until the process has exited.
    async fn reaped(&mut self) -> ExitStatus {
        match self.ended.wait_for(Option::is_some).await.map(|status| *status) {
            Ok(Some(status)) => status,
            // The waiting task was dropped, so the runtime is shutting down.
            _ => std::future::pending().await,
        }
    }

    /// Sends a signal to the process and its group.
    pub(super) fn signal(&self, signal: Signal) -> Result<(), ProcessError> {
        let pid = self.pid.as_raw();
        if !self.is_running() {
            // The pid may have been reused.
            return Err(ProcessError::Signal { signal, pid, source: nix::Error::ESRCH });
        }
        killpg(self.pid, signal).map_err(|source| ProcessError::Signal { signal, pid, source })
    }

    /// Signals all processes of the server, including newly forked ones, until `reached` holds. Returns
    /// the signalled processes and, on success, their thread states.
    async fn signal_until(
        &self,
        signal: Signal,
        limit: Duration,
        reached: impl Fn(&Threads) -> bool,
    ) -> (BTreeSet<ProcessId>, Option<Threads>) {
        let mut signalled = BTreeSet::new();
        let deadline = Instant::now() + limit;
        // Signal the whole group at once. The loop below notices if it has exited.
        let _ = self.signal(signal);
        let mut settled = false;
        while self.is_running() && Instant::now() < deadline {
            let processes = self.processes();
            let new: Vec<&ProcessId> =
                processes.iter().filter(|member| !signalled.contains(*member)).collect();
            let is_complete = new.is_empty();
            new.iter().for_each(|member| member.signal(signal));
            signalled.extend(new);
            let threads = Threads::of(processes.iter().map(|member| member.pid));
            if !is_complete || !reached(&threads) {
                settled = false;
                if is_complete {
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
            } else if settled {
                return (signalled, Some(threads));
            } else {
                // Scan once more to find a child that was forked just before its parent stopped.
                settled = true;
            }
        }
        (signalled, None)
    }

    /// Kills the remaining processes of a server and waits until they are gone.
    async fn kill_remaining(
        &self,
        processes: impl IntoIterator<Item = &ProcessId>,
    ) -> Result<(), ProcessError> {
        let mut left: Vec<&ProcessId> = processes.into_iter().filter(|member| member.is_alive()).collect();
        left.iter().for_each(|member| member.signal(Signal::SIGKILL));
        let deadline = Instant::now() + SIGNAL_LIMIT;
        loop {
            left.retain(|member| member.is_alive());
            let Some(one) = left.first() else { return Ok(()) };
            if Instant::now() >= deadline {
                let (seconds, state) = (SIGNAL_LIMIT.as_secs(), describe_states(&[**one]));
                return Err(ProcessError::NoEffect { signal: Signal::SIGKILL, pid: one.pid, seconds, state });
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn no_effect(&self, signal: Signal) -> ProcessError {
        let pid = self.pid.as_raw();
        let state = match self.end() {
            Some(end) => format!("gone ({end})"),
            None => describe_states(&self.processes()),
        };
        ProcessError::NoEffect { signal, pid, seconds: SIGNAL_LIMIT.as_secs(), state }
    }
}

fn describe_states(processes: &[ProcessId]) -> String {
    let states: String = processes.iter().flat_map(|member| process_tree::states(member.pid)).collect();
    if states.is_empty() {
        return "in a state that cannot be read from /proc (too many open files? see `ulimit -n`)".to_owned();
    }
    format!("in the thread states `{states}`")
}

/// Returns whether `status` is consistent with a requested exit: success, or a signal that the harness
/// sends.
fn is_requested_exit(status: ExitStatus) -> bool {
    let by =
        |signal: Signal| status.signal() == Some(signal as i32) || status.code() == Some(128 + signal as i32);
    let requested = [Signal::SIGKILL, Signal::SIGTERM, Signal::SIGINT, Signal::SIGQUIT];
    requested.into_iter().any(by) || status.success()
}

/// Describes an exit caused by `signal`.
pub fn describe_signal(signal: Signal) -> String {
    CrashCause::signal(signal.as_str()).to_string()
}

fn describe(status: ExitStatus) -> String {
    cause(status).to_string()
}

fn cause(status: ExitStatus) -> CrashCause {
    let Some(number) = status.signal() else {
        return CrashCause::Exit { code: status.code().unwrap_or_default() };
    };
    match Signal::try_from(number) {
        Ok(signal) => CrashCause::signal(signal.as_str()),
        Err(_) => CrashCause::signal(&format!("signal {number}")),
    }
}
