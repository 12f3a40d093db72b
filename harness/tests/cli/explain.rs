//! The explanation of small histories, judged by the real checkers, and of stored runs.

use std::fs;

use serde_json::{Value as Json, json};

use crate::program::{TestDir, finish, stormglass};

const RELEASED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/2a1217b/suite-suite");
const MS: u64 = 1_000_000;

/// The events of a history, in any order. Times are in ms.
#[derive(Default)]
pub(crate) struct Script(Vec<Json>);

impl Script {
    /// Adds a successful operation that takes 10 ms.
    pub(crate) fn ok(
        mut self,
        at: u64,
        process: u32,
        node: &str,
        f: &str,
        request: Json,
        answer: Json,
    ) -> Self {
        self.0.push(json!({"time": at * MS, "process": process, "type": "invoke", "f": f, "value": request}));
        let time = (at + 10) * MS;
        self.0.push(
            json!({"time": time, "process": process, "type": "ok", "f": f, "value": answer, "node": node}),
        );
        self
    }

    pub(crate) fn put(self, at: u64, node: &str, f: &str, value: Json) -> Self {
        self.ok(at, 1, node, f, value.clone(), value)
    }

    pub(crate) fn read(self, at: u64, process: u32, node: &str, key: &str, value: Json) -> Self {
        self.ok(at, process, node, "read", json!([key, null]), json!([key, value]))
    }

    pub(crate) fn mark(mut self, at: u64, f: &str, value: Json) -> Self {
        let outcome = if value["action"] == "heal" { "healed" } else { "installed" };
        self.0.push(json!({"time": at * MS, "process": "nemesis", "type": "info", "f": f, "value": value, "outcome": outcome}));
        self
    }

    pub(crate) fn fault(self, from: u64, to: u64, class: &str, node: &str) -> Self {
        let value = |action| json!({"action": action, "id": from, "kind": "one", "nodes": [node]});
        self.mark(from, class, value("install")).mark(to, class, value("heal"))
    }

    pub(crate) fn lines(mut self) -> String {
        self.0.sort_by_key(|event| event["time"].as_u64());
        self.0.iter().map(|event| event.to_string() + "\n").collect()
    }

    /// Returns the stored explanation, after comparing it with what the command prints.
    pub(crate) fn explained(self, flags: &str) -> Json {
        let dir = TestDir::new();
        let (file, out) = (dir.file("events.jsonl", &self.lines()), dir.out().display().to_string());
        let check = ["check", &file, "--json", "--out", &out].into_iter().chain(flags.split(' '));
        let stored = finish(stormglass(check)).with_code(1).json()["explanation"].take();
        assert_eq!(explain(&out).1["title"], stored["title"]);
        stored
    }
}

fn explain(dir: &str) -> (String, Json) {
    let text = finish(stormglass(["explain", dir])).with_code(0).stdout;
    let json = finish(stormglass(["explain", dir, "--json"])).with_code(0);
    assert!(text.len() < 2000 && json.stdout.len() < 2000 && !text.contains('\x1b'), "{text}");
    (text, json.json())
}

fn stale_reads(leaders: Json) -> Json {
    Script::default()
        .put(100, "n4", "write", json!(["r2", 1]))
        .read(111, 3, "n4", "r2", Json::Null)
        .read(200, 4, "n4", "r2", json!(1))
        .put(300, "n4", "write", json!(["r4", 1]))
        .fault(1000, 4000, "partition", "n4")
        .mark(1500, "primaries", leaders)
        .put(2000, "n5", "write", json!(["r4", 2]))
        .read(2555, 8, "n4", "r4", json!(1))
        .read(3000, 2, "n5", "r4", json!(2))
        .read(3100, 2, "n5", "r9", Json::Null)
        .explained("--workload register")
}

#[test]
fn stale_read_has_the_largest_gap_and_both_nodes() {
    let it = stale_reads(json!({"n4": 1, "n5": 2}));
    assert_eq!(it["title"], "Stale read on key r4, from a leader that had been replaced");
    assert_eq!(
        it["sentence"],
        "Client 8 read 1 from n4 at 2.565 s, although client 1's write of 2 had been acknowledged by n5, \
         545 ms before the read began."
    );
    assert_eq!(it["extent"], "2 of 3 keys are affected, between 0.121 s and 2.565 s.");
    assert_eq!(it["faults"][0]["label"], "partition (one): n4 cut off");
    assert_eq!(it["groups"].as_array().unwrap().len(), 1, "the proofs are no second group");
    assert_eq!(it["groups"][0]["amount"], "2 reads on 2 keys");
}

