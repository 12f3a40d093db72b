//! Nodes that lag, diverge or stay silent at the end of a run.

mod late;

use serde_json::Value as Json;

use crate::program::{Ended, TestDir, finish, skip_missing};
use crate::simulation::explore;

/// A store in one file, whose node n2 misbehaves in reads. Lag is counted in reads, so no timing matters.
const CLIENT: &str = r#"
import fcntl, json, sys
hello = json.loads(input())["value"]
mode = hello["options"]["mode"] if hello["home"] == "n2" or hello["options"]["mode"] == "forgets" else "right"
print('{"id":0,"type":"ok"}', flush=True)
for request in map(json.loads, sys.stdin):
    f, value, answer = request["f"], request["value"], {"id": request["id"], "type": "ok"}
    with open("log", "a+") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        file.seek(0)
        log = [json.loads(line) for line in file]
        if "read" not in f:
            answer["value"] = len(log) + 1 if value is None else value
            print(json.dumps(answer["value"]), file=file)
    if "read" in f:
        with open(f"reads {hello['home']} {value} {len(log)}", "ab", buffering=0) as file:
            file.write(b".")
            asked = file.tell()
        if mode in ("empty", "forgets") or mode == "lags" and asked <= 2:
            log = []
        if isinstance(value, list):
            own = [number for key, number in log if key == value[0]]
            log = [value[0], sum(own) if value[0][0] == "c" else max(own, default=None)]
        answer.update({"type": "fail", "error": "busy"} if mode == "silent" else {"value": log})
    print(json.dumps(answer), flush=True)
"#;

const TARGET: &str = r#"
workloads = ["set", "monotonic", "convergence", "counter"]
default_nodes = 2
[options]
mode = "right"
[node]
command = "python3"
args = ["-c", "import socket\nserver = socket.create_server(('', 7000))\nwhile True: server.accept()"]
[client]
protocol = "json-lines"
address = "{{ node.client_ip }}:7000"
command = ["python3", "client.py"]
"#;

/// Returns `None` without Python.
fn run(args: &str) -> Option<(TestDir, Ended)> {
    if !targets::target::is_installed("python3") {
        skip_missing("python3");
        return None;
    }
    let dir = TestDir::new();
    dir.file("client.py", CLIENT);
    dir.file("mine.toml", "extends = { workload = 'set', promise = 'acknowledged' }");
    let mut command = dir.run(&format!(
        "{} --faults none -t 500ms --min-operations 50 --seed 1 {args}",
        dir.file("t.toml", TARGET)
    ));
    command.current_dir(dir.path());
    let ended = finish(command);
    Some((dir, ended))
}

#[test]
fn live_a_node_that_catches_up_has_lost_nothing() {
    for args in [
        "-w set --opt promise=durable -c 2 -r 100",
        "-w mine.toml -c 1 -r 100",
        "-w monotonic -c 2 -r 100",
        "-w convergence --opt settle=0 -c 2 -r 0",
        "-w counter --opt settle=0 -c 2 -r 100",
    ] {
        let Some((dir, ended)) = run(&format!("--opt mode=lags {args}")) else { return };
        // A busy machine may leave the short load without enough operations for `valid`.
        ended.without_violation();
        let checkers = &dir.json("results.json")["checkers"];
        assert!(
            checkers["run"].is_null() && !checkers.to_string().contains("caught up"),
            "{args}: {checkers}"
        );
        let waits = dir.history().iter().filter(|event| event["f"] == "settle").count();
        assert!(waits > 1, "{args}: the reads were not repeated");
    }
}

#[test]
fn live_a_node_that_stays_empty_is_named_even_without_a_client_of_its_own() {
    for clients in [1, 2] {
        let args =
            format!("--opt mode=empty -w set --opt promise=durable -c {clients} -r 100 --recovery-limit 1s");
        let Some((dir, ended)) = run(&args) else { return };
        let printed = ended.with_code(1).stdout.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(printed.contains("The replicas diverge: n2 lacks it, and n1 has it."), "{printed}");
        let details = &dir.json("results.json")["checkers"]["set-full"]["details"];
        assert!(details["missing_by_node"]["n1"] == 0 && details["lost_everywhere_count"] == 0, "{details}");
    }
}

#[test]
fn live_nodes_that_agree_on_a_loss_do_not_get_the_whole_recovery_limit() {
    let Some((dir, ended)) = run("--opt mode=forgets -w monotonic -c 2 -r 100 --recovery-limit 2s") else {
        return;
    };
    ended.with_code(1);
    assert!(dir.json("results.json")["reason"].to_string().contains("lost everywhere: n1 and n2"));
    let history = dir.history();
    let finals = history.iter().skip_while(|event| event["value"]["phase"] != "final-reads");
    let pauses = finals.filter(|event| event["f"] == "settle").map(|event| &event["value"]["seconds"]);
    assert!(pauses.filter_map(Json::as_f64).sum::<f64>() < 0.6);
}

#[test]
fn live_a_node_without_a_final_read_is_unknown() {
    let Some((dir, ended)) = run("--opt mode=silent -w monotonic -c 2 -r 100 --recovery-limit 1s") else {
        return;
    };
    ended.with_code(2);
    let reason = dir.json("results.json")["checkers"]["run"]["reason"].to_string();
    assert!(reason.contains("n2 gave no final read"), "{reason}");
}

#[test]
fn simulated_replicas_need_no_settle_time() {
    for workload in ["set", "counter", "convergence"] {
        let args = format!("multi-leader -w {workload} --opt settle=0 -r 50 -t 2s -f partition --seeds 5");
        let found = explore(&TestDir::new(), &format!("{args} --fault-interval 700ms")).json();
        assert!(found["failed"] == 0 && found["valid"] != 0, "{found:#}");
    }
}

#[test]
fn live_a_damaged_server_that_runs_is_not_said_to_be_down() {
    let Some(dir) = crate::verdicts::dir_with_redis() else { return };
    if std::fs::File::open("/dev/fuse").is_err() {
        println!("skipped: disk faults need /dev/fuse");
        return;
    }
    let text = r#"
        client = { protocol = "redis", address = "{{ node.client_ip }}:6379" }
        [node]
        command = "sh"
        args = ["-c", """cd {{ node.data }}; test -e mark || echo intact > mark
            grep -qx intact mark || exec sleep 600; exec redis-server --protected-mode no"""]
        ready = { tcp = "{{ node.client_ip }}:6379", within = 2 }"#;
    let faults = "--faults disk:flip(mark)=1@one --fault-interval 300ms --recovery-limit 300ms --seed 1";
    finish(dir.run(&format!("{} -n 1 -t 1s -r 50 {faults}", dir.file("t.toml", text)))).with_code(2);
    let results = dir.json("results.json");
    assert!(results["recovery"]["reason"].to_string().contains("n1 runs, but"), "{}", results["recovery"]);
    assert!(results.to_string().contains("its replica may never have caught up"));
}
