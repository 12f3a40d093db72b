//! A server process of a local node: started, watched, killed, paused, and looked at.
//!
//! States are read back from `/proc`, never assumed: a signal that was sent is not yet a process
//! that stopped.

use std::collections::BTreeSet;
use std::fs::OpenOptions;
use std::io::{Read, Seek, SeekFrom};
use std::os::fd::RawFd;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use targets::{ProcessSpec, Program, StopSignal};
use thiserror::Error;
use tokio::process::Command;
use tokio::sync::watch;
use tokio::time::Instant;

use super::census::Identity;
use super::process_tree::{self, Threads};
use crate::clock::{Clock, ClockError, ClockFault};

#[doc(hidden)]
pub use crate::compat::faults::process::*;

/// How long a signal may take to show its effect.
const SIGNAL_LIMIT: Duration = Duration::from_secs(5);
/// How long a thread that waits in the kernel may take to stop, before it counts as stopped: it will do
/// so before it comes back to its program.
const KERNEL_LIMIT: Duration = Duration::from_millis(100);
/// How long a server that is to be killed may take to stand still first.
const FREEZE_LIMIT: Duration = Duration::from_millis(100);
/// How often `/proc` is looked at meanwhile.
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// How much of a log is quoted.
const TAIL_BYTES: u64 = 4096;
const TAIL_LINES: usize = 12;
/// How much of a log is read at once by whoever waits for a text in it.
const READ_BYTES: u64 = 1 << 20;

/// Why a process could not be handled.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ProcessError {
    /// It cannot be started.
    #[error("cannot start `{program}`: {source}")]
    Spawn {
        /// What was to be run.
        program: String,
        /// The operating system's word.
        source: std::io::Error,
    },
    /// Its log cannot be opened.
    #[error("cannot open the log {path}: {source}")]
    Log {
        /// The file.
        path: PathBuf,
        /// The operating system's word.
        source: std::io::Error,
    },
    /// Its clock cannot be made to go wrong.
    #[error("cannot start `{program}` with a wrong clock: {source}")]
    Clock {
        /// What was to be run.
        program: String,
        /// What went wrong.
        source: ClockError,
    },
    /// A signal cannot be sent.
    #[error("cannot send {signal} to process {pid}: {source}")]
    Signal {
        /// Which.
        signal: Signal,
        /// To whom.
        pid: i32,
        /// The operating system's word.
        source: nix::Error,
    },
    /// A signal was sent and nothing came of it.
    #[error("process {pid} was sent {signal} and {seconds} s later was still {state}")]
    NoEffect {
        /// Which.
        signal: Signal,
        /// To whom.
        pid: i32,
        /// How long we looked, s.
        seconds: u64,
        /// What `/proc` says.
        state: String,
    },
}

/// A running (or ended) server process.
pub struct ServerProcess {
    handle: ProcessHandle,
    /// How it is asked to end.
    stop: Signal,
    expected: Arc<AtomicBool>,
}

/// What it takes to signal a server process and to look at it.
#[derive(Clone)]
pub(super) struct ProcessHandle {
    pid: Pid,
    ended: watch::Receiver<Option<ExitStatus>>,
}

/// How a process ended without our doing.
#[derive(Clone, Debug)]
pub struct UnexpectedExit {
    /// Its pid.
    pub pid: i32,
    /// In words: `exit code 101`, `killed by SIGSEGV`.
    pub status: String,
}

