//! Servers that crash without an injected fault.

use nix::sys::signal::Signal;
use serde_json::json;

use crate::program::{Running, TestDir, is_ok, schedule, send};

#[test]
fn live_crash_during_deployment_is_a_failure_to_start() {
    let dir = TestDir::new();
    // The long election timeout keeps the run in the deploy phase.
    let mut running = Running::start(dir.raft(&["--nodes", "3", "--opt", "election-timeout=15s", "--json"]));
    let log = dir.latest().join("nodes/n2/server.log");
    let victim = running.await_some("the server of n2", |_| {
        let serving = std::fs::read_to_string(&log).is_ok_and(|log| log.contains("serving"));
        serving.then(|| dir.server("n2")).flatten()
    });
    send(victim, Signal::SIGABRT);
    let ended = running.end_within(crate::program::LIMIT).with_code(255);
    dir.assert_nothing_is_left();
    let result = ended.json();
    let reason = result["reason"].as_str().unwrap();
    for part in ["did not start", "server on n2 (10.", "killed by SIGABRT", "Its log ends with"] {
        assert!(reason.contains(part), "`{part}` is missing in {reason}");
    }
    assert_eq!(result["verdict"], "unknown");
    assert!(dir.latest().join("plan.json").exists());
}

#[test]
fn live_crash_during_the_load_is_unknown_and_the_server_is_restarted() {
    let dir = TestDir::new();
    // The load lasts until this fault has been seen, which the test allows only after the crash.
    let opened = dir.path().join("opened").display().to_string();
    let fields =
        format!("begin = 'true'\nseen = 'test -e {opened}'\nend = 'rm {opened}'\nseen_within = '50s'");
    let gate = dir.file("gate.toml", &format!("[fault.gate]\n{fields}"));
    let step = json!({"id": 0, "at_ms": 0, "for_ms": 10, "fault": {"class": "command", "name": "gate", "aim": "one", "nodes": ["n1"]}});
    let steps = dir.file("steps.json", &schedule(&[step]));
    let mut running = Running::start(dir.raft(&[
        "--nodes=3",
        "--time-limit=1s",
        "--json",
        "--fault-file",
        &gate,
        "--schedule",
        &steps,
    ]));
    let victim = running.await_some("a load", |_| {
        (dir.history().iter().filter(|event| is_ok(event)).count() > 30).then(|| dir.server("n2")).flatten()
    });
    send(victim, Signal::SIGABRT);
    running.await_some("the crash", |_| dir.history().into_iter().find(|event| event["f"] == "crash"));
    dir.file("opened", "");
    let ended = running.end_within(crate::program::LIMIT).with_code(2);
    dir.assert_nothing_is_left();

    let history = dir.history();
    let crashes: Vec<_> = history.iter().filter(|event| event["f"] == "crash").collect();
    let [crash] = crashes[..] else { panic!("one crash: {crashes:?}") };
    assert_eq!(crash["value"]["node"], "n2");
    assert_eq!(crash["value"]["status"], "killed by SIGABRT");
    assert!(crash["value"]["log_tail"].as_str().unwrap().contains("serving"), "{crash}");

    for result in [ended.json(), dir.json("results.json")] {
        let servers = &result["checkers"]["servers"];
        assert_eq!((&servers["verdict"], &result["verdict"]), (&"unknown".into(), &"unknown".into()));
        for reason in [&servers["reason"], &result["reason"]] {
            let reason = reason.as_str().unwrap();
            assert!(reason.contains("the server on n2 crashed unexpectedly (killed by SIGABRT)"), "{reason}");
        }
        assert_eq!(result["checkers"]["linearizable"]["verdict"], "valid");
        assert_eq!(result["recovery"]["recovered"], true, "clients of n2 were served again");
    }

    let heal = history.iter().find(|event| event["f"] == "heal").expect("a heal");
    let processes = heal["evidence"]["processes"].as_array().unwrap();
    let started: Vec<_> = processes.iter().filter(|one| one["already_running"] != true).collect();
    let [started] = started[..] else { panic!("n2 alone: {processes:?}") };
    assert_eq!(started["node"], "n2");
}
