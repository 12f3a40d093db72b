//! Pauses and kills the processes of a container through ptrace.
//!
//! Process 1 ignores SIGSTOP and SIGKILL from its own namespace. A tracer can do both, and a pause ends by itself when
//! the tracing thread does.

use std::collections::BTreeSet;
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::ptrace::{self, Options};
use nix::unistd::Pid;
use thiserror::Error;

use super::family::ContainerProcesses;
use crate::nodes::clocks::Family;

/// How long threads may take to stop or to go on. A clock fault traces a new process for a moment.
const LIMIT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// How often a pause checks whether its processes were killed. Their parent cannot reap them until it ends.
const EXIT_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug, Error)]
pub(super) enum TraceError {
    #[error("the container has ended")]
    Gone,
    #[error(
        "cannot trace thread {thread} ({source}); the agent needs SYS_PTRACE, the container's security profiles must allow \
         ptrace, and no debugger may be attached"
    )]
    Denied { thread: i32, source: Errno },
    #[error("after {} s, some threads were still {state}", LIMIT.as_secs())]
    NoEffect { state: &'static str },
    #[error("cannot start the tracer: {0}")]
    Thread(#[from] std::io::Error),
}

/// Keeps all threads of a container stopped until it is dropped.
pub(super) struct Pause {
    processes: ContainerProcesses,
    release: Sender<()>,
    tracer: JoinHandle<()>,
}

impl Pause {
    /// Returns when every thread has stopped.
    pub(super) fn begin(processes: ContainerProcesses) -> Result<Self, TraceError> {
        let (release, released) = channel();
        let (report, stopped) = channel();
        let traced = processes.clone();
        let tracer = std::thread::Builder::new().name("pause".to_owned()).spawn(move || {
            let result = stop_all(&traced);
            let is_paused = result.is_ok();
            let _ = report.send(result);
            while is_paused
                && traced.is_alive()
                && released.recv_timeout(EXIT_INTERVAL) == Err(RecvTimeoutError::Timeout)
            {}
        })?;
        stopped.recv().unwrap_or(Err(TraceError::Gone))?;
        Ok(Pause { processes, release, tracer })
    }

    /// Returns when the threads run again.
    pub(super) fn end(self) -> Result<(), TraceError> {
        drop(self.release);
        let _ = self.tracer.join();
        // The kernel detaches the threads only after the join has returned.
        let deadline = Instant::now() + LIMIT;
        while self.processes.threads().are_stopped() {
            if Instant::now() >= deadline {
                return Err(TraceError::NoEffect { state: "stopped" });
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }
}

/// Stops threads until none runs, since a running one can start another.
fn stop_all(processes: &ContainerProcesses) -> Result<(), TraceError> {
    let deadline = Instant::now() + LIMIT;
    let mut seized = BTreeSet::new();
    loop {
        let mut denied = None;
        let mut has_new = false;
        for thread in processes.processes().iter().flat_map(|process| threads_of(process.pid)) {
            if seized.contains(&thread) {
                continue;
            }
            let id = Pid::from_raw(thread);
            match ptrace::seize(id, Options::empty()).and_then(|()| ptrace::interrupt(id)) {
                Ok(()) => has_new |= seized.insert(thread),
                Err(Errno::ESRCH) => {}
                Err(source) => denied = Some(TraceError::Denied { thread, source }),
            }
        }
        if !processes.is_alive() {
            return Err(TraceError::Gone);
        }
        if !has_new && processes.threads().are_halted() {
            return Ok(());
        }
        if Instant::now() >= deadline {
            return Err(denied.unwrap_or(TraceError::NoEffect { state: "running" }));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Makes the kernel send SIGKILL to the main process. The container and this agent end with it.
pub(super) fn kill(processes: &ContainerProcesses) -> Result<(), TraceError> {
    let main = processes.pid();
    let tracer = std::thread::Builder::new().name("crash".to_owned()).spawn(move || {
        let deadline = Instant::now() + LIMIT;
        loop {
            let Some(&thread) = threads_of(main).first() else { return Err(TraceError::Gone) };
            match ptrace::seize(Pid::from_raw(thread), Options::PTRACE_O_EXITKILL) {
                Ok(()) => return Ok(()),
                Err(source) if Instant::now() >= deadline => {
                    return Err(TraceError::Denied { thread, source });
                }
                Err(_) => std::thread::sleep(POLL_INTERVAL),
            }
        }
    })?;
    tracer.join().unwrap_or(Err(TraceError::Gone))
}

/// Asks the kernel without stopping a thread.
pub(super) fn is_forbidden(processes: &ContainerProcesses) -> bool {
    let main = processes.pid();
    // A request for a process that is not traced fails with ESRCH, unless a seccomp filter answers first.
    let is_filtered = ptrace::getevent(Pid::from_raw(main)) != Err(Errno::ESRCH);
    // Opening this file takes the same permission as attaching.
    let memory = std::fs::File::open(format!("/proc/{main}/mem"));
    is_filtered || memory.is_err_and(|error| error.kind() == std::io::ErrorKind::PermissionDenied)
}

fn threads_of(pid: i32) -> Vec<i32> {
    let tasks = std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    tasks.filter_map(|task| task.file_name().to_str()?.parse().ok()).collect()
}
