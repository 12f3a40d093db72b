//! Tests that try each call of a block, and faults that miss their test.

use serde_json::{Value as Json, json};

use crate::driver::Driver;
use crate::verdicts::dir_with_redis;

/// Charges once in each trial, and repeats a command that gets no answer. Returns the outcome.
fn charge_with_retry(driver: &mut Driver, command: &str, faults: Option<&str>) -> Json {
    for _ in 0..10 {
        driver.ask("", "DEL total");
        driver.result(json!({"op": "block", "faults": faults}));
        if driver.ask("", command).is_empty() {
            driver.ask("", command);
        }
        driver.result(json!({"op": "leave"}));
        let failure = (driver.ask("", "DECRBY total 0") != ":5").then(|| json!({"message": "charged twice"}));
        if driver.result(json!({"op": "trial", "failure": failure}))["again"] == false {
            break;
        }
    }
    driver.result(json!({"op": "end", "expected": []}))
}

#[test]
fn live_a_blind_retry_fails_at_its_lost_answer_and_a_safe_one_passes() {
    let Some(dir) = dir_with_redis() else { return };
    let mut driver = Driver::in_test(&dir, "redis");
    let outcome = charge_with_retry(&mut driver, "INCRBY total 5", None);
    let expected = "\
the test failed at 1 of 2 points:
  after:call(INCRBY)#1: charged twice
    repeat it with STORMGLASS_CALL='after:call(INCRBY)#1'
calls:
    test -> n1: DEL
    test -> n1: INCRBY
  ! network:reset, before the caller got that answer
    test -> n1: INCRBY
";
    let lines =
        outcome["text"].as_str().unwrap().split_inclusive('\n').filter(|line| !line.starts_with("report: "));
    assert!(String::from_iter(lines).starts_with(expected), "{outcome:#}");
    assert_eq!(outcome["passed"], false);
    driver.result(json!({"op": "begin", "name": "safe"}));
    assert_eq!(charge_with_retry(&mut driver, "SET total 5", Some("reset"))["passed"], true);
}

#[test]
fn live_a_complaint_fails_the_test_unless_it_is_expected() {
    let Some(dir) = dir_with_redis() else { return };
    let mut driver = Driver::in_test(&dir, "redis");
    for (expected, passes) in [(json!([]), false), (json!([0]), true), (Json::Null, true)] {
        driver.result(json!({"op": "block"}));
        driver.ask("", "PING");
        driver.assert_refuses(json!({"op": "leave"}), "made no call");
        let outcome = driver.result(json!({"op": "end", "expected": expected}));
        assert_eq!([&outcome["passed"], &outcome["excusable"]], [passes; 2], "{outcome:#}");
        driver.result(json!({"op": "begin", "name": "next"}));
    }
}

#[test]
fn live_a_fault_that_nothing_could_notice_fails_its_test_unless_that_is_not_strict() {
    let Some(dir) = dir_with_redis() else { return };
    dir.file("two.toml", "role.cache.target = 'redis'\nrole.db.target = 'redis'\n");
    for (line, is_lenient) in [("two.toml", false), ("two.toml --strict=false", true)] {
        let mut driver = Driver::in_test(&dir, line);
        for (fault, passes, warns) in [
            ("kill@cache", is_lenient, is_lenient),
            ("partition@cache", is_lenient, is_lenient),
            ("network:lag=1ms@db", true, false),
            ("network:loss=100%@db", false, false),
        ] {
            driver.inject(fault);
            driver.ask("db", "GET a");
            let outcome = driver.result(json!({"op": "end"}));
            assert_eq!(outcome["passed"], passes, "{outcome:#}");
            assert_eq!(outcome["warnings"].as_array().unwrap().len(), usize::from(warns), "{outcome:#}");
            driver.result(json!({"op": "begin", "name": "next"}));
        }
    }
}

/// `api` passes each request on to `db`, and `front` to `api`.
const CHAIN: &str = "role.db.target = 'redis'
role.api = { command = 'python3', args = ['-S', '{{ here }}/relay.py', '{{ roles.db.address }}'], port = 8000 }
role.front = { command = 'python3', args = ['-S', '{{ here }}/relay.py', '{{ roles.api.address }}'], port = 8000 }";
/// A check of its readiness sends no request, and so causes no traffic between the roles.
const RELAY: &str = r#"
import socket, sys
server = socket.create_server(("", 8000))
while True:
    with server.accept()[0] as caller:
        if request := caller.recv(100):
            with socket.create_connection(tuple(sys.argv[1].split(":"))) as callee:
                callee.sendall(request)
                caller.sendall(callee.recv(100))
"#;

#[test]
fn live_a_partition_or_a_delay_of_an_own_role_counts_only_if_its_links_are_used() {
    let Some(dir) = dir_with_redis() else { return };
    dir.file("chain.toml", CHAIN);
    dir.file("relay.py", RELAY);
    let mut driver = Driver::in_test(&dir, "chain.toml");
    for (fault, called, passes) in [
        ("partition@api", "db", false),
        ("network:lag=1ms@api", "db", false),
        ("partition@front+api", "api", false),
        ("network:lag=1ms@api", "front", true),
        // It has now called another role, and might work in the background.
        ("partition@api", "db", false),
    ] {
        driver.inject(fault);
        assert_eq!(driver.ask(called, "PING"), "+PONG");
        let outcome = driver.result(json!({"op": "end"}));
        assert_eq!(outcome["passed"], passes, "{fault}: {outcome:#}");
        driver.result(json!({"op": "begin", "name": "next"}));
    }
}
