//! Complete runs with client programs: a real lock library, weaker guarantees, and malformed answers.

use std::process::Command;

use crate::program::{Ended, TestDir, finish, skip_missing, stormglass};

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
    run_servers(dir, program, mode, &format!("-n 1 --faults none {args}"))
}

fn run_servers(dir: &TestDir, program: &str, mode: &str, args: &str) -> Ended {
    let text = format!(
        "workloads = ['lock', 'append', 'queue']\n[node]\ncommand = 'redis-server'\n\
         args = ['--bind', '{{{{ node.client_ip }}}}', '--protected-mode', 'no']\n\
         [client]\nprotocol = 'json-lines'\naddress = '{{{{ node.client_ip }}}}:6379'\n\
         command = ['{PYTHON}', '{PROGRAMS}/{program}', '{mode}']\n"
    );
    let mut command = stormglass(["run", &dir.file("own.toml", &text), "--seed", "1"]);
    command.args(args.split(' ')).args(["--op-timeout", "10s", "--out"]).arg(dir.out());
    finish(command)
}

#[test]
fn the_lock_of_redis_py_is_valid_unless_its_release_skips_the_owner_check() {
    if !installed() {
        return;
    }
    let lock = |mode: &str| {
        let args = "-t 5s -r 300 --concurrency 4 --opt stall-one-in=3 --opt crash-one-in=0 --json";
        run(&TestDir::new(), "redis_py_lock.py", mode, args)
    };
    std::thread::scope(|scope| {
        scope.spawn(|| lock("checked").with_code(0));
        // The bug needs three contending clients, which a short run can miss.
        let found = (0..4).map(|_| lock("blind").json()).find(|results| results["verdict"] == "invalid");
        assert_eq!(found.expect("a violation")["headline"]["anomaly"], "two-holders");
    });
}

#[test]
fn a_crash_kills_the_program_so_that_a_self_renewing_lock_expires() {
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
fn client_error_is_info_and_appears_in_terminal_and_report() {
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
    assert!(!dir.history().iter().any(crate::program::is_ok));
}

#[test]
fn run_and_check_apply_the_same_queue_guarantee() {
    if !installed() {
        return;
    }
    let dir = TestDir::new();
    let args = "-w queue -t 2s -r 300 --concurrency 1 --opt promise=at-least-once --opt settle=0";
    run(&dir, "serial_store.py", "redelivers", args).with_code(0);
    let stored = dir.latest().display().to_string();
    let file = dir.file("copy.jsonl", &std::fs::read_to_string(dir.latest().join("history.jsonl")).unwrap());
    finish(stormglass(["check", &stored])).with_code(0);
    finish(stormglass(["check", &stored, "--opt", "promise=exactly-once"])).with_code(1);
    finish(stormglass(["check", &file, "-w", "queue"])).with_code(1);
    finish(stormglass(["check", &file, "-w", "queue", "--opt", "promise=at-least-once"])).with_code(0);
}

#[test]
fn a_partition_finds_a_quorum_that_counts_only_reachable_servers() {
    if !installed() {
        return;
    }
    let safety = |mode: &str| {
        // Stalled holders keep the lock for the whole lease, so holders on both sides of the partition
        // overlap.
        let args = "-n 3 -c 3 -t 3s -r 100 --faults partition:one --fault-interval 2s --recovery-limit 1s \
                    --opt stall-one-in=1 --opt stalls=idle --opt crash-one-in=0 --json";
        run_servers(&TestDir::new(), "quorum_lock.py", mode, args).json()["checkers"]["lock-safety"]["verdict"]
            .take()
    };
    std::thread::scope(|scope| {
        scope.spawn(|| assert_eq!(safety("all"), "valid"));
        assert!((0..4).any(|_| safety("reachable") == "invalid"));
    });
}
