//! A hardened container gets the name of what it lacks.

use std::os::unix::process::CommandExt;
use std::process::Command;

use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::sched::{CloneFlags, unshare};
use nix::sys::stat::Mode;
use nix::unistd::{getegid, geteuid};

use super::has_redis;
use crate::program::{TestDir, finish, refuse_system_call, stormglass};

/// The capabilities that a change of the user needs are among these.
const FIRST_CAPABILITIES: std::ops::Range<libc::c_ulong> = 0..8;

/// Runs a target with these lines in `[node]` as the user `id`, without a sandbox. Returns its summary as one line.
fn summary_as(id: u32, node: &str) -> String {
    let dir = TestDir::new();
    let text = format!(
        "max_nodes = 1\n[node]\ncommand = 'true'\n{node}\n\
         [client]\nprotocol = 'redis'\naddress = '{{{{ node.client_ip }}}}:21379'\n"
    );
    let mut command = dir.run(&format!("{} -f none", dir.file("target.toml", &text)));
    command.env("STORMGLASS_SANDBOX", "off");
    become_user(&mut command, id);
    Vec::from_iter(finish(command).with_code(255).stdout.split_whitespace()).join(" ")
}

/// In a user namespace, the process keeps its access to the test's files.
fn become_user(command: &mut Command, id: u32) {
    let files = [
        (c"/proc/self/setgroups", "deny".to_owned()),
        (c"/proc/self/uid_map", format!("{id} {} 1", geteuid())),
        (c"/proc/self/gid_map", format!("{id} {} 1", getegid())),
    ];
    // SAFETY: the texts are allocated before the fork, and the closure only makes system calls.
    unsafe {
        command.pre_exec(move || {
            unshare(CloneFlags::CLONE_NEWUSER)?;
            for (path, text) in &files {
                nix::unistd::write(open(*path, OFlag::O_WRONLY, Mode::empty())?, text.as_bytes())?;
            }
            for capability in FIRST_CAPABILITIES {
                Errno::result(libc::prctl(libc::PR_CAPBSET_DROP, capability))?;
            }
            Ok(())
        })
    };
}

#[test]
fn live_root_is_told_which_capabilities_it_lacks() {
    let summary = summary_as(0, "non_root = true");
    assert!(summary.contains("CHOWN, DAC_OVERRIDE, KILL, SETGID, SETUID"), "{summary}");
    assert!(summary.contains("--user nobody"), "{summary}");
}

#[test]
fn live_a_user_without_a_name_is_named_only_if_init_needs_the_name() {
    let summary = summary_as(54321, "init = 'echo could not look up effective user ID 54321; exit 1'");
    assert!(summary.contains("the user ID 54321 is not in /etc/passwd"), "{summary}");
    assert!(!summary.contains("correct the server's command"), "{summary}");
    let summary = summary_as(54321, "init = 'echo unknown flag; exit 1'");
    assert!(summary.contains("unknown flag") && !summary.contains("/etc/passwd"), "{summary}");
}

#[test]
fn live_try_suspects_no_retry_if_it_cannot_break_a_connection() {
    if !has_redis() {
        return;
    }
    let dir = TestDir::new();
    let mut command = stormglass(["try", "redis", "--nodes", "1", "--workload", "register", "--json"]);
    command.arg("--out").arg(dir.out());
    // SAFETY: the closure only makes system calls.
    unsafe { command.pre_exec(|| refuse_system_call(libc::SYS_pidfd_getfd, Errno::EPERM)) };
    let report = finish(command).stdout;
    assert!(report.contains("no connection was broken") && !report.contains("sent it again"), "{report}");
}
