//! Client programs that list their operations and serve several clients.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use checkers::Value;
use futures_util::FutureExt;
use serde_json::{Value as Json, json};
use targets::clients::external::{ExternalClient, Hello, Program, Programs, Server};
use workloads::{Client, Op, Outcome};

use crate::client_programs::installed;
use crate::program::{LIMIT, TestDir, finish, stormglass};
use crate::trial::target;

/// Answers a read with its pid and the client's home node. The key can ask for other behaviour.
const PROGRAM: &str = r#"
import json, os, sys
homes, held, stuck = {}, [], set()
# Like the `readline` of Node.js, `splitlines` also ends a line at U+2028.
for request in (json.loads(part) for line in sys.stdin for part in line.splitlines()):
    client, f, value = request.get("client", 0), request["f"], request["value"]
    key = value[0] if f == "read" else None
    if f == "hello":
        homes[client] = value["home"]
    result = json.loads(sys.argv[1]) if f == "hello" else [key, [os.getpid(), homes[client]]]
    line = json.dumps({"id": 999 if key == "wrong-id" else request["id"], "type": "ok", "value": result})
    if key == "exit":
        sys.exit("on purpose")
    if key == "wait" or client in stuck:
        stuck.add(client)
        held.append(line)
        continue
    while key == "wake" and held:
        print(held.pop(0))
    print("noise" if key == "noise" else line, flush=True)
"#;

struct Clients {
    programs: Arc<Programs>,
    offer: &'static str,
    op_timeout_ms: u64,
}

impl Clients {
    fn new(offer: &'static str) -> Self {
        Clients { programs: Arc::new(Programs::default().shared()), offer, op_timeout_ms: 60_000 }
    }

    async fn try_open(&self, home: &str) -> Result<ExternalClient, String> {
        let command = ["python3", "-c", PROGRAM, self.offer].map(str::to_owned).into();
        let hello = Hello {
            protocol: 1,
            process: Some(0),
            home: home.to_owned(),
            address: String::new(),
            nodes: Vec::new(),
            options: [].into(),
            seed: 0,
            op_timeout_ms: self.op_timeout_ms,
        };
        let program = Program { command, dir: ".".into(), log: None };
        let mut client = self.programs.scope(async { ExternalClient::new(program, hello) }).await;
        client.try_to_start().await.map(|()| client)
    }

    async fn open(&self, home: &str) -> ExternalClient {
        self.try_open(home).await.unwrap()
    }
}

async fn read(client: &mut ExternalClient, key: &str) -> Outcome {
    client.invoke(&Op::new("read", Value::pair(key, Value::Nil))).await
}

/// Returns the pid of the process that serves the client, after checking that the answer is its own.
async fn pid(client: &mut ExternalClient, key: &str, home: &str) -> i64 {
    let outcome = read(client, key).await;
    let Outcome::Ok(answer) = &outcome else { panic!("{outcome:?}") };
    let (pid, used) = answer.as_pair().unwrap().1.as_pair().unwrap();
    assert_eq!(used.as_str(), Some(home));
    pid.as_int().unwrap()
}

fn abandon(mut client: ExternalClient) {
    assert_eq!(read(&mut client, "wait").now_or_never(), None);
}

