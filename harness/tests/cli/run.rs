//! Complete runs and the files that they store.

use std::fs;

use nix::sys::signal::Signal;
use serde_json::{Value as Json, json};

use crate::program::{LIMIT, Running, TestDir, finish, is_installed, lasting, schedule, stormglass};
use crate::suite::assert_valid_under_faults;

/// Three nodes under the default faults. This seed draws at least two faults of each class that do not
/// depend on the primary, so every class takes effect.
const FAULT_ARGS: [&str; 8] =
    ["--nodes", "3", "--time-limit", "5s", "--fault-interval", "1s", "--seed", "30"];

#[test]
fn live_register_run_under_faults_is_valid_and_stored() {
    let dir = TestDir::new();
    let ended = finish(dir.raft(&[&FAULT_ARGS[..], &["--json"]].concat())).with_code(0);
    dir.assert_nothing_is_left();

    let result = ended.json();
    for field in
        "format verdict exit_code reason checkers coverage stats recovery seed plan run report".split(' ')
    {
        assert!(!result[field].is_null(), "{field} is missing");
    }
    assert_eq!((&result["verdict"], &result["seed"]), (&"valid".into(), &30.into()));
    assert_eq!(result["recovery"]["recovered"], true);
    for class in ["partition", "kill", "pause"] {
        assert!(dir.history().iter().any(|event| is_installed(event, class)), "no {class}");
    }

    let run = dir.latest();
    for name in [
        "plan.json",
        "schedule.json",
        "history.jsonl",
        "results.json",
        "report.html",
        "summary.md",
        "stormglass.log",
        "nodes/n1/server.log",
    ] {
        assert!(run.join(name).metadata().is_ok_and(|file| file.len() > 0), "{name}");
    }
    let kind = dir.out().join("raft-kv-register");
    assert_eq!(run.canonicalize().unwrap(), kind.join("latest").canonicalize().unwrap());
    assert_eq!(dir.json("results.json")["plan"], dir.json("plan.json"), "both files have the same plan");

    assert_recheck_agrees(&dir);
}

/// Asserts that `check` and `report` reproduce the results of the stored run.
fn assert_recheck_agrees(dir: &TestDir) {
    let run = dir.latest().to_str().unwrap().to_owned();
    let summary = finish(stormglass(["check", &run])).with_code(0).stdout;
    assert!(summary.contains("VALID") && summary.contains("run again"), "{summary}");
    assert!(summary.lines().count() <= 25, "{summary}");
    let before = dir.json("results.json");
    let again = finish(stormglass(["check", &run, "--json"])).with_code(0).json();
    for field in ["verdict", "reason", "coverage", "stats", "recovery", "plan", "seed"] {
        assert_eq!(again[field], before[field], "{field}");
    }

    let report = dir.latest().join("report.html");
    fs::remove_file(&report).unwrap();
    let ended = finish(stormglass(["report", &run])).with_code(0);
    assert!(ended.stdout.trim_end().ends_with("report.html"), "{}", ended.stdout);
    assert!(fs::read_to_string(report).unwrap().contains("<html"));

    let ended = finish(stormglass(["check", &run, "--workload", "regster"])).with_code(254);
    assert!(ended.stderr.contains("did you mean `register`?"), "{}", ended.stderr);
}

