//! A cancelled run removes the shared memory that it has made, and no other.

use std::fs;
use std::path::Path;

use nix::sys::signal::Signal;

use super::consenting;
use crate::program::{CLEANUP_TIMEOUT, LIMIT, Running, TestDir, send, skip_missing, wait_until};

const TARGET: &str = r#"
max_nodes = 1
[node]
init = ["sh", "-c", "/usr/bin/python3 {{ here }}/shared_memory.py ARGUMENTS; true"]
command = "true"
[client]
protocol = "redis"
address = "{{ node.client_ip }}:6390"
"#;
const OF_RUN: [&str; 2] = ["open", "mapped"];
const OF_TEST: [&str; 4] = ["earlier", "shared", "read", "unused"];

/// Removes what a test has made or found, also if it fails.
struct Objects {
    prefix: String,
    segments: Vec<i32>,
}

impl Objects {
    fn path(&self, name: &str) -> String {
        format!("{}{name}", self.prefix)
    }

    fn has(&self, name: &str) -> bool {
        Path::new(&self.path(name)).exists()
    }
}

impl Drop for Objects {
    fn drop(&mut self) {
        for name in OF_RUN.iter().chain(&OF_TEST) {
            let _ = fs::remove_file(self.path(name));
        }
        for id in &self.segments {
            // SAFETY: this command reads no buffer.
            unsafe { libc::shmctl(*id, libc::IPC_RMID, std::ptr::null_mut()) };
        }
    }
}

/// Returns the pid that has made a segment, if that exists.
fn creator(segment: i32) -> Option<String> {
    let table = fs::read_to_string("/proc/sysvipc/shm").unwrap();
    let mut rows = table.lines().map(|row| Vec::from_iter(row.split_whitespace()));
    rows.find(|row| row[1] == segment.to_string()).map(|row| row[4].to_owned())
}

/// Sends the signal to the stub at depth 0, the guardian at 1 or the controller at 2.
fn cancel(mode: &str, signal: Signal, depth: usize) {
    if !fs::exists("/usr/bin/python3").unwrap() {
        return skip_missing("python3");
    }
    let dir = TestDir::new();
    let prefix = format!("/dev/shm/{}-", dir.path().file_name().unwrap().display());
    let mut objects = Objects { prefix, segments: Vec::new() };
    dir.file("shared_memory.py", include_str!("shared_memory.py"));
    let target = dir.file("target.toml", &TARGET.replace("ARGUMENTS", &format!("{mode} {}", objects.prefix)));
    fs::write(objects.path("earlier"), "").unwrap();
    let mut run = Running::start(consenting(dir.run(&format!("{target} -f none"))));
    let read = |name: &str| fs::read_to_string(dir.path().join(name)).ok();
    run.await_some("the init command", |_| read("started"));

    let _shared = fs::File::create(objects.path("shared")).unwrap();
    fs::write(objects.path("read"), "").unwrap();
    fs::write(objects.path("unused"), "").unwrap();
    // SAFETY: the call takes no pointer.
    let foreign = unsafe { libc::shmget(libc::IPC_PRIVATE, 4096, 0o600) };
    objects.segments.push(foreign);
    dir.file("go", "");
    run.await_some("the files", |_| read("ready"));
    let own = run.await_some("the segment", |_| read("segment")).parse().unwrap();
    objects.segments.push(own);
    let pid = creator(own).expect("the run's segment");
    if mode == "orphan" {
        run.await_some("the orphan's end", |_| (!Path::new("/proc").join(&pid).exists()).then_some(()));
    }

    let guardian = fs::read_to_string(format!("/proc/{0}/task/{0}/children", run.stub())).unwrap();
    let receivers = [run.stub(), guardian.trim().parse().unwrap(), run.controller()];
    send(receivers[depth], signal);
    let _ = run.end_within(LIMIT);
    dir.assert_nothing_is_left();
    let is_clean = || creator(own).is_none() && !OF_RUN.iter().any(|name| objects.has(name));
    let cleaned = wait_until(CLEANUP_TIMEOUT, || is_clean().then_some(()));
    assert!(cleaned.is_some(), "{signal} at depth {depth}: {:?}", OF_RUN.map(|name| objects.has(name)));
    assert_eq!(OF_TEST.map(|name| objects.has(name)), [true; 4]);
    assert!(creator(foreign).is_some());
}

#[test]
fn live_that_of_a_grandchild_is_removed_after_sigterm() {
    cancel("alive", Signal::SIGTERM, 0);
}

#[test]
fn live_that_of_a_grandchild_is_removed_whichever_process_gets_sigkill() {
    for depth in 0..3 {
        cancel("alive", Signal::SIGKILL, depth);
    }
}

#[test]
fn live_that_of_an_orphan_is_removed_although_it_ended_earlier() {
    cancel("orphan", Signal::SIGTERM, 0);
    cancel("orphan", Signal::SIGKILL, 1);
}