#[test]
fn a_leader_is_only_called_replaced_if_the_terms_show_it() {
    for (leaders, end) in [
        (json!({"n4": null, "n5": null}), "while n5 and n4 both claimed to be leader"),
        (json!({"n4": 2, "n5": 1}), "after a replaced leader acknowledged a write"),
        (json!({"n5": 2}), "during a partition that cut off n4"),
        (json!({"n4": 1, "n1": 2}), "during a partition that cut off n4"),
    ] {
        assert_eq!(stale_reads(leaders)["title"], format!("Stale read on key r4, {end}"));
    }
}

#[test]
fn lost_first_write_names_only_the_fault_before_it_was_first_missed() {
    let it = Script::default()
        .put(100, "n1", "write", json!(["k", 7]))
        .fault(200, 300, "kill", "n1")
        .read(400, 2, "n1", "k", Json::Null)
        .fault(8000, 9500, "partition", "n3")
        .read(9100, 3, "n1", "k", Json::Null)
        .read(9200, 4, "n1", "k", Json::Null)
        .explained("--workload register");
    assert_eq!(it["title"], "Lost write on key k, after a kill of n1");
    assert_eq!(it["fault_sentence"], "The fault in between was kill: n1, from 0.200 s to 0.300 s.");
}

#[test]
fn a_write_is_lost_only_if_no_node_returns_it_or_a_later_one() {
    let missed = || {
        Script::default()
            .put(100, "n1", "write", json!(["k", 1]))
            .put(200, "n2", "write", json!(["k", 2]))
            .read(300, 2, "n1", "k", json!(1))
            .read(400, 3, "n1", "k", json!(1))
    };
    let everywhere = || missed().read(500, 4, "n2", "k", json!(1));
    let run = || everywhere().mark(0, "phase", json!({"phase": "load"}));
    let finals =
        || run().mark(600, "phase", json!({"phase": "final-reads"})).read(700, 2, "n1", "k", json!(1));
    let overwritten = everywhere().put(600, "n2", "write", json!(["k", 3])).read(700, 4, "n2", "k", json!(3));
    for (script, anomaly, why) in [
        (everywhere(), "lost-write", "every node misses it"),
        (missed(), "stale-read", "the node that acknowledged it was not asked"),
        (overwritten, "stale-read", "a node returns a later write"),
        (run(), "stale-read", "the run ended before its final reads"),
        (finals().read(800, 3, "n2", "k", json!(1)), "lost-write", "every final read misses it"),
        (finals().read(800, 3, "n2", "other", Json::Null), "stale-read", "n2 has no final read of the key"),
        (finals().read(650, 3, "n2", "k", json!(2)), "stale-read", "an earlier final read has it"),
    ] {
        let it = script.explained("--workload register");
        assert_eq!(it["anomaly"], anomaly, "{why}");
        assert_eq!(it["groups"].as_array().unwrap().len(), 1, "{why}: {it:#}");
    }
}

#[test]
fn lost_element_names_only_the_faults_before_it_was_first_missed() {
    let it = Script::default()
        .put(100, "n1", "add", json!(0))
        .fault(200, 300, "pause", "n2")
        .ok(400, 2, "n1", "read", Json::Null, json!([0]))
        .fault(500, 600, "kill", "n1")
        .ok(700, 2, "n2", "read", Json::Null, json!([]))
        .fault(8000, 8900, "partition", "n3")
        .ok(9000, 2, "n3", "read", Json::Null, json!([]))
        .explained("--checker set-full");
    assert_eq!(it["title"], "Lost set element 0, after a kill of n1");
    assert_eq!(
        it["sentence"],
        "Element 0 was acknowledged to client 1 by n1 at 0.110 s and is missing from the final read on n3 \
         at 9.010 s. It was already missing at 0.710 s."
    );
    assert_eq!((&it["key"], &it["element"]), (&Json::Null, &json!("0")));
}

#[test]
fn lost_element_of_one_of_several_sets_names_its_key() {
    let it = Script::default()
        .put(100, "n1", "add", json!(["s", [1, 2]]))
        .read(200, 2, "n1", "s", json!([]))
        .explained("--checker per-key-set-full");
    assert_eq!(it["title"], "Lost set element [1,2] on key s");
    assert_eq!(it["operations"][0]["text"], "add [1,2]");
}