#[test]
fn live_local_backend_passes_the_shared_scenario() {
    let dir = TestDir::new();
    assert_valid_under_faults(stormglass(["run", "raft-kv", "--nodes", "3"]), &dir.out());
    dir.assert_nothing_is_left();
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn set_run_under_faults_is_valid() {
    let dir = TestDir::new();
    let ended = finish(dir.raft(&[&FAULT_ARGS[..], &["--workload", "set"]].concat())).with_code(0);
    assert!(ended.stdout.contains("VALID") && ended.stdout.contains("set-full"), "{}", ended.stdout);
    assert!(ended.stdout.lines().count() <= 25, "{}", ended.stdout);
    let phases = dir.history();
    assert!(phases.iter().any(|event| event["value"]["phase"] == "final-reads"), "a set is read at the end");
    dir.assert_nothing_is_left();
}

#[test]
fn live_single_node_runs_are_valid() {
    let dir = TestDir::new();
    let no_faults =
        ["--nodes", "1", "--faults", "none", "--time-limit", "1s", "--min-operations=50", "--quiet"];
    let ended = finish(dir.raft(&no_faults)).with_code(0);
    assert_eq!(ended.stdout.lines().count(), 1, "nothing but the verdict: {}", ended.stdout);
    assert!(ended.stdout.starts_with("valid: "), "{}", ended.stdout);
    assert_eq!(ended.stderr, "");
    // Use a fixed schedule: generated faults may overlap, and a killed server cannot be paused.
    let step = |id: u64, at_ms: u64, class: &str| {
        json!({"id": id, "at_ms": at_ms, "for_ms": 500,
               "fault": {"class": class, "aim": "one", "nodes": ["n1"]}})
    };
    let steps = dir.file("steps.json", &schedule(&[step(0, 300, "kill"), step(1, 1500, "pause")]));
    let with_faults = ["--nodes", "1", "--time-limit", "2200ms", "--schedule", &steps];
    let ended = finish(dir.raft(&with_faults)).with_code(0);
    assert!(ended.stdout.contains("kill") && ended.stdout.contains("pause"), "{}", ended.stdout);
    let drawn = ["--nodes", "1", "--time-limit", "1s", "--max-faults", "1", "--seed", "1"];
    finish(dir.raft(&drawn)).with_code(0);
    assert_eq!(dir.json("plan.json")["faults"], json!(["kill", "pause"]), "one node cannot be partitioned");
    dir.assert_nothing_is_left();
}

#[test]
fn live_built_in_servers_crash_at_each_failpoint() {
    let points = ["before-fsync", "after-fsync", "before-reply"];
    // Every quorum-kv node answers clients, but in primary-backup only the primary does.
    let any_node = json!({"class": "failpoint", "aim": "one", "nodes": ["n1"]});
    let primary = json!({"class": "failpoint", "aim": "primaries"});
    let assert_crashes = |target: &str, fault: Json| {
        for point in points {
            let (dir, mut fault) = (TestDir::new(), fault.clone());
            fault["point"] = json!(point);
            let is_death = |event: &Json| is_installed(event, "failpoint") && event["value"]["kind"] == point;
            dir.run_until(&format!("{target} --nodes 3 --rate 300"), &[lasting(fault)], |history| {
                history.iter().any(is_death)
            });
            dir.assert_nothing_is_left();
        }
        // The servers also survive such crashes, of which a busy machine may miss some.
        let dir = TestDir::new();
        let step = |(id, point): (usize, &&str)| {
            let mut fault = fault.clone();
            fault["point"] = json!(point);
            json!({"id": id, "at_ms": 100 + 1000 * id, "for_ms": 700, "fault": fault})
        };
        let steps =
            dir.file("steps.json", &schedule(&points.iter().enumerate().map(step).collect::<Vec<_>>()));
        finish(dir.run(&format!("{target} --nodes 3 -t 3s --rate 300 --schedule {steps}")))
            .without_violation();
    };
    std::thread::scope(|scope| {
        scope.spawn(|| assert_crashes("quorum-kv", any_node));
        assert_crashes("primary-backup", primary);
    });
}

#[test]
fn live_a_cluster_grows_and_shrinks_under_load() {
    let dir = TestDir::new();
    let step = json!({"id": 0, "at_ms": 500, "for_ms": 1000,
        "fault": {"class": "membership", "aim": "one", "nodes": ["n4"], "change": "add"}});
    let steps = dir.file("steps.json", &schedule(&[step]));
    let ended = finish(dir.raft(&["--nodes", "4", "--time-limit", "3s", "--schedule", &steps])).with_code(0);
    assert!(ended.stdout.contains("membership"), "{}", ended.stdout);
    let members = |f: &str, list: &str| -> Vec<usize> {
        let history = dir.history();
        let of_step = history.iter().filter(|event| event["f"] == f);
        let lists = of_step.filter_map(|event| event["evidence"]["nodes"][0].pointer(list)?.as_array());
        lists.map(Vec::len).collect()
    };
    assert_eq!(members("left-out", "/members_left"), [3]);
    assert_eq!(members("membership", "/joined/members"), [4]);
    assert_eq!(members("membership", "/members_left"), [3]);
    dir.assert_nothing_is_left();
}

#[test]
fn live_the_seed_fixes_the_schedule_and_a_stored_schedule_is_replayed() {
    let dir = TestDir::new();
    let schedule_for = |seed: &str| -> Json {
        let dir = TestDir::new();
        let brief =
            ["--nodes", "3", "--time-limit", "1s", "--fault-interval", "300ms", "--quiet", "--seed", seed];
        // The schedule is written before the first phase, so the run need not finish.
        let mut running = Running::start(dir.raft(&brief));
        running.await_some("a server", |_| dir.server("n1"));
        running.signal(Signal::SIGINT);
        running.end_within(LIMIT).with_code(130);
        dir.json("schedule.json")
    };
    let first = schedule_for("30");
    assert_eq!(first, schedule_for("30"));
    assert_ne!(first, schedule_for("31"));

    let stored = dir.file("stored.json", &first.to_string());
    let ended = finish(dir.raft(&["--nodes", "3", "--time-limit", "1s", "--schedule", &stored, "--json"]))
        .without_violation();
    assert_eq!(dir.json("schedule.json"), first);
    let steps = first["steps"].as_array().unwrap().len();
    let carried_out = dir.history();
    let carried_out = carried_out.iter().filter(|event| event["value"]["action"] == "install").count();
    assert_eq!(carried_out, steps, "{}", ended.stderr);
    let again = ended.json()["plan"]["rerun"].as_str().unwrap().to_owned();
    assert!(again.contains("--schedule") && again.contains("stored.json"), "{again}");
}

#[test]
fn live_a_run_whose_fault_never_took_effect_is_unknown() {
    let dir = TestDir::new();
    // The server is down for the whole time in which it should be paused.
    let steps = [
        json!({"id": 0, "at_ms": 100, "for_ms": 5000, "fault": {"class": "kill", "aim": "one", "nodes": ["n1"]}}),
        json!({"id": 1, "at_ms": 900, "for_ms": 100, "fault": {"class": "pause", "aim": "one", "nodes": ["n1"]}}),
    ];
    let path = dir.file("schedule.json", &schedule(&steps));
    let ended =
        finish(dir.raft(&["--nodes", "3", "--time-limit", "2s", "--schedule", &path, "--json"])).with_code(2);
    let result = ended.json();
    assert_eq!((&result["verdict"], &result["coverage"]["verdict"]), (&"unknown".into(), &"thin".into()));
    let reason = result["reason"].as_str().unwrap();
    assert!(reason.contains("`pause` was requested but never took effect"), "{reason}");
    assert!(reason.contains("all of the servers are down or already paused"), "{reason}");
    assert_eq!(result["checkers"]["linearizable"]["verdict"], "valid");
}

#[test]
fn the_load_lasts_until_enough_operations_have_completed() {
    let dir = TestDir::new();
    let run = "raft-kv --backend simulated -n 1 -c 1 -r 10 -t 1ms -f none --seed 1";
    finish(dir.run(run)).with_code(2);
    let ended = finish(dir.run(&format!("{run} --min-operations 40"))).with_code(0);
    assert!(ended.stderr.contains("waiting for --min-operations"), "{}", ended.stderr);
    assert!(dir.json("plan.json")["rerun"].as_str().unwrap().contains("--min-operations 40"));
    let history = dir.history();
    let load = history.iter().take_while(|event| event["value"]["phase"] != "heal");
    assert_eq!(load.filter(|event| event["type"] == "invoke" && event["process"].is_number()).count(), 40);

    finish(dir.run(&format!("{run} --min-operations 1000000"))).with_code(0);
    let end = dir.history().into_iter().find(|event| event["value"]["phase"] == "heal").unwrap();
    assert!((60e9..70e9).contains(&end["time"].as_f64().unwrap()), "the extension has a limit: {end}");
}
