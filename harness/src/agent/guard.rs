//! The guard of an agent: a process that does nothing but wait for its end, and clean up after it.
//!
//! ```text
//! guard ─── first process of a namespace ─── agent ─── servers      where the kernel allows it
//! guard ─── agent ─── servers                                       elsewhere
//! ```
//!
//! Whoever of them is killed, the servers go: with a process namespace the kernel ends them, without
//! one they become the guard's children, and it does. An agent whose guard is dead cleans up itself.
//! Only if both are killed at once, and without a namespace, is something left for `agent clean`.

use std::ffi::CStr;
use std::fs::File;
use std::io::{self, Write as _};
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::time::Duration;

use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, setns, unshare};
use nix::sys::signal::{SigSet, SigmaskHow, Signal, kill, sigprocmask};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid, fork, getpid, getsid, pipe2, setsid};

use super::home::Home;
use super::host_clock::HostClockPermit;
use super::processes::kill_all;
use super::protocol::{AgentMessage, Report, line};
use super::serve::{ExitReason, serve};
use crate::exit::Exit;
use crate::net::ExemptConnection;
use crate::output;

/// How long killed servers may take to vanish.
const KILL_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a farewell may take, s.
const FINAL_REPORT_TIMEOUT_S: u32 = 5;
/// Exit code of a first process that has no `/proc`: without a namespace it will do.
const NAMESPACE_SETUP_FAILED: i32 = 99;

/// How an agent lives.
#[derive(Clone, Debug)]
pub struct AgentOptions {
    /// Its folder: made at the beginning, gone at the end.
    pub dir: PathBuf,
    /// The node's name.
    pub name: String,
    /// How long the controller may be silent before it is taken for dead.
    pub lease: Duration,
    /// The connection by which the controller speaks, which no fault cuts.
    pub spared: Option<ExemptConnection>,
    /// Whether the machine's own clock may go wrong.
    pub host_clock: Option<HostClockPermit>,
}

/// Lives as an agent until the controller has gone, speaking on standard input and output. To be
/// called before the program has a second thread.
pub fn run(options: &AgentOptions) -> Exit {
    let fail = |reason: String| {
        send_report(Report::Refusal(reason));
        Exit::HarnessFailure
    };
    let home = match Home::claim(&options.dir) {
        Ok(home) => home,
        Err(error) => return fail(error.to_string()),
    };
    match guard(&home) {
        Err(error) => {
            home.clean_up(Vec::new());
            fail(format!("the agent cannot start: {error}"))
        }
        Ok(Role::Agent(guard)) => run_agent(options, &home, guard),
        Ok(Role::Guard) => {
            let own_pid = getpid().as_raw();
            let left = match kill_all(|seen| seen.parent == own_pid, KILL_TIMEOUT) {
                Ok(_) => Vec::new(),
                Err(pid) => vec![format!("process {pid}, which does not die")],
            };
            finish(home.clean_up(left))
        }
    }
}

/// The last words: what is left.
fn finish(left: Vec<String>) -> Exit {
    // All is done that had to be; a pipe that is full must not keep us.
    nix::unistd::alarm::set(FINAL_REPORT_TIMEOUT_S);
    let exit = if left.is_empty() { Exit::Valid } else { Exit::HarnessFailure };
    if !left.is_empty() {
        output::err(format_args!("stormglass agent: left behind: {}", left.join("; ")));
    }
    send_report(Report::Farewell { left });
    exit
}

fn send_report(report: Report) {
    // Nobody may be listening any more.
    let mut output = io::stdout();
    let _ = output.write_all(line(&AgentMessage::Report(report)).as_bytes());
    let _ = output.flush();
}

fn run_agent(options: &AgentOptions, home: &Home, guard: OwnedFd) -> Exit {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    let exit_reason = runtime.and_then(|runtime| {
        let exit_reason = runtime.block_on(serve(options, home, guard));
        // A thread of it may be reading from a pipe that nobody closes.
        runtime.shutdown_background();
        exit_reason
    });
    match exit_reason {
        Ok(ExitReason::Normal) => Exit::Valid,
        Ok(ExitReason::GuardDied) => {
            let (own_pid, session) = (getpid().as_raw(), getsid(None).map_or(0, Pid::as_raw));
            let in_session =
                |seen: &crate::nodes::census::Seen| seen.session == session && seen.identity.pid != own_pid;
            let mut left = Vec::new();
            if let Err(pid) = kill_all(in_session, KILL_TIMEOUT) {
                left.push(format!("process {pid}, which does not die"));
            }
            finish(home.clean_up(left))
        }
        Err(error) => {
            send_report(Report::Refusal(format!("the agent failed: {error}")));
            Exit::HarnessFailure
        }
    }
}

