//! Creates and sets up the sandbox's namespaces.

use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sched::CloneFlags;
use nix::unistd::{getegid, geteuid};

use super::{Privilege, SandboxError};

const NAMESPACES: CloneFlags = CloneFlags::CLONE_NEWNS
    .union(CloneFlags::CLONE_NEWNET)
    .union(CloneFlags::CLONE_NEWPID)
    .union(CloneFlags::CLONE_NEWIPC)
    .union(CloneFlags::CLONE_NEWUTS);

/// Enters new namespaces. The PID namespace applies from the next child onwards.
pub(super) fn unshare() -> Result<Privilege, SandboxError> {
    // Root in a container often lacks the capability, so try it rather than check the user ID.
    match nix::sched::unshare(NAMESPACES) {
        Ok(()) => return Ok(Privilege::Own),
        Err(Errno::EPERM) => {}
        Err(source) => {
            return Err(SandboxError::Unshare { with_user_namespace: false, source });
        }
    }
    unshare_as_user()?;
    Ok(Privilege::UserNamespace)
}

/// Like [`unshare`], but also creates a user namespace in which this process is root.
pub(super) fn unshare_as_user() -> Result<(), SandboxError> {
    // Read the IDs first, because they are unmapped in the new namespace.
    let (user, group) = (geteuid(), getegid());
    nix::sched::unshare(NAMESPACES | CloneFlags::CLONE_NEWUSER)
        .map_err(|source| SandboxError::Unshare { with_user_namespace: true, source })?;
    // An unprivileged process must disable setgroups before it can map its group.
    write_map("/proc/self/setgroups", "deny".to_owned())?;
    write_map("/proc/self/uid_map", format!("0 {user} 1"))?;
    write_map("/proc/self/gid_map", format!("0 {group} 1"))
}

fn write_map(path: &'static str, content: String) -> Result<(), SandboxError> {
    std::fs::write(path, &content).map_err(|source| SandboxError::UserMap { path, content, source })
}

/// Returns whether an empty `/run` would hide nothing that the run needs.
pub(super) fn may_replace_run(keep_visible: &[PathBuf]) -> bool {
    let run = Path::new("/run");
    let needed = [
        std::env::current_dir().ok(),
        std::env::current_exe().ok(),
        std::env::var_os("TMPDIR").map(PathBuf::from),
    ];
    run.is_dir()
        && !keep_visible.iter().chain(needed.iter().flatten()).any(|path| resolve(path).starts_with(run))
}

/// Resolves symlinks in the existing part of `path`. `--out` may name a directory that does not exist
/// yet, and `/var/run` is a link to `/run`.
pub(super) fn resolve(path: &Path) -> PathBuf {
    let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    path.ancestors()
        .find_map(|ancestor| {
            let real = ancestor.canonicalize().ok()?;
            let rest = path.strip_prefix(ancestor).ok()?;
            Some(real.join(rest))
        })
        .unwrap_or(path)
}

/// Mounts `/proc` and `/run` and brings up loopback. Runs in init.
pub(super) fn set_up(fresh_run: bool) -> Result<(), SandboxError> {
    let none = None::<&str>;
    keep_mounts_private()?;
    let inert = MsFlags::MS_NOSUID | MsFlags::MS_NODEV;
    mount(Some("proc"), "/proc", Some("proc"), inert | MsFlags::MS_NOEXEC, none)
        .map_err(mount_error("/proc"))?;
    if fresh_run {
        mount(Some("tmpfs"), "/run", Some("tmpfs"), inert, Some("mode=755"))
            .map_err(mount_error("an empty /run"))?;
    }
    network::bring_up_loopback()?;
    Ok(())
}

/// Prevents later mounts from propagating to the host.
pub(super) fn keep_mounts_private() -> Result<(), SandboxError> {
    let none = None::<&str>;
    mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_PRIVATE, none)
        .map_err(mount_error("a private view of /"))
}

fn mount_error(what: &'static str) -> impl FnOnce(nix::Error) -> SandboxError {
    move |source| SandboxError::Mount { what, source }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn run_is_not_replaced_if_it_contains_a_kept_path() {
        if !Path::new("/run").is_dir() {
            return;
        }
        assert!(!may_replace_run(&[PathBuf::from("/run/results/not-yet-made")]));
        assert!(!may_replace_run(&[PathBuf::from("/run")]));
        assert!(may_replace_run(&[PathBuf::from("/running/late")]));
    }
}
