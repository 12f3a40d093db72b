//! Programs for Maelstrom: verdicts, files, faults and mistakes.

mod agreement;

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;

use crate::program::{Ended, TestDir, finish, skip_missing, stormglass};

const NODE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../examples/maelstrom/node.py");

/// Answers `init`, and then makes the mistake that its argument names.
const MISTAKEN: &str = r#"
import json, sys, time
mode = sys.argv[1]
def answer(request, **body):
    body = {"type": request["body"]["type"] + "_ok", "in_reply_to": request["body"]["msg_id"], **body}
    return {"src": request["dest"], "dest": request["src"], "body": body}
print(json.dumps(answer(json.loads(input()))), end="" if mode == "newline" else "\n", flush=True)
request = json.loads(input())
reply = answer(request, echo=request["body"]["echo"])
if mode == "log": print("got a request")
if mode == "dest": reply["dest"] = "n9"
if mode == "reply": del reply["body"]["in_reply_to"]
if mode == "field": del reply["body"]["echo"]
while mode == "silent": input()
if mode == "crash": raise ValueError("a mistake")
while mode == "endless": sys.stdout.write("x" * 65536)
while mode == "chatty": sys.stderr.write(("x" * 999 + "\n") * 1000)
if mode == "flood": reply.update(dest=reply["src"], body={"type": "ping", "load": "x" * 60000})
print(json.dumps(reply), flush=True)
while mode in ("flood", "replies"): print(json.dumps(reply))
time.sleep(60)
"#;

/// Returns `None` without Python.
fn test_dir() -> Option<TestDir> {
    let has_python = targets::target::is_installed("python3");
    if !has_python {
        skip_missing("python3");
    }
    has_python.then(TestDir::new)
}

fn test(dir: &TestDir, flags: &str, program: &[&str]) -> Ended {
    let mut command = stormglass(["maelstrom", "test", "--seed", "1", "--bin", "python3"]);
    command.args(flags.split_whitespace()).arg("--").args(program).current_dir(dir.path());
    finish(command)
}

