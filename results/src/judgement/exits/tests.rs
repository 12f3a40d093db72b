use serde_json::{Value as Json, json};

use super::*;
use crate::testing::history;

const SECOND: u64 = 1_000_000_000;
const STACK: &str = "\n\ngoroutine 1 [running]:\nmain.main()\n\t/app/main.go:21 +0x1d";
const REFUSED: &str = "panic: dial tcp db:5432: connect: connection refused";
const RESET: &str = "panic: read: connection reset by peer";
const NIL: &str = "panic: runtime error: invalid memory address or nil pointer dereference";

fn event(second: u64, f: &str, value: Json, outcome: &str) -> Json {
    json!({"time": second * SECOND, "process": "nemesis", "type": "info", "f": f, "value": value, "outcome": outcome})
}

/// A fault from second 10 to 12.
fn fault(class: &str, node: &str) -> Vec<Json> {
    vec![
        event(10, class, json!({"id": 1, "action": "install", "nodes": [node]}), "installed"),
        event(12, class, json!({"id": 1, "action": "heal"}), "healed"),
    ]
}

fn exit(second: u64, node: &str, status: &str, log: &str) -> Json {
    event(second, "crash", json!({"node": node, "status": status, "log_tail": log, "is_restarted": true}), "")
}

fn panic(second: u64, node: &str, message: &str) -> Json {
    exit(second, node, "exit code 2", &format!("{message}{STACK}"))
}

/// Returns the rule that excuses each exit.
fn rules(mut events: Vec<Json>) -> Vec<Option<ExcuseRule>> {
    events.push(event(0, "phase", json!({"phase": "load"}), ""));
    events.sort_by_key(|event| event["time"].as_u64());
    let history = history(&events.iter().map(|event| format!("{event}\n")).collect::<String>());
    let role = |name: &str| json!({"name": name, "nodes": [format!("{name}-1")]});
    let plan = StoredPlan::read(&json!({
        "recovery_limit_ms": 5000,
        "roles": [role("db"), role("cache"), role("api")],
        "log_rules": {"ignore": ["on purpose"]},
    }));
    let log = NemesisLog::of(&history);
    all(&history, &log, &plan).into_iter().map(|exit| Some(exit.excuse?.rule)).collect()
}

#[test]
fn a_restart_policy_excuses_the_exit_but_not_its_cause() {
    let by_policy = Some(ExcuseRule::RestartPolicy);
    let survived = format!("{NIL}{STACK}");
    for (status, log, expected) in [
        ("exit code 0", "recycling", by_policy),
        ("exit code 1", "the configuration has changed", by_policy),
        ("killed by SIGKILL", survived.as_str(), by_policy),
        ("exit code 143", "", by_policy),
        ("exit code 101", "", None),
        ("exit code 2", survived.as_str(), None),
        ("killed by SIGSEGV", "", None),
        ("exit code 139", "", None),
        ("killed by SIGABRT", "db: a.c:3: f: Assertion `is_connected' failed.", None),
        ("exit code 1", "==7==ERROR: AddressSanitizer: heap-use-after-free", None),
        ("exit code 2", "panic: on purpose", Some(ExcuseRule::LogIgnore)),
    ] {
        assert_eq!(rules(vec![exit(1, "api-1", status, log)]), [expected], "{status}: {log}");
    }
}

#[test]
fn a_lost_connection_is_excused_only_while_its_dependency_has_lost_dependency() {
    let excused = Some(ExcuseRule::LostDependency);
    for (class, node, second, message, expected) in [
        ("kill", "db-1", 11, REFUSED, excused),
        ("kill", "db-1", 16, REFUSED, excused),
        ("partition", "api-1", 11, RESET, excused),
        ("pause", "api-1", 13, RESET, excused),
        ("kill", "db-1", 5, REFUSED, None),
        ("kill", "db-1", 18, REFUSED, None),
        ("kill", "cache-1", 11, REFUSED, None),
        ("kill", "api-1", 13, RESET, None),
        ("kill", "db-1", 11, NIL, None),
    ] {
        let events = [fault(class, node), vec![panic(second, "api-1", message)]].concat();
        assert_eq!(rules(events), [expected], "{class} of {node}, {message} at {second} s");
    }
    let segfault = exit(11, "api-1", "killed by SIGSEGV", "connection refused");
    assert_eq!(rules([fault("kill", "db-1"), vec![segfault]].concat()), [None]);
}

#[test]
fn the_exit_of_a_dependency_explains_a_lost_connection_but_two_do_not_explain_each_other() {
    let recycled = vec![panic(1, "api-1", REFUSED), exit(2, "db-1", "exit code 0", "")];
    assert_eq!(rules(recycled), [Some(ExcuseRule::LostDependency), Some(ExcuseRule::RestartPolicy)]);
    assert_eq!(rules(vec![panic(1, "api-1", RESET), panic(1, "db-1", RESET)])[0], None);
}

#[test]
fn a_part_that_does_not_work_again_is_left_to_the_failure_of_the_recovery() {
    let end = vec![
        event(12, "phase", json!({"phase": "heal"}), ""),
        panic(13, "api-1", REFUSED),
        panic(14, "api-1", NIL),
        event(20, "recovery", json!({"recovered": false}), ""),
    ];
    assert_eq!(rules([fault("kill", "db-1"), end].concat()), [Some(ExcuseRule::PartOfOutage), None]);
}

#[test]
fn the_excuse_that_version_0_4_recorded_for_a_policy_is_judged_again() {
    let old = |status: &str, excuse: &str| {
        rules(vec![event(1, "crash", json!({"node": "n1", "status": status, "excuse": excuse}), "")])
    };
    assert_eq!(old("exit code 101", "its restart policy starts it again"), [None]);
    assert_eq!(old("exit code 0", "its restart policy starts it again"), [Some(ExcuseRule::RestartPolicy)]);
    assert_eq!(old("exit code 101", "its disk was full"), [Some(ExcuseRule::Fault)]);
}

#[test]
fn a_later_crash_is_not_explained_by_the_lines_of_an_earlier_one() {
    assert_eq!(added("a\npanic: one\n", "a\npanic: one\nerror: two\n"), "error: two\n");
    assert_eq!(added("a\nb\npanic: one", "b\npanic: one\nc\npanic: one"), "c\npanic: one");
    assert_eq!(added("a\nb", "c\nd"), "c\nd");
}

#[test]
fn only_a_connection_error_is_excused_while_the_run_stops_its_servers() {
    for (second, message, expected) in
        [(41, RESET, Some(ExcuseRule::LostDependency)), (39, RESET, None), (41, NIL, None)]
    {
        let done = event(40, "phase", json!({"phase": "done"}), "");
        assert_eq!(rules(vec![done, panic(second, "api-1", message)]), [expected], "{second} {message}");
    }
}
