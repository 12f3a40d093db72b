//! Runs processes that refuse to run as root.

use std::io;
use std::os::unix::fs::{MetadataExt, lchown};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::sched::{CloneFlags, unshare};
use nix::sys::stat::Mode;
use nix::unistd::{getegid, geteuid, getgid, getuid};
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
    /// The same on this machine. It keeps root's access to files, since the run may be in root's home directory.
    Lowered,
}

/// Whether a process was started as [`User::Lowered`].
static HAS_LOWERED: AtomicBool = AtomicBool::new(false);
const CAP_DAC_OVERRIDE: u32 = 1;
/// What root needs to give `nobody` a directory, to keep its own access, and to start and signal a process as `nobody`.
const TO_SWITCH: [(u32, &str); 5] =
    [(0, "CHOWN"), (CAP_DAC_OVERRIDE, "DAC_OVERRIDE"), (5, "KILL"), (6, "SETGID"), (7, "SETUID")];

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
            User::Lowered => {
                HAS_LOWERED.store(true, Relaxed);
                // SAFETY: between fork and exec only system calls are made, without allocation.
                unsafe { command.pre_exec(lower) };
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

fn lower() -> io::Result<()> {
    nix::sys::prctl::set_keepcaps(true)?;
    nix::unistd::setgroups(&[])?;
    nix::unistd::setgid(Launch::NOBODY.into())?;
    nix::unistd::setuid(Launch::NOBODY.into())?;
    change_capabilities(|[_, permitted, _]| [permitted & 1 << CAP_DAC_OVERRIDE; 3]);
    // SAFETY: the call takes no pointer. If it fails, the server reports the files that it cannot open.
    unsafe {
        libc::prctl(
            libc::PR_CAP_AMBIENT,
            libc::PR_CAP_AMBIENT_RAISE as u64,
            u64::from(CAP_DAC_OVERRIDE),
            0_u64,
            0_u64,
        )
    };
    Ok(())
}

/// The header of capget(2) for this thread, in version 3.
const CAPABILITY_HEADER: [u32; 2] = [0x2008_0522, 0];

/// Returns this thread's effective, permitted and inheritable capabilities: the first 32, and then the others.
fn capabilities() -> Option<[[u32; 3]; 2]> {
    let mut header = CAPABILITY_HEADER;
    let mut sets = [[0_u32; 3]; 2];
    // SAFETY: both arrays have the layout of capget(2), and outlive the call.
    let result = unsafe { libc::syscall(libc::SYS_capget, header.as_mut_ptr(), sets.as_mut_ptr()) };
    (result == 0).then_some(sets)
}

/// Changes the first 32 of this thread's capabilities, if that is allowed.
fn change_capabilities(change: fn([u32; 3]) -> [u32; 3]) {
    let Some(mut sets) = capabilities() else { return };
    let mut header = CAPABILITY_HEADER;
    sets[0] = change(sets[0]);
    // SAFETY: both arrays have the layout of capset(2), and outlive the call.
    unsafe { libc::syscall(libc::SYS_capset, header.as_mut_ptr(), sets.as_ptr()) };
}

/// Fails with the names of the capabilities that root lacks to run a process as the real `nobody`.
pub(super) fn require_capabilities() -> io::Result<()> {
    let Some([[effective, ..], _]) = capabilities() else { return Ok(()) };
    let missing = TO_SWITCH.iter().filter(|(bit, _)| effective & (1 << bit) == 0);
    let names = Vec::from_iter(missing.map(|(_, name)| *name));
    if names.is_empty() {
        return Ok(());
    }
    Err(io::Error::other(format!(
        "the server must run as `nobody`, and root lacks the capabilities for that: {}; add them with `--cap-add`, \
         or start the container with `--user nobody`",
        names.join(", ")
    )))
}

/// Returns the remedy if `log` complains about our user ID, and that ID has no name. `initdb` needs one.
pub(super) fn missing_account(log: &str) -> Option<String> {
    let id = geteuid();
    let number = id.to_string();
    let names_id = |line: &str| line.split(|c: char| !c.is_ascii_digit()).any(|word| word == number);
    let is_about_user = |line: &str| ["user", "uid", "UID", " ID"].iter().any(|word| line.contains(word));
    let has_complaint = log.lines().any(|line| names_id(line) && is_about_user(line));
    (has_complaint && matches!(nix::unistd::User::from_uid(id), Ok(None))).then(|| {
        format!(
            "the server's `init` command needs a user name, and the user ID {id} is not in /etc/passwd; add it there, \
             or start the container with `--user nobody`"
        )
    })
}

/// Lets this thread inspect a server that it has [lowered](User::Lowered), until this is dropped. Root in a container
/// can trace only processes of its own real user.
pub(super) struct Peer {
    real_user: u32,
    real_group: u32,
}

impl Peer {
    pub(super) fn of(pid: i32) -> Option<Self> {
        HAS_LOWERED.load(Relaxed).then(|| Peer::of_nobody(pid))?
    }

    /// The same for a process that another part of the harness may have lowered.
    pub(super) fn of_nobody(pid: i32) -> Option<Self> {
        let is_lowered =
            geteuid().is_root() && std::fs::metadata(format!("/proc/{pid}")).ok()?.uid() == Launch::NOBODY;
        is_lowered.then(|| {
            let before = Peer { real_user: getuid().as_raw(), real_group: getgid().as_raw() };
            set_ids_of_thread(Launch::NOBODY, Launch::NOBODY);
            before
        })
    }
}

impl Drop for Peer {
    fn drop(&mut self) {
        set_ids_of_thread(self.real_user, self.real_group);
    }
}

/// The effective user stays root, so this can be undone. After a failure, the inspection reports its own error.
fn set_ids_of_thread(user: u32, group: u32) {
    // SAFETY: these calls take no pointers. Unlike the C library's, they affect only this thread.
    unsafe {
        libc::syscall(libc::SYS_setresgid, group, -1, -1);
        libc::syscall(libc::SYS_setresuid, user, -1, -1);
        libc::setfsgid(group);
        libc::setfsuid(user);
    }
    change_capabilities(|[_, permitted, inheritable]| [permitted, permitted, inheritable]);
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
