//! Work that is late, stopped or lost, and calls that hang.

use serde_json::Value as Json;

use crate::program::{TestDir, finish, skip_missing, stormglass};

/// A set and a queue for one client. Delays are counted in requests, so no timing matters.
const CLIENT: &str = r#"
import json, os, sys, time
modes = json.loads(input())["value"]["options"]["mode"].split("+")
print('{"id":0,"type":"ok"}', flush=True)
stored, held, added, delivered, asked = [], [], 0, 0, 0
for request in map(json.loads, sys.stdin):
    f, value = request["f"], request["value"]
    asked += 1
    if f in ("add", "enqueue") and value > 10**9 and (f == "add" or not added):
        asked -= 1
        stored.append(value)
    elif f in ("add", "enqueue"):
        added, asked = added + 1, 0
        (held if added == 1 and {"loses", "holds"} & set(modes) else stored).append(value)
    elif f == "dequeue" and stored and not ("stalls" in modes and delivered == 5):
        value, delivered, asked = stored.pop(0), delivered + 1, 0
    elif f == "dequeue":
        value = held.pop() if "holds" in modes and held and asked > 10 else None
    elif f == "generate":
        if asked == 10 and not os.path.exists("hung"):
            open("hung", "w").close()
            time.sleep(60)
        value = f"{os.getpid()}-{asked}"
    elif "crawls" in modes:
        value = stored[:asked]
    else:
        value = stored[:max(0, len(stored) - 5 + asked)] if "lags" in modes else stored
    if "crashes" in modes:
        open("crash", "w").close()
    if "invents" in modes and "read" in f:
        value = value + [-7]
    print(json.dumps({"id": request["id"], "type": "ok", "value": value}), flush=True)
"#;

const TARGET: &str = r#"
workloads = ["set", "queue", "unique-ids"]
max_nodes = 1
options.mode = "right"
[workload_defaults]
set = { promise = "durable", settle = "0" }
queue = { promise = "at-least-once", settle = "0" }
[node]
command = "python3"
args = ["-c", "import socket\nserver = socket.create_server(('', 7000))\nwhile True: server.accept()"]
[node.process.worker]
command = "sh"
args = ["-c", "until test -e {{ here }}/crash; do sleep 0.1; done; exit 1"]
[client]
protocol = "json-lines"
address = "{{ node.client_ip }}:7000"
command = ["python3", "client.py"]
"#;

/// Expects `code` and each of `texts` from a run and from `check`. Returns the results, or `None` without Python.
#[track_caller]
fn expect(fields: &str, args: &str, code: i32, texts: &[&str]) -> Option<Json> {
    if !targets::target::is_installed("python3") {
        skip_missing("python3");
        return None;
    }
    let dir = TestDir::new();
    dir.file("client.py", CLIENT);
    let target = dir.file("t.toml", &format!("{fields}{TARGET}"));
    let timeout = if args.contains("--op-timeout") { "" } else { " --op-timeout 20s" };
    // Ids are tested only by requests that overlap.
    let clients = if args.contains("unique-ids") { 2 } else { 1 };
    let load = format!("-f none -c {clients} -r 200 -t 500ms --min-operations 100 --seed 1");
    let mut run = dir.run(&format!("{target} {load} {args}{timeout}"));
    run.current_dir(dir.path());
    for command in [run, stormglass(["check", dir.latest().to_str().unwrap()])] {
        let printed = finish(command).with_code(code).stdout.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(texts.iter().all(|text| printed.contains(text)), "{texts:?}: {printed}");
    }
    Some(dir.json("results.json"))
}

#[test]
fn live_a_backlog_is_read_beyond_the_recovery_limit() {
    expect("", "--opt mode=lags --recovery-limit 1500ms", 0, &[]);
}

