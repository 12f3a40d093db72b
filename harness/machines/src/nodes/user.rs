//! Runs processes that refuse to run as root.

use std::io;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::Path;

use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::sched::{CloneFlags, unshare};
use nix::sys::stat::Mode;
use nix::unistd::{getegid, geteuid};
use targets::target::Launch;
use tokio::process::Command;

/// The user of a process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum User {
    #[default]
    Unchanged,
    /// `nobody` in a user namespace. The process keeps its access to files, so no owner has to change.
    Mapped,
    /// The real `nobody`, for containers, whose seccomp profile forbids user namespaces.
    Switched,
}

impl User {
    pub(super) fn of(launch: &Launch, in_container: bool) -> Self {
        match (launch.non_root && geteuid().is_root(), in_container) {
            (false, _) => User::Unchanged,
            (true, false) => User::Mapped,
            (true, true) => User::Switched,
        }
    }

    /// Adds the likely cause to an error from starting a process.
    pub(super) fn explain(self, error: io::Error) -> io::Error {
        match (self, error.raw_os_error()) {
            (User::Mapped, Some(libc::EPERM | libc::ENOSPC | libc::EINVAL)) => io::Error::other(format!(
                "{error}; `non_root` needs user namespaces (sysctl user.max_user_namespaces)"
            )),
            _ => error,
        }
    }

    /// Makes `command` run as this user. Steps that need privileges must already be registered.
    pub(super) fn apply(self, command: &mut Command) {
        match self {
            User::Unchanged => {}
            User::Switched => {
                command.uid(Launch::NOBODY).gid(Launch::NOBODY);
            }
            User::Mapped => {
                let files = [
                    (c"/proc/self/setgroups", "deny".to_owned()),
                    (c"/proc/self/uid_map", format!("{} 0 1", Launch::NOBODY)),
                    (c"/proc/self/gid_map", format!("{} {} 1", Launch::NOBODY, getegid())),
                ];
                let enter = move || {
                    unshare(CloneFlags::CLONE_NEWUSER)?;
                    for (path, text) in &files {
                        nix::unistd::write(open(*path, OFlag::O_WRONLY, Mode::empty())?, text.as_bytes())?;
                    }
                    Ok(())
                };
                // SAFETY: between fork and exec only system calls are made, without allocation.
                unsafe { command.pre_exec(enter) };
            }
        }
    }
}

/// Makes `nobody` the owner of a directory tree.
pub(super) fn hand_over(path: &Path) -> io::Result<()> {
    let changed = lchown(path, Some(Launch::NOBODY), Some(Launch::NOBODY)).and_then(|()| {
        if !path.symlink_metadata()?.is_dir() {
            return Ok(());
        }
        std::fs::read_dir(path)?.try_for_each(|entry| hand_over(&entry?.path()))
    });
    match changed {
        // A running process may remove its files.
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        changed => changed,
    }
}

/// Runs `work` on a thread with the real user and group of process `pid`. Root in a container may change
/// the limits of another user's process only in this way.
pub(super) fn as_owner_of<T: Send>(pid: i32, work: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    let owner = std::fs::metadata(format!("/proc/{pid}"))?;
    let switched = || {
        for (call, id) in [(libc::SYS_setresgid, owner.gid()), (libc::SYS_setresuid, owner.uid())] {
            // SAFETY: these calls take no pointers. Unlike the C library's, they affect only this thread.
            Errno::result(unsafe { libc::syscall(call, id, -1, -1) })?;
        }
        work()
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().spawn_scoped(scope, switched)?;
        thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}
