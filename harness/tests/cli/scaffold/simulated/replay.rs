//! The helpers replay the events of a stored run without Stormglass.

use super::{PRIMARY, Project, SHORT, have};

const REPLAY: &str = "--replay runs/latest/events.jsonl";
const SAME: &str = "all effects are as recorded";

/// Stores a run of the register, which uses timers and random numbers. Returns a node that restarted with data.
fn record(project: &Project) -> String {
    project.execute(&format!("stormglass run target.toml {SHORT} -f kill --seed 1")).without_violation();
    let events = project.read("runs/latest/events.jsonl");
    let mut steps = events.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
    let has_data =
        |step: &serde_json::Value| step["events"][0]["disk"].as_object().is_some_and(|disk| !disk.is_empty());
    steps.find(has_data).unwrap()["node"].as_str().unwrap().to_owned()
}

/// `cancel` cancels the timer `extra`, and `crash` fails with the text `boom`. Both end by opening a comment.
fn assert_replays(project: &Project, program: &str, file: &str, cancel: &str, crash: &str) {
    let node = record(project);
    let replay = |node: &str| project.execute(&format!("{program} {REPLAY} {node}"));
    let said = replay(&node).with_code(0).stdout;
    assert!(said.contains(&format!("steps of {node}; {SAME}")), "{said}");
    let said = replay("n9").stderr;
    assert!(said.contains("has no events of n9"), "{said}");
    let ended = project.execute(&format!("{program} --replay runs/latest/history.jsonl n1"));
    assert!(!ended.status.success() && ended.stderr.contains("history.jsonl"), "{}", ended.stderr);

    project.edit(file, " A counter would", &format!("\n        {cancel} A counter would"));
    let said = replay("").with_code(1).stdout;
    assert!(said.contains("differs from the run at line") && said.contains(r#""name":"extra""#), "{said}");

    project.edit(file, cancel, crash);
    let ended = replay("");
    assert!(!ended.status.success() && ended.stderr.contains("boom"), "{}", ended.stderr);
    assert!(ended.stdout.contains("stopped at line"), "{}", ended.stdout);
}

#[test]
fn python_replays_a_node_and_leaves_standard_input_to_pdb() {
    let project = Project::new("python");
    let crash = "raise KeyError('boom') #";
    assert_replays(&project, "python3 register.py", "register.py", "self.io.cancel_timer('extra') #", crash);

    project.edit("register.py", crash, "breakpoint() #");
    project.write("typed", "p 'asked ' + type(request).__name__\nquit\n");
    let said = project.execute(&format!("sh -c 'python3 register.py {REPLAY} < typed'")).stdout;
    assert!(said.contains("(Pdb) 'asked Request'"), "{said}");
}

#[test]
fn node_replays_a_node() {
    if have("node") {
        let cancel = "this.io.cancelTimer('extra'); //";
        let crash = "throw new Error('boom'); //";
        assert_replays(&Project::new("node"), "node register.mjs", "register.mjs", cancel, crash);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn go_and_rust_replay_a_node() {
    if have("go") {
        let cancel = "r.io.CancelTimer(`extra`) //";
        assert_replays(&Project::new("go"), "go run .", "register.go", cancel, "panic(`boom`) //");
    }
    let cancel = r#"io.cancel_timer("extra"); //"#;
    let crash = r#"assert!(io.me().is_empty(), "boom"); //"#;
    assert_replays(&Project::new("rust"), "cargo run --quiet --", "src/main.rs", cancel, crash);
}

#[test]
fn a_replay_goes_on_after_a_crash_that_a_failed_fsync_excuses() {
    let project = Project::new("python");
    project.write("primary.py", include_str!("../clients/primary.py"));
    project.write("target.toml", PRIMARY);
    project.execute(&format!("stormglass run target.toml {SHORT} -f disk:fsync-error@primaries --seed 1"));
    assert!(
        project.read("runs/latest/events.jsonl").contains(r#""may_crash":true,"effects":[{"do":"crash""#)
    );
    let said = project.execute(&format!("python3 primary.py {REPLAY} n1")).with_code(0).stdout;
    assert!(said.contains(SAME), "{said}");
}

#[test]
fn the_events_have_no_secret_option() {
    let project = Project::new("python");
    project.edit("target.toml", "[options]", "[options]\ntoken = { default = '', secret = true }");
    project.edit("target.toml", "[options]", "[options]\npin = { default = 0, secret = true }");
    project.execute(&format!(
        "stormglass run target.toml {SHORT} -f none --opt token=swordfish-42 --opt pin=48151623"
    ));
    let events = project.read("runs/latest/events.jsonl");
    assert!(events.contains(r#""token":"************""#));
    assert!(events.contains(r#""pin":11111111"#));
}
