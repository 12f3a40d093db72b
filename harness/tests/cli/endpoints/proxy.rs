//! Faults between clients and servers.

use std::process::Command;

use nix::sys::signal::Signal;
use serde_json::{Value as Json, json};

use crate::fixtures::{Certificates, Etcd, Redis, SYSTEM};
use crate::program::{
    LIMIT, Running, TestDir, completed_after, finish, is_installed, is_ok, lasting, schedule, skip_missing,
    stormglass,
};

const PYTHON: &str = "/usr/bin/python3";

fn network(kind: &str, nodes: &[&str], conditions: Json) -> Json {
    json!({"class": "network", "kind": kind, "aim": "all", "nodes": nodes, "conditions": conditions})
}

/// Returns the arguments for a run with these faults, one after the other.
fn in_turn(dir: &TestDir, for_ms: usize, faults: &[Json]) -> String {
    let step =
        |(id, fault)| json!({"id": id, "at_ms": 100 + id * (for_ms + 50), "for_ms": for_ms, "fault": fault});
    let file = dir.file("schedule.json", &schedule(&faults.iter().enumerate().map(step).collect::<Vec<_>>()));
    format!("--schedule {file} --rate 200 --time-limit {}ms", 300 + faults.len() * (for_ms + 50))
}

/// Returns the evidence of all that the first fault of this kind did.
#[track_caller]
fn effects(dir: &TestDir, kind: &str) -> Json {
    let events: Vec<Json> =
        dir.history().into_iter().filter(|event| event["value"]["kind"] == kind).collect();
    let healed = events.iter().find(|event| event["outcome"] == "healed");
    healed.unwrap_or_else(|| panic!("no healed `{kind}` in {events:?}"))["evidence"].clone()
}

/// Applies `fault` until each of two clients has had an operation end without success, and asserts that
/// none that began under the fault succeeded.
fn assert_no_client_escapes(args: &str, program: Option<&str>, fault: Json) {
    let dir = TestDir::new();
    let mut command = dir.run(&format!("{args} -c 2 {}", in_turn(&dir, 600_000, &[fault])));
    command.args(program.into_iter().flat_map(|program| ["--client", program]));
    let mut run = Running::start(command);
    let outcomes = run.await_some("an operation of each client under the fault", |_| {
        let history = dir.history();
        let start = history.iter().position(|event| is_installed(event, "network"))?;
        let outcome = |thread| {
            let own = history[start..]
                .iter()
                .filter(|event| event["process"].as_u64().is_some_and(|p| p % 2 == thread));
            own.skip_while(|event| event["type"] != "invoke").nth(1).cloned()
        };
        Some([outcome(0)?, outcome(1)?])
    });
    run.signal(Signal::SIGINT);
    run.end_within(LIMIT).with_code(130);
    assert!(!outcomes.iter().any(is_ok), "{outcomes:?}");
}

fn cut_primaries() -> Json {
    json!({"class": "network", "kind": "cut", "aim": "primaries", "conditions": {"loss": {"share": 1}}})
}

fn assert_every_fault_has_evidence(args: &str) {
    let loss = json!({"loss": {"share": 1}});
    let faults = [
        (network("lag", &["n1"], json!({"delay": {"mean-us": 5000}})), "_delayed"),
        (network("rate", &["n1"], json!({"rate-kbit": 200})), "_delayed"),
        (network("reorder", &["n1"], json!({"reorder": 1})), "_delayed"),
        (network("reset", &["n1"], loss.clone()), "connections_reset"),
        (network("half-open", &["n1"], loss), "connections_left_half_open"),
        (network("late", &["n1"], json!({"reorder": 1})), "requests_delayed"),
        (json!({"class": "partition", "kind": "custom", "grudge": {"clients": ["n1"]}}), "_blocked"),
    ];
    for (fault, effect) in faults {
        let dir = TestDir::new();
        dir.run_until(&format!("{args} -c 2 --rate 200"), &[lasting(fault.clone())], |history| {
            completed_after(history, "installed").len() >= 2
        });
        let found = effects(&dir, fault["kind"].as_str().unwrap());
        assert!(found.to_string().contains(effect), "{fault}: {found}");
        finish(stormglass(["check", dir.latest().to_str().unwrap()])).without_violation();
    }
}

