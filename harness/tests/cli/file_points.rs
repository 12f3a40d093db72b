//! Faults at file operations, on the stores of `examples/crash-points`.

use std::fs;
use std::path::Path;

use serde_json::{Value as Json, json};

use crate::program::{Ended, LIMIT, Running, TestDir, finish, is_installed, schedule, stormglass};

const TARGET: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/crash-points/target.toml");

pub fn lacks_fuse() -> bool {
    let lacks = fs::File::options().write(true).open("/dev/fuse").is_err();
    if lacks {
        println!("skipped: /dev/fuse is unavailable");
    }
    lacks
}

fn step(id: u64, fault: &str, point: &str) -> Json {
    let mut step = json!({"id": id, "at_ms": 100 + 100 * id, "for_ms": 50, "after": {"file": point}});
    step["fault"] = match fault {
        "kill" => json!({"class": "kill"}),
        "fail-call" | "stall-call" => json!({"class": "disk", "kind": fault, "disk": {"conditions": {}}}),
        _ => json!({"class": "disk", "kind": fault, "disk": {"power-failure": "lose-unsynced"}}),
    };
    (step["fault"]["aim"], step["fault"]["nodes"]) = (json!("one"), json!(["n1"]));
    step
}

/// The load lasts until every step has ended.
fn run(dir: &TestDir, options: &str, steps: &[Json]) -> Ended {
    let steps = dir.file("schedule.json", &schedule(steps));
    finish(
        dir.run(&format!(
            "{TARGET} {options} --schedule {steps} -t 1s -r 400 -c 2 --min-operations 30 --json"
        )),
    )
}

/// Each mistake with a fault and a point that show it. Only a restart compacts the log at once.
const MISTAKES: [(&str, &str, &str); 6] = [
    ("rename-before-fsync", "lose-unsynced", "before:fsync(snapshot)@restart"),
    ("truncate-and-rewrite", "kill", "after:truncate(snapshot)@restart"),
    ("two-files", "kill", "after:rename(snapshot)@restart"),
    ("ignored-fsync-error", "fail-call", "before:fsync(snapshot.new)@restart"),
    ("unsafe-recovery", "kill", "after:truncate(log)@restart"),
    ("no-directory-fsync", "lose-names", "after:fsync(log)@restart"),
];

#[test]
fn live_each_mistake_loses_data_at_its_point() {
    for (mistake, fault, point) in MISTAKES.into_iter().filter(|_| !lacks_fuse()) {
        let dir = TestDir::new();
        // The first step moves some elements into the snapshot.
        let steps = [step(0, "kill", "before:write(log)#3"), step(1, fault, point)];
        let results = run(&dir, &format!("--opt mistake={mistake}"), &steps).with_code(1).json();
        assert_eq!(results["headline"]["anomaly"], "lost", "{mistake}");
    }
}

#[test]
fn live_the_correct_store_survives_all_those_points_and_the_evidence_shows_its_files() {
    if lacks_fuse() {
        return;
    }
    let dir = TestDir::new();
    let faults = [
        ("lose-unsynced", "after:rename(snapshot)@restart"),
        ("kill", "before:fsync(log)#2"),
        ("fail-call", "before:fsync(snapshot.new)@restart"),
        ("fail-call", "before:write"),
        ("stall-call", "after:write"),
        ("kill", "after:truncate(log)@restart"),
    ];
    let steps = Vec::from_iter((0..).zip(faults).map(|(id, (fault, point))| step(id, fault, point)));
    let _ = run(&dir, "", &steps).without_violation();
    let history = dir.history();
    let struck = history.iter().filter(|event| is_installed(event, "kill") || is_installed(event, "disk"));
    let evidence = Vec::from_iter(struck.map(|event| &event["evidence"]));
    assert_eq!(Vec::from_iter(evidence.iter().map(|it| &it["trigger"])), faults.map(|(_, point)| point));
    assert_eq!(evidence[0]["call"], "after rename snapshot.new to snapshot on n1");
    let files = |step: usize| &evidence[step]["nodes"][0]["file_operations"];
    // The kill before the restart can fall between a write to the log and its fsync.
    let at_risk = files(0)["not_durable"].as_array().unwrap().iter().map(|it| it.as_str().unwrap());
    let at_risk = Vec::from_iter(at_risk.filter(|it| !it.ends_with("bytes of log")));
    assert_eq!(at_risk, ["the rename of snapshot.new to snapshot"]);
    assert_eq!(files(1)["last"].as_array().unwrap().last().unwrap(), "write log");
    assert!(files(1)["not_durable"][0].as_str().unwrap().ends_with("bytes of log"), "{}", files(1));
    assert_eq!(dir.json("results.json")["recovery"]["recovered"], true);
}

