//! The three processes of the sandbox: stub, init, controller.

use std::io::{self, Write};
use std::os::fd::OwnedFd;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{SigHandler, SigSet, SigmaskHow, Signal, kill, raise, signal, sigprocmask};
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid, waitpid};
use nix::unistd::{ForkResult, Pid, setpgid};

use super::SandboxError;
use crate::nodes::shared_memory;
use crate::output;

/// Exit code of a harness failure.
const HARNESS_FAILURE: i32 = 255;
/// Exit code of a run that was interrupted.
const INTERRUPTED: i32 = 130;

/// The signals that are passed from the stub to the controller.
const RELAYED: [Signal; 8] = [
    Signal::SIGHUP,
    Signal::SIGINT,
    Signal::SIGQUIT,
    Signal::SIGTERM,
    Signal::SIGUSR1,
    Signal::SIGUSR2,
    Signal::SIGTSTP,
    Signal::SIGCONT,
];

/// Tells an init that has to clean up that the stub has died.
pub(super) const ORPHANED: Signal = Signal::SIGALRM;

/// What the process in the middle does.
pub(super) struct Init<'a> {
    pub(super) name: &'a std::ffi::CStr,
    /// The signal that it gets when the stub dies.
    pub(super) without_stub: Signal,
    pub(super) set_up: &'a dyn Fn() -> Result<(), SandboxError>,
    /// Runs once the controller exists, so it may start a thread.
    pub(super) watch: &'a dyn Fn(),
    /// Runs before it exits, and again before the stub does.
    pub(super) clean_up: &'a dyn Fn(),
}

/// Forks twice, and returns only in the controller. The process must have one thread.
pub(super) fn split(init: &Init<'_>) -> Result<(), SandboxError> {
    // Otherwise each process would write the buffered output.
    let _ = io::stdout().flush();
    let inherited_mask = block_relayed_signals()?;
    let (watch, lifeline) =
        nix::unistd::pipe2(nix::fcntl::OFlag::O_CLOEXEC).map_err(SandboxError::system("create a pipe"))?;

    // SAFETY: the process is single-threaded, so the child can safely call any function.
    match unsafe { nix::unistd::fork() }.map_err(SandboxError::system("fork init"))? {
        ForkResult::Parent { child } => {
            drop(watch);
            run_stub(child, lifeline, init)
        }
        ForkResult::Child => drop(lifeline),
    }

    become_init(watch, init)?;
    (init.set_up)()?;

    // SAFETY: init is also single-threaded.
    match unsafe { nix::unistd::fork() }.map_err(SandboxError::system("fork the controller"))? {
        ForkResult::Parent { child } => run_init(child, init),
        ForkResult::Child => {}
    }

    become_controller()?;
    sigprocmask(SigmaskHow::SIG_SETMASK, Some(&inherited_mask), None)
        .map_err(SandboxError::system("restore the signal mask"))
}

/// Blocks the relayed signals so that the stub and init can wait for them. Returns the previous mask.
///
/// This happens before the first fork, so that no signal is lost. It is also required for process 1,
/// because the kernel discards its signals unless they are handled or blocked.
fn block_relayed_signals() -> Result<SigSet, SandboxError> {
    // An ignored SIGCHLD is inherited and would discard the exit codes of children.
    //
    // SAFETY: the default action installs no handler.
    unsafe { signal(Signal::SIGCHLD, SigHandler::SigDfl) }.map_err(SandboxError::system("reset SIGCHLD"))?;
    let mut before = SigSet::empty();
    sigprocmask(SigmaskHow::SIG_BLOCK, Some(&waited_for()), Some(&mut before))
        .map_err(SandboxError::system("block signals"))?;
    Ok(before)
}

fn waited_for() -> SigSet {
    RELAYED.into_iter().chain([Signal::SIGCHLD, ORPHANED]).collect()
}

/// Relays signals to init and exits with the controller's code.
///
/// `lifeline` closes when this process exits, which init can detect.
fn run_stub(init: Pid, lifeline: OwnedFd, duties: &Init<'_>) -> ! {
    name_process(c"stormglass-stub");
    loop {
        match waited_for().wait() {
            Ok(Signal::SIGCHLD) => {
                let status = waitpid(init, Some(WaitPidFlag::WNOHANG));
                if let Some(code) = exit_code(status, "the sandbox's init") {
                    drop(lifeline);
                    (duties.clean_up)();
                    exit_now(code);
                }
            }
            Ok(Signal::SIGTSTP) => {
                let _ = kill(init, Signal::SIGTSTP);
                let _ = raise(Signal::SIGSTOP);
            }
            Ok(relayed) => {
                // If init has already exited, SIGCHLD follows.
                let _ = kill(init, relayed);
            }
            Err(_) => {}
        }
    }
}

