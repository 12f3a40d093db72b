//! Scenarios that every backend must pass: a valid run under faults, and a run whose controller is
//! killed.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::{Value as Json, json};

/// A timeout that only a hung test reaches.
const LIMIT: Duration = Duration::from_secs(90);
/// The fault classes that must take effect.
const CLASSES: [&str; 4] = ["partition", "kill", "pause", "clock"];
/// For three nodes, this seed draws at least four faults of each class that do not depend on the
/// primary, so every class takes effect.
const FAULT_ARGS: [&str; 8] = [
    "--faults",
    "partition,kill,pause,clock",
    "--time-limit",
    "8s",
    "--fault-interval",
    "1s",
    "--seed",
    "25",
];

/// Runs `command`, a `stormglass run raft-kv` on three nodes, under faults. Asserts that the run is
/// valid and that every fault was injected and healed.
#[track_caller]
pub fn assert_valid_under_faults(mut command: Command, out: &Path) {
    command.args(FAULT_ARGS).args(["--rate", "300", "--json", "--out"]).arg(out).stdin(Stdio::null());
    let output = command.output().expect("the program starts");
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(0), "{errors}");
    let results: Json = serde_json::from_slice(&output.stdout).expect("one JSON document");
    assert_eq!(results["verdict"], "valid");
    assert_eq!(results["checkers"]["linearizable"]["verdict"], "valid");
    assert_eq!(results["recovery"]["recovered"], true);
    assert_eq!(results["coverage"]["verdict"], "sufficient");

    let run = out.join("latest");
    let history = history(&run);
    for class in CLASSES {
        let faults = results["coverage"]["faults"].as_array().expect("faults").iter();
        let coverage = faults.clone().find(|fault| fault["class"] == class).expect(class);
        assert!(coverage["installed"].as_u64() > Some(0), "{coverage}");
        assert_eq!(coverage["installed"], coverage["healed"], "{coverage}");
        assert!(history.iter().any(|event| is_installed(event, class)), "no {class}");
    }
    let everything = history.iter().find(|event| event["f"] == "heal").expect("everything is healed");
    assert_eq!(everything["outcome"], "healed", "{everything}");
    for file in ["report.html", "summary.md", "nodes/n1/server.log", "nodes/n3/server.log"] {
        assert!(run.join(file).metadata().is_ok_and(|file| file.len() > 0), "{file}");
    }
}

/// Writes the example of a node with two processes to `dir`.
fn write_proxied_target(dir: &Path) {
    let target = include_str!("../../../examples/targets/proxied.toml");
    fs::write(dir.join("proxied.toml"), target).expect("a file");
}

/// Runs `command`, a `stormglass run proxied.toml` on one node, in `dir`. Asserts that faults affect the
/// process that they name, or else both.
#[track_caller]
pub fn assert_faults_reach_processes(mut command: Command, dir: &Path) {
    write_proxied_target(dir);
    let faults = [
        json!({"class": "kill", "process": "proxy"}),
        json!({"class": "pause", "process": "server"}),
        json!({"class": "clock", "clock": {"kind": "offset", "offset_ms": 60_000}}),
        json!({"class": "limit", "kind": "files", "limits": {"more-files": 50}}),
        json!({"class": "kill"}),
    ];
    let steps = faults.iter().cloned().enumerate().map(|(id, mut fault)| {
        (fault["aim"], fault["nodes"]) = (json!("one"), json!(["n1"]));
        json!({"id": id, "at_ms": 100 + 300 * id, "for_ms": 100, "fault": fault})
    });
    fs::write(dir.join("faults.json"), json!({"format": 1, "steps": Json::from_iter(steps)}).to_string())
        .expect("a file");
    command.args("--schedule faults.json --time-limit 1600ms --rate 200 --out runs".split(' '));
    let output = command.current_dir(dir).stdin(Stdio::null()).output().expect("the program starts");
    // An overloaded machine can leave coverage insufficient.
    assert!(matches!(output.status.code(), Some(0 | 2)), "{output:?}");
    let history = history(&dir.join("runs/latest"));
    assert_eq!(history.iter().find(|event| event["f"] == "crash"), None);
    for (id, fault) in faults.iter().enumerate() {
        let events: Vec<&Json> = history.iter().filter(|event| event["value"]["id"] == id).collect();
        assert_eq!(
            Vec::from_iter(events.iter().map(|event| &event["outcome"])),
            ["installed", "healed"],
            "{events:?}"
        );
        assert_eq!(events[0]["value"]["process"], fault["process"]);
        let proxy = &events[0]["evidence"]["nodes"][0]["other_processes"]["proxy"];
        assert_eq!(proxy.is_object(), fault["process"].is_null(), "{events:?}");
    }
    let log = fs::read_to_string(dir.join("runs/latest/nodes/n1/server.log")).expect("a log");
    assert!(log.contains("\n[proxy] ") && log.matches("Ready to accept").count() == 2, "{log}");
}