fn at_first_start(fault: &str, point: &str) -> [Json; 1] {
    let mut step = step(0, fault, &format!("{point}@first-start"));
    step["keep_data"] = json!(true);
    [step]
}

#[test]
fn live_a_crash_at_the_first_start_leaves_files_that_the_server_rejects() {
    if lacks_fuse() {
        return;
    }
    let dir = TestDir::new();
    let steps = at_first_start("kill", "after:create");
    let results = run(&dir, "--opt mistake=unfinished-header", &steps).with_code(2).json();
    assert_eq!(results["failures"][0]["kind"], "no-restart", "{results:#}");
    let damaged = dir.out().join("latest/nodes/n1/after-fault-0");
    assert_eq!(fs::read_dir(&damaged).unwrap().count(), 1);
    assert_eq!(fs::read(damaged.join("header")).unwrap(), b"");
}

#[test]
fn live_correct_stores_survive_crashes_at_their_first_start() {
    let cases = [("files", "kill", "after:create"), ("sqlite", "lose-unsynced", "before:fsync")];
    for (engine, fault, point) in cases.into_iter().filter(|_| !lacks_fuse()) {
        let dir = TestDir::new();
        let mut steps = at_first_start(fault, point);
        // No server is primary yet.
        steps[0]["fault"]["aim"] = json!("primaries");
        steps[0]["fault"].as_object_mut().unwrap().remove("nodes");
        let _ = run(&dir, &format!("--opt engine={engine}"), &steps).with_code(0);
        assert!(!dir.out().join("latest/nodes/n1/after-fault-0").exists(), "{engine}");
    }
}

#[test]
fn live_a_point_that_the_first_start_lacks_is_skipped() {
    if lacks_fuse() {
        return;
    }
    let command = format!("{TARGET} -f kill --when after:rename(nothing)@first-start -t 1s -r 100 --json");
    let results = finish(TestDir::new().run(&command)).with_code(2).json();
    assert!(results["coverage"]["reason"].as_str().unwrap().contains("did not occur"), "{results:#}");
}

#[test]
fn live_the_folder_of_a_finding_has_no_data_of_a_run_with_a_secret() {
    if lacks_fuse() {
        return;
    }
    let dir = TestDir::new();
    let examples = Path::new(TARGET).parent().unwrap().display();
    let text = fs::read_to_string(TARGET).unwrap().replace("copy = \"", &format!("copy = \"{examples}/"));
    let target =
        dir.file("secret.toml", &format!("{text}\n[options.password]\ndefault = ''\nsecret = true\n"));
    let steps = dir.file("schedule.json", &schedule(&at_first_start("kill", "after:create")));
    let mut command = stormglass(["hunt", &target, "--schedule", &steps, "--first", "--no-shrink", "--json"]);
    command.args(["--opt=mistake=unfinished-header", "--opt=password=open-sesame", "--jobs=1", "--out"]);
    command.arg(dir.out());
    let hunt = finish(command).with_code(1).json();
    let folder =
        Path::new(hunt["directory"].as_str().unwrap()).join(hunt["findings"][0]["folder"].as_str().unwrap());
    let kept = fs::read_dir(folder.join("run/nodes/n1")).unwrap().map(|entry| entry.unwrap().file_name());
    assert_eq!(Vec::from_iter(kept), ["server.log"]);
}

#[test]
fn live_a_run_whose_point_never_comes_is_not_valid() {
    if lacks_fuse() {
        return;
    }
    let mut never = step(0, "kill", "after:delete(nothing)@restart");
    never["within_ms"] = json!(10);
    let results = run(&TestDir::new(), "", &[never]).with_code(2).json();
    assert!(results["coverage"]["reason"].as_str().unwrap().contains("did not occur"), "{results:#}");
}