#[tokio::test]
async fn an_abandoned_client_counts_until_its_goodbye_and_its_late_answer_is_dropped() {
    let clients = Clients::new(r#"{"concurrency":2}"#);
    let (mut first, mut second) = (clients.open("n1").await, clients.open("n2").await);
    let shared = pid(&mut first, "k", "n1").await;
    abandon(first);
    assert_ne!(pid(&mut clients.open("n3").await, "k", "n3").await, shared);
    assert_eq!(pid(&mut second, "wake", "n2").await, shared);
    assert_eq!(pid(&mut clients.open("n4").await, "k", "n4").await, shared);
}

#[tokio::test]
async fn a_separator_of_lines_in_a_text_does_not_end_its_request() {
    for offer in ["null", r#"{"concurrency":2}"#] {
        let clients = Clients::new(offer);
        pid(&mut clients.open("n\u{2028}1").await, "k\u{2029}", "n\u{2028}1").await;
    }
}

#[tokio::test]
async fn a_failing_program_makes_all_its_operations_info() {
    let clients = Clients::new(r#"{"concurrency":9}"#);
    let (mut first, mut second) = (clients.open("n1").await, clients.open("n2").await);
    let mut idle = clients.open("n3").await;
    for (key, cause) in [("exit", "the client"), ("noise", "invalid answer"), ("wrong-id", "wrong id")] {
        let old = pid(&mut first, "k", "n1").await;
        assert_eq!(pid(&mut second, "k", "n2").await, old);
        for outcome in <[_; 2]>::from(tokio::join!(read(&mut first, "wait"), read(&mut second, key))) {
            assert!(matches!(&outcome, Outcome::Info(why) if why.to_string().contains(cause)), "{outcome:?}");
        }
        assert_ne!(pid(&mut idle, "k", "n3").await, old);
    }
}

#[tokio::test]
async fn a_process_with_a_stuck_client_is_replaced() {
    let clients = Clients { op_timeout_ms: 50, ..Clients::new(r#"{"concurrency":9}"#) };
    let (mut plain, mut consumer) = (clients.open("n1").await, clients.open("n2").await);
    let (old, poll) = (pid(&mut plain, "k", "n1").await, Op::new("next", Value::Nil));
    assert!(matches!(consumer.invoke(&poll).await, Outcome::Ok(_)));
    abandon(clients.open("n3").await);
    let ended = async {
        while Path::new(&format!("/proc/{old}/exe")).exists() {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(LIMIT, ended).await.unwrap();
    plain.try_to_start().await.unwrap();
    assert_ne!(pid(&mut plain, "k", "n1").await, old);
    assert!(matches!(consumer.invoke(&poll).await, Outcome::Info(_)), "it may have lost its state");
}

#[tokio::test]
async fn a_malformed_offer_names_its_field() {
    for (offer, field) in
        [(r#"{"concurrency":0}"#, "`concurrency`"), (r#"{"operations":"a"}"#, "`operations`")]
    {
        assert!(Clients::new(offer).try_open("n1").await.err().unwrap().contains(field));
    }
}

fn starts(dir: &TestDir) -> usize {
    std::fs::read_to_string(dir.latest().join("nodes/n1/client.log")).unwrap().matches("started").count()
}

#[test]
fn live_a_register_without_cas_is_valid_and_a_missing_operation_is_an_error() {
    if !installed() {
        return;
    }
    let dir = TestDir::new();
    let run = format!(
        "{} -n 1 -c 8 -t 1s --min-operations 50 --op-timeout 20s --faults none",
        target(&dir, "no-cas")
    );
    let ran = finish(dir.run(&run)).with_code(0);
    let checked = finish(stormglass(["check", dir.latest().to_str().unwrap()])).with_code(0);
    for ended in [ran, checked] {
        assert!(ended.stdout.contains("does not support `cas`"), "{}", ended.stdout);
    }
    assert!(dir.history().iter().all(|event| event["f"] != "cas"));
    assert_eq!(starts(&dir), 1);
    let refused = finish(dir.run(&format!("{run} -w queue"))).with_code(254);
    assert!(refused.stderr.contains("needs `enqueue`, `dequeue`"), "{}", refused.stderr);
}

#[test]
fn live_faults_on_clients_give_each_client_its_own_process() {
    if !installed() {
        return;
    }
    let dir = TestDir::new();
    let run = format!("{} -n 1 -c 3 -t 500ms --faults pause@clients", target(&dir, "correct"));
    finish(dir.run(&run)).without_violation();
    assert!(starts(&dir) > 3);
}

/// Expects the requests of a dialogue in order, and gives its answers. A greeting may have more fields.
const REPLAY: &str = r#"
import json, sys
for (shown, answer), sent in zip(json.loads(sys.argv[1]), map(json.loads, sys.stdin)):
    if sent["f"] == "hello":
        sent["value"] = {name: sent["value"][name] for name in shown["value"]}
    assert sent == {**shown, "id": sent["id"]}, (sent, shown)
    print(json.dumps({**answer, "id": sent["id"]}), flush=True)
sys.stdin.read()
"#;

#[tokio::test]
async fn the_documented_lines_are_sent_and_accepted() {
    let page = include_str!("../../../targets/helpers/PROTOCOL.md");
    let lines = page.split(['\n', '`']).filter(|text| text.starts_with(r#"{"id":"#));
    let lines: Vec<Json> = lines.map(|line| serde_json::from_str(line).unwrap()).collect();
    let [
        hello,
        ok,
        keys,
        operations,
        shares,
        reconnects,
        kept @ ..,
        hello_1,
        write_1,
        goodbye_1,
        write,
        get,
        wrote,
        got,
    ] = &lines[..]
    else {
        panic!("add the new examples to this test");
    };
    let [kept_write, timed_out, kept_get] = kept else {
        panic!("add the new examples to this test");
    };
    let client_of = async |programs: &Arc<Programs>, dialogue: &Json, home: usize, process: u32| {
        let node = |n: usize| Server { name: format!("n{n}"), address: format!("10.1.0.{n}:7000") };
        let hello = Hello {
            protocol: 1,
            process: Some(process),
            home: node(home).name,
            address: node(home).address,
            nodes: vec![node(1), node(2)],
            options: [("mode".into(), "safe".into())].into(),
            seed: 7,
            op_timeout_ms: 2000,
        };
        let command = ["python3", "-c", REPLAY, &dialogue.to_string()].map(str::to_owned).into();
        let program = Program { command, dir: ".".into(), log: None };
        programs.scope(async { ExternalClient::new(program, hello) }).await
    };
    let open = async |programs: &Arc<Programs>, dialogue: &Json, home: usize| {
        let mut client = client_of(programs, dialogue, home, 3).await;
        client.try_to_start().await.unwrap();
        client
    };
    let (op, done) = (Op::new("write", Value::pair("r0", 7)), Outcome::Ok(Value::pair("r0", 7)));
    for offer in [ok, keys, operations] {
        let programs = Arc::new(Programs::default());
        let mut client = open(&programs, &json!([[hello, offer], [write, wrote], [get, got]]), 2).await;
        assert_eq!(client.invoke(&op).await, done);
        assert_eq!(read(&mut client, "r0").await, done);
        assert_eq!(programs.supports("cas"), offer != operations);
    }

    let (programs, mut get_0) = (Arc::new(Programs::default().shared()), get.clone());
    get_0["client"] = json!(0);
    let dialogue = json!([[hello, shares], [hello_1, ok], [write_1, wrote], [goodbye_1, ok], [get_0, got]]);
    let mut first = open(&programs, &dialogue, 2).await;
    assert_eq!(open(&programs, &dialogue, 3).await.invoke(&op).await, done);
    assert_eq!(read(&mut first, "r0").await, done);

    let programs = Arc::new(Programs::default());
    programs.keep_clients(10);
    let dialogue = json!([[hello, reconnects], [kept_write, timed_out], [kept_get, got]]);
    assert!(matches!(open(&programs, &dialogue, 2).await.invoke(&op).await, Outcome::Info(_)));
    // A new program would expect the write first.
    assert_eq!(read(&mut client_of(&programs, &dialogue, 2, 13).await, "r0").await, done);
    programs.stop_keeping();

    let guide = include_str!("../../../docs/own/clients.md");
    let table = guide.split("```").find_map(|block| block.strip_prefix("toml")).unwrap();
    let dir = TestDir::new();
    let file = dir.file("own.toml", &format!("workloads = ['register']{table}[node]\ncommand = 'true'"));
    targets::file::load(Path::new(&file)).unwrap();
}
