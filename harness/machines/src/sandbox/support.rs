//! Tests for the individual steps of creating a sandbox, used by `stormglass doctor`. Call each one in a
//! throwaway process.

use super::{Privilege, SandboxError, namespaces};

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
