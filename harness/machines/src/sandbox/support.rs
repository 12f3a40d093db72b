//! Tests for the individual steps of creating a sandbox, used by `stormglass doctor`. Call each one in a
//! throwaway process, as [`is_possible`] does.

use nix::sys::signal::{SigHandler, Signal, signal};
use nix::sys::wait::{WaitStatus, waitpid};
use nix::unistd::{ForkResult, fork};

use super::{Privilege, SandboxError, ensure_single_thread, exit_now, namespaces};

/// Returns whether every step of a sandbox works here. A process cannot leave one that fails half-way, as under
/// Ubuntu's AppArmor rule or with a masked `/proc`, so a child tries it.
///
/// # Errors
/// Fails if the program has a second thread.
#[doc(hidden)]
pub fn is_possible() -> Result<bool, SandboxError> {
    ensure_single_thread()?;
    Ok(works())
}

/// The same with any number of threads. The child allocates, for which the C library prepares at a fork.
#[doc(hidden)]
pub fn works() -> bool {
    // An ignored SIGCHLD would discard the child's exit code. A program with threads may have a handler for it.
    if ensure_single_thread().is_ok() {
        // SAFETY: the default action installs no handler.
        let _ = unsafe { signal(Signal::SIGCHLD, SigHandler::SigDfl) };
    }
    let fresh_run = namespaces::may_replace_run(&[]);
    in_child(&|| namespaces::unshare().is_ok() && in_child(&|| namespaces::set_up(fresh_run).is_ok()))
}

fn in_child(works: &dyn Fn() -> bool) -> bool {
    // SAFETY: the child takes no lock but that of the allocator.
    match unsafe { fork() } {
        Ok(ForkResult::Child) => exit_now(i32::from(!works())),
        Ok(ForkResult::Parent { child }) => matches!(waitpid(child, None), Ok(WaitStatus::Exited(_, 0))),
        Err(_) => false,
    }
}

/// Enters all namespaces and makes mounts private.
pub fn enter_namespaces() -> Result<Privilege, SandboxError> {
    let privilege = namespaces::unshare()?;
    namespaces::keep_mounts_private()?;
    Ok(privilege)
}

/// Enters a user namespace, whether it is needed or not.
pub fn enter_user_namespace() -> Result<(), SandboxError> {
    namespaces::unshare_as_user()
}

/// Sets up the namespaces. The caller must be their process 1.
pub fn set_up() -> Result<(), SandboxError> {
    namespaces::set_up(false)
}
