//! SIGKILL and Ctrl-C during a run leak nothing and leave a history that can be checked.

use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::process::ExitStatusExt;
use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::{Value as Json, json};

use crate::program::{
    CLEANUP_TIMEOUT, LIMIT, Running, TestDir, finish, is_installed, is_ok, schedule, send, stormglass,
};

/// Writes a schedule with one fault that outlasts the test.
fn lasting(dir: &TestDir, fault: &Json) -> String {
    let step = json!({"id": 0, "at_ms": 300, "for_ms": 600_000, "fault": fault});
    dir.file("schedule.json", &schedule(&[step]))
}

/// Starts a run and waits until operations succeed under a partition.
fn in_mid_run(dir: &TestDir) -> Running {
    let cut = json!({"class": "partition", "kind": "custom", "grudge": {"n3": ["n1", "n2"], "n1": ["n3"]}});
    let schedule = lasting(dir, &cut);
    let mut running =
        Running::start(dir.raft(&["--nodes", "3", "--time-limit", "10m", "--schedule", &schedule]));
    running.await_some("service under a partition", |_| {
        let history = dir.history();
        let cut = history.iter().position(|event| is_installed(event, "partition"))?;
        (history[cut..].iter().filter(|event| is_ok(event)).count() > 30).then_some(())
    });
    running
}

/// Asserts that a killed run can still be checked and reported.
fn assert_partial_run_can_be_checked(dir: &TestDir) {
    assert!(!dir.latest().join("results.json").exists(), "a killed run has no results");
    let run = dir.latest().to_str().unwrap().to_owned();
    // Simulate a kill in the middle of writing a line.
    let history = OpenOptions::new().append(true).open(dir.latest().join("history.jsonl"));
    history.unwrap().write_all(br#"{"index":99"#).unwrap();
    // The recorded part is linearizable, but an unfinished run cannot be `valid`.
    let ended = finish(stormglass(["check", &run, "--json"])).with_code(2);
    assert_eq!(ended.json()["verdict"], "unknown");
    assert_eq!(ended.json()["checkers"]["linearizable"]["verdict"], "valid");
    let why = ended.json()["reason"].to_string();
    assert!(why.contains("did not finish; it ended in the phase `load`"), "{why}");
    assert!(ended.stderr.contains("results.json is missing"), "{}", ended.stderr);
    assert!(ended.stderr.contains("history.jsonl is truncated"), "{}", ended.stderr);
    let _ = finish(stormglass(["report", &run])).with_code(0);
}

#[test]
fn live_killing_the_stub_leaks_nothing_and_keeps_the_history() {
    let dir = TestDir::new();
    let running = in_mid_run(&dir);
    running.signal(Signal::SIGKILL);
    let ended = running.end_within(CLEANUP_TIMEOUT);
    assert_eq!(ended.status.signal(), Some(Signal::SIGKILL as i32));
    dir.assert_nothing_is_left();
    assert_partial_run_can_be_checked(&dir);
}

#[test]
fn live_killing_a_suite_stops_its_runs() {
    let dir = TestDir::new();
    let case =
        "title = \"t\"\n[[case]]\nname = \"long\"\nrun = \"raft-kv --time-limit 10m\"\nexpect = \"valid\"\n";
    let mut command = stormglass(["suite", &dir.file("long.toml", case)]);
    command.arg("--out").arg(dir.out());
    let mut running = Running::start(command);
    running.await_some("a server", |_| dir.server("n1"));
    running.signal(Signal::SIGKILL);
    let _ = running.end_within(CLEANUP_TIMEOUT);
    dir.assert_nothing_is_left();
}

#[test]
fn live_killing_the_controller_leaks_nothing_and_keeps_the_history() {
    let dir = TestDir::new();
    let running = in_mid_run(&dir);
    send(running.controller(), Signal::SIGKILL);
    let ended = running.end_within(CLEANUP_TIMEOUT).with_code(255);
    assert!(ended.stderr.contains("the controller was killed by signal 9"), "{}", ended.stderr);
    dir.assert_nothing_is_left();
    assert_partial_run_can_be_checked(&dir);
}

#[test]
fn live_interrupt_heals_tears_down_and_checks() {
    for signal in [Signal::SIGINT, Signal::SIGTERM] {
        let dir = TestDir::new();
        let running = in_mid_run(&dir);
        running.signal(signal);
        let ended = running.end_within(Duration::from_secs(20)).with_code(130);
        dir.assert_nothing_is_left();
        assert!(ended.stderr.contains("interrupted: healing"), "{}", ended.stderr);
        assert!(ended.stdout.contains("Interrupted after"), "{}", ended.stdout);
        let healed = |event: &Json| event["value"]["action"] == "heal" && event["outcome"] == "healed";
        let history = dir.history();
        assert_eq!(
            history.iter().filter(|event| healed(event)).count(),
            2,
            "the partition and the final heal"
        );
        let results = dir.json("results.json");
        assert_eq!((&results["verdict"], &results["exit_code"]), (&"unknown".into(), &130.into()));
        assert_eq!(results["checkers"]["linearizable"]["verdict"], "valid");
        let run = dir.latest().to_str().unwrap().to_owned();
        let _ = finish(stormglass(["check", &run])).with_code(2);
    }
}

#[test]
fn live_second_interrupt_exits_immediately() {
    let dir = TestDir::new();
    // Operations on paused servers delay the first interrupt until they time out.
    let all = json!({"class": "pause", "aim": "all", "nodes": ["n1", "n2", "n3"]});
    let schedule = lasting(&dir, &all);
    let mut running = Running::start(dir.raft(&[
        "--nodes",
        "3",
        "--time-limit",
        "10m",
        "--op-timeout",
        "40s",
        "--schedule",
        &schedule,
    ]));
    running.await_some("operations on paused servers", |_| {
        let history = dir.history();
        let count = |kind: &str| {
            history.iter().filter(|event| event["process"].is_number() && event["type"] == kind).count()
        };
        // All six clients may already be blocked when the pause is recorded.
        let outstanding = count("invoke") - count("ok") - count("fail") - count("info");
        (outstanding == 6 && history.iter().any(|event| is_installed(event, "pause"))).then_some(())
    });
    running.signal(Signal::SIGINT);
    running.await_stderr("press Ctrl-C again");
    running.signal(Signal::SIGINT);
    let ended = running.end_within(CLEANUP_TIMEOUT).with_code(130);
    let run = dir.out().join(dir.latest().read_link().unwrap());
    assert!(ended.stderr.contains(&format!("stormglass check {}`", run.display())), "{}", ended.stderr);
    dir.assert_nothing_is_left();
    assert!(!dir.latest().join("results.json").exists(), "the run must not be checked");
}

#[test]
fn live_an_interrupt_while_deploying_ends_the_run() {
    let dir = TestDir::new();
    // No leader is elected for an hour.
    let mut running = Running::start(dir.raft(&["--nodes", "3", "--opt", "election-timeout=3600s"]));
    running.await_some("servers", |_| {
        ["n1", "n2", "n3"].map(|node| dir.server(node)).iter().all(Option::is_some).then_some(())
    });
    running.signal(Signal::SIGINT);
    let _ = running.end_within(LIMIT / 6).with_code(130);
    dir.assert_nothing_is_left();
}