#[test]
fn live_a_loss_behind_a_backlog_is_invalid_and_names_the_wait() {
    let args = "--opt mode=lags+loses --recovery-limit 1500ms";
    let Some(results) = expect("", args, 1, &["arrives later", "--recovery-limit"]) else { return };
    assert_eq!(results["checkers"]["set-full"]["details"]["lost_count"], 1);
}

#[test]
fn live_progress_at_the_bound_is_unknown_but_excuses_no_other_violation() {
    expect("", "--opt mode=crawls --recovery-limit 200ms", 2, &["still catching up", "--recovery-limit"]);
    let Some(results) = expect("", "--opt mode=crawls+invents --recovery-limit 200ms", 1, &[]) else {
        return;
    };
    assert_eq!(results["explanation"]["anomaly"], "unexpected-element");
}

#[test]
fn live_nothing_is_proven_lost_while_a_process_is_down() {
    expect("", "--opt mode=loses+crashes --recovery-limit 4s", 2, &["may hold it is down on n1"]);
}

#[test]
fn live_a_target_states_its_redelivery_time() {
    let args = "-w queue --opt mode=holds --recovery-limit 500ms";
    expect("", args, 1, &["arrives later", "redelivers_within"]);
    expect("redelivers_within = 60", args, 0, &[]);
}

#[test]
fn live_a_queue_that_stops_delivering_has_not_recovered_and_is_not_accused_of_a_loss() {
    for promise in ["at-most-once", "at-least-once"] {
        let args = format!("-w queue --opt mode=stalls --opt promise={promise} --recovery-limit 500ms");
        expect("", &args, 3, &["Delivery stopped"]);
    }
    expect("", "-w queue --opt mode=loses --opt promise=at-most-once", 0, &[]);
}

#[test]
fn live_a_timeout_without_a_fault_is_a_warning_and_on_request_a_violation() {
    let args = "-w unique-ids --op-timeout 2s";
    expect("", args, 0, &["timed out without a fault", "--fail-on-timeout", "whether requests hang"]);
    expect("", &format!("{args} --fail-on-timeout without-fault"), 1, &["Operation hung"]);
}

#[test]
fn a_timeout_under_a_fault_fails_only_with_any() {
    for (scope, code) in [("without-fault", 0), ("any", 1)] {
        let args = "raft-kv --backend simulated -f pause -t 20s -r 50 --op-timeout 1s --seed 1";
        finish(TestDir::new().run(&format!("{args} --fail-on-timeout {scope}"))).with_code(code);
    }
}

#[test]
fn a_simulated_backlog_is_awaited_while_it_shrinks() {
    let dir = TestDir::new();
    dir.file("backlog.py", include_str!("backlog.py"));
    dir.file(
        "stormglass_simulation.py",
        include_str!("../../../../targets/helpers/simulated/python/stormglass_simulation.py"),
    );
    let target = "workloads = ['kafka', 'queue']\noptions = { pause = 1, limit = 1000, offsets = 1 }\n\
                  simulation.command = ['/usr/bin/python3', 'backlog.py']";
    let log = "-w kafka --opt keys=1 --opt messages-per-key=1000";
    for (setting, workload, flags, code) in [
        ("", log, "", 0),
        ("", log, "--opt limit=10", 1),
        // A broker may confirm a send without an offset.
        ("", log, "--opt offsets=0", 0),
        ("", log, "--opt offsets=0 --opt limit=10", 1),
        ("", log, "--opt pause=2 --recovery-limit 1s", 2),
        // The probes of the final phase take longer than the limit, like every other element.
        ("", "-w queue", "--opt pause=10 --recovery-limit 3s", 0),
        ("redelivers_within = 60", "-w queue", "--opt pause=50", 0),
    ] {
        let file = dir.file("target.toml", &format!("{setting}\n{target}"));
        let args = format!("run {file} -n 1 -c 2 -r 30 -t 3s -f none --seed 1 {workload} {flags}");
        let mut command = stormglass(args.split_whitespace());
        command.current_dir(dir.path());
        let _ = finish(command).with_code(code);
    }
}
