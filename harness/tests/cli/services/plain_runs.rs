//! A run without flags for its faults and clients provokes a common flaw, and accuses no correct service.

use serde_json::json;

use super::{assert_says, execute, run};
use crate::program::{LIMIT, Running, TestDir, is_installed};
use crate::verdicts::dir_with_redis;

const TARGET: &str = r#"
options = { habit = "none" }
role.db.target = "redis"

[role.api]
command = "python3"
args = ["-S", "{{ here }}/api.py", "{{ roles.db.address }}", "{{ node.client_ip }}", "{{ opt.habit }}"]
port = 8000

[client]
role = "api"
protocol = "http"
read = { get = "/{{ key }}", value = "json" }
write = { put = "/{{ key }}/{{ value }}", fail = [429] }
"#;

fn project() -> Option<TestDir> {
    let dir = dir_with_redis()?;
    dir.file("target.toml", TARGET);
    dir.file("api.py", include_str!("plain_api.py"));
    Some(dir)
}

#[test]
fn live_a_plain_run_finds_a_crash_that_needs_an_idle_connection() {
    let Some(dir) = project() else { return };
    let ended = run(&dir, "target.toml --opt habit=idle-crash -r 100 --recovery-limit 3s");
    assert_says(&ended, "unhandled error of an idle connection");
    assert_eq!(dir.json("results.json")["failures"][0]["kind"], "server-crash");
    let history = dir.history();
    let first_fault = history.iter().position(|event| is_installed(event, "kill")).unwrap();
    assert!(history[..first_fault].iter().any(|event| event["f"] == "client-count"));
}

#[test]
fn live_a_plain_run_kills_a_dependency_between_a_write_and_its_answer() {
    let Some(dir) = project() else { return };
    let ended = run(&dir, "target.toml --opt habit=answer-crash -r 100 --recovery-limit 3s");
    assert_says(&ended, "unhandled loss of an answer");
    let first = &dir.json("schedule-actual.json")["steps"][0];
    assert_eq!(first["after"], json!({"call": "after:call(api->db-1: SET)"}));
}

/// Returns a run that has begun to wait for a service that sheds load.
fn waiting_for_shedding(dir: &TestDir, habit: &str) -> Running {
    let target = dir.path().join("target.toml");
    let flags = format!("--opt habit={habit} -f kill@db -t 12s -r 400 --recovery-limit 3s --seed 1");
    let mut running = Running::start(dir.run(&format!("{} {flags}", target.display())));
    running.await_stderr("the system sheds load");
    running
}

#[test]
fn live_a_service_that_the_added_clients_overload_for_long_is_not_accused() {
    for habit in ["sheds-at-once", "sheds-writes", "sheds-reads"] {
        let Some(dir) = project() else { return };
        let running = waiting_for_shedding(&dir, habit);
        dir.file("cooled", "");
        assert_says(&running.end_within(LIMIT).with_code(2), "Run again with --concurrency 2");
    }
}

#[test]
fn live_an_overloaded_service_that_never_serves_again_is_accused() {
    let Some(dir) = project() else { return };
    let ended = waiting_for_shedding(&dir, "sheds").end_within(LIMIT);
    assert_says(&ended.with_code(3), "did not recover");
}

#[test]
fn a_replay_says_that_the_run_of_its_schedule_had_more_clients() {
    let dir = TestDir::new();
    let line = "run raft-kv --backend simulated -n 3 -t 2s -r 50 --seed 1";
    execute(&dir, &format!("{line} -f kill -c 10")).with_code(0);
    let replay = execute(&dir, &format!("{line} --schedule runs/latest/schedule.json --out replays"));
    assert_says(
        &replay.with_code(0),
        "had 10 clients, and this one has 6; to repeat that run, add --concurrency 10",
    );
}

#[test]
fn live_a_rate_limit_keeps_the_first_clients_and_the_summary_names_what_was_not_broken() {
    let Some(dir) = project() else { return };
    let line = "target.toml --opt habit=rate-limit -f kill@db -t 6s -r 200 --min-operations 300";
    let ended = run(&dir, line).with_code(0);
    assert_says(&ended, "never broken: api; only 2 clients, because a rate limit refused requests");
    let reach = execute(&dir, "check runs/latest --json").with_code(0).json()["reach"].clone();
    assert_eq!(reach["never_broken"], json!(["api"]));
    assert_eq!(reach["fewer_clients"], json!({"count": 2, "stopped_by": "rate-limit"}));
}

#[test]
fn live_a_single_server_gets_its_pause_outside_its_kills() {
    let dir = TestDir::new();
    let explore = "explore raft-kv -n 1 -f kill,pause -t 10s -r 30 --seed 1 --seeds 100";
    assert_says(&execute(&dir, explore).with_code(0), "100 valid, 0 unknown");
}
