//! Held links and messages, and the triggers that watch the links.

use serde_json::{Value as Json, json};

use crate::program::{TestDir, finish, is_installed, schedule};
use crate::simulation::{assert_clean, explore, find};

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
fn a_real_hold_queues_frames_and_releases_them() {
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
fn impossible_holds_are_refused_before_the_run() {
    let dir = TestDir::new();
    let file = |name: &str, kind: &str, conditions: Json| {
        let mut fault = hold(kind, &["n1"]);
        fault["conditions"] = conditions;
        format!("--backend simulated --schedule {}", dir.file(name, &schedule(&[step(0, 0, 100, &fault)])))
    };
    for (args, why) in [
        ("-f network:replay".to_owned(), "only a simulation sees single messages"),
        ("-f network:hold --backend docker --require-faults".to_owned(), "it needs the local backend"),
        (file("a.json", "hold", json!({"reorder": 0.5})), "takes no conditions"),
        (file("b.json", "replay", json!({"duplicate": 0.5})), "takes a `delay` above 0"),
    ] {
        let said = finish(dir.run(&format!("raft-kv {args}"))).with_code(254).stderr;
        assert!(said.contains(why), "{args}: {said}");
    }
}
