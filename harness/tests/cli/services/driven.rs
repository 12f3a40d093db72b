//! `stormglass drive`, through its protocol. The libraries have their own tests in `harness/testing`.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, ChildStdout, Stdio};
use std::time::Duration;

use serde_json::{Value as Json, json};

use crate::program::{LIMIT, TestDir, finish, stormglass};
use crate::verdicts::dir_with_redis;

/// `api` passes its connections on to `db`.
const SERVICE: &str = "role.db.target = 'redis'
role.cache.target = 'redis'
role.api = { command = 'socat', args = ['TCP-LISTEN:80,fork,reuseaddr', 'TCP:{{ roles.db.address }}'], port = 80 }";

struct Driver {
    child: Child,
    answers: BufReader<ChildStdout>,
}

impl Driver {
    fn spawn(dir: &TestDir, line: &str) -> Self {
        let mut command = stormglass(["drive"].into_iter().chain(line.split(' ')));
        command.arg("--out").arg(dir.out()).current_dir(dir.path());
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        Driver { answers: BufReader::new(child.stdout.take().unwrap()), child }
    }

    fn in_test(dir: &TestDir, line: &str) -> Self {
        let mut driver = Self::spawn(dir, line);
        driver.result(json!({"op": "start", "protocol": 1}));
        driver.result(json!({"op": "begin", "name": "first"}));
        driver
    }

    fn send(&mut self, line: &str) -> Json {
        writeln!(self.child.stdin.as_ref().unwrap(), "{line}").unwrap();
        let mut answer = String::new();
        self.answers.read_line(&mut answer).unwrap();
        answer.parse().unwrap()
    }

    #[track_caller]
    fn result(&mut self, mut request: Json) -> Json {
        request["id"] = json!(1);
        let mut answer = self.send(&request.to_string());
        assert!(answer["error"].is_null(), "{request}: {answer}");
        answer["result"].take()
    }

    #[track_caller]
    fn assert_refuses(&mut self, mut request: Json, reason: &str) {
        request["id"] = json!(1);
        let answer = self.send(&request.to_string());
        assert!(answer["error"].as_str().is_some_and(|error| error.contains(reason)), "{request}: {answer}");
    }

    fn inject(&mut self, fault: &str) -> Json {
        self.result(json!({"op": "inject", "fault": fault}))
    }

    fn heal(&mut self) {
        self.result(json!({"op": "heal"}));
    }

    /// Sends a Redis command of one word or more on a new connection.
    fn request(&mut self, name: &str, command: &str) -> TcpStream {
        let entrance = self.result(json!({"op": "address", "name": name}));
        let mut stream = TcpStream::connect(entrance["address"].as_str().unwrap()).unwrap();
        let words = Vec::from_iter(command.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())));
        stream.write_all(format!("*{}\r\n{}", words.len(), words.concat()).as_bytes()).unwrap();
        stream
    }

    fn ask(&mut self, name: &str, command: &str) -> String {
        reply(&self.request(name, command), LIMIT)
    }
}

impl Drop for Driver {
    fn drop(&mut self) {
        self.child.wait().unwrap();
    }
}

/// It is empty after an error.
fn reply(stream: &TcpStream, limit: Duration) -> String {
    stream.set_read_timeout(Some(limit)).unwrap();
    let mut line = String::new();
    let _ = BufReader::new(stream).read_line(&mut line);
    line.trim().to_owned()
}

fn results(outcome: &Json) -> Json {
    let report = Path::new(outcome["report"].as_str().unwrap());
    assert!(report.exists());
    std::fs::read_to_string(report.with_file_name("results.json")).unwrap().parse().unwrap()
}

