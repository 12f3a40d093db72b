//! The sandbox of a local run: namespaces that the kernel removes when the run ends.
//!
//! Call [`enter`] before starting any threads. It moves the rest of the program into new PID, mount,
//! IPC, UTS and network namespaces, and into a user namespace if it lacks the privileges for those.
//! There are three processes:
//!
//! ```text
//! stub ──► init ──► controller ──► nodes, their children, their daemons
//!          pid 1    the caller's main continues here
//! ```
//!
//! * The **stub** is the process that the user started. It relays signals and exits with the
//!   controller's exit code.
//! * **Init** is process 1 of the namespace. It reaps orphans and exits with the controller. The kernel
//!   then kills all other processes in the namespace before it notifies the stub.
//! * The **controller** is the caller, after `enter` has returned.
//!
//! Killing any of the three with SIGKILL ends the others: init dies with the stub (`PR_SET_PDEATHSIG`),
//! the namespace dies with init, and init watches the controller. Only these processes keep the
//! namespaces, mounts and interfaces alive, so no cleanup code has to run.
//!
//! # Signals
//!
//! Init, the controller and the nodes are in a background process group. Ctrl-C or a `kill` of the job
//! reaches only the stub, which relays it. The controller therefore gets each signal once, and the nodes
//! get none. As a consequence, the controller can write to the terminal but gets `EIO` if it reads.
//! Ctrl-Z stops the stub and the controller until `fg`, while the nodes keep running.

#[doc(hidden)]
pub mod apparmor;
#[doc(hidden)]
pub mod container;
pub(crate) mod guardian;
mod namespaces;
mod processes;
mod scratch;
pub mod support;

use std::io;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use network::NetlinkError;
use nix::errno::Errno;
use nix::sys::signal::Signal;
use serde::Serialize;
use thiserror::Error;

pub(crate) use processes::name_process;
pub use processes::{exit_now, replace_command_line};

/// Options for [`enter`].
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// Paths that must stay shared with the host, such as the results directory.
    ///
    /// The sandbox mounts an empty file system on `/run`, unless it contains one of these paths, the
    /// working directory, the executable or `$TMPDIR`. It also has a private `/tmp` and `/dev/shm`,
    /// unless one of these paths needs a new entry directly in them.
    pub keep_visible: Vec<PathBuf>,
}

/// The source of the privileges that created the sandbox.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Privilege {
    /// The process had the capabilities that namespaces need.
    Own,
    /// The process is unprivileged, and is root only in a user namespace.
    UserNamespace,
}

/// The sandbox that this process is now in.
///
/// It needs no cleanup and ends when the process exits.
#[derive(Debug, Clone, Serialize)]
#[non_exhaustive]
pub struct Sandbox {
    /// The source of the privileges that created it.
    pub privilege: Privilege,
    /// Whether `/run` was replaced with an empty file system.
    pub fresh_run: bool,
    /// How long it took to create.
    #[serde(skip)]
    pub set_up: Duration,
}

/// An error from creating the sandbox.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum SandboxError {
    /// [`enter`] was called after a thread had been started.
    #[error(
        "the sandbox must be entered before any thread is started, but {threads} threads are \
         running; call it first in main"
    )]
    Threads {
        /// The number of threads in the process.
        threads: usize,
    },
    /// The namespaces could not be created.
    #[error(
        "cannot create namespaces{}: {source}; {}",
        if *.with_user_namespace { " even with a user namespace" } else { "" },
        unshare_remedy(*.source)
    )]
    Unshare {
        /// Whether a user namespace was tried as well.
        with_user_namespace: bool,
        /// The underlying error.
        source: nix::Error,
    },
    /// The user or group mapping of the user namespace could not be written.
    #[error("could not write {content:?} to {path}: {source}; {}", remedy_or(ALLOW_NAMESPACES))]
    UserMap {
        /// The file below `/proc/self`.
        path: &'static str,
        /// The text that could not be written.
        content: String,
        /// The underlying error.
        source: io::Error,
    },
    /// A mount inside the sandbox failed.
    #[error(
        "could not mount {what} in the sandbox: {source}; {}",
        remedy_or("run as root, and with an unmasked /proc")
    )]
    Mount {
        /// A description of the mount.
        what: &'static str,
        /// The underlying error.
        source: nix::Error,
    },
    /// The loopback interface could not be brought up.
    #[error(
        "could not bring up the loopback interface of the sandbox: {}; {}",
        .0,
        remedy_or("run as root")
    )]
    Loopback(#[from] NetlinkError),
    /// A basic system call failed, usually for lack of resources.
    #[error(
        "could not {action} for the sandbox: {source}; check free memory and the limits on processes and open files (`ulimit -u`, `ulimit -n`)"
    )]
    System {
        /// The operation, as a verb phrase.
        action: &'static str,
        /// The underlying error.
        source: nix::Error,
    },
}

impl SandboxError {
    fn system(action: &'static str) -> impl FnOnce(nix::Error) -> Self {
        move |source| Self::System { action, source }
    }
}

const SIMULATE: &str = "use `--backend simulated` for the built-in servers";
const ALLOW_NAMESPACES: &str = "run as root, or allow user namespaces (sysctl user.max_user_namespaces, \
                                kernel.unprivileged_userns_clone)";

/// Returns the remedy for a sandbox that lacks privileges. `otherwise` applies if the cause is not known.
fn remedy_or(otherwise: &str) -> String {
    if container::is_inside() {
        container::REMEDY.to_owned()
    } else if apparmor::restricts_user_namespaces() {
        apparmor::advice()
    } else {
        format!("{SIMULATE}, or {otherwise}")
    }
}

/// Says how this machine can be made to allow a sandbox.
#[doc(hidden)]
pub fn remedy() -> String {
    match container::is_inside() || apparmor::restricts_user_namespaces() {
        true => remedy_or(""),
        false => ALLOW_NAMESPACES.to_owned(),
    }
}

fn unshare_remedy(error: Errno) -> String {
    // AppArmor denies permission. Other errors come from a limit, or from a kernel without namespaces.
    if matches!(error, Errno::EPERM | Errno::EACCES) || container::is_inside() {
        return remedy_or(ALLOW_NAMESPACES);
    }
    format!("{SIMULATE}, or {ALLOW_NAMESPACES}")
}

/// Moves the rest of the program into a sandbox.
///
/// Returns only in the controller. The stub and init stay in this function until they exit. Arguments,
/// environment, working directory and standard streams are preserved.
///
/// # Errors
///
/// The caller should print the error and exit with the code for a harness failure. It must not continue
/// without a sandbox, because the error may be returned in init, whose exit code becomes the stub's.
pub fn enter(options: &Options) -> Result<Sandbox, SandboxError> {
    let started = Instant::now();
    ensure_single_thread()?;
    let fresh_run = namespaces::may_replace_run(&options.keep_visible);
    let privilege = namespaces::unshare()?;

    let set_up = || namespaces::set_up(fresh_run).map(|()| scratch::make_private(&options.keep_visible));
    processes::split(&processes::Init {
        name: c"stormglass-init",
        without_stub: Signal::SIGKILL,
        set_up: &set_up,
        watch: &|| (),
        clean_up: &|| (),
    })?;
    Ok(Sandbox { privilege, fresh_run, set_up: started.elapsed() })
}

/// Other threads would stay in the old namespaces, and a multithreaded process cannot create a user
/// namespace.
fn ensure_single_thread() -> Result<(), SandboxError> {
    let threads = std::fs::read_dir("/proc/self/task").map_or(1, Iterator::count);
    if threads > 1 {
        return Err(SandboxError::Threads { threads });
    }
    Ok(())
}