/// As whom [`guard`] returns.
enum Role {
    /// The agent has ended.
    Guard,
    /// Live as the agent; the descriptor reads as ended when the guard is dead.
    Agent(OwnedFd),
}

/// Makes the processes. Returns at once in the agent, and in the guard when the agent has ended.
fn guard(home: &Home) -> io::Result<Role> {
    let mut before = SigSet::empty();
    // Blocked before anybody is born, so that none can fall between the processes.
    sigprocmask(SigmaskHow::SIG_BLOCK, Some(&waited_for()), Some(&mut before))?;
    // Servers whose agent has died become our children.
    nix::sys::prctl::set_child_subreaper(true)?;
    let (watch, lifeline) = pipe2(OFlag::O_CLOEXEC)?;

    let here = File::open("/proc/self/ns/pid")?;
    // The right to make a namespace is tried, not guessed; without one the guard has to do.
    let mut with_namespace = unshare(CloneFlags::CLONE_NEWPID).is_ok();
    loop {
        // SAFETY: the process has one thread, so the child may do whatever the parent may.
        let child = match unsafe { fork()? } {
            ForkResult::Parent { child } => child,
            ForkResult::Child => {
                drop(lifeline);
                if with_namespace {
                    run_init();
                }
                setsid()?;
                sigprocmask(SigmaskHow::SIG_SETMASK, Some(&before), None)?;
                return Ok(Role::Agent(watch));
            }
        };
        name_process(c"stormglass-gd");
        home.write_pid_file(getpid(), child)?;
        let code = supervise(child);
        if with_namespace {
            // Nobody can be born any more where the first process has died.
            setns(&here, CloneFlags::CLONE_NEWPID)?;
        }
        if code != NAMESPACE_SETUP_FAILED || !with_namespace {
            return Ok(Role::Guard);
        }
        with_namespace = false;
    }
}

/// Lives as the first process of a namespace, which is not this function's caller: that is its child.
fn run_init() {
    if mount_proc().is_err() {
        exit_now(NAMESPACE_SETUP_FAILED);
    }
    // SAFETY: as above, there is one thread.
    match unsafe { fork() } {
        Ok(ForkResult::Child) => {}
        Ok(ForkResult::Parent { child }) => {
            name_process(c"stormglass-ns");
            exit_now(supervise(child));
        }
        Err(_) => exit_now(NAMESPACE_SETUP_FAILED),
    }
}

/// A `/proc` that shows the processes of the namespace. What is mounted here is gone with it.
fn mount_proc() -> Result<(), Errno> {
    let none = None::<&str>;
    unshare(CloneFlags::CLONE_NEWNS)?;
    mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_SLAVE, none)?;
    let inert = MsFlags::MS_NOSUID | MsFlags::MS_NODEV | MsFlags::MS_NOEXEC;
    mount(Some("proc"), "/proc", Some("proc"), inert, none)
}

fn waited_for() -> SigSet {
    [Signal::SIGCHLD, Signal::SIGTERM, Signal::SIGINT, Signal::SIGQUIT, Signal::SIGHUP].into_iter().collect()
}

/// Waits for the end of `child` and returns its exit code. Reaps whoever else ends meanwhile, and
/// passes on that we should end; that a session hangs up is nothing to us.
fn supervise(child: Pid) -> i32 {
    loop {
        match waited_for().wait() {
            Ok(Signal::SIGHUP) | Err(_) => {}
            Ok(Signal::SIGCHLD) => loop {
                match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
                    Ok(WaitStatus::Exited(pid, code)) if pid == child => return code,
                    Ok(WaitStatus::Signaled(pid, signal, _)) if pid == child => return 128 + signal as i32,
                    Ok(WaitStatus::StillAlive) => break,
                    Err(Errno::ECHILD) => return 0,
                    _ => {}
                }
            },
            Ok(_) => {
                // It may have ended meanwhile; SIGCHLD tells.
                let _ = kill(child, Signal::SIGTERM);
            }
        }
    }
}

/// Shows up in `ps` under another name than the agent.
fn name_process(name: &CStr) {
    let _ = nix::sys::prctl::set_name(name);
}

/// Ends this process without the buffers that it shares by descent.
fn exit_now(code: i32) -> ! {
    // SAFETY: _exit takes any number and does not return.
    unsafe { libc::_exit(code) }
}
