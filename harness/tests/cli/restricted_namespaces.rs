//! The advice on a machine that restricts user namespaces, as Ubuntu does. `ci/platforms/stock-kernel/run` follows it.

use std::ffi::{CStr, CString};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::process::CommandExt;
use std::process::Command;

use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

use crate::program::{TestDir, finish, refuse_system_call, stormglass};

const CAP_SYS_ADMIN: libc::c_ulong = 21;
const REMEDIES: [&str; 3] = ["--backend simulated", "sudo apparmor_parser", "sudo sysctl"];

/// The step of the sandbox that fails.
#[derive(Debug, Clone, Copy)]
enum Refused {
    Namespaces,
    UserMap,
    Mount,
}

/// Shows the command a private copy of Ubuntu's sysctl with this value, and makes one step fail.
fn restricted(mut command: Command, dir: &TestDir, sysctl: &str, refused: Refused) -> Command {
    let settings = dir.path().join("settings");
    std::fs::create_dir_all(&settings).unwrap();
    std::fs::write(settings.join("apparmor_restrict_unprivileged_userns"), sysctl).unwrap();
    let dangling = dir.path().join("dangling");
    if !dangling.is_symlink() {
        std::os::unix::fs::symlink("/nonexistent", &dangling).unwrap();
    }
    let dangling = CString::new(dangling.as_os_str().as_bytes()).unwrap();
    command.env_remove("container").env_remove("KUBERNETES_SERVICE_HOST");
    // SAFETY: the paths are allocated before the fork, and the closure only makes system calls.
    unsafe {
        command.pre_exec(move || {
            let none = None::<&str>;
            unshare(CloneFlags::CLONE_NEWNS)?;
            mount(none, "/", none, MsFlags::MS_REC | MsFlags::MS_PRIVATE, none)?;
            mount(Some(&settings), "/proc/sys/kernel", none, MsFlags::MS_BIND, none)?;
            // The tests may run in a container, where the advice is different.
            hide(c"/.dockerenv", &dangling)?;
            hide(c"/run/.containerenv", &dangling)?;
            // Without it, root needs a user namespace too.
            Errno::result(libc::prctl(libc::PR_CAPBSET_DROP, CAP_SYS_ADMIN))?;
            let read_only = MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY;
            match refused {
                Refused::Namespaces => refuse_system_call(libc::SYS_unshare, Errno::EPERM),
                Refused::UserMap => Ok(mount(none, "/proc", none, read_only, none)?),
                Refused::Mount => refuse_system_call(libc::SYS_mount, Errno::EACCES),
            }
        })
    };
    command
}

/// Mounts a dangling link on `file`, which then seems not to exist. mount(2) would follow the link.
fn hide(file: &CStr, dangling: &CStr) -> nix::Result<()> {
    let here = libc::AT_FDCWD;
    let flags = libc::OPEN_TREE_CLONE | libc::OPEN_TREE_CLOEXEC | libc::AT_SYMLINK_NOFOLLOW as u32;
    // SAFETY: the string outlives the call.
    let link = Errno::result(unsafe { libc::syscall(libc::SYS_open_tree, here, dangling.as_ptr(), flags) })?;
    let from_descriptor = libc::MOVE_MOUNT_F_EMPTY_PATH;
    // SAFETY: the strings outlive the call.
    let moved = unsafe {
        libc::syscall(libc::SYS_move_mount, link, c"".as_ptr(), here, file.as_ptr(), from_descriptor)
    };
    match Errno::result(moved) {
        Ok(_) | Err(Errno::ENOENT) => Ok(()),
        Err(error) => Err(error),
    }
}

fn cannot_imitate() -> bool {
    let cannot = !nix::unistd::geteuid().is_root();
    if cannot {
        println!("skipped: only root can imitate the restriction");
    }
    cannot
}

#[track_caller]
fn assert_offers_remedies_in_order(text: &str) {
    let positions = REMEDIES.map(|remedy| text.find(remedy).expect(text));
    assert!(positions.is_sorted(), "{text}");
    assert!(text.contains("/stormglass\" flags=(unconfined) { userns, }'"), "{text}");
    assert!(!text.contains("chmod 666"), "{text}");
}

#[test]
fn every_refused_step_offers_the_simulation_and_a_profile_first() {
    if cannot_imitate() {
        return;
    }
    for refused in [Refused::Namespaces, Refused::UserMap, Refused::Mount] {
        let dir = TestDir::new();
        let run = dir.raft(&["--faults", "partition,disk"]);
        let ended = finish(restricted(run, &dir, "1\n", refused)).with_code(254);
        assert_offers_remedies_in_order(&ended.stderr);

        let doctor = finish(restricted(stormglass(["doctor"]), &dir, "1\n", refused)).with_code(0);
        assert_offers_remedies_in_order(&doctor.stdout);
    }
}

#[test]
fn without_the_restriction_the_error_does_not_blame_apparmor() {
    if cannot_imitate() {
        return;
    }
    let dir = TestDir::new();
    let mut run = dir.raft(&[]);
    run.env("STORMGLASS_SANDBOX", "required");
    let stderr = finish(restricted(run, &dir, "0\n", Refused::Namespaces)).with_code(255).stderr;
    assert!(stderr.contains("--backend simulated") && stderr.contains("max_user_namespaces"), "{stderr}");
    assert!(!stderr.to_lowercase().contains("apparmor"), "{stderr}");
}
