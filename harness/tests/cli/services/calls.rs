//! Faults at network calls, and the hunts that use them.

use std::collections::BTreeSet;

use serde_json::json;

use super::{assert_says, execute, installed, run};
use crate::program::{TestDir, schedule};
use crate::verdicts::dir_with_redis;

pub const ORDERS: &str = include_str!("orders.py");
pub const REQUESTS: &str = "protocol = 'http'
    add = { method = 'PUT', path = '/orders/{{ element }}' }
    elements = { path = '/orders', value = 'json' }";
const LOAD: &str = "-w set -t 1s --fault-interval 300ms -r 20 -c 1 --min-operations 20";

fn project() -> Option<TestDir> {
    let dir = dir_with_redis()?;
    dir.file("orders.py", ORDERS);
    let service = format!(
        "workloads = ['set']
        workload_defaults.set.promise = 'linearizable'
        options.flaw = 'forgetful'
        role.db.target = 'redis'
        role.api = {{ command = 'python3', port = 8000, restart = 'always', args = [
            '{{{{ here }}}}/orders.py', '{{{{ opt.flaw }}}}', 'db:6379'] }}
        [client]
        role = 'api'
        {REQUESTS}"
    );
    dir.file("service.toml", &service);
    Some(dir)
}

#[test]
fn live_only_the_lost_answer_in_the_middle_of_a_pipeline_loses_an_order() {
    for (system, moment) in [
        ("service.toml", "before api-1 got the answer to `SETNX` from db-1"),
        (
            "redis -n 1 --client 'python3 orders.py forgetful'",
            "before client-0 got the answer to `SETNX` from n1",
        ),
    ] {
        let Some(dir) = project() else { return };
        let line = |fault, point| format!("{system} {LOAD} --faults network:{fault} --when '{point}'");
        run(&dir, &line("reset", "before:call(SETNX)")).without_violation();
        assert!(!installed(&dir, "network").is_empty());
        let calls = dir.json("network-calls.json").to_string();
        assert!(calls.contains("SADD") && !calls.contains("PING") && !calls.contains("hunter2"), "{calls}");
        assert_says(&run(&dir, &line("close", "after:call(SETNX)")).with_code(1), moment);
    }
}

#[test]
fn live_a_correct_service_survives_each_fault_at_a_call() {
    let Some(dir) = project() else { return };
    let on = |class, node| json!({"class": class, "aim": "one", "nodes": [node]});
    let network = |kind, conditions| json!({"class": "network", "kind": kind, "aim": "one", "nodes": ["api-1"], "conditions": conditions});
    let reset = network("reset", json!({"loss": {"share": 1.0, "burst": 1.0}}));
    let trials = [
        ("after:call(api->db: SETNX)", reset.clone()),
        ("during:call(api->db: SADD)", reset.clone()),
        ("before:call(api->db: ECHO)#2", network("late", json!({"reorder": 1.0}))),
        ("after:call(clients->api: PUT /orders/*)", reset.clone()),
        ("before:call(api->db: SELECT)@reconnect", reset),
        ("before:call(api->db: SADD)", on("crash", "api-1")),
        ("after:call(api->db: SELECT)@restart", json!({"class": "kill", "aim": "all", "nodes": ["db-1"]})),
    ];
    let step = |(id, (point, fault)): (usize, &(&str, _))| json!({"id": id, "at_ms": 100 * id, "for_ms": 50, "after": {"call": point}, "fault": fault});
    dir.file("steps.json", &schedule(&Vec::from_iter(trials.iter().enumerate().map(step))));
    run(&dir, "service.toml --opt flaw=none --schedule steps.json -t 1s -r 20 -c 1").without_violation();
    let faults = ["network", "crash", "kill"].into_iter().flat_map(|class| installed(&dir, class));
    let reached =
        BTreeSet::from_iter(faults.map(|it| it["evidence"]["trigger"].as_str().unwrap().to_owned()));
    assert_eq!(reached, trials.iter().map(|(point, _)| (*point).to_owned()).collect());
    assert_eq!([installed(&dir, "reconnect").len(), installed(&dir, "restart").len()], [1, 1]);
}

#[test]
fn live_a_client_that_is_killed_before_its_call_sends_nothing() {
    let Some(dir) = project() else { return };
    let faults = "--faults kill@clients --when 'before:call(SADD)'";
    run(&dir, &format!("redis -n 1 --client 'python3 orders.py none' {LOAD} {faults}")).without_violation();
    let history = dir.history();
    let process = &installed(&dir, "kill")[0]["evidence"]["process"];
    let interrupted = history.iter().rfind(|event| event["process"] == *process).unwrap();
    let last_read = history.iter().rfind(|event| event["type"] == "ok" && event["value"].is_array()).unwrap();
    assert_eq!(interrupted["f"], "add");
    assert!(!last_read["value"].as_array().unwrap().contains(&interrupted["value"]));
}

#[test]
fn a_point_that_cannot_occur_is_refused() {
    let Some(dir) = project() else { return };
    for (line, cause) in [
        ("service.toml --when 'after:call(app->db: GET)'", "names `app`, which does not exist"),
        ("service.toml --when 'after:call(db->db)'", "from one role to another"),
        ("service.toml --when 'after:call(GET'", "`)` is missing"),
        ("redis -n 1 --when after:call@restart", "needs a caller with a restart policy"),
        ("service.toml --spare api --when after:call@restart", "that is not spared"),
        ("raft-kv --backend simulated --when after:call", "needs TCP connections"),
        ("redis -n 1 -w set --when lock", "needs a workload with locks"),
    ] {
        assert_says(&run(&dir, &format!("{line} --faults kill")).with_code(254), cause);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_hunt_finds_the_call_and_its_case_confirms_the_fix() {
    let Some(dir) = project() else { return };
    let hunt =
        execute(&dir, "hunt service.toml --budget 3m --jobs 2 --first --seed 1 --json").with_code(1).json();
    let findings = hunt["findings"].as_array().unwrap();
    let shrunk = findings.iter().find(|it| it["shrunk"].is_string()).unwrap();
    let folder = format!("{}/{}", hunt["directory"].as_str().unwrap(), shrunk["folder"].as_str().unwrap());
    let issue = std::fs::read_to_string(dir.path().join(&folder).join("ISSUE.md")).unwrap();
    assert!(issue.contains("SETNX") || issue.contains("ECHO"), "{issue}");
    execute(&dir, &format!("confirm {folder}")).with_code(1);
    dir.file("orders.py", &ORDERS.replace("FLAW = sys.argv[1]", "FLAW = None"));
    execute(&dir, &format!("confirm {folder} --confidence 80")).with_code(0);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_hunt_finds_what_needs_a_long_outage_and_passes_a_correct_service() {
    let Some(dir) = project() else { return };
    let hunt = |flaw| {
        execute(&dir, &format!("hunt service.toml --opt flaw={flaw} --budget 2m --jobs 2 --no-shrink"))
    };
    assert_says(&hunt("impatient").with_code(1), "not-recovered");
    let passed = hunt("none").with_code(0);
    assert_says(&passed, "points at network calls:");
    assert_says(&passed, "longest outage tried: 4");
}