#[test]
fn live_temporary_files_have_one_point_for_each_call_and_another_run_reaches_it() {
    if lacks_fuse() {
        return;
    }
    let dir = TestDir::new();
    dir.file("replacing.py", include_str!("hunts/replacing.py"));
    let target = dir.file("replacing.toml", include_str!("hunts/replacing.toml"));
    let flags = "-r 100 --min-operations 100 --op-timeout 10s --json";
    let hunt = format!("hunt {target} {flags} --runs 2 --jobs 1 --budget 1h --out {}", dir.out().display());
    let hunt = finish(stormglass(hunt.split(' '))).without_violation().json();
    let points = Vec::from_iter(hunt["points"].as_object().unwrap().keys().map(String::as_str));
    let mut temporary = points.clone();
    temporary.retain(|point| point.starts_with("after:") && point.contains("new") && !point.contains('@'));
    assert_eq!(temporary, ["after:create(new.*)", "after:fsync(new.*)", "after:write(new.*)"]);

    let steps = Vec::from_iter((0..).zip(&temporary).map(|(id, point)| step(id, "kill", point)));
    let steps = dir.file("schedule.json", &schedule(&steps));
    let _ = finish(dir.run(&format!("{target} {flags} --schedule {steps} -t 1s"))).without_violation();
    assert_eq!(dir.history().iter().filter(|event| is_installed(event, "kill")).count(), temporary.len());
}

#[test]
fn what_cannot_work_is_refused() {
    for (flags, reason) in [
        ("-f kill --when after:move", "`move` is not one of write, fsync"),
        ("-f kill --when after:fsync(../log)", "within the data directory"),
        ("-f kill --when after:write --backend simulated", "use `--backend local`"),
        ("-f kill --when after:write@first-start", "needs one node of a target file"),
        ("-f disk:stall-call", "add, for example, `--when before:fsync`"),
        ("-f disk:fail-call --when after:fsync", "write `before:`"),
    ] {
        let stderr = finish(TestDir::new().run(&format!("raft-kv {flags}"))).with_code(254).stderr;
        assert!(
            stderr.split_whitespace().collect::<Vec<_>>().join(" ").contains(reason) || lacks_fuse(),
            "{stderr}"
        );
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_hunt_finds_a_crash_point_by_itself_and_shrinks_it_to_one_fault() {
    if lacks_fuse() {
        return;
    }
    let dir = TestDir::new();
    // Timed faults can find the other mistakes first. This one needs a crash within the recovery.
    let mut command =
        stormglass(["hunt", TARGET, "--opt=mistake=unsafe-recovery", "--first", "--json", "--seed=1"]);
    command.arg("--out").arg(dir.out());
    let hunt = Running::start(command).end_within(11 * LIMIT).with_code(1).json();
    assert!(hunt["points"].as_object().unwrap().values().any(|point| point["reached"] != 0), "{hunt:#}");
    let folder =
        Path::new(hunt["directory"].as_str().unwrap()).join(hunt["findings"][0]["folder"].as_str().unwrap());
    let case: Json = serde_json::from_slice(&fs::read(folder.join("case-schedule.json")).unwrap()).unwrap();
    assert_eq!(case["steps"].as_array().unwrap().len(), 1, "{case:#}");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_hunt_crashes_the_first_start_and_keeps_the_damaged_directory() {
    if lacks_fuse() {
        return;
    }
    let dir = TestDir::new();
    let mut command =
        stormglass(["hunt", TARGET, "--opt=mistake=unfinished-header", "--first", "--json", "--seed=1"]);
    command.arg("--out").arg(dir.out());
    let hunt = Running::start(command).end_within(11 * LIMIT).with_code(1).json();
    let finding = &hunt["findings"][0];
    let shrunk = finding["shrunk"].as_str().unwrap();
    assert!(shrunk.starts_with("1 fault") && !shrunk.contains("--budget"), "{hunt:#}");
    let folder = Path::new(hunt["directory"].as_str().unwrap()).join(finding["folder"].as_str().unwrap());
    let issue = fs::read_to_string(folder.join("ISSUE.md")).unwrap();
    let damaged = issue.split('`').find(|text| text.starts_with("run/nodes/n1/after-fault-")).expect(&issue);
    assert_eq!(fs::read(folder.join(damaged).join("header")).unwrap(), b"");
    let run: Json = serde_json::from_slice(&fs::read(folder.join("run/results.json")).unwrap()).unwrap();
    assert_eq!(finding["rerun"], run["plan"]["rerun"]);

    // The correct store has no header.
    let case = fs::read_to_string(folder.join("case.toml")).unwrap();
    fs::write(folder.join("case.toml"), case.replace("unfinished-header", "none")).unwrap();
    let mut command = stormglass(["confirm"]);
    command.arg(&folder).arg("--out").arg(dir.out());
    let answer = Running::start(command).end_within(3 * LIMIT).with_code(2).stdout;
    assert!(answer.contains("next: if the fix has removed the file operation"), "{answer}");
}