/// A run with faults that stay active, killed on drop.
pub struct RunWithActiveFaults(pub Child);

impl RunWithActiveFaults {
    /// Starts `command` and waits until one fault of each lasting class is active. The network fault
    /// only has to be attempted, because some machines do not support it.
    #[track_caller]
    pub fn start(mut command: Command, out: &Path) -> Self {
        let step = |id: u64, fault: Json| json!({"id": id, "at_ms": 100, "for_ms": 600_000, "fault": fault});
        let schedule = json!({"format": 1, "steps": [
            step(0, json!({"class": "partition", "kind": "custom", "grudge": {"n3": ["n1", "n2"]}})),
            step(1, json!({"class": "pause", "aim": "one", "nodes": ["n1"]})),
            step(2, json!({"class": "clock", "aim": "one", "nodes": ["n2"],
                           "clock": {"kind": "offset", "offset_ms": 60_000}})),
            step(3, json!({"class": "slow", "aim": "one", "nodes": ["n3"], "share": 0.5})),
            step(4, json!({"class": "limit", "kind": "files", "aim": "one", "nodes": ["n2"],
                           "limits": {"more-files": 50}})),
            step(5, json!({"class": "network", "kind": "lag", "aim": "one", "nodes": ["n2"],
                           "conditions": {"delay": {"mean-us": 10_000}}})),
        ]});
        fs::create_dir_all(out).expect("a directory");
        let file = out.join("schedule.json");
        fs::write(&file, schedule.to_string()).expect("a file");
        command.args(["--time-limit", "10m", "--rate", "300", "--quiet", "--schedule"]).arg(file);
        command.arg("--out").arg(out).stdin(Stdio::null()).stdout(Stdio::null());
        let mut run = RunWithActiveFaults(command.spawn().expect("the program starts"));
        let began = Instant::now();
        loop {
            let history = history(&out.join("latest"));
            let is_active = |class: &&str| history.iter().any(|event| is_installed(event, class));
            let is_tried = history.iter().any(|event| event["f"] == "network");
            if is_tried && ["partition", "pause", "clock", "slow", "limit"].iter().all(is_active) {
                return run;
            }
            let ended = run.0.try_wait().expect("the child can be polled");
            assert!(ended.is_none() && began.elapsed() < LIMIT, "{ended:?}: {history:?}");
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Kills only the controller.
    pub fn kill(&mut self) {
        self.0.kill().expect("the child can be killed");
        self.0.wait().expect("the child exits");
    }
}

impl Drop for RunWithActiveFaults {
    fn drop(&mut self) {
        // The process is still running only if the test failed.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns the events that a run has recorded so far.
fn history(run: &Path) -> Vec<Json> {
    let text = fs::read_to_string(run.join("history.jsonl")).unwrap_or_default();
    let whole_lines = text.rsplit_once('\n').map_or("", |(lines, _)| lines).lines();
    whole_lines.map(|line| serde_json::from_str(line).expect("whole lines are JSON")).collect()
}

fn is_installed(event: &Json, class: &str) -> bool {
    event["f"] == class && event["value"]["action"] == "install" && event["outcome"] == "installed"
}
