//! `stormglass drive`, through its protocol. The libraries have their own tests in `harness/testing`.

use std::path::Path;
use std::time::Duration;

use serde_json::{Value as Json, json};

use crate::driver::Driver;
use crate::program::{LIMIT, finish, stormglass};
use crate::verdicts::dir_with_redis;

/// `api` passes its connections on to `db`.
const SERVICE: &str = "role.db.target = 'redis'
role.cache.target = 'redis'
role.api = { command = 'socat', args = ['TCP-LISTEN:80,fork,reuseaddr', 'TCP:{{ roles.db.address }}'], port = 80 }";

fn results(outcome: &Json) -> Json {
    let report = Path::new(outcome["report"].as_str().unwrap());
    assert!(report.exists());
    std::fs::read_to_string(report.with_file_name("results.json")).unwrap().parse().unwrap()
}

#[test]
fn live_a_fault_holds_exactly_the_requests_on_its_links_until_it_is_healed() {
    let Some(dir) = dir_with_redis() else { return };
    dir.file("service.toml", SERVICE);
    let mut driver = Driver::in_test(&dir, "service.toml");
    for (fault, held, served) in [
        ("pause@db+cache", &["db", "cache"][..], &[][..]),
        ("partition@db", &["db", "api"], &["cache"]),
        ("partition@clients+db", &["db"], &["api"]),
        ("network:lag=60s@db+client-0", &["db"], &["api", "cache"]),
        ("network:late=60s@api+db/share=100%", &["api", "api"], &["db", "cache"]),
        ("network:late=60s@clients+db/share=100%", &["db", "db"], &["api"]),
    ] {
        driver.inject(fault);
        let waiting = Vec::from_iter(held.iter().map(|name| driver.ask_in_background(name, "PING")));
        served.iter().for_each(|name| assert_eq!(driver.ask(name, "PING"), "+PONG", "{fault} {name}"));
        waiting
            .iter()
            .for_each(|it| assert!(it.recv_timeout(Duration::from_millis(100)).is_err(), "{fault}"));
        // On a slow machine, the requests may not have met the fault yet.
        driver.result(json!({"op": "heal", "aborted": true}));
        waiting.iter().for_each(|it| assert_eq!(it.recv_timeout(LIMIT).unwrap(), "+PONG", "{fault}"));
    }
    driver.assert_refuses(json!({"op": "inject", "fault": "partition"}), "name what to cut off");
}

#[test]
fn live_a_passed_test_claims_no_consistency_and_leaves_no_run() {
    let Some(dir) = dir_with_redis() else { return };
    let mut driver = Driver::in_test(&dir, "redis");
    let address = driver.result(json!({"op": "address"}))["address"].as_str().unwrap().parse().unwrap();
    driver.inject("partition");
    assert!(std::net::TcpStream::connect_timeout(&address, Duration::from_millis(100)).is_err());
    let outcome = driver.result(json!({"op": "end", "stop": true}));
    assert_eq!((&outcome["passed"], &outcome["verdict"]), (&json!(true), &json!("unknown")), "{outcome}");
    assert!(outcome["report"].is_null() && !dir.out().join("latest").exists());
}

#[test]
fn live_a_fault_that_tests_nothing_is_an_error() {
    let Some(dir) = dir_with_redis() else { return };
    let mut driver = Driver::in_test(&dir, "redis");
    let at_call = json!({"op": "inject", "fault": "network:reset", "when": "after:call(INCR)"});
    driver.result(at_call.clone());
    assert_eq!([driver.ask("", "INCR a"), driver.ask("", "INCR a")], ["", ":2"]);
    driver.heal();
    driver.result(at_call);
    driver.ask("", "DECR a");
    driver.assert_refuses(json!({"op": "heal"}), "the calls were `DECR`");
    driver.assert_refuses(json!({"op": "inject", "fault": "kill,pause"}), "not one fault");
    driver.assert_refuses(json!({"op": "verdict"}), "without a workload");
    driver.assert_refuses(json!({"op": "begin", "name": "other"}), "still uses");
    for garbage in ["{", "[]", r#"{"id": 2, "op": "fly"}"#, &"[".repeat(10_000)] {
        assert!(driver.send(garbage)["error"].is_string());
    }
    // The test has expected the error that left this block.
    driver.inject("network:lag=1s");
    driver.result(json!({"op": "heal", "aborted": true}));
    let outcome = driver.result(json!({"op": "end", "stop": true}));
    assert_eq!((&outcome["passed"], &outcome["anomaly"]), (&json!(false), &json!("not-judged")), "{outcome}");
}