#[test]
fn live_every_fault_affects_redis_over_a_unix_socket() {
    let Some(redis) = Redis::start(&[]) else { return };
    assert_every_fault_has_evidence(&format!("redis --endpoint unix://{}", redis.socket()));
    assert_eq!(redis.request("dbsize"), "0");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn every_fault_affects_etcd_over_tls() {
    let files = Certificates::new();
    let Some(etcd) = Etcd::cluster(SYSTEM, 1, Some(&files), &[]) else { return };
    let (certificate, key) = files.client(None);
    assert_every_fault_has_evidence(&format!(
        "etcd --endpoint https://{} --opt tls-ca={} --opt tls-cert={certificate} --opt tls-key={key}",
        etcd[0].address(),
        files.ca
    ));
}

#[test]
fn live_fault_affects_only_the_named_client_and_replays() {
    let (Some(redis), dir) = (Redis::start(&[]), TestDir::new()) else { return };
    let args = format!("redis --endpoint {} -c 3 --rate 200 --time-limit 600ms", redis.address());
    finish(dir.run(&format!("{args} --faults network:lag(client-1)=5ms@primaries"))).without_violation();
    let replay = TestDir::new();
    finish(replay.run(&format!("{args} --schedule {}/schedule.json", dir.latest().display())))
        .without_violation();
    for found in [effects(&dir, "lag"), effects(&replay, "lag")] {
        assert_eq!((&found["clients"], &found["servers"]), (&json!(["client-1"]), &json!(["n1"])));
    }
}

#[test]
fn live_fault_on_an_unused_replica_is_skipped() {
    let (Some(servers), dir) = (Redis::replicated(SYSTEM, 1, &[]), TestDir::new()) else { return };
    let steps = in_turn(&dir, 100, &[network("lag", &["n2"], json!({"delay": {"mean-us": 5000}}))]);
    let ended = finish(dir.run(&format!("redis --endpoint {} -c 1 {steps} --json", servers[0].address())))
        .with_code(2);
    let fault = &ended.json()["coverage"]["faults"][0];
    assert!(fault["installed"] == 0 && fault["reasons"].to_string().contains("no client traffic"), "{fault}");
}

#[test]
fn live_held_requests_leave_no_keys_after_an_interrupt() {
    let Some(redis) = Redis::start(&[]) else { return };
    let hold = network("lag", &["n1"], json!({"delay": {"mean-us": 60_000_000}}));
    assert_no_client_escapes(
        &format!("redis --endpoint {} -w set --op-timeout 400ms", redis.address()),
        None,
        hold,
    );
    assert_eq!(redis.request("dbsize"), "0");
}

fn counter_program() -> Option<String> {
    if !Command::new(PYTHON).args(["-c", "import redis"]).status().is_ok_and(|status| status.success()) {
        skip_missing("python3-redis");
        return None;
    }
    Some(format!("{PYTHON} {}/../targets/tests/programs/redis_py_counter.py", env!("CARGO_MANIFEST_DIR")))
}

#[test]
fn live_no_client_escapes_through_the_addresses_of_a_cluster() {
    let Some((program, nodes)) = counter_program().zip(Redis::cluster(SYSTEM, 2, 1, &[])) else { return };
    // The cluster announces this node under another name.
    let args = format!("redis --endpoint localhost:{} -w counter --op-timeout 1s", nodes[0].port.number);
    for program in [None, Some(program.as_str())] {
        assert_no_client_escapes(&args, program, cut_primaries());
    }
}

#[test]
fn live_no_program_escapes_through_the_addresses_of_a_sentinel() {
    let Some((program, servers)) = counter_program().zip(Redis::replicated(SYSTEM, 1, &[])) else { return };
    let sentinel = servers[0].sentinel(SYSTEM, "main", &[]).unwrap();
    let args =
        format!("redis --endpoint {} --opt sentinel=main -w counter --op-timeout 1s", sentinel.address());
    assert_no_client_escapes(&args, Some(&program), cut_primaries());
}

#[test]
fn live_only_requested_faults_are_planned() {
    let Some(redis) = Redis::start(&[]) else { return };
    for (flags, expected) in
        [("", &[][..]), ("--no-proxy", &[]), ("--profile brutal", &["partition", "network"])]
    {
        let dir = TestDir::new();
        let args = format!("redis --endpoint {} --time-limit 400ms --json {flags}", redis.address());
        let results = finish(dir.run(&args)).without_violation().json();
        let classes: Vec<_> =
            results["coverage"]["faults"].as_array().unwrap().iter().map(|fault| &fault["class"]).collect();
        assert_eq!(json!(classes), json!(expected), "{flags}");
    }
}

#[test]
fn live_impossible_faults_are_refused_with_a_remedy() {
    let (Some(servers), dir) = (Redis::replicated(SYSTEM, 1, &[]), TestDir::new()) else { return };
    let existing = |flags: &str| format!("redis --endpoint {} {flags}", servers[0].address());
    for (args, remedy) in [
        (existing("--faults partition:bridge"), "partition:unreachable"),
        (existing("--partition n1:n2"), "partition:unreachable"),
        (existing("--faults network:loss"), "reset"),
        (existing("--faults half-open"), "network:half-open"),
        (existing("--profile disk"), "gentle"),
        (existing("--faults network:reset(n3)"), "n1, n2"),
        (existing("--faults network:reset(client-2) -c 2"), "client-1"),
        (existing("--faults network:reset(n1)@one"), "remove the selector"),
        (existing("--faults network --no-proxy"), "remove --no-proxy"),
        (existing(&in_turn(&dir, 100, &[network("lag", &["n1"], json!({"tamper": 0.5}))])), "`delay`"),
        ("raft-kv --backend simulated --faults network:reset".to_owned(), "TCP connections"),
        ("raft-kv --backend simulated --faults network:lag(client-0)".to_owned(), "TCP connections"),
    ] {
        let ended = finish(dir.run(&args)).with_code(254);
        assert!(ended.stderr.contains(remedy), "{args}: {}", ended.stderr);
    }
}

#[test]
fn list_and_doctor_name_the_same_faults() {
    let listed = finish(stormglass(["list", "faults", "--json"])).json();
    let examined = finish(stormglass(["doctor", "--json"])).json();
    for class in ["partition", "network"] {
        let kinds: Vec<String> = serde_json::from_value(examined["endpoints"][class].clone()).unwrap();
        let entry = listed["faults"].as_array().unwrap().iter().find(|entry| entry["name"] == class).unwrap();
        assert!(
            entry["more"].as_array().unwrap().contains(&json!({"endpoints": kinds.join(", ")})),
            "{entry}"
        );
    }
}
