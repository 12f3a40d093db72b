//! The helpers of all languages give the same answers, for the scripted clients in `clients/`.

mod kept;

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, Stdio};
use std::sync::mpsc::{Receiver, channel};

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::{Value as Json, json};
use serving::internal::child::escape_separators;
use workloads::client::MISTAKE;

use super::{command, execute, have, project};
use crate::program::{LIMIT, TestDir};

const NEVER_MS: u64 = 3_600_000;

/// The operation, its value, the outcome, what happens to the connection, and the answer's value.
const CASES: &str = r#"
    read      ["k",null]                  ok       kept      ["k",7]
    read      ["absent",null]             ok       kept      ["absent",null]
    read      null                        ok       kept      []
    read      {"b0":null}                 ok       kept      {"b0":1}
    write     ["k",1]                     ok       kept
    cas       ["k",[1,2]]                 ok       kept
    txn       [["r",0,null],["w",1,2]]    ok       kept      [["r",0,7],["w",1,2]]
    poll      {"from":3,"key":"k"}        ok       kept      [[3,1]]
    poll      {"from":3,"key":"k","pass":"last"}  ok  kept   [[3,1]]
    effects   null                        ok       kept      [3,3]
    acquire   null                        ok       kept      {"lease_ms":5}
    echo-all  {"a":[-1.5,true,null,{}]}   ok       kept      [{"a":[-1.5,true,null,{}]}]
    cas       ["k",[2,1]]                 fail     kept
    write     ["rejected",1]              fail     kept
    write     ["definite",1]              fail     replaced
    write     ["early",1]                 fail     replaced
    read      ["refused",null]            fail     replaced
    read      ["library",null]            fail     replaced
    poll      {"from":3,"key":"refused"}  fail     replaced
    txn       [["r","refused",null]]      fail     replaced
    txn       [["r","refused",null],["append","k",1]]  info  replaced
    write     ["refused",1]               info     replaced
    write     ["library",1]               info     replaced
    cas       ["refused",[1,2]]           info     replaced
    read      ["bug",null]                mistake  replaced
    read      ["bytes",null]              mistake  replaced
    write     ["early-bug",1]             mistake  replaced
    cas       ["bug",[1,2]]               mistake  replaced
    cas       ["silent",[1,2]]            mistake  replaced
    cas       "k"                         mistake  replaced
    add       null                        mistake  replaced
"#;

struct Helper {
    child: Child,
    lines: Receiver<String>,
    next_id: u64,
    /// The lines that were no answers.
    notices: Vec<Json>,
    /// Further fields for every request.
    fields: Json,
}

impl Helper {
    fn start(dir: &Path, line: &str) -> Self {
        let log = fs::File::create(dir.join("log")).unwrap();
        let mut child =
            command(dir, line).stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(log).spawn().unwrap();
        let (output, (sender, lines)) = (BufReader::new(child.stdout.take().unwrap()), channel());
        std::thread::spawn(move || {
            output.lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
        });
        Helper { child, lines, next_id: 0, notices: Vec::new(), fields: json!({}) }
    }

    fn send(&mut self, client: u64, f: &str, value: Json) -> Json {
        let mut request = json!({"id": self.next_id, "client": client, "f": f, "value": value});
        request.as_object_mut().unwrap().extend(self.fields.as_object().unwrap().clone());
        self.next_id += 1;
        let line = format!("{request}\n");
        self.child.stdin.as_mut().unwrap().write_all(&escape_separators(line.as_bytes())).unwrap();
        request
    }

    fn receive(&self, request: &Json) -> Json {
        let line = self.lines.recv_timeout(LIMIT).unwrap_or_else(|error| panic!("{request}: {error}"));
        serde_json::from_str(&line).expect(&line)
    }

    fn ask(&mut self, client: u64, f: &str, value: Json) -> Json {
        let request = self.send(client, f, value);
        let mut answer = self.receive(&request);
        while answer.get("event").is_some() {
            self.notices.push(answer);
            answer = self.receive(&request);
        }
        assert_eq!(answer["id"], request["id"], "{answer}");
        if answer["type"] == "info" && answer["error"].as_str().unwrap().starts_with(MISTAKE) {
            answer["type"] = json!("mistake");
        }
        answer
    }

    fn open(&mut self, mode: &str, timeout_ms: u64) -> u64 {
        self.open_with(&json!({"mode": mode, "closing": ""}), timeout_ms)
    }

    /// The number of the client is also its process.
    fn open_with(&mut self, options: &Json, timeout_ms: u64) -> u64 {
        let client = self.next_id;
        let answer = self.ask(client, "hello", greeting(client, options, timeout_ms));
        let offers = |f| answer["value"]["operations"].as_array().unwrap().contains(&json!(f));
        assert_eq!(
            ["cas", "echo-all", "dequeue", "close"].map(offers),
            [true, true, false, false],
            "{answer}"
        );
        client
    }