impl ServerProcess {
    /// Starts `spec` in the network namespace `netns` (or in ours), its output appended to `log`, and with
    /// its clock wrong from the first instruction on if `clock` says so. `on_crash` is called if it ends
    /// without having been killed by us.
    ///
    /// # Errors
    /// When the log or the program cannot be had.
    pub fn spawn(
        spec: &ProcessSpec,
        netns: Option<RawFd>,
        dir: &Path,
        log: &Path,
        clock: Option<ClockFault>,
        on_crash: impl FnOnce(UnexpectedExit) + Send + 'static,
    ) -> Result<(Self, Option<Clock>), ProcessError> {
        let open_log = || {
            OpenOptions::new()
                .create(true)
                .append(true)
                .open(log)
                .map_err(|source| ProcessError::Log { path: log.to_owned(), source })
        };
        let program: &Path = match &spec.program {
            // The very file that runs now, even if it has been replaced on disk since.
            Program::Own => Path::new("/proc/self/exe"),
            Program::Path(path) | Program::Brought(path) => path,
        };
        let mut command = Command::new(program);
        command
            .args(&spec.args)
            .envs(spec.env.iter().map(|(name, value)| (name, value)))
            .current_dir(dir)
            .stdin(Stdio::null())
            .stdout(open_log()?)
            .stderr(open_log()?)
            // A group of its own: signals reach its children too, and Ctrl-C does not reach it.
            .process_group(0)
            .kill_on_drop(true);
        if spec.program == Program::Own {
            command.arg0("stormglass");
        }
        if let Some(netns) = netns {
            // SAFETY: between fork and exec only setns(2) is called, which is a bare system call.
            unsafe {
                command.pre_exec(move || crate::net::enter(netns));
            }
        }
        if clock.is_some() {
            Clock::stop_at_exec(command.as_std_mut());
        }
        let mut child = command
            .spawn()
            .map_err(|source| ProcessError::Spawn { program: program.display().to_string(), source })?;
        let pid = Pid::from_raw(child.id().and_then(|id| i32::try_from(id).ok()).unwrap_or(0));
        // On this very thread, which is the one that it waits for. A child that is dropped is killed.
        let clock = clock.map(|fault| {
            let clock = Clock::attach_at_exec(pid.as_raw())?;
            clock.go_wrong(fault)?;
            Ok(clock)
        });
        let clock = clock
            .transpose()
            .map_err(|source| ProcessError::Clock { program: program.display().to_string(), source })?;
        let (ended_tx, ended) = watch::channel(None);
        let expected = Arc::new(AtomicBool::new(false));
        tokio::spawn({
            let expected = Arc::clone(&expected);
            async move {
                let status = child.wait().await.unwrap_or_else(|_| ExitStatus::from_raw(0));
                // Nobody else would end children that are left, and they may hold its port. It may have none.
                let _ = killpg(pid, Signal::SIGKILL);
                // A server that died by itself just before our signal still counts as a crash.
                let requested = expected.load(SeqCst) && is_requested_exit(status);
                if !requested {
                    on_crash(UnexpectedExit { pid: pid.as_raw(), status: describe(status) });
                }
                let _ = ended_tx.send(Some(status));
            }
        });
        let stop = match spec.stop {
            StopSignal::Terminate => Signal::SIGTERM,
            StopSignal::Interrupt => Signal::SIGINT,
            StopSignal::Quit => Signal::SIGQUIT,
        };
        Ok((ServerProcess { handle: ProcessHandle { pid, ended }, stop, expected }, clock))
    }

    /// Its pid in the sandbox.
    pub fn pid(&self) -> i32 {
        self.handle.pid.as_raw()
    }

    /// Whether it has not ended.
    pub fn is_running(&self) -> bool {
        self.handle.is_running()
    }

    /// How it ended, in words, if it did.
    pub fn end(&self) -> Option<String> {
        self.handle.end()
    }

    /// Whether we have asked it to end.
    pub fn ended_by_us(&self) -> bool {
        self.expected.load(SeqCst)
    }

    /// For whoever signals the process beside us.
    pub(super) fn handle(&self) -> ProcessHandle {
        self.handle.clone()
    }

    /// Asks it to end, and waits until it has, at most until `grace_period` ends. Returns how it ended, if it
    /// did.
    ///
    /// # Errors
    /// When it cannot be told.
    pub async fn terminate(
        &mut self,
        grace_period: impl Future<Output = ()>,
    ) -> Result<Option<String>, ProcessError> {
        self.expected.store(true, SeqCst);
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

    /// SIGKILL to all of its processes, and waits until they are gone. Returns how the first one ended.
    ///
    /// # Errors
    /// When one will not die.
    pub async fn kill(&mut self) -> Result<String, ProcessError> {
        self.expected.store(true, SeqCst);
        // They stand still first: who is forked at this moment would be missed, and when its parent is dead
        // nobody can tell whose it was.
        let (processes, _) =
            self.handle.signal_until(Signal::SIGSTOP, FREEZE_LIMIT, Threads::are_halted).await;
        // The group as well, should it not stand still. It may be gone by now.
        let _ = self.handle.signal(Signal::SIGKILL);
        self.handle.kill_remaining(&processes).await?;
        let reaped = tokio::time::timeout(SIGNAL_LIMIT, self.handle.reaped()).await;
        reaped.map(describe).map_err(|_| self.handle.no_effect(Signal::SIGKILL))
    }

    /// SIGSTOP to all of its processes, and waits until no thread of them runs.
    ///
    /// # Errors
    /// When a thread goes on, or the process is gone. Then nothing stays stopped.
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

    /// Whether none of its threads runs now; `was_signalled` says that all were told to stop, so that those in the
    /// kernel will.
    pub fn is_stopped(&self, was_signalled: bool) -> bool {
        let is_still = |threads: Threads| threads.are_stopped() || was_signalled && threads.are_halted();
        // Only then is it worth a search for the others.
        is_still(Threads::of([self.pid()])) && is_still(self.handle.threads())
    }

    /// All of its processes, the first one at the beginning.
    pub(super) fn processes(&self) -> Vec<Identity> {
        self.handle.processes()
    }

    /// SIGCONT to all of its processes, and waits until no thread is stopped.
    ///
    /// # Errors
    /// When a thread stays stopped, or the process is gone.
    pub async fn resume(&self) -> Result<Threads, ProcessError> {
        let is_resumed = |threads: &Threads| threads.all > 0 && threads.stopped == 0;
        let (_, threads) = self.handle.signal_until(Signal::SIGCONT, SIGNAL_LIMIT, is_resumed).await;
        threads.ok_or_else(|| self.handle.no_effect(Signal::SIGCONT))
    }
}

impl ProcessHandle {
    /// The first process.
    pub(super) fn pid(&self) -> i32 {
        self.pid.as_raw()
    }