fn unwrapped(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn assert_reported(mistakes: &[(&str, &str, &str)]) {
    let Some(dir) = test_dir() else { return };
    dir.file("bad.py", MISTAKEN);
    for (mode, title, detail) in mistakes {
        let ended = test(&dir, "-w echo --node-count 1 --rate 100 --time-limit 50", &["bad.py", mode]);
        let printed = unwrapped(&ended.with_code(2).stdout);
        assert!(printed.contains(&format!("No verdict: {title}")) && printed.contains(detail), "{printed}");
        let reports_crash = printed.to_lowercase().replace("nothing crashed", "").contains("crashed");
        assert_eq!(reports_crash, *mode == "crash", "{printed}");
    }
}

#[test]
fn live_a_link_named_maelstrom_leaves_the_files_that_scripts_read() {
    let Some(dir) = test_dir() else { return };
    symlink(env!("CARGO_BIN_EXE_stormglass"), dir.path().join("maelstrom")).unwrap();
    let mut command = Command::new(dir.path().join("maelstrom"));
    let flags =
        "test -w lin-kv --nodes n1,n2 --concurrency 2n --rate 80 --time-limit 0.7 --nemesis partition";
    command.args(flags.split(' ')).args(["--seed", "1", "--bin", NODE]).current_dir(dir.path());
    // The partition cuts nothing, because these nodes talk only to a service.
    assert!(finish(command).with_code(0).stdout.ends_with("Everything looks good!\n"));
    let read = |name: &str| fs::read_to_string(dir.path().join("store").join(name)).unwrap();
    let results = read("latest/results.edn");
    assert!(results.contains(":msgs-per-op") && results.trim_end().ends_with(":valid? true}"), "{results}");
    assert!(read("lin-kv/latest/history.edn").contains(":f :write"));
    assert!(read("latest/messages.jsonl").contains("lin-kv"));
    assert_eq!(read("latest/node-logs/n2.log"), "");
}

#[test]
fn live_nodes_with_separate_state_are_invalid() {
    let Some(dir) = test_dir() else { return };
    // The run ends at its first proof.
    let flags = "-w lin-kv --node-count 2 --concurrency 2n --rate 200 --time-limit 50";
    assert!(test(&dir, flags, &[NODE, "memory"]).with_code(1).stdout.ends_with("Analysis invalid!\n"));
    let results = fs::read_to_string(dir.path().join("store/latest/results.edn")).unwrap();
    assert!(results.trim_end().ends_with(":valid? false}"), "{results}");
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_broadcast_without_gossip_is_lost() {
    let Some(dir) = test_dir() else { return };
    let node = fs::read_to_string(NODE).unwrap();
    dir.file("mute.py", &node.replace("time.sleep(GOSSIP_SECONDS)", "time.sleep(3600)"));
    let flags = "-w broadcast --node-count 2 --rate 100 --time-limit 1 --opt settle=0";
    assert!(test(&dir, flags, &["mute.py"]).with_code(1).stdout.ends_with("Analysis invalid!\n"));
    let results = fs::read(dir.path().join("store/latest/results.json")).unwrap();
    let results: serde_json::Value = serde_json::from_slice(&results).unwrap();
    assert_eq!(results["checkers"]["set-full"]["verdict"], "invalid", "{results:#}");
}

#[test]
fn live_a_broadcast_survives_a_shuffle_of_its_messages() {
    let Some(dir) = test_dir() else { return };
    let flags = "-w broadcast --node-count 3 --rate 50 --time-limit 2 --faults shuffle=100ms --opt settle=0";
    assert!(test(&dir, flags, &[NODE]).with_code(0).stdout.ends_with("Everything looks good!\n"));
    let history = fs::read_to_string(dir.path().join("store/latest/history.jsonl")).unwrap();
    let mut events = history.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
    let healed = events.rfind(|event| event["f"] == "shuffle").expect("a shuffle");
    assert!(healed["evidence"]["moves"].as_u64() > Some(0), "{healed:#}");
}

#[test]
fn live_a_mistake_ends_the_run_with_its_line_and_remedy() {
    assert_reported(&[
        ("log", "n0 wrote a line that is not a JSON object", "`got a request`"),
        ("field", "n0 sent a reply with a wrong field", "Give `echo_ok` the field `echo`"),
    ]);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn the_other_mistakes_and_the_floods_end_the_run() {
    assert_reported(&[
        ("dest", "n0 wrote a message with the unknown `dest` `n9`", "Use a node of `node_ids` (n0)"),
        ("reply", "n0 answered `echo` without a number in `in_reply_to`", "Copy the request's `msg_id`"),
        ("newline", "n0 wrote a message without a newline", "init_ok"),
        ("crash", "the server on n0 crashed", "ValueError: a mistake"),
        ("endless", "n0 wrote a line of over 16 MiB", "xxx"),
        ("flood", "n0 caused a message storm", "`ping`"),
        ("replies", "n0 caused a message storm", "`echo_ok`"),
        ("chatty", "n0 wrote", "MiB to its standard error"),
        ("deaf", "n0 has not read its standard input", "keep reading"),
        ("silent", "n0 did not answer `echo`", "`in_reply_to`"),
    ]);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn each_workload_accepts_shared_state_and_rejects_separate_state() {
    let Some(dir) = test_dir() else { return };
    for (workload, flags, can_fail) in [
        ("echo", "", false),
        ("unique-ids", "--availability total --nemesis partition", false),
        ("broadcast", "--opt settle=1 --nemesis partition --faults network:loss --topology line", false),
        ("g-set", "--opt settle=0", true),
        ("g-counter", "--opt settle=0", true),
        ("pn-counter", "--opt settle=0 --latency 2 --latency-dist exponential", true),
        ("lin-kv", "--concurrency 2n --faults pause", true),
        ("txn-list-append", "", true),
        ("txn-rw-register", "", true),
        ("kafka", "", true),
        ("kafka", "--opt promise=offsets", true),
    ] {
        let flags = format!("-w {workload} --node-count 3 --rate 60 --time-limit 3 {flags}");
        test(&dir, &flags, &[NODE]).with_code(0);
        if can_fail {
            assert!(
                test(&dir, &flags, &[NODE, "memory"]).with_code(1).stdout.ends_with("Analysis invalid!\n")
            );
        }
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_missing_key_after_a_commit_is_a_lost_offset() {
    let Some(dir) = test_dir() else { return };
    dir.file(
        "forgets.py",
        &fs::read_to_string(NODE)
            .unwrap()
            .replace("list_committed_offsets", "other")
            .replace(r#""code": 10"#, r#""code": 20"#),
    );
    let flags = "-w kafka --node-count 1 --rate 100 --time-limit 2";
    test(&dir, flags, &["forgets.py"]).with_code(0);
    let ended = test(&dir, &format!("{flags} --opt promise=offsets"), &["forgets.py"]);
    assert!(ended.with_code(1).stdout.contains("Stale read on key offset-k"));
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn a_kill_loses_only_the_state_that_is_not_in_a_file() {
    let Some(dir) = test_dir() else { return };
    let flags = "-w g-set --node-count 1 --rate 50 --time-limit 4 --nemesis kill --opt settle=0";
    test(&dir, flags, &[NODE, "file"]).with_code(0);
    test(&dir, flags, &[NODE, "memory"]).with_code(1);
}
