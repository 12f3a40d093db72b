//! Answers that look like a violation: values of the wrong type, and a queue that only seems empty.

use std::fs;

use crate::program::{Ended, TestDir, finish, skip_missing};

/// A store in the memory of its only client. The argument selects a flaw. It starts with the banner of
/// the Antithesis SDK, which is not an answer.
const CLIENT: &str = r#"
import json, sys
mode, items, held, empty = sys.argv[1], [], [], 0
print('Assertion output will be sent to: "assertions.jsonl"\n')
for line in sys.stdin:
    request = json.loads(line)
    f, value = request["f"], request["value"]
    if f in ("add", "enqueue"): (held if value == 3 and f == "enqueue" else items).append(value)
    elif f == "read": value = ["Nw=="]
    elif f == "dequeue":
        empty = 0 if items else empty + 1
        if empty == 8 and mode == "holds": items, held = held, []
        value = items.pop() if items else None
    print(json.dumps({"id": request["id"], "type": "ok", "value": None if f == "hello" else value}), flush=True)
"#;

const TARGET: &str = r#"
[node]
command = "redis-server"
args = ["--bind", "{{ node.client_ip }}", "--protected-mode", "no"]
[cluster]
setup = ["redis-cli", "-h", "{{ node.client_ip }}", "SADD", "set", "corrupted"]
[client]
protocol = "redis"
address = "{{ node.client_ip }}:6379"
"#;

fn run(dir: &TestDir, mode: Option<&str>, args: &str) -> Option<Ended> {
    for program in ["/usr/bin/python3", "/usr/bin/redis-server"] {
        if !fs::exists(program).unwrap() {
            skip_missing(program);
            return None;
        }
    }
    let target = dir.file("store.toml", TARGET);
    let mut command = dir
        .run(&format!("{target} -n 1 -c 1 -f none -t 1s -r 300 --min-operations 50 --op-timeout 1m {args}"));
    if let Some(mode) = mode {
        command.args(["--client", &format!("/usr/bin/python3 {} {mode}", dir.file("client.py", CLIENT))]);
    }
    Some(finish(command))
}

#[test]
fn live_a_held_element_is_awaited_and_a_lost_one_is_reported() {
    for (mode, limit, verdict) in [("holds", "1m", "valid"), ("loses", "1s", "invalid")] {
        let dir = TestDir::new();
        let args = format!("-w queue --seed 1 --opt settle=0 --recovery-limit {limit}");
        let Some(ended) = run(&dir, Some(mode), &args) else { return };
        assert!(ended.stderr.contains("for redeliveries"), "{}", ended.stderr);
        assert_eq!(dir.json("results.json")["checkers"]["total-queue"]["verdict"], verdict, "{mode}");
    }
}

#[test]
fn live_elements_of_the_wrong_type_are_a_mistake_of_a_client_program() {
    let dir = TestDir::new();
    let Some(ended) = run(&dir, Some("encodes"), "-w set --seed 1 --recovery-limit 1s") else { return };
    assert!(ended.with_code(2).stdout.contains("clients"));
    let reason = dir.json("results.json")["checkers"]["clients"]["reason"].to_string();
    assert!(reason.contains("expected an integer in place of"), "{reason}");
}

#[test]
fn live_a_corrupted_value_that_a_built_in_client_reads_is_a_violation() {
    let dir = TestDir::new();
    if let Some(ended) = run(&dir, None, "-w set --recovery-limit 1s --seed 1") {
        assert!(ended.with_code(1).stdout.contains("corrupted"));
    }
}
