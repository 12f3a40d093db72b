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
    // SAFETY: the default action installs no handler. An ignored SIGCHLD would discard the child's exit code.
    unsafe { signal(Signal::SIGCHLD, SigHandler::SigDfl) }.map_err(SandboxError::system("reset SIGCHLD"))?;
    let as_init = || namespaces::set_up(namespaces::may_replace_run(&[])).is_ok();
    Ok(in_child(&|| namespaces::unshare().is_ok() && in_child(&as_init)))
}

fn in_child(works: &dyn Fn() -> bool) -> bool {
    // SAFETY: the process is single-threaded, so the child can safely call any function.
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