#[test]
fn a_fault_holds_exactly_the_requests_on_its_links_until_it_is_healed() {
    let Some(dir) = dir_with_redis() else { return };
    dir.file("service.toml", SERVICE);
    let mut driver = Driver::in_test(&dir, "service.toml");
    for (fault, held, served) in [
        ("pause@db+cache", &["db", "cache"][..], &[][..]),
        ("partition@db", &["db", "api"], &["cache"]),
        ("partition@clients+db", &["db"], &["api"]),
        ("network:lag=60s@clients+db", &["db"], &["api", "cache"]),
        ("network:late=60s@api+db/share=100%", &["api", "api"], &["db", "cache"]),
        ("network:late=60s@clients+db/share=100%", &["db", "db"], &["api"]),
    ] {
        driver.inject(fault);
        let waiting = Vec::from_iter(held.iter().map(|name| driver.request(name, "PING")));
        served.iter().for_each(|name| assert_eq!(driver.ask(name, "PING"), "+PONG", "{fault} {name}"));
        waiting.iter().for_each(|it| assert_eq!(reply(it, Duration::from_millis(100)), "", "{fault}"));
        // On a slow machine, the requests may not have met the fault yet.
        driver.result(json!({"op": "heal", "aborted": true}));
        waiting.iter().for_each(|it| assert_eq!(reply(it, LIMIT), "+PONG", "{fault}"));
    }
    let outcome = driver.result(json!({"op": "end", "stop": true}));
    assert_eq!((&outcome["passed"], &outcome["verdict"]), (&json!(true), &json!("unknown")), "{outcome}");
    assert!(outcome["report"].is_null() && !dir.out().join("latest").exists());
}

#[test]
fn a_fault_that_tests_nothing_is_an_error() {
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
    driver.inject("network:lag=1s");
    let outcome = driver.result(json!({"op": "end", "stop": true}));
    assert_eq!((&outcome["passed"], &outcome["anomaly"]), (&json!(false), &json!("not-judged")), "{outcome}");
}

#[test]
fn each_test_of_a_shared_run_is_judged_alone() {
    let Some(dir) = dir_with_redis() else { return };
    let file = dir.file("test_a.py", "def first():\n    assert stock == 1\n");
    let mut driver = Driver::in_test(&dir, "redis");
    driver.ask("", "INCR a");
    let wipe = driver.inject("wipe")["fault"].clone();
    driver.result(json!({"op": "heal", "fault": wipe, "aborted": true}));
    let failure = json!({"message": "0 != 1", "file": file, "line": 2, "during": [wipe]});
    let first = driver.result(json!({"op": "end", "failure": failure}));
    assert_eq!((&first["active"], &first["verdict"]), (&json!(["wipe"]), &json!("invalid")));
    let explanation = &results(&first)["explanation"];
    assert_eq!(explanation["title"], "first failed at test_a.py:2");
    assert_eq!(explanation["extent"], "Line 2: assert stock == 1");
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
fn a_background_workload_fails_the_test_only_if_data_is_lost() {
    let Some(dir) = dir_with_redis() else { return };
    for (fsync, verdict) in [("always", "valid"), ("snapshots", "invalid")] {
        let mut driver = Driver::in_test(&dir, &format!("redis -w set --opt appendfsync={fsync}"));
        driver.inject("kill");
        let outcome = driver.result(json!({"op": "end", "stop": true}));
        assert_eq!(
            (&outcome["verdict"], &outcome["passed"]),
            (&json!(verdict), &json!(verdict == "valid")),
            "{outcome}"
        );
    }
}

#[test]
fn a_run_ends_with_its_input_and_refuses_another_protocol() {
    let Some(dir) = dir_with_redis() else { return };
    Driver::spawn(&dir, "redis").assert_refuses(json!({"op": "start", "protocol": 2}), "protocol 1");
    Driver::spawn(&dir, "rediss").assert_refuses(json!({"op": "start", "protocol": 1}), "did you mean");
    let mut driver = Driver::in_test(&dir, "redis");
    driver.inject("pause");
    assert_eq!(driver.child.wait().unwrap().code(), Some(130));
    dir.assert_nothing_is_left();
}
