//! Lock libraries behind a client program.

use std::process::Command;
use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::Value as Json;

use crate::client_programs::{PROGRAMS, PYTHON, installed};
use crate::fixtures::{Redis, SYSTEM};
use crate::program::{Ended, Running, TestDir, finish, is_installed, is_ok, stormglass};

/// The example for redis-py, relative to [`PROGRAMS`].
const EXAMPLE: &str = "../../../examples/locks/redis_py.py";

fn run(dir: &TestDir, program: &str, args: &str) -> Command {
    let mut command = dir.run(args);
    command.arg("--client").arg(format!("{PYTHON} '{PROGRAMS}'/{program}"));
    command
}

/// Runs the `lock` workload until the history meets a condition. Returns the result of `lock-safety`.
fn run_until(dir: &TestDir, program: &str, args: &str, is_done: impl Fn(&[Json]) -> bool) -> Json {
    let mut running =
        Running::start(run(dir, program, &format!("redis -w lock -t 10m -r 200 --json {args}")));
    running.await_some("the expected history", |_| is_done(&dir.history()).then_some(()));
    running.signal(Signal::SIGINT);
    running.end_within(Duration::from_secs(120)).json()["checkers"]["lock-safety"].take()
}

/// Returns what `check` says about the history so far.
fn check(dir: &TestDir, history: &[Json]) -> Ended {
    let text: String = history.iter().map(|event| format!("{event}\n")).collect();
    let file = dir.file("so-far.jsonl", &text);
    finish(stormglass(["check", &file, "--checker", "lock-safety", "--json"]))
}

/// Like [`run_until`], and also waits for a verdict. The checker has none if most acquires have overlapped a stall,
/// which chance alone causes among the first few.
fn run_until_decided(program: &str, args: &str, is_done: impl Fn(&[Json]) -> bool) -> Json {
    let dir = TestDir::new();
    let is_decided =
        |history: &[Json]| check(&dir, history).json()["checkers"]["lock-safety"]["verdict"] != "unknown";
    run_until(&dir, program, args, |history| is_done(history) && grants(history) >= 10 && is_decided(history))
}

fn grants(history: &[Json]) -> usize {
    history.iter().filter(|event| is_ok(event) && event["f"] == "acquire").count()
}

fn is_state(event: &Json, state: &str) -> bool {
    event["f"] == "client" && event["value"]["state"] == state
}

#[test]
fn live_a_stall_within_a_release_finds_a_separate_owner_check() {
    if !installed() {
        return;
    }
    let args = "-n 1 -c 5 --faults none --opt stall-one-in=2 --opt crash-one-in=0";
    let dir = TestDir::new();
    let result = run_until(&dir, "redis_py_lock.py two-step", args, |history| {
        check(&dir, history).stdout.contains("still held")
    });
    assert!(result["details"]["errors"]["two-holders"].is_number(), "{result}");
    let is_in_release = |event: &&Json| is_state(event, "paused") && event["value"]["operation"] == "release";
    let control = run_until_decided("redis_py_lock.py checked", args, |history| {
        history.iter().filter(is_in_release).count() >= 2
    });
    assert_eq!(control["verdict"], "valid", "{control}");
    assert!(control["details"]["acquired_count"].as_u64() > Some(0), "{control}");
}

#[test]
fn live_a_stall_stops_background_renewal() {
    if !installed() {
        return;
    }
    let args = "-n 1 -c 2 --faults none --opt stall-one-in=1";
    let is_late = |event: &Json| event["type"] == "fail" && event["f"] == "release";
    let result = run_until_decided("redis_py_lock.py watchdog", args, |history| history.iter().any(is_late));
    assert_eq!(result["verdict"], "valid", "{result}");
    assert!(result["details"]["acquired_count"].as_u64() > Some(0), "{result}");
}

#[test]
fn live_a_pause_stops_the_children_and_outlasts_the_operation_timeout() {
    if !installed() {
        return;
    }
    let dir = TestDir::new();
    let file = dir.file("lock", "");
    let args = "-n 1 -c 2 --op-timeout 500ms --faults pause:release=1s@clients --fault-interval 300ms";
    let child_was_stopped = std::cell::Cell::new(false);
    run_until(&dir, &format!("file_lock.py {file} child"), args, |history| {
        let has_stopped_child = |process: std::fs::DirEntry| {
            let read = |name| std::fs::read_to_string(process.path().join(name)).unwrap_or_default();
            read("stat").contains(") T ") && read("cmdline") == format!("{file}\x00600\0")
        };
        if std::fs::read_dir("/proc").unwrap().flatten().any(has_stopped_child) {
            child_was_stopped.set(true);
        }
        let survives = |(at, pause): (usize, &Json)| {
            let next = history[at..].iter().find(|event| event["process"] == pause["evidence"]["process"]);
            let took = |event: &Json| event["time"].as_u64().unwrap() - pause["time"].as_u64().unwrap();
            next.is_some_and(|event| is_ok(event) && event["f"] == "release" && took(event) > 500_000_000)
        };
        child_was_stopped.get()
            && history.iter().enumerate().filter(|(_, event)| is_installed(event, "pause")).any(survives)
    });
}

