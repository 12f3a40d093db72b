//! Faults adapt to the time limit, to how fast a system recovers, and to servers that do not talk to each other.

use serde_json::{Value as Json, json};

use crate::program::{TestDir, finish, is_installed, schedule, stormglass};

/// One Redis that takes a second to start.
const SLOW_START: &str = r#"
workloads = ["counter"]
max_nodes = 1
[node]
command = "sh"
args = ["-c", "sleep 1; exec redis-server --protected-mode no --dir {{ node.data }} --appendonly yes"]
[client]
protocol = "redis"
address = "{{ node.client_ip }}:6379"
"#;

#[test]
fn live_a_fault_waits_for_a_server_that_starts_slowly() {
    let dir = TestDir::new();
    let target = dir.file("slow.toml", SLOW_START);
    let mut command = stormglass(["run", &target, "-t", "2s", "-r", "300", "--faults", "kill@one,kill@all"]);
    command.args(["--fault-interval", "300ms", "--seed", "1", "--out"]).arg(dir.out());
    let ended = finish(command);
    for text in ["faults waited", "warning: the fault interval of 300ms is too short"] {
        assert!(ended.stderr.contains(text), "{}", ended.stderr);
    }
    let (mut kills, mut is_down, mut has_served) = (0, false, false);
    for event in dir.history() {
        if is_installed(&event, "kill") {
            assert!(!is_down && has_served, "{event}");
            (kills, is_down) = (kills + 1, true);
        } else if event["f"] == "kill" {
            (is_down, has_served) = (false, false);
        }
        has_served |= event["type"] == "ok";
    }
    assert!(kills >= 2, "each requested kind is injected");
    assert_eq!(dir.json("schedule-actual.json")["steps"].as_array().unwrap().len(), kills);
}

#[test]
fn live_a_server_that_exits_after_its_fault_has_ended_is_restarted() {
    let dir = TestDir::new();
    // Redis exits at the first failed write, but its shell exits only after the fault is healed.
    let slow_exit =
        SLOW_START.replace("sleep 1; exec ", "").replace("yes", "yes --appendfsync always; sleep 2");
    let target = dir.file("slow.toml", &slow_exit);
    let fault = json!({"class": "disk", "kind": "write-error", "aim": "one", "nodes": ["n1"],
                       "disk": {"conditions": {"write-error": 1.0}}});
    let steps =
        dir.file("steps.json", &schedule(&[json!({"id": 0, "at_ms": 100, "for_ms": 1000, "fault": fault})]));
    let mut command = stormglass(["run", &target, "-t", "2s", "-r", "300", "--schedule", &steps]);
    command.args(["--require-faults", "--out"]).arg(dir.out());
    let ended = finish(command);
    if ended.stderr.contains("is unavailable") {
        return eprintln!("skipped: {}", ended.stderr);
    }
    let history = dir.history();
    let heal = history.iter().rfind(|event| event["f"] == "disk").unwrap();
    assert!(heal["evidence"]["died_of_it"]["nodes"][0]["answers_after_ms"].is_u64(), "{heal}");
}

#[test]
fn an_isolation_that_waits_for_its_effect_ends_after_the_failover() {
    let isolation = |effect: Json| {
        let dir = TestDir::new();
        let fault = json!({"class": "partition", "kind": "primaries"});
        let step = json!({"id": 0, "at_ms": 200, "for_ms": 20, "effect_within_ms": effect, "fault": fault});
        let steps = dir.file("steps.json", &schedule(&[step]));
        let flags =
            format!("raft-kv -n 3 -w set -t 1s -r 200 --backend simulated --seed 1 --schedule {steps}");
        let _ = finish(dir.run(&flags)).without_violation();
        let history = dir.history();
        let during = history.iter().skip_while(|event| !is_installed(event, "partition")).skip(1);
        let during = Vec::from_iter(during.take_while(|event| event["f"] != "partition"));
        let adds =
            |kind: &'static str| during.iter().filter(move |it| it["f"] == "add" && it["type"] == kind);
        let has_write = adds("ok").any(|done| adds("invoke").any(|began| began["value"] == done["value"]));
        (has_write, dir.json("schedule-actual.json")["steps"][0]["effect_within_ms"].as_u64())
    };
    assert_eq!(isolation(Json::Null), (false, None));
    let (has_write, enough_ms) = isolation(json!(50_000));
    assert!(has_write);
    assert!(enough_ms.unwrap() < 10_000, "{enough_ms:?}");
}

#[test]
fn live_the_default_interval_fits_a_short_time_limit() {
    let dir = TestDir::new();
    finish(dir.raft(&["--nodes", "3", "-t", "2s", "--seed", "1"])).with_code(0);
    let plan = dir.json("plan.json");
    assert_eq!(
        (&plan["fault_interval_ms"], &plan["faults"]),
        (&json!(500), &json!(["partition", "kill", "pause"]))
    );
}

#[test]
fn live_cluster_recovers_from_membership_changes_and_kills() {
    let dir = TestDir::new();
    let faults = ["--faults", "membership,kill@all", "--fault-interval", "500ms"];
    finish(dir.raft(&[&faults[..], &["--nodes", "3", "-t", "3s", "--seed", "3"]].concat()))
        .without_violation();
    let history = dir.history();
    let heal = history.iter().find(|event| event["f"] == "heal").unwrap();
    assert_eq!(heal["outcome"], "healed", "{heal}");
    assert_eq!(dir.json("results.json")["recovery"]["recovered"], true);
}

/// Runs Redlock with `n1` cut off from the other servers by a partition of this kind.
fn redlock_partitioned(dir: &TestDir, kind: &str) -> Json {
    let links = json!({"n1": ["n2", "n3"], "n2": ["n1"], "n3": ["n1"]});
    let fault = json!({"class": "partition", "kind": kind, "grudge": links});
    let steps =
        dir.file("steps.json", &schedule(&[json!({"id": 0, "at_ms": 100, "for_ms": 500, "fault": fault})]));
    let mut command = stormglass(["run", "redis-lock", "-n", "3", "-c", "3", "-t", "1s", "--json"]);
    command
        .args(["--opt", "crash-one-in=0", "--opt", "stall-one-in=0", "--schedule", &steps, "--out"])
        .arg(dir.out());
    finish(command).json()
}

#[test]
fn live_partition_that_cuts_no_traffic_does_not_count_as_coverage() {
    let results = redlock_partitioned(&TestDir::new(), "custom");
    assert_eq!(results["verdict"], "unknown");
    let reason = results["coverage"]["reason"].as_str().unwrap();
    assert!(reason.contains("the servers never talk to each other"), "{reason}");
}

#[test]
fn live_a_partition_of_independent_servers_separates_their_clients() {
    let dir = TestDir::new();
    assert_eq!(redlock_partitioned(&dir, "one")["coverage"]["faults"][0]["installed"], 1);
    let history = dir.history();
    let cut = history.iter().find(|event| is_installed(event, "partition")).unwrap();
    // Both ways: n1 from two servers, its client from two servers, and two clients from n1.
    assert_eq!(cut["evidence"]["not_arrived"], 2 * (2 + 2 + 2), "{cut}");
    assert!(history.iter().all(|event| event["node"].is_null()), "no single node answers for a quorum");
}
