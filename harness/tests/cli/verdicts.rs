//! Runs whose history is consistent and that still must not be `valid`.

use serde_json::json;

use crate::program::{Ended, TestDir, finish, schedule, skip_missing, stormglass};

fn run(dir: &TestDir, target: &str, options: &str) -> Ended {
    let mut command = stormglass(["run", target, "--rate", "100"]);
    command.args(options.split(' ')).arg("--out").arg(dir.out()).current_dir(dir.path());
    finish(command)
}

/// Returns a test directory if Redis is installed.
pub fn dir_with_redis() -> Option<TestDir> {
    let is_installed = std::process::Command::new("redis-server").arg("--version").output().is_ok();
    if !is_installed {
        skip_missing("redis-server");
    }
    is_installed.then(TestDir::new)
}

/// Writes a target file for one Redis server that starts after the shell commands in `before`.
pub fn redis_file(dir: &TestDir, before: &str, more: &str) -> String {
    let text = format!(
        "max_nodes = 1\n[node]\ncommand = 'sh'\n\
         args = ['-ec', '''{before}\nexec redis-server --protected-mode no''']\n\
         [client]\nprotocol = 'redis'\naddress = '{{{{ node.client_ip }}}}:6379'\n{more}"
    );
    dir.file("store.toml", &text)
}

#[track_caller]
fn assert_reason(dir: &TestDir, part: &str) {
    let reason = dir.json("results.json")["reason"].to_string();
    assert!(reason.contains(part), "`{part}` is missing in {reason}");
}

#[test]
fn live_server_that_rejects_every_write_is_unknown_with_its_error() {
    let Some(dir) = dir_with_redis() else { return };
    let ended = run(&dir, "redis", "-n 1 -w append -t 1s --faults none --opt min-replicas=1").with_code(2);
    assert!(ended.stdout.contains("NOREPLICAS"), "{}", ended.stdout);
    assert_reason(&dir, "no change succeeded during the load");
}

#[test]
fn live_successes_after_the_last_healing_do_not_count() {
    let Some(dir) = dir_with_redis() else { return };
    let refuse_until_healed = r#"
        (for _ in $(seq 600); do grep -q '"phase":"heal"' ../../history.jsonl && break; sleep 0.1; done
         redis-cli config set min-replicas-to-write 0) &
        exec redis-server --protected-mode no --min-replicas-to-write 1"#;
    let target = redis_file(&dir, refuse_until_healed, "");
    run(&dir, &target, "-w counter -t 1s --faults pause --fault-interval 300ms").with_code(2);
    assert_reason(&dir, "no change succeeded during the load");
    assert_eq!(dir.json("results.json")["coverage"]["verdict"], "thin");
}

/// A generator that ends the load, and with it the partition, when a Sentinel has announced a new primary.
const ADDS_UNTIL_FAILOVER: &str = r#"
import glob, json, sys
input()
print("{}", flush=True)
for number, request in enumerate(map(json.loads, sys.stdin)):
    logs = "".join(open(log).read() for log in glob.glob("runs/latest/nodes/*/server.log"))
    done = request["phase"] == "load" and "+switch-master" in logs
    print(json.dumps({"operations": [{"f": "add", "value": number}], "done": done}), flush=True)
"#;

#[test]
fn live_final_reads_from_a_deposed_primary_prove_nothing() {
    let Some(dir) = dir_with_redis() else { return };
    let fault = json!({"class": "partition", "kind": "custom", "grudge": {"n1": ["n2", "n3"], "n2": ["n1"], "n3": ["n1"]}});
    dir.file("cut.json", &schedule(&[json!({"id": 0, "at_ms": 0, "for_ms": 600_000, "fault": fault})]));
    dir.file("adds.py", ADDS_UNTIL_FAILOVER);
    dir.file(
        "adds.toml",
        "generator = ['python3', 'adds.py']\nrequires = ['set']\nfinal = { f = 'read', clients = 'all' }\ncheck = 'set-full'",
    );
    let options = "-n 3 -w adds.toml -t 10m --schedule cut.json --opt down-after=300ms --recovery-limit 2s --keep-going";
    let ended = run(&dir, "redis", options);
    let mut claims = dir.history().into_iter().filter(|event| event["f"] == "primaries");
    assert!(
        claims.any(|event| event["value"].as_object().is_some_and(|nodes| nodes.len() > 1)),
        "{}{}",
        ended.stderr,
        ended.stdout
    );
    assert!(matches!(ended.status.code(), Some(1 | 2)), "{}", ended.stdout);
}

#[test]
fn live_persistent_second_primary_makes_the_run_unknown() {
    let Some(dir) = dir_with_redis() else { return };
    let text = r#"
        node = { command = 'redis-server', args = ['--protected-mode', 'no'] }
        client = { protocol = 'redis', address = '{{ node.client_ip }}:6379' }
        primary.command = ['sh', '-c', 'test {{ node.name }} = n1 || grep -q invoke runs/latest/history.jsonl']"#;
    let options = "-n 2 -c 1 -w register -t 1s --faults none --recovery-limit 1s";
    run(&dir, &dir.file("two.toml", text), options).with_code(2);
    let reason = dir.json("results.json")["checkers"]["run"]["reason"].to_string();
    assert!(reason.contains("did not settle"), "{reason}");
}

#[test]
fn live_startup_failure_after_a_failed_fsync_names_the_disk_fault() {
    let Some(dir) = dir_with_redis() else { return };
    if std::fs::File::open("/dev/fuse").is_err() {
        println!("skipped: disk faults need /dev/fuse");
        return;
    }
    run(
        &dir,
        "redis",
        "-n 1 -t 2s --faults disk:fsync-error --fault-interval 1s --recovery-limit 1s --seed 1",
    )
    .with_code(2);
    assert_reason(&dir, "n1 does not start because a failed fsync damaged its files");
    assert!(dir.json("results.json")["checkers"]["servers"].is_null(), "the fault explains every crash");
}

#[test]
fn live_slow_or_missing_primary_command_is_named_in_the_error() {
    let Some(dir) = dir_with_redis() else { return };
    for (command, reason) in
        [("'sleep', '0.85'", "command `sleep` took"), ("'./absent'", "command: cannot start")]
    {
        let target = redis_file(&dir, "", &format!("[primary]\ncommand = [{command}]"));
        run(&dir, &target, "--faults none").with_code(255);
        assert_reason(&dir, &format!("node n1: the [primary] {reason}"));
    }
}

#[test]
fn live_terminal_shows_the_log_tail_of_a_server_that_does_not_start() {
    let dir = TestDir::new();
    let target = redis_file(&dir, "seq 1000; echo unknown setting; exit 1", "");
    let ended = run(&dir, &target, "--faults none").with_code(255);
    assert!(ended.stdout.contains("| unknown setting"), "{}", ended.stdout);
}
