//! Held links and messages, and the triggers that watch the links.

use serde_json::{Value as Json, json};

use crate::program::{TestDir, finish, is_installed, schedule};
use crate::simulation::{assert_clean, explore};

const SIMULATED: &str = "--backend simulated --seed 1 -n 3 -c 3 -r 50";

fn hold(kind: &str, nodes: &[&str]) -> Json {
    json!({"class": "network", "kind": kind, "aim": "one", "nodes": nodes, "conditions": {}})
}

fn step(id: u64, at_ms: u64, for_ms: u64, fault: &Json) -> Json {
    json!({"id": id, "at_ms": at_ms, "for_ms": for_ms, "fault": fault})
}

fn is_healed(event: &Json) -> bool {
    event["f"] == "network" && event["value"]["action"] == "heal"
}

/// Performs a simulated run and returns its history.
fn simulate(args: &str, steps: &[Json]) -> Vec<Json> {
    let dir = TestDir::new();
    let file = dir.file("schedule.json", &schedule(steps));
    let _ = finish(dir.run(&format!("{args} {SIMULATED} --schedule {file}"))).without_violation();
    dir.history()
}

#[test]
fn a_simulated_hold_affects_one_direction() {
    for (fault, links) in [
        (hold("hold", &["n2"]), &["n2>n1", "n2>n3"][..]),
        (hold("hold-link", &["n3"]), &["n3>n1"]),
        (hold("hold-link", &["n3", "n2"]), &["n3>n2"]),
    ] {
        let history = simulate("quorum-kv -t 1s", &[step(0, 100, 500, &fault)]);
        let heal = history.iter().find(|event| is_healed(event)).expect("a healing");
        let counted = heal["evidence"]["counted_while_bad"]["frames"].as_object().expect("counts");
        assert_eq!(Vec::from_iter(counted.keys()), links, "{heal:#}");
    }
}

#[test]
fn held_messages_arrive_at_the_release() {
    // Nothing sends a request of this store again, so one that spans the release was answered from the queue.
    let history = simulate("quorum-kv -t 1s", &[step(0, 300, 100, &hold("hold", &["n1", "n2", "n3"]))]);
    let began = history.iter().position(|event| is_installed(event, "network")).expect("an injection");
    let ended = history.iter().position(is_healed).expect("a healing");
    let count = |events: &[Json], kind: &str| {
        events.iter().filter(|event| event["process"].is_number() && event["type"] == kind).count()
    };
    assert_eq!((count(&history[began..ended], "invoke"), count(&history[began..ended], "ok")), (3, 0));
    assert_eq!(count(&history, "info"), 0);
}

#[test]
fn correct_systems_tolerate_holds_and_seeds_repeat() {
    let faults = "-f network:hold,network:hold-link,network:stall,network:hold-message,network:replay,kill";
    let args = format!("{faults} -n 3 -r 30 -t 4s --fault-interval 400ms");
    for target in ["quorum-kv", "primary-backup", "paxos-kv"] {
        assert_clean(&format!("{target} {args}"));
    }
    let found = explore(&TestDir::new(), &format!("raft-kv {args} --seeds 1 --twice")).json();
    assert!(found["repeated"] == 1 && found["failed"] == 0, "{found:#}");
}

#[test]
fn live_a_real_hold_queues_frames_and_releases_them() {
    let dir = TestDir::new();
    let steps = [step(0, 0, 300, &hold("hold", &["n2"]))];
    let history = dir.run_until("quorum-kv -n 3 -r 200", &steps, |history| history.iter().any(is_healed));
    let install = history.iter().find(|event| is_installed(event, "network")).expect("an injection");
    assert_eq!(install["evidence"]["probes_held"], 2, "{install:#}");
    let heal = history.iter().find(|event| is_healed(event)).expect("a healing");
    assert!(heal["outcome"] == "healed" && heal["evidence"]["probes_released"] == 2, "{heal:#}");
    let held = heal["evidence"]["counted_while_held"]["by_link"].as_object().expect("counts");
    assert!(!held.is_empty() && held.keys().all(|link| link.starts_with("n2->")), "{heal:#}");
}