#[test]
fn live_a_killed_holder_no_longer_holds_a_lock_without_a_lease() {
    if !installed() {
        return;
    }
    let dir = TestDir::new();
    let program = format!("file_lock.py {} plain", dir.file("lock", ""));
    let result =
        run_until(&dir, &program, "-n 1 -c 3 --faults kill@clients --fault-interval 100ms", |history| {
            let hit_holder =
                |event: &&Json| is_installed(event, "kill") && event["evidence"]["holds_lock"] == true;
            history.iter().filter(hit_holder).count() >= 4
        });
    assert_eq!(result["verdict"], "valid", "{result}");
    assert!(dir.history().iter().any(|event| event["error"] == "a fault killed the client program"));
}

#[test]
fn live_a_reported_loss_is_recorded_and_fails_the_next_renewal() {
    if !installed() {
        return;
    }
    let dir = TestDir::new();
    let program = format!("file_lock.py {} loses", dir.file("lock", ""));
    run_until(&dir, &program, "-n 1 -c 1 --faults none --opt renew-one-in=1", |history| {
        let failed = history.iter().position(|event| event["error"] == "the lock was lost");
        failed.is_some_and(|at| grants(&history[at..]) > 0)
    });
    assert!(dir.history().iter().any(|event| is_state(event, "lost")));
}

#[test]
fn live_a_library_reaches_the_primary_that_sentinel_announces_until_a_partition() {
    if !installed() {
        return;
    }
    let args = "-n 3 -c 2 --faults none --partition n1:clients --fault-interval 1s --opt stall-one-in=0";
    run_until(&TestDir::new(), EXAMPLE, args, |history| {
        let timed_out =
            |event: &Json| event["error"].as_str().is_some_and(|error| error.starts_with("Timeout"));
        grants(history) > 0
            && history.iter().skip_while(|event| !is_installed(event, "partition")).any(timed_out)
    });
}

#[test]
fn live_a_library_follows_an_existing_sentinel_through_the_proxy() {
    let Some(redis) = Redis::start(&["--requirepass", "p@ss/word"]).filter(|_| installed()) else { return };
    let sentinel = redis.sentinel(SYSTEM, "shop", &[]).unwrap();
    let args = format!(
        "--endpoint {} --opt sentinel=shop --opt password=p@ss/word -c 2 --opt stall-one-in=0 \
         --faults network:reset --fault-interval 300ms",
        sentinel.address()
    );
    run_until(&TestDir::new(), &format!("{EXAMPLE} 0.3"), &args, |history| {
        grants(history) >= 2 && history.iter().any(|event| is_installed(event, "network"))
    });
    assert_eq!(redis.request("dbsize"), "0");
}

#[test]
fn live_listed_keys_are_removed_and_the_password_is_not_stored() {
    let Some(redis) = Redis::start(&["--requirepass", "p@ss/word"]).filter(|_| installed()) else { return };
    redis.request("set other 1");
    let args =
        format!("redis -w counter -c 1 -t 300ms --endpoint {} --opt password=p@ss/word", redis.address());
    let dir = TestDir::new();
    finish(run(&dir, "redis_counter.py total:PREFIX", &args)).without_violation();
    assert!(dir.history().iter().any(is_ok));
    let log = std::fs::read_to_string(dir.latest().join("nodes/n1/client.log")).unwrap();
    assert!(log.contains("redis://:***@") && !log.contains("p@ss"), "{log}");
    let refused = finish(run(&TestDir::new(), "redis_counter.py other", &args)).with_code(254);
    assert!(refused.stderr.contains("prefix"), "{}", refused.stderr);
    assert_eq!(redis.request("keys *"), "other");
}

#[test]
fn live_unusable_clients_and_settings_are_bad_input() {
    if !installed() {
        return;
    }
    for (client, args, expected) in [
        (Some(""), "", "empty"),
        (Some("python3 'a"), "", "quote"),
        (Some("A=1 python3"), "", "env NAME=VALUE"),
        (Some("no-such-program"), "", "cannot find"),
        (Some("/usr/bin/python3 -c 'import no_such_library'"), "", "no_such_library"),
        (Some("cat"), " --opt permits=2", "at least 3 clients"),
        (Some("cat"), " --opt permits=0", "expected 1 to"),
        (None, " --opt reentrant=true", "--client"),
        (None, " --faults pause@clients", "--client"),
    ] {
        let dir = TestDir::new();
        let mut command = dir.run(&format!("redis -n 1 -w lock{args}"));
        command.args(client.map(|client| format!("--client={client}")));
        let ended = finish(command).with_code(254);
        assert!(ended.stderr.contains(expected), "{client:?}{args}: {}", ended.stderr);
    }
}
