//! Complete runs with client programs: a real lock library, weaker guarantees, and malformed answers.

use std::process::Command;

use nix::sys::signal::Signal;
use serde_json::json;

use crate::program::{
    Ended, LIMIT, Running, TestDir, finish, is_installed, is_ok, schedule, skip_missing, stormglass,
};

pub const PROGRAMS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../targets/tests/programs");
/// The interpreter that sees Debian's packages.
pub const PYTHON: &str = "/usr/bin/python3";

pub fn installed() -> bool {
    let library = Command::new(PYTHON).args(["-c", "import redis"]).output();
    let found =
        library.is_ok_and(|ended| ended.status.success()) && targets::target::is_installed("redis-server");
    if !found {
        skip_missing("redis-server or python3-redis");
    }
    found
}

/// Runs a client program against one Redis server without faults.
fn run(dir: &TestDir, program: &str, mode: &str, args: &str) -> Ended {
    start(dir, program, mode, &format!("-n 1 --faults none {args}")).end_within(LIMIT)
}

fn start(dir: &TestDir, program: &str, mode: &str, args: &str) -> Running {
    let text = format!(
        "workloads = ['lock', 'append', 'queue']\n[node]\ncommand = 'redis-server'\n\
         args = ['--bind', '{{{{ node.client_ip }}}}', '--protected-mode', 'no']\n\
         [client]\nprotocol = 'json-lines'\naddress = '{{{{ node.client_ip }}}}:6379'\n\
         command = ['{PYTHON}', '{PROGRAMS}/{program}', '{mode}']\n"
    );
    let mut command = stormglass(["run", &dir.file("own.toml", &text), "--seed", "1"]);
    command.args(args.split(' ')).args(["--op-timeout", "10s", "--out"]).arg(dir.out());
    Running::start(command)
}

#[test]
fn live_the_lock_of_redis_py_is_valid_unless_its_release_skips_the_owner_check() {
    if !installed() {
        return;
    }
    let args =
        "-n 1 --faults none -t 10m -r 300 --concurrency 4 --opt stall-one-in=3 --opt crash-one-in=0 --json";
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let dir = TestDir::new();
            let mut running = start(&dir, "redis_py_lock.py", "checked", args);
            for (f, outcome, count) in [("release", "fail", 3), ("acquire", "ok", 20)] {
                running.await_some(f, |_| {
                    dir.history().into_iter().filter(|it| it["f"] == f && it["type"] == outcome).nth(count)
                });
            }
            running.signal(Signal::SIGINT);
            let results = running.end_within(LIMIT).with_code(130).json();
            for checker in ["lock-safety", "lock-progress"] {
                assert_eq!(results["checkers"][checker]["verdict"], "valid", "{results}");
            }
        });
        // The run ends at the proof of the violation.
        let results =
            start(&TestDir::new(), "redis_py_lock.py", "blind", args).end_within(LIMIT).with_code(1).json();
        assert_eq!(results["headline"]["anomaly"], "two-holders");
    });
}

#[test]
fn live_a_crash_kills_the_program_so_that_a_self_renewing_lock_expires() {
    if !installed() {
        return;
    }
    let dir = TestDir::new();
    let args = "-t 1s --concurrency 1 --opt stall-one-in=0 --opt crash-one-in=1 --json";
    let results = run(&dir, "redis_py_lock.py", "watchdog", args).json();
    for checker in ["lock-safety", "lock-progress"] {
        assert_eq!(results["checkers"][checker]["verdict"], "valid", "{results}");
    }
    assert!(dir.history().iter().any(|event| event["f"] == "crash" && event["process"] == 0));
}

#[test]
fn live_client_error_is_info_and_appears_in_terminal_and_report() {
    if !installed() {
        return;
    }
    let dir = TestDir::new();
    let args = "-w append -t 500ms --concurrency 1 --recovery-limit 200ms";
    let ended = run(&dir, "serial_store.py", "omits-step", args).with_code(2);
    let report = std::fs::read_to_string(dir.latest().join("report.html")).unwrap();
    for text in [&ended.stdout, &report] {
        assert!(text.contains("the answer to `txn`"), "{}", ended.stdout);
    }
    assert!(!dir.history().iter().any(is_ok));
}

#[test]
fn live_run_and_check_apply_the_same_queue_guarantee() {
    if !installed() {
        return;
    }
    let dir = TestDir::new();
    let args = "-w queue -t 2s -r 300 --min-operations 50 --concurrency 1 --opt promise=at-least-once --opt settle=0";
    run(&dir, "serial_store.py", "redelivers", args).with_code(0);
    let stored = dir.latest().display().to_string();
    let file = dir.file("copy.jsonl", &std::fs::read_to_string(dir.latest().join("history.jsonl")).unwrap());
    finish(stormglass(["check", &stored])).with_code(0);
    finish(stormglass(["check", &stored, "--opt", "promise=exactly-once"])).with_code(1);
    finish(stormglass(["check", &file, "-w", "queue"])).with_code(1);
    finish(stormglass(["check", &file, "-w", "queue", "--opt", "promise=at-least-once"])).with_code(0);
}

#[test]
fn live_a_partition_finds_a_quorum_that_counts_only_reachable_servers() {
    if !installed() {
        return;
    }
    // Each side of the partition has one client. The clients reach no server before the partition, and a
    // holder keeps the lock for longer than the run.
    let contend = |mode: &str| {
        let dir = TestDir::new();
        let fault = json!({"class": "partition", "kind": "one", "grudge": {"n1": ["n2", "n3"], "n2": ["n1"], "n3": ["n1"]}});
        let step = json!({"id": 0, "at_ms": 0, "for_ms": 600_000, "fault": fault});
        let args = format!(
            "-n 3 -c 2 -t 10m -r 100 --schedule {} --opt stall-one-in=1 --opt stalls=idle --json",
            dir.file("steps.json", &schedule(&[step]))
        );
        let mut running = start(&dir, "quorum_lock.py", mode, &args);
        running.await_some("the partition", |_| {
            dir.history().into_iter().find(|it| is_installed(it, "partition"))
        });
        running.await_some("the end of the first turn", |_| {
            dir.history().into_iter().find(|it| is_ok(it) && it["f"] == "release")
        });
        dir.file("go", "");
        (running, dir)
    };
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let (mut running, dir) = contend("all");
            for (client, field, value) in [(0, "error", "1 of 3 votes"), (1, "type", "ok")] {
                running.await_some(value, |_| {
                    dir.history().into_iter().find(|it| it["process"] == client && it[field] == value)
                });
            }
            running.signal(Signal::SIGINT);
            assert_eq!(running.end_within(LIMIT).json()["checkers"]["lock-safety"]["verdict"], "valid");
        });
        let (running, _dir) = contend("reachable");
        assert_eq!(running.end_within(LIMIT).with_code(1).json()["headline"]["anomaly"], "two-holders");
    });
}