#[test]
fn live_each_test_of_a_shared_run_is_judged_alone() {
    let Some(dir) = dir_with_redis() else { return };
    let file = dir.file("test_a.py", "def first():\n    assert stock == 1\n");
    let mut driver = Driver::in_test(&dir, "redis");
    driver.ask("", "INCR a");
    let wipe = driver.inject("wipe")["fault"].clone();
    driver.result(json!({"op": "heal", "fault": wipe, "aborted": true}));
    let failure =
        json!({"message": "no stock at redis://:hunter2@db", "file": file, "line": 2, "during": [wipe]});
    let first = driver.result(json!({"op": "end", "failure": failure}));
    assert_eq!((&first["active"], &first["verdict"]), (&json!(["wipe"]), &json!("invalid")));
    let explanation = &results(&first)["explanation"];
    assert_eq!(explanation["title"], "first failed at test_a.py:2");
    assert_eq!(explanation["source"], "assert stock == 1");
    assert!(!explanation.to_string().contains("hunter2"));
    let excerpt = Path::new(first["report"].as_str().unwrap()).parent().unwrap();
    finish(stormglass(["check", excerpt.to_str().unwrap()])).with_code(1);

    // The wipe of the first test must not excuse this exit.
    driver.result(json!({"op": "begin", "name": "second"}));
    driver.ask("", "SHUTDOWN");
    let second = driver.result(json!({"op": "end"}));
    assert_eq!((&second["passed"], &second["anomaly"]), (&json!(false), &json!("server-crash")), "{second}");

    driver.result(json!({"op": "begin", "name": "third"}));
    assert_eq!(driver.ask("", "PING"), "+PONG");
    for op in ["end", "stop"] {
        let outcome = driver.result(json!({"op": op}));
        assert_eq!(outcome["passed"], true, "{outcome}");
    }
}

#[test]
fn live_a_background_workload_fails_the_test_only_if_data_is_lost() {
    let Some(dir) = dir_with_redis() else { return };
    for (fsync, verdict) in [("always", "valid"), ("snapshots", "invalid")] {
        let mut driver = Driver::in_test(&dir, &format!("redis -w set --opt appendfsync={fsync}"));
        driver.inject("disk:lose-unsynced");
        let outcome = driver.result(json!({"op": "end", "stop": true}));
        assert_eq!(
            (&outcome["verdict"], &outcome["passed"]),
            (&json!(verdict), &json!(verdict == "valid")),
            "{outcome}"
        );
    }
}

#[test]
fn live_a_run_ends_with_its_input_and_refuses_another_protocol() {
    let Some(dir) = dir_with_redis() else { return };
    Driver::spawn(&dir, "redis").assert_refuses(json!({"op": "start", "protocol": 2}), "protocol 1");
    Driver::spawn(&dir, "rediss").assert_refuses(json!({"op": "start", "protocol": 1}), "did you mean");
    let mut driver = Driver::in_test(&dir, "redis");
    driver.inject("pause");
    assert_eq!(driver.child.wait().unwrap().code(), Some(130));
    dir.assert_nothing_is_left();
}

#[test]
fn live_a_workload_does_not_take_the_fault_at_a_call_of_the_test() {
    let Some(dir) = dir_with_redis() else { return };
    let mut driver = Driver::in_test(&dir, "redis -w set");
    driver.result(json!({"op": "inject", "fault": "network:reset", "when": "after:call"}));
    // The workload sends requests during this fault.
    let other = driver.inject("clock:offset=1s/for=200ms")["fault"].clone();
    driver.result(json!({"op": "heal", "fault": other}));
    assert_eq!(driver.ask("", "INCR a"), "");
}

#[test]
fn live_a_healed_fault_excuses_no_exit_after_recovery() {
    let Some(dir) = dir_with_redis() else { return };
    let mut driver = Driver::in_test(&dir, "redis");
    driver.inject("disk:full");
    driver.result(json!({"op": "recover"}));
    driver.ask("", "SHUTDOWN");
    assert_eq!(driver.result(json!({"op": "end", "stop": true}))["anomaly"], "server-crash");
}

#[test]
fn live_a_fault_that_cannot_be_healed_is_not_blamed_on_the_system() {
    let Some(dir) = dir_with_redis() else { return };
    let faults = "fault.stuck = { begin = 'touch stuck', seen = 'test -e stuck', end = 'false' }";
    std::fs::write(dir.path().join("faults.toml"), faults).unwrap();
    let mut driver = Driver::in_test(&dir, "redis --fault-file faults.toml");
    driver.inject("command:stuck");
    let outcome = driver.result(json!({"op": "end"}));
    assert_eq!(outcome["passed"], false);
    assert!(outcome["text"].as_str().unwrap().contains("could not be healed"), "{outcome}");
    assert!(!outcome["text"].as_str().unwrap().contains("not-recovered"), "{outcome}");
}