#[test]
fn lost_queue_elements_are_all_counted_and_no_single_fault_is_blamed() {
    let it = (0..30)
        .fold(Script::default(), |script, n| script.put(20 * n, "n1", "enqueue", json!(n)))
        .fault(1000, 1100, "kill", "n1")
        .fault(2000, 2100, "pause", "n1")
        .ok(9000, 2, "n1", "drain", Json::Null, json!([29]))
        .explained("--checker total-queue");
    assert_eq!(it["title"], "Lost queue element 0, after a kill of n1, and 1 other fault");
    assert_eq!(it["extent"], "29 elements were lost (of 30 sent), acknowledged between 0.010 s and 0.570 s.");
}

#[test]
fn double_lock_names_both_holders_and_the_release() {
    let grant = |token: u32| json!({"token": token, "lease_ms": 900});
    let it = Script::default()
        .ok(100, 7, "n1", "acquire", Json::Null, grant(1))
        .ok(200, 3, "n1", "release", Json::Null, Json::Null)
        .ok(300, 8, "n2", "acquire", Json::Null, grant(2))
        .explained("--checker lock-safety");
    assert_eq!(it["title"], "Two clients held the same lock, after a release by another client");
    assert_eq!(
        it["sentence"],
        "Client 8 got the lock from n2 at 0.310 s while client 7 still held it (granted by n1 at 0.110 s, \
         with a lease of 900 ms). In between, client 3 sent a release at 0.200 s, which succeeded."
    );
}

#[test]
fn write_skew_has_no_single_key() {
    let txn = |read: &str, seen: Json, written: &str| json!([["r", read, seen], ["append", written, 1]]);
    let both = |seen: Json| json!([["r", "x", seen], ["r", "y", seen]]);
    let it = Script::default()
        .ok(100, 1, "n1", "txn", txn("x", Json::Null, "y"), txn("x", json!([]), "y"))
        .ok(101, 2, "n2", "txn", txn("y", Json::Null, "x"), txn("y", json!([]), "x"))
        .ok(200, 3, "n1", "txn", both(Json::Null), both(json!([1])))
        .explained("--workload list-append -c serializable");
    assert_eq!((&it["title"], &it["key"]), (&json!("Write skew (G2-item) on keys x and y"), &Json::Null));
    let sentence = it["sentence"].as_str().unwrap();
    assert!(sentence.contains("(client 2 on n2, at 0.111 s) read key y without seeing"), "{sentence}");
    assert_eq!(it["groups"][0]["amount"], "at least 1 cycle");
    assert_eq!(it["operations"][0]["text"], "txn: r x []; append y 1");
}

#[test]
fn values_are_shortened_but_not_reworded() {
    let (key, value) = ("\x1b[2J鍵".repeat(500), format!("process 3 at event 1 {}", "値\"".repeat(500)));
    let it = Script::default().read(100, 3, "n1", &key, json!(value)).explained("--workload register");
    let sentence = it["sentence"].as_str().unwrap();
    assert!(
        sentence.starts_with("Client 3 read \"process 3 at event 1 値") && sentence.len() < 250,
        "{sentence}"
    );
}

#[test]
fn explains_released_runs_and_suites() {
    let (text, json) = explain(&format!("{RELEASED}/runs/redis-set/20261225T032707Z-1/results.json"));
    assert!(text.starts_with("Lost set element") && text.contains("Run again: stormglass run"), "{text}");
    assert_eq!((&json["anomaly"], &json["exit_code"]), (&json!("lost"), &json!(1)));

    let dir = TestDir::new();
    let mut suite: Json =
        serde_json::from_slice(&fs::read(format!("{RELEASED}/results.json")).unwrap()).unwrap();
    assert_eq!(explain(RELEASED).1["failure_count"], 0);
    let failed = |seed| json!({"seed": seed, "exit_code": 2, "reason": "too few ".repeat(200)});
    suite["cases"][0]["runs"] = (0..50).map(failed).collect();
    let (text, json) = explain(&dir.file("results.json", &suite.to_string()));
    assert!(text.contains("more failed runs"), "{text}");
    assert_eq!((&json["failure_count"], &json["truncated"]), (&json!(50), &json!(true)));
}

#[test]
fn killed_run_has_no_verdict_and_other_paths_are_refused() {
    let dir = TestDir::new();
    let path = dir.path().display().to_string();
    finish(stormglass(["explain", &path])).with_code(254);
    let lines = Script::default().put(1, "n1", "write", json!(["k", 1])).lines();
    let file = dir.file("history.jsonl", &(lines + "{\"time\":"));
    let (_, json) = explain(&path);
    assert_eq!(json["title"], "No verdict: the history was not checked");
    assert!(json["sentence"].as_str().unwrap().contains("stormglass check"), "{json}");
    assert!(finish(stormglass(["explain", &file])).with_code(254).stderr.contains("stormglass check"));
}