    fn check(&mut self, cases: &str) {
        for case in cases.trim().lines() {
            let words: Vec<&str> = case.split_whitespace().collect();
            let parse = |text: &&str| serde_json::from_str::<Json>(text).unwrap();
            let client = self.open("", NEVER_MS);
            self.ask(client, "age", Json::Null);
            let answer = self.ask(client, words[0], parse(&words[1]));
            assert_eq!(answer["type"], words[2], "{case}: {answer}");
            let is_contention = words[0] == "cas" && words[2] == "fail";
            assert_eq!(answer.get("contention"), is_contention.then_some(&json!(true)), "{case}");
            assert_eq!(answer.get("value"), words.get(4).map(parse).as_ref(), "{case}");
            assert_eq!(self.ask(client, "age", Json::Null)["value"] == 2, words[3] == "kept", "{case}");
            self.ask(client, "goodbye", Json::Null);
        }
    }

    fn check_timeouts(&mut self, file: &str) {
        let (observer, connecting, hanging) =
            (self.open("", NEVER_MS), self.open("hang", 50), self.open("", 50));
        assert_eq!(self.ask(connecting, "write", json!(["k", 1]))["type"], "fail");
        assert_eq!(self.ask(hanging, "read", json!(["hang", null]))["type"], "fail");
        // On a busy machine, an operation may time out before it starts.
        assert!((0..200).any(|_| self.ask(hanging, "read", json!(["k", null]))["type"] == "ok"));
        assert!((0..200).any(|_| self.ask(hanging, "cas", json!(["hang", [1, 2]]))["type"] == "info"));
        let asserting = self.open("", 50);
        assert!(
            (0..200)
                .any(|_| self.ask(asserting, "txn", json!([["w", "late-assertion", 1]]))["type"] == "info")
        );
        self.ask(observer, "unblock", Json::Null);
        for client in [connecting, hanging, asserting, 9999] {
            assert_eq!(self.ask(client, "goodbye", Json::Null)["type"], "ok");
        }
        assert_eq!(self.take_notice(file)["late"], true);
        assert_eq!(
            self.ask(observer, "unblock", Json::Null)["value"],
            0,
            "a failed write ran after its timeout"
        );
    }

    fn check_connections(&mut self) {
        for (mode, outcome) in [("refused", "fail"), ("rejected", "fail"), ("bug", "mistake")] {
            let client = self.open(mode, NEVER_MS);
            for _ in 0..2 {
                assert_eq!(self.ask(client, "write", json!(["k", 1]))["type"], outcome, "{mode}");
            }
        }
        let holder = self.open("", NEVER_MS);
        self.ask(holder, "acquire", Json::Null);
        self.ask(holder, "age", Json::Null);
        self.ask(holder, "write", json!(["definite", 1]));
        assert_eq!(self.ask(holder, "age", Json::Null)["value"], 2, "a holder lost its connection");
    }

    /// Returns the only notice since the last call, which must name the rule and a line of the client's `file`.
    #[track_caller]
    fn take_notice(&mut self, file: &str) -> Json {
        assert_eq!(self.notices.len(), 1);
        let notice = self.notices.remove(0);
        let message = notice["message"].as_str().unwrap();
        assert!(message.starts_with("the rule\n") && message.chars().count() <= 10_000, "{message:.50}");
        assert_eq!(notice["file"], file);
        assert!(notice["line"].as_u64().is_some_and(|line| (10..100).contains(&line)), "{}", notice["line"]);
        notice
    }

