//! The workload files of the documentation, run with built-in clients.

use crate::program::{TestDir, finish, stormglass};

const PAGE: &str = include_str!("../../../docs/own/workloads-and-models.md");

/// Returns the path of a file in `examples/workloads`.
fn example(name: &str) -> String {
    format!("{}/../examples/workloads/{name}.toml", env!("CARGO_MANIFEST_DIR"))
}

#[test]
fn live_a_file_passes_the_token_of_an_answer_to_the_next_operation() {
    let dir = TestDir::new();
    let file = example("fenced-writes");
    finish(dir.raft(&["-w", &file, "-n", "1", "-t", "1s", "--faults", "none"])).without_violation();
    let history = dir.history();
    assert!(history.iter().any(|event| event["f"] == "acquire"));
    for write in history.iter().filter(|event| event["f"] == "write") {
        assert!(write["value"]["token"].as_i64() > Some(0), "{write}");
    }
}

#[test]
fn live_the_documented_file_runs_and_stores_no_url_password_of_an_option() {
    let dir = TestDir::new();
    let text = PAGE.split("```").find_map(|block| block.strip_prefix("toml\n# hot-key.toml\n")).unwrap();
    dir.file("hot-key.toml", &format!("{text}[options]\ndb.default = 'db://user:hunter1@localhost'"));
    for line in [
        "run raft-kv --workload hot-key.toml --faults none -n 1 -t 500ms --rate 200 \
         --opt db=db://user:hunter2@localhost",
        "check runs/latest --workload hot-key.toml",
    ] {
        let mut command = stormglass(line.split_whitespace());
        command.current_dir(dir.path());
        finish(command).without_violation();
    }
    for file in ["plan.json", "results.json"] {
        assert!(!dir.json(file).to_string().contains("hunter"), "{file}");
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_final_phase_that_runs_out_of_time_is_an_error() {
    let dir = TestDir::new();
    let text = "check = 'set'\nload = { f = 'add', value = '$unique' }\nfinal = { f = 'read', repeat = 9, delay = '9s' }";
    let file = dir.file("w.toml", text);
    finish(dir.raft(&["-w", &file, "-n", "1", "-t", "1s", "--faults", "none"])).with_code(255);
    assert!(dir.json("results.json").to_string().contains("final: this phase did not finish"));
}

#[test]
fn operations_that_the_built_in_client_lacks_are_refused_before_the_run() {
    let dir = TestDir::new();
    let ended = finish(dir.raft(&["-w", &example("built-in/queue")])).with_code(254);
    let expected = "queue.toml:4: setup[0]: the target's built-in client cannot perform `enqueue`";
    assert!(ended.stderr.contains(expected), "{}", ended.stderr);
    assert!(!dir.latest().exists());
}
