//! Programs for the step protocol, with the helpers that a release gave them, and programs for Maelstrom.

use std::fs;
use std::path::Path;
use std::process::Command;

use targets::target::is_installed;

use super::{FOURTH, Release, SEVENTH, THIRD, command, copy_of, find, releases_with_hunts};
use crate::program::{LIMIT, Running, finish, skip_missing};

#[track_caller]
fn assert_explored(project: &Path, flags: &str, code: i32) {
    let line = format!("explore -n 3 -t 1s -r 60 --fault-interval 200ms --jobs 1 {flags}");
    // The first run may have to compile the program.
    let _ = Running::start(command(project, &line)).end_within(LIMIT * 10).with_code(code);
}

fn assert_register_is_valid(language: &str, tool: &str) {
    if !is_installed(tool) {
        return skip_missing(tool);
    }
    // A release that left the helpers unchanged has no copy of them.
    for samples in releases_with_hunts().map(Release::samples).filter(|it| it.join("simulated").exists()) {
        let copy = copy_of(&samples.join("simulated").join(language));
        if language == "rust" {
            for manifest in find(copy.path(), "**/Cargo.toml.txt") {
                fs::rename(&manifest, manifest.with_extension("")).unwrap();
            }
        }
        assert_explored(copy.path(), "target.toml --seeds 2 --twice -f partition,kill", 0);
    }
}

#[test]
fn helpers_for_python_and_node_are_simulated() {
    assert_register_is_valid("python", "python3");
    assert_register_is_valid("node", "node");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn helpers_for_go_and_rust_are_simulated() {
    assert_register_is_valid("go", "go");
    assert_register_is_valid("rust", "cargo");
}

#[test]
fn events_and_effects_keep_their_meaning() {
    let power = "-f disk:lose-unsynced@primaries,disk:slow-fsync@primaries";
    let samples = THIRD.samples();
    let copy = copy_of(&samples.join("simulated/python"));
    for (flags, code) in [
        ("faulty.toml --seeds 1 -f partition", 0),
        ("primary.toml --seeds 1 -w own -f none", 0),
        ("primary.toml --seeds 1 -w queue -f none --opt settle=0", 1),
        ("primary.toml --seeds 1 -f membership@followers", 0),
        (&format!("primary.toml --seeds 2 {power}"), 0),
        (&format!("primary.toml --seeds 20 --first --opt hasty=true {power}"), 1),
    ] {
        assert_explored(copy.path(), flags, code);
    }
}

fn replay(project: &Path, events: &Path) -> Command {
    let mut python = Command::new("python3");
    python.args(["-B", "register.py", "--replay"]).arg(events).arg("n1").current_dir(project);
    python
}

#[test]
fn events_are_replayed_across_versions() {
    let samples = FOURTH.samples();
    if !is_installed("python3") {
        return skip_missing("python3");
    }
    let project = copy_of(&samples.join("simulated/python"));
    let _ =
        finish(command(&project, "run target.toml -n 3 -r 100 -t 1s -f kill --seed 1")).without_violation();
    let new_events = project.path().join("runs/latest/events.jsonl");
    let by_old_helper = finish(replay(project.path(), &new_events)).with_code(0);

    let helper = include_str!("../../../../targets/helpers/simulated/python/stormglass_simulation.py");
    fs::write(project.path().join("stormglass_simulation.py"), helper).unwrap();
    let old_events = samples.join("runs/shuffle/events.jsonl");
    let by_new_helper = finish(replay(project.path(), &old_events)).with_code(0);

    for replayed in [by_old_helper, by_new_helper] {
        let output = replayed.stdout + &replayed.stderr;
        assert!(output.contains("steps of n1") && !output.contains("replayed 0 "), "{output}");
    }
}

#[test]
fn a_stored_shuffle_draws_the_moves_that_it_had() {
    let samples = FOURTH.samples();
    if !is_installed("python3") {
        return skip_missing("python3");
    }
    let moves = |run: &Path| {
        let history = fs::read_to_string(run.join("history.jsonl")).unwrap();
        let mut events = history.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
        events.find(|event| event["f"] == "moves").unwrap()["value"].take()
    };
    let project = copy_of(&samples.join("simulated/python"));
    let stored = samples.join("runs/shuffle");
    let line = format!(
        "run target.toml -n 3 -c 2 -r 100 -t 400ms --seed 1 --schedule {}/schedule.json",
        stored.display()
    );
    let _ = finish(command(&project, &line)).without_violation();
    assert_eq!(moves(&project.path().join("runs/latest")), moves(&stored));
}

#[test]
fn live_a_program_for_maelstrom_runs() {
    let samples = THIRD.samples();
    let dir = tempfile::tempdir().unwrap();
    let flags = "-w lin-kv -n 1 -c 2 -r 100 -t 1s -f none --min-operations 40 --op-timeout 30s";
    let line = format!("run maelstrom --opt 'bin={}/maelstrom/node.py' {flags}", samples.display());
    let _ = finish(command(&dir, &line)).with_code(0);
}

#[test]
fn a_model_program_judges_with_its_helper() {
    let Some(samples) = SEVENTH.large_samples() else { return };
    if !is_installed("python3") {
        return skip_missing("python3");
    }
    let project = copy_of(&samples.join("model-project"));
    let _ = finish(command(&project, "check stack.jsonl --model 'python3 stack.py'")).with_code(1);
}
