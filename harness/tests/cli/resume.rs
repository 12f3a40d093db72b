//! A suite of 24 runs with one failure of each kind, killed partway and then resumed.

use std::collections::BTreeMap;
use std::fs;
use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::Value as Json;

use crate::program::{CLEANUP_TIMEOUT, Running, TestDir, stormglass};

/// The timeout for 24 runs on a busy machine.
const LIMIT: Duration = Duration::from_secs(180);

/// A server that exits immediately.
const DIES: &str = r#"
[node]
command = "false"
[client]
protocol = "redis"
address = "{{ node.client_ip }}:1"
"#;

/// A server that kills the harness.
const KILLS: &str = r#"
[node]
command = "sh"
args = ["-c", "kill -9 $PPID"]
[client]
protocol = "redis"
address = "{{ node.client_ip }}:1"
"#;

fn write_suite(dir: &TestDir) -> String {
    let (dies, kills) = (dir.file("dies.toml", DIES), dir.file("kills.toml", KILLS));
    // A run waits until every client has been served, which gives it enough coverage.
    let short = "--nodes 1 --rate 200 --concurrency 24 --op-timeout 30s --time-limit 500ms";
    let case = |name: &str, run: &str, runs: usize| {
        format!("[[case]]\nname = \"{name}\"\nrun = \"{run}\"\nexpect = \"valid\"\nruns = {runs}\n")
    };
    let text = [
        "title = \"Mixed results\"\n".to_owned(),
        case("sound", &format!("raft-kv {short} --faults none"), 20),
        case("harness", &format!("{dies} --nodes 1 --time-limit 200ms --faults none"), 1),
        // The run ends at the proof of its violation.
        case(
            "violation",
            "raft-kv --nodes 3 --time-limit 10m --faults none --bug raft.reply-before-commit",
            1,
        ),
        // The trigger never fires, so the requested fault is never injected.
        case(
            "unknown",
            "raft-kv --nodes 1 --rate 200 --time-limit 1s --faults pause --when log:no-such-text --fault-interval 100ms",
            1,
        ),
        case("crash", &format!("{kills} --nodes 1 --time-limit 200ms --faults none"), 1),
    ];
    dir.file("mixed.toml", &text.concat())
}

#[test]
fn live_resumed_suite_keeps_finished_runs_and_classifies_each_failure() {
    let dir = TestDir::new();
    let file = write_suite(&dir);
    let stored = dir.out().join("suite-mixed");
    let start = |more: &[&str]| {
        let mut command = stormglass(["suite", &file, "--jobs", "4", "--json"]);
        command.args(more).arg("--out").arg(dir.out()).env_remove("GITHUB_STEP_SUMMARY");
        Running::start(command)
    };
    let finished = || fs::read_to_string(stored.join("finished.jsonl")).unwrap_or_default();
    let mut killed = start(&[]);
    killed.await_some("some runs", |_| (finished().lines().count() >= 4).then_some(()));
    killed.signal(Signal::SIGKILL);
    let _ = killed.end_within(CLEANUP_TIMEOUT);
    dir.assert_nothing_is_left();
    let before = finished().lines().count();

    let ended = start(&["--resume"]).end_within(LIMIT).with_code(255);
    assert!(ended.stderr.contains(&format!("{before} of 24 runs are already done")), "{}", ended.stderr);
    let results = ended.json();
    let codes: BTreeMap<String, Vec<u64>> = results["cases"]
        .as_array()
        .unwrap()
        .iter()
        .map(|case| {
            let codes = case["runs"].as_array().unwrap().iter().map(|run| run["exit_code"].as_u64().unwrap());
            (case["name"].as_str().unwrap().to_owned(), codes.collect())
        })
        .collect();
    assert_eq!(codes["sound"], vec![0; 20]);
    for (case, code) in [("harness", 255), ("violation", 1), ("unknown", 2), ("crash", 255)] {
        assert_eq!(codes[case], [code], "{case}: {}", results["cases"]);
    }
    // No run was repeated after resuming.
    let lines = finished();
    let runs = lines.lines().filter_map(|line| serde_json::from_str::<Json>(line).ok());
    assert_eq!(runs.filter(|line| line["case"] == "sound").count(), 20);

    let junit = fs::read_to_string(stored.join("junit.xml")).unwrap();
    let head = junit.lines().nth(1).unwrap();
    for part in ["tests=\"24\"", "failures=\"1\"", "errors=\"3\""] {
        assert!(head.contains(part), "{part} is missing in {head}");
    }
    for part in ["type=\"harness\"", "type=\"crash\"", "type=\"unknown\""] {
        assert_eq!(junit.matches(part).count(), 1, "{part}");
    }
    let summary = fs::read_to_string(stored.join("summary.md")).unwrap();
    let line = "not as expected (24 runs): 1 found a violation, 1 did not start, 1 harness failure, 1 unknown, 20 as expected";
    assert!(summary.contains(line), "{summary}");
    assert!(fs::read_to_string(stored.join("index.html")).unwrap().contains("Mixed results"));
}
