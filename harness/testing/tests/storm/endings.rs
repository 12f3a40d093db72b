//! However a test ends during a fault, it leaves no process, port or mount.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::os::unix::fs::symlink;
use std::process::Command;
use std::{env, fs};

use crate::runner::{Runner, read, wait_for};

/// Includes the descendants of the marked processes, because Redis overwrites its environment.
fn processes(runner: &Runner) -> BTreeSet<u32> {
    let marker = format!("CASE_DIR={}\0", runner.dir.display());
    let entries = fs::read_dir("/proc").unwrap().flatten();
    let all = entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    let is_marked = |id: u32| read(format!("/proc/{id}/environ")).contains(&marker);
    all.filter(|id| std::iter::successors(Some(*id), parent).any(is_marked)).collect()
}

fn parent(id: &u32) -> Option<u32> {
    let status = read(format!("/proc/{id}/status"));
    status.lines().find_map(|line| line.strip_prefix("PPid:\t"))?.parse().ok()
}

fn check(mut runner: Runner, order: &str, end: impl FnOnce(&mut Runner)) {
    let ready = runner.dir.join("ready");
    wait_for("the fault", || read(&ready).ends_with('\n'));
    let address: SocketAddr = read(&ready).trim().parse().unwrap();
    let listens = || read("/proc/net/tcp").contains(&format!(":{:04X} 00000000:0000 0A", address.port()));
    let command_of = |id: &u32| read(format!("/proc/{id}/cmdline"));
    let before = processes(&runner);
    assert!(listens());
    assert!(before.iter().any(|id| command_of(id).contains("redis-server")));

    fs::write(runner.dir.join("order"), order).unwrap();
    end(&mut runner);

    wait_for("the exit of all processes", || before.iter().all(|id| command_of(id).is_empty()));
    wait_for("the exit of later processes", || processes(&runner).is_empty());
    wait_for("the closing of the port", || !listens());
    assert!(!read("/proc/self/mountinfo").contains(runner.dir.to_str().unwrap()));
}

fn signal_group(runner: &Runner, signal: &str) {
    let command = format!("kill -{signal} -{}", runner.child.id());
    assert!(Command::new("sh").args(["-c", &command]).status().unwrap().success());
}

fn kill(runner: &mut Runner) {
    runner.child.kill().unwrap();
}

#[test]
fn a_failure_leaves_nothing() {
    check(Runner::start("own_ending", 1), "fail", |_| {});
}

#[test]
fn an_exit_in_a_shared_deployment_leaves_nothing() {
    check(Runner::start("static_ending", 1), "exit", |_| {});
}

/// nextest and `timeout` end a slow test in this way.
#[test]
fn sigterm_leaves_nothing() {
    check(Runner::start("own_ending", 1), "heal", |runner| signal_group(runner, "TERM"));
}

#[test]
fn ctrl_c_leaves_nothing() {
    // A shell's background jobs ignore SIGINT, and their children inherit that.
    let runner = Runner::start_with("static_ending", |_| {
        let mut command = Command::new("env");
        command.arg("--default-signal=INT").arg(env::current_exe().unwrap());
        command
    });
    check(runner, "", |runner| signal_group(runner, "INT"));
}

#[test]
fn sigkill_leaves_nothing() {
    check(Runner::start("own_ending", 1), "", kill);
}

#[test]
fn sigkill_of_cargo_leaves_nothing() {
    // A shell stands in for Cargo, which would wait for any other build.
    let runner = Runner::start_with("own_ending", |dir| {
        let cargo = dir.join("cargo");
        symlink("/bin/sh", &cargo).unwrap();
        let mut command = Command::new(cargo);
        command.args(["-c", r#""$0" "$@"; exit"#]).arg(env::current_exe().unwrap());
        command
    });
    check(runner, "heal", kill);
}
