//! Services with several parts, and what tests of their libraries need.

pub mod calls;
mod claims;
mod connections;
mod driven;
mod each_call;
pub mod jobs;
mod locks;
mod parts;
mod plain_runs;
mod roles;
mod scenario_rules;
mod scenarios;
mod spelling;
mod upgrades;

use serde_json::Value as Json;

use crate::program::{Ended, LIMIT, Running, TestDir, is_installed, stormglass};

/// Runs a command line of `run` in the test's directory.
fn run(dir: &TestDir, line: &str) -> Ended {
    let mut command = stormglass(["run", "--seed", "1"]);
    command.args(shlex::split(line).unwrap()).arg("--out").arg(dir.out()).current_dir(dir.path());
    // A scenario goes through all its points.
    Running::start(command).end_within(3 * LIMIT)
}

fn execute(dir: &TestDir, line: &str) -> Ended {
    let mut command = stormglass(line.split_whitespace());
    command.current_dir(dir.path());
    Running::start(command).end_within(5 * LIMIT)
}

fn installed(dir: &TestDir, class: &str) -> Vec<Json> {
    dir.history().into_iter().filter(|event| is_installed(event, class)).collect()
}

/// Asserts that the output has `part`, wherever its lines are wrapped.
#[track_caller]
fn assert_says(ended: &Ended, part: &str) {
    let output = format!("{} {}", ended.stdout, ended.stderr);
    let unwrapped = output.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(unwrapped.contains(part), "`{part}` is missing in {output}");
}