#[test]
fn impossible_holds_and_triggers_are_refused_before_the_run() {
    let dir = TestDir::new();
    let file = |name: &str, kind: &str, conditions: Json| {
        let mut fault = hold(kind, &["n1"]);
        fault["conditions"] = conditions;
        format!("--backend simulated --schedule {}", dir.file(name, &schedule(&[step(0, 0, 100, &fault)])))
    };
    for (args, why) in [
        ("-f network:replay".to_owned(), "only a simulation sees single messages"),
        ("-f network:hold --backend docker --require-faults".to_owned(), "it needs the local backend"),
        ("--when connection --backend docker".to_owned(), "sees the traffic between nodes only with"),
        ("--when transfer -f kill -n 1".to_owned(), "no server of this cluster talks to another"),
        ("--when transfer:0".to_owned(), "invalid size `0`"),
        ("--when transfer:99999999999999999MB".to_owned(), "invalid size"),
        (file("a.json", "hold", json!({"reorder": 0.5})), "takes no conditions"),
        (file("b.json", "replay", json!({"duplicate": 0.5})), "takes a `delay` above 0"),
    ] {
        let said = finish(dir.run(&format!("raft-kv {args}"))).with_code(254).stderr;
        assert!(said.contains(why), "{args}: {said}");
    }
}

/// Returns steps in which a follower is down for a while, and another fault waits for `trigger` before and after that.
fn around_a_restart(trigger: &Json) -> [Json; 3] {
    let waiting = |id, at_ms, for_ms| {
        let mut step =
            step(id, at_ms, for_ms, &json!({"class": "slow", "aim": "one", "nodes": ["n1"], "share": 0.9}));
        step["after"] = trigger.clone();
        step
    };
    let kill = json!({"class": "kill", "aim": "one", "nodes": ["n3"]});
    [waiting(0, 200, 200), step(1, 500, 1000, &kill), waiting(2, 1000, 1500)]
}

/// Asserts that only the step during the restart has fired, and not before the restart.
#[track_caller]
fn assert_fired_at_the_restart(history: &[Json]) {
    let find = |id: u64, action: &str| {
        let found = history.iter().find(|it| it["value"]["id"] == id && it["value"]["action"] == action);
        found.expect("an event of each step")
    };
    let (quiet, restart, fired) = (find(0, "install"), find(1, "heal"), find(2, "install"));
    assert!(quiet["outcome"] == "skipped" && fired["outcome"] == "installed", "{quiet:#}\n{fired:#}");
    assert!(fired["value"]["began"].as_u64() >= restart["value"]["began"].as_u64(), "{restart:#}\n{fired:#}");
}

#[test]
fn simulated_triggers_fire_when_a_server_reconnects_and_catches_up() {
    for trigger in [json!("connection"), json!({"transfer": 600})] {
        assert_fired_at_the_restart(&simulate("primary-backup -w set -t 3s", &around_a_restart(&trigger)));
    }
}

#[test]
fn live_real_triggers_see_connections_and_only_large_enough_transfers() {
    let dir = TestDir::new();
    let waiting = |id, after: Json| {
        let mut step =
            step(id, 0, 3_000_000, &json!({"class": "slow", "aim": "one", "nodes": ["n1"], "share": 0.9}));
        (step["after"], step["fault"]["nodes"]) = (after, json!([format!("n{}", id % 2 + 1)]));
        step
    };
    let steps = [
        waiting(0, json!("connection")),
        waiting(1, json!({"transfer": 100})),
        waiting(2, json!({"transfer": 100_000_000})),
        step(3, 100, 100, &json!({"class": "kill", "aim": "one", "nodes": ["n3"]})),
    ];
    let fired = |history: &[Json]| -> Vec<Json> {
        history.iter().filter(|it| is_installed(it, "slow")).map(|it| it["value"]["id"].clone()).collect()
    };
    let history = dir.run_until("raft-kv -n 3 -r 200", &steps, |history| fired(history).len() >= 2);
    assert!(!fired(&history).contains(&json!(2)));
}

#[test]
fn partitions_and_then_outages_cause_the_traffic_that_other_faults_wait_for() {
    for (faults, waiting) in
        [("partition,kill", &["kill"][..]), ("kill,network:hold", &["network"]), ("kill", &["kill"])]
    {
        let dir = TestDir::new();
        let _ = finish(dir.run(&format!("raft-kv {SIMULATED} -t 500ms -f {faults} --when transfer:1kB")));
        for step in dir.json("schedule.json")["steps"].as_array().expect("steps") {
            let waits = waiting.iter().any(|class| step["fault"]["class"] == *class);
            assert_eq!(step["after"] == json!({"transfer": 1000}), waits, "{faults}: {step}");
        }
    }
}