/// Makes the calling process die with the stub, and moves it to a background process group.
fn become_init(watch: OwnedFd, init: &Init<'_>) -> Result<(), SandboxError> {
    nix::sys::prctl::set_pdeathsig(init.without_stub)
        .map_err(SandboxError::system("tie init to the stub"))?;
    // If the stub died before the call above, no signal comes. `getppid` cannot detect this, because it
    // always returns 0 in a new namespace.
    let mut ends = [PollFd::new(std::os::fd::AsFd::as_fd(&watch), PollFlags::POLLIN)];
    if poll(&mut ends, PollTimeout::ZERO).map_err(SandboxError::system("watch the stub"))? > 0 {
        exit_now(HARNESS_FAILURE);
    }
    setpgid(Pid::from_raw(0), Pid::from_raw(0)).map_err(SandboxError::system("create a process group"))
}

/// Overwrites the arguments that `ps` shows, and that `std::env::args` returns. Gives `None` if that is forbidden.
pub fn replace_command_line(text: &[u8]) -> Option<()> {
    use std::os::unix::fs::FileExt;
    /// Of the fields after the name, in proc_pid_stat(5).
    const ARG_START: usize = 45;
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    let mut bounds = stat.rsplit_once(')')?.1.split_whitespace().skip(ARG_START).flat_map(str::parse::<u64>);
    let start = bounds.next()?;
    let mut line = text.to_vec();
    line.resize(bounds.next()?.checked_sub(start + 1)? as usize, 0);
    std::fs::File::options().write(true).open("/proc/self/mem").ok()?.write_all_at(&line, start).ok()
}

/// Runs as process 1: relays signals, reaps orphans, and exits with the controller.
fn run_init(controller: Pid, init: &Init<'_>) -> ! {
    name_process(init.name);
    // The kernel ends a namespace with its first process, but `pkill -f` must not hit one that cleans up by itself.
    if std::process::id() != 1 {
        replace_command_line(init.name.to_bytes());
    }
    (init.watch)();
    let code = loop {
        match waited_for().wait() {
            Ok(Signal::SIGCHLD) => {
                if let Some(code) = reap(controller) {
                    break code;
                }
            }
            Ok(ORPHANED) => break HARNESS_FAILURE,
            // SIGTSTP itself could be ignored, and then only the stub would stop.
            Ok(Signal::SIGTSTP) => {
                let _ = kill(controller, Signal::SIGSTOP);
            }
            Ok(relayed) => {
                let _ = kill(controller, relayed);
            }
            Err(_) => {}
        }
    };
    (init.clean_up)();
    exit_now(code)
}

/// Reaps all exited children. If the controller is among them, returns its code.
fn reap(controller: Pid) -> Option<i32> {
    loop {
        let status = reap_one();
        match status.map(|status| status.pid()) {
            Ok(Some(pid)) if pid != controller => {}
            Ok(None) => return None,
            _ => return exit_code(status, "the controller"),
        }
    }
}

/// Reaps a child that has exited, if there is one.
pub(super) fn reap_one() -> nix::Result<WaitStatus> {
    let ended = waitid(Id::All, WaitPidFlag::WEXITED | WaitPidFlag::WNOHANG | WaitPidFlag::WNOWAIT);
    let pid = match ended {
        Ok(WaitStatus::StillAlive) => return ended,
        Ok(status) => status.pid(),
        // nix cannot describe an end by a real-time signal.
        Err(_) => None,
    };
    // Afterwards, nothing shows that its pid was one of the run's.
    shared_memory::look();
    waitpid(pid, Some(WaitPidFlag::WNOHANG))
}

/// Makes the calling process die with init, and lets it write to the terminal.
fn become_controller() -> Result<(), SandboxError> {
    nix::sys::prctl::set_pdeathsig(Signal::SIGKILL)
        .map_err(SandboxError::system("tie the controller to init"))?;
    for stop in [Signal::SIGTTIN, Signal::SIGTTOU] {
        // In a background group, these signals would stop the whole run on a terminal read or write.
        //
        // SAFETY: ignoring a signal installs no handler.
        unsafe { signal(stop, SigHandler::SigIgn) }.map_err(SandboxError::system("ignore terminal stops"))?;
    }
    Ok(())
}

/// Returns the exit code to use if `status` shows that `process` has exited.
fn exit_code(status: nix::Result<WaitStatus>, process: &str) -> Option<i32> {
    match status {
        Ok(WaitStatus::Exited(_, code)) => Some(code),
        Ok(WaitStatus::Signaled(_, Signal::SIGINT, _)) => Some(INTERRUPTED),
        Ok(WaitStatus::Signaled(_, signal, _)) => {
            output::err(format_args!(
                "{process} was killed by signal {} ({signal}); all its processes have been stopped, and \
                 the data recorded so far is kept",
                signal as i32
            ));
            Some(HARNESS_FAILURE)
        }
        Err(nix::Error::ECHILD) => {
            output::err(format_args!("{process} ended without an exit code; treat the run as failed"));
            Some(HARNESS_FAILURE)
        }
        _ => None,
    }
}

/// Sets the name that `ps` shows for this process.
pub(crate) fn name_process(name: &std::ffi::CStr) {
    let _ = nix::sys::prctl::set_name(name);
}

/// Exits without running the exit handlers or flushing the buffers inherited through fork.
pub fn exit_now(code: i32) -> ! {
    // SAFETY: `_exit` has no preconditions.
    unsafe { libc::_exit(code) }
}