    fn check_broken_rules(&mut self, file: &str) {
        assert!(self.notices.is_empty(), "an ordinary error or a mistake was reported as a broken rule");
        self.check(r#"write ["violation",1] ok kept"#);
        assert_eq!(self.take_notice(file)["event"], "violation");

        // Go has no block for work without an effect.
        let early = if file == "client.go" { "info" } else { "fail" };
        for (mode, closing, f, value, outcome) in [
            ("", "", "write", json!(["assertion", 1]), "info"),
            ("", "", "cas", json!(["assertion", [1, 2]]), "info"),
            ("", "", "read", json!(["assertion", null]), "fail"),
            ("", "", "write", json!(["early-assertion", 1]), early),
            ("assertion", "", "write", json!(["k", 1]), "fail"),
            ("", "assertion", "write", json!(["k", 1]), "ok"),
        ] {
            let client = self.open_with(&json!({"mode": mode, "closing": closing}), NEVER_MS);
            assert_eq!(self.ask(client, f, value.clone())["type"], outcome, "{f} {value}");
            self.ask(client, "goodbye", Json::Null);
            let notice = self.take_notice(file);
            assert_eq!((&notice["event"], &notice["process"]), (&json!("assertion"), &json!(client)));
            assert_ne!(notice["late"], true);
        }

        let client = self.open("", NEVER_MS);
        assert_ne!(self.ask(client, "write", json!(["library-assertion", 1]))["type"], "ok");
        assert!(self.notices.is_empty(), "the assertion of a library was reported");
    }

    /// This ends a Node.js program.
    fn check_background_assertion(&mut self, file: &str) {
        // Go cannot catch the panic of another goroutine.
        if file != "client.go" {
            let client = self.open("", NEVER_MS);
            let request = self.send(client, "write", json!(["background-assertion", 1]));
            self.notices.push(self.receive(&request));
            assert_eq!(self.take_notice(file)["process"], Json::Null);
        }
    }

    fn check_json(&mut self) {
        let (client, mut rng) = (self.open("", NEVER_MS), ChaCha8Rng::seed_from_u64(1));
        for _ in 0..100 {
            let items = json!([(); 3].map(|()| random_json(&mut rng, 3)));
            assert_eq!(self.ask(client, "echo-all", items.clone())["value"], items);
        }
    }
}

impl Drop for Helper {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn greeting(process: u64, options: &Json, timeout_ms: u64) -> Json {
    json!({
        "home": "n1", "address": "n1:1", "nodes": [], "options": options, "seed": u64::MAX, "process": process,
        "op_timeout_ms": timeout_ms, "read_only": ["poll"], "shared": true,
    })
}

fn random_json(rng: &mut ChaCha8Rng, depth: u32) -> Json {
    let letters: Vec<char> = "u\"\\/\n\t\0\u{8} ,:]}é\u{2028}😀".chars().collect();
    let length = rng.random_range(0..4);
    let text: String = (0..length).map(|_| letters[rng.random_range(0..letters.len())]).collect();
    match rng.random_range(0..if depth == 0 { 3 } else { 5 }) {
        0 => Json::Null,
        1 => json!(rng.random::<i64>() >> 12),
        2 => json!(text),
        3 => (0..length).map(|_| random_json(rng, depth - 1)).collect(),
        _ => (0..length).map(|count| (text.repeat(count), random_json(rng, depth - 1))).collect(),
    }
}

fn check(language: &str, file: &str, line: &str, more_cases: &str) {
    let dir = TestDir::new();
    let project = project(&dir, language);
    let clients = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/cli/scaffold/clients");
    fs::copy(clients.join(file), project.join(file)).unwrap();
    let mut helper = Helper::start(&project, line);
    helper.check_timeouts(file);
    helper.check_connections();
    helper.check_json();
    helper.check(CASES);
    helper.check_broken_rules(file);
    helper.check(more_cases);
    helper.check_background_assertion(file);
    assert!(fs::read_to_string(project.join("log")).unwrap().contains("noise"));
    kept::check(&project, file, line);
}

#[test]
fn live_python_classifies_every_outcome() {
    if have("python3") {
        // This method lacks an `await`.
        check("python", "client.py", "python3 client.py", "enqueue 1 mistake replaced");
    }
}

#[test]
fn live_node_classifies_every_outcome() {
    if have("node") {
        let cases = "read [\"undefined\",null] mistake replaced\n read [\"nan\",null] mistake replaced";
        check("node", "client.mjs", "node client.mjs", cases);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn go_and_java_classify_every_outcome() {
    let both = r#"write ["k","text"] mistake replaced
        read ["list",null] mistake replaced"#;
    let go = r#"read ["field",null] mistake replaced
        read ["step",null] mistake replaced
        read ["raw",null] ok kept ["raw",[7]]"#;
    let java = r#"read ["iterable",null] mistake replaced
        read ["key",null] mistake replaced"#;
    for (language, compiler, file, own) in
        [("go", "go", "client.go", go), ("java", "javac", "Client.java", java)]
    {
        if have(compiler) {
            check(language, file, "sh client.sh", &format!("{both}\n{own}"));
        }
    }
}

#[test]
fn the_example_has_the_current_helper() {
    let copy = include_str!("../../../../examples/tiny-store/stormglass/stormglass.py");
    assert!(copy == targets::helpers::PYTHON, "copy targets/helpers/python/stormglass.py into the example");
    let copy = include_str!("../../../../ci/truth/service/stormglass.py");
    assert!(
        copy == targets::helpers::PYTHON,
        "copy targets/helpers/python/stormglass.py into ci/truth/service"
    );
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn the_documented_methods_serve_every_workload() {
    let dir = TestDir::new();
    let project = project(&dir, "python");
    fs::write(project.join("memory.py"), include_str!("clients/in_memory.py")).unwrap();
    let variants = ["write-skew --opt predicates=true", "bank --opt negative-balances=true"];
    let has_methods = |entry: &&workloads::registry::Entry| {
        entry.name == "atomic-commit" || !(entry.build)().requires().is_empty()
    };
    for workload in workloads::all().iter().filter(has_methods).map(|workload| workload.name).chain(variants)
    {
        // The data has no mutex, so only one client may change it.
        let clients = if workload == "watch" { 2 } else { 1 };
        let run = "stormglass run target.toml --client 'python3 memory.py' -f none -t 1s -r 200 --min-operations 50 --op-timeout 1m";
        let ended =
            execute(&project, &format!("{run} -c {clients} -w {workload} --json")).without_violation();
        let counts = &ended.json()["coverage"]["operations"];
        assert!(counts["info"] == 0 && counts["ok"] != 0, "{workload}: {}", ended.stderr);
    }
}