    /// Whether the process has not ended.
    pub(super) fn is_running(&self) -> bool {
        self.ended.borrow().is_none()
    }

    /// All processes of the server; none if the first one has ended.
    pub(super) fn processes(&self) -> Vec<Identity> {
        // Its number may belong to somebody else by then.
        if self.is_running() { process_tree::find(self.pid.as_raw()) } else { Vec::new() }
    }

    /// What the threads of the server do now.
    pub(super) fn threads(&self) -> Threads {
        Threads::of(self.processes().iter().map(|member| member.pid))
    }

    fn end(&self) -> Option<String> {
        self.ended.borrow().map(describe)
    }

    /// Waits until the process has ended.
    async fn reaped(&mut self) -> ExitStatus {
        match self.ended.wait_for(Option::is_some).await.map(|status| *status) {
            Ok(Some(status)) => status,
            // Whoever waits for it has gone without a word: the runtime ends.
            _ => std::future::pending().await,
        }
    }

    /// Sends a signal to the process and its group.
    pub(super) fn signal(&self, signal: Signal) -> Result<(), ProcessError> {
        let pid = self.pid.as_raw();
        if !self.is_running() {
            // Its number may belong to somebody else by now.
            return Err(ProcessError::Signal { signal, pid, source: nix::Error::ESRCH });
        }
        killpg(self.pid, signal).map_err(|source| ProcessError::Signal { signal, pid, source })
    }

    /// Sends a signal to all processes of the server, and to those that are forked meanwhile, until
    /// `reached` holds. Returns whom it was sent to, and what their threads do if it does hold.
    async fn signal_until(
        &self,
        signal: Signal,
        limit: Duration,
        reached: impl Fn(&Threads) -> bool,
    ) -> (BTreeSet<Identity>, Option<Threads>) {
        let mut signalled = BTreeSet::new();
        let deadline = Instant::now() + limit;
        // All at once, as far as that goes. Whoever is gone is noticed below.
        let _ = self.signal(signal);
        let mut settled = false;
        while self.is_running() && Instant::now() < deadline {
            let processes = self.processes();
            let new: Vec<&Identity> =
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
                // One that was forked just before its parent stopped is seen the second time.
                settled = true;
            }
        }
        (signalled, None)
    }

    /// Kills what is left of a server's processes, and waits until they are gone.
    async fn kill_remaining(
        &self,
        processes: impl IntoIterator<Item = &Identity>,
    ) -> Result<(), ProcessError> {
        let mut left: Vec<&Identity> = processes.into_iter().filter(|member| member.lives()).collect();
        left.iter().for_each(|member| member.signal(Signal::SIGKILL));
        let deadline = Instant::now() + SIGNAL_LIMIT;
        loop {
            left.retain(|member| member.lives());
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

fn describe_states(processes: &[Identity]) -> String {
    let states: String = processes.iter().flat_map(|member| process_tree::states(member.pid)).collect();
    if states.is_empty() {
        return "in a state that cannot be read from /proc (too many open files? see `ulimit -n`)".to_owned();
    }
    format!("in the thread states `{states}`")
}

/// Whether a process that we have asked to end ends like this: by a signal of ours, or by itself and in
/// good order.
fn is_requested_exit(status: ExitStatus) -> bool {
    let by =
        |signal: Signal| status.signal() == Some(signal as i32) || status.code() == Some(128 + signal as i32);
    let requested = [Signal::SIGKILL, Signal::SIGTERM, Signal::SIGINT, Signal::SIGQUIT];
    requested.into_iter().any(by) || status.success()
}

/// How an end by a signal is told.
pub(crate) fn describe_signal(signal: Signal) -> String {
    format!("killed by {signal}")
}

fn describe(status: ExitStatus) -> String {
    match (status.code(), status.signal()) {
        (Some(code), _) => format!("exit code {code}"),
        (None, Some(number)) => match Signal::try_from(number) {
            Ok(signal) => describe_signal(signal),
            Err(_) => format!("killed by signal {number}"),
        },
        (None, None) => status.to_string(),
    }
}

/// What was appended to a log since `from`, at most so much at a time, and where to go on.
pub(super) fn read_log(log: &Path, from: Option<u64>) -> std::io::Result<(String, u64)> {
    let mut file = std::fs::File::open(log)?;
    let Some(from) = from else { return Ok((String::new(), file.metadata()?.len())) };
    file.seek(SeekFrom::Start(from))?;
    let mut new = Vec::new();
    file.take(READ_BYTES).read_to_end(&mut new)?;
    Ok((String::from_utf8_lossy(&new).into_owned(), from + new.len() as u64))
}

/// The last lines of a log, for a person to read; empty if there is none.
pub fn log_tail(log: &Path) -> String {
    let read = || -> std::io::Result<Vec<u8>> {
        let mut file = std::fs::File::open(log)?;
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES)))?;
        let mut tail = Vec::new();
        file.take(TAIL_BYTES).read_to_end(&mut tail)?;
        Ok(tail)
    };
    let tail = read().unwrap_or_default();
    let text = String::from_utf8_lossy(&tail);
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(TAIL_LINES)..].join("\n")
}
