//! A run passes only if its clients met, and its own writes hide no stale read.
//!
//! `src/drivers/reference_table` has each workload without its conflict, in simulation.

use serde_json::json;

use crate::program::{Ended, TestDir, finish, schedule, skip_missing, stormglass};

const STORE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cli/conflicts/store.toml");

/// It grants the lock to every client. Clients 1 and 2 start only when client 0 has had 6 answers.
const NO_LOCK: &str = r#"
import json, pathlib, sys, time
gate = pathlib.Path(sys.argv[1])
if json.loads(input())["value"]["process"] in (1, 2):
    while not gate.exists(): time.sleep(0.02)
print(json.dumps({"id": 0, "type": "ok"}), flush=True)
for count, request in enumerate(map(json.loads, sys.stdin)):
    if count == 6: gate.touch()
    print(json.dumps({"id": request["id"], "type": "ok"}), flush=True)
"#;

fn has_python() -> bool {
    let is_installed = std::fs::exists("/usr/bin/python3").unwrap();
    if !is_installed {
        skip_missing("python3");
    }
    is_installed
}

fn run_without_lock(dir: &TestDir, flags: &str) -> Ended {
    let mut command = dir.run(&format!("reference -w lock -n 1 -f none -t 200ms --json {flags}"));
    let gate = dir.path().join("gate");
    command.args([
        "--client",
        &format!("/usr/bin/python3 {} {}", dir.file("client.py", NO_LOCK), gate.display()),
    ]);
    finish(command)
}

#[test]
fn live_a_lock_with_one_client_is_unknown_and_its_history_alone_claims_less() {
    if !has_python() {
        return;
    }
    let dir = TestDir::new();
    dir.file("gate", "");
    let results = run_without_lock(&dir, "-c 1 --min-operations 30 --op-timeout 20s").with_code(2).json();
    assert_eq!(results["coverage"]["missing_conflict"], "lock");
    assert!(results["reason"].as_str().unwrap().contains("--concurrency 2"), "{results}");

    let of_clients = dir.history().into_iter().filter(|event| event["process"] != "nemesis");
    let lines: Vec<String> = of_clients.map(|event| format!("{event}\n")).collect();
    let file = dir.file("imported.jsonl", &lines.concat());
    let checked =
        finish(stormglass(["check", &file, "--checker", "lock-safety", "--format", "json"])).with_code(0);
    assert!(checked.stdout.contains("No client asked for a lock"), "{}", checked.stdout);
}

#[test]
fn live_the_load_waits_until_late_clients_have_asked_for_a_held_lock() {
    if has_python() {
        let results = run_without_lock(&TestDir::new(), "-c 3 --op-timeout 20s").with_code(1).json();
        assert_eq!(results["headline"]["anomaly"], "two-holders");
    }
}

fn cut_for_reads(flags: &str) -> Ended {
    let dir = TestDir::new();
    let cut = json!({
        "id": 0,
        "at_ms": 200,
        "for_ms": 1000,
        "effect_within_ms": 30_000,
        "withholds_writes": true,
        "fault": {"class": "partition", "kind": "primaries"},
    });
    let steps = dir.file("steps.json", &schedule(&[cut]));
    finish(dir.run(&format!("{STORE} --schedule {steps} -t 2s -r 100 --opt overlap=4 --json {flags}")))
}

#[test]
fn live_a_cut_that_withholds_writes_shows_the_stale_reads_of_the_old_primary() {
    if has_python() {
        assert_eq!(cut_for_reads("").with_code(1).json()["headline"]["anomaly"], "stale-read");
    }
}

#[test]
fn live_a_primary_that_confirms_its_reads_passes_such_a_cut() {
    if has_python() {
        cut_for_reads("--opt reads=confirmed").with_code(0);
    }
}
