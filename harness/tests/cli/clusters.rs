//! The `[cluster]` table of target files, with Redis as the server.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::process::Command;

use serde_json::json;

use crate::program::{
    Ended, LIMIT, Running, TestDir, finish, is_installed, schedule, skip_missing, stormglass,
};

const SHORT: &str = "--faults none -t 100ms";
/// Writes a key that is not synced.
const SETUP: &str =
    "setup = ['redis-cli', '-h', '{{ node.client_ip }}', 'set', 'from-setup', '{{ opt.used }}']";

fn test_dir() -> Option<TestDir> {
    let is_installed = targets::target::is_installed("redis-server");
    if !is_installed {
        skip_missing("redis-server");
    }
    is_installed.then(TestDir::new)
}

/// Writes a target whose nodes run `script` and then Redis.
fn target(dir: &TestDir, script: &str, rest: &str) {
    let text = format!(
        r#"options = {{ used = "1", unused = "1", token = {{ default = "", secret = true }} }}
client = {{ protocol = "redis", address = "{{{{ node.client_ip }}}}:6379" }}
[node]
command = "sh"
args = ["-ec", '''{script}
exec redis-server --dir data --protected-mode no --appendonly yes --appendfsync no''']
{rest}"#
    );
    dir.file("db.toml", &text);
}

fn command(dir: &TestDir, args: &str) -> Command {
    let mut command = stormglass(args.split_whitespace());
    command.current_dir(dir.path()).env("STORMGLASS_CACHE", dir.path().join("cache"));
    command
}

fn start(dir: &TestDir, nodes: usize, args: &str) -> Running {
    Running::start(command(dir, &format!("run ./db.toml -w set -r 100 -c 1 -n {nodes} {args}")))
}

fn run(dir: &TestDir, nodes: usize, args: &str) -> Ended {
    start(dir, nodes, args).end_within(LIMIT)
}

/// Runs one node, and returns the use of the copy and the warnings.
#[track_caller]
fn kept(dir: &TestDir, args: &str) -> String {
    let ended = run(dir, 1, &format!("{SHORT} {args}")).without_violation();
    assert!(!dir.history().iter().any(|event| event["f"] == "crash"), "{}", ended.stdout);
    let outcome = dir.json("plan.json")["kept_cluster"].as_str().unwrap_or("none").to_owned();
    outcome + &ended.stderr.lines().filter_map(|line| line.strip_prefix("warning")).collect::<String>()
}

fn copies(dir: &TestDir) -> Vec<PathBuf> {
    fs::read_dir(dir.path().join("cache/clusters"))
        .into_iter()
        .flatten()
        .map(|it| it.unwrap().path())
        .collect()
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| text.contains(part)), "{parts:?} in {text}");
}

#[test]
fn live_nodes_and_steps_run_in_order_and_restarts_repeat_neither() {
    let Some(dir) = test_dir() else { return };
    target(
        &dir,
        "echo {{ 'new' if bootstrap else 'restart' }} {{ node.name }} >> {{ here }}/events",
        "[cluster]\nstart = 'in-order'\nbarrier = ['sh', '-c', 'echo barrier >> events']
         setup = [['sh', '-c', 'echo try >> events; echo {{ opt.token }}; ! mkdir tried'],
                  { nodes = 'others', command = ['sh', '-c', 'echo $0 >> events', '{{ omit }}', '{{ node.name }}'] }]",
    );
    let kill =
        json!({"id": 0, "at_ms": 0, "for_ms": 10, "fault": {"class": "kill", "aim": "one", "nodes": ["n2"]}});
    dir.file("kill.json", &schedule(&[kill]));
    let ended = run(&dir, 3, "--schedule kill.json -t 300ms --opt token=hunter2");
    let events = fs::read_to_string(dir.path().join("events")).expect(&ended.stderr).replace('\n', ",");
    assert_eq!(events, "new n1,new n2,new n3,try,try,n2,n3,barrier,restart n2,");
    let log = fs::read_to_string(dir.latest().join("setup.log")).unwrap();
    assert_has(&log, &["db.toml:10: cluster.setup[0] for n1, attempt 2: ok\n***\n"]);
    assert!(!log.contains("hunter2") && !dir.path().join("cache").exists());
}

#[test]
fn live_failure_names_the_program_the_limit_and_the_remedy() {
    let cases: [(&str, &str, &[&str]); 7] = [
        ("", "[cluster]\nsetup = { command = ['./absent'], within = 3600 }", &["cannot start `./absent`"]),
        ("", "ready = { command = ['./absent'], within = 3600 }", &["`ready` command: cannot start"]),
        (
            "",
            "[cluster]\nbarrier = { command = ['echo', '2'], contains = '3', within = 1, timeout = 60 }",
            &["The cluster did not become ready", "within 1 s (`echo` did not print `3`: 2)", "`within = "],
        ),
        (
            "",
            "ready = { command = ['sleep', '99'], timeout = 1, within = 1 }",
            &["`sleep` did not exit within 1 s, which `timeout = ", "`within = "],
        ),
        (
            "echo bad flag; exit 3",
            "ready = { command = ['sleep', '99'], timeout = 99 }",
            &["exited while starting (exit code 3)", "bad flag"],
        ),
        (
            "",
            "[cluster.setup]\ncommand = ['sh', '-c', 'redis-cli -h {{ node.client_ip }} shutdown; sleep 99']",
            &["exited while starting (exit code 0)", "bye bye"],
        ),
        ("{{ '' if bootstrap else 'exit 4' }}", "[cluster]\nkeep = true", &["(exit code 4)"]),
    ];
    let runs = cases.map(|(script, rest, parts)| {
        let dir = test_dir()?;
        target(&dir, script, rest);
        Some((start(&dir, 1, SHORT), dir, parts))
    });
    for (running, dir, parts) in runs.into_iter().flatten() {
        running.end_within(LIMIT).with_code(255);
        assert_has(&dir.json("results.json")["reason"].to_string(), parts);
        assert!(copies(&dir).is_empty());
    }
}

#[test]
fn live_failing_step_shows_its_cause_while_it_is_repeated() {
    let Some(dir) = test_dir() else { return };
    target(&dir, "", "[cluster]\nsetup = { command = ['sh', '-c', 'echo typo >&2; exit 1'], within = 3600 }");
    start(&dir, 1, SHORT).await_stderr("typo");
}

#[test]
fn mistakes_are_rejected_before_any_start() {
    let dir = TestDir::new();
    for (line, error) in [
        ("start = 'first'", "together, first-alone, in-order"),
        ("setup = 'make'", "expected a list in square brackets"),
        ("setup = [[]]", "the command is empty"),
        ("setup = ['{{ node.address }}']", "`node.address` is undefined"),
        ("barrier = ['{{ 1 if bootstrap else typo }}']", "undefined"),
        ("barrier = { log = 'up' }", "unknown field"),
        ("barrier = { within = 5 }", "expected exactly one of"),
        ("keep = 'yes'", "expected true or false"),
        ("keep = { files = ['absent'] }", "cannot read"),
    ] {
        target(&dir, "", &format!("[cluster]\n{line}"));
        assert_has(&run(&dir, 1, SHORT).with_code(254).stderr, &["db.toml:8: cluster.", error]);
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn copy_has_only_the_setup_and_follows_its_inputs() {
    let Some(dir) = test_dir() else { return };
    let barrier = "barrier = ['sh', 'check.sh', '{{ node.client_ip }}']";
    let check = "test \"$(redis-cli -h $1 keys '*')\" = from-setup";
    dir.file("check.sh", check);
    target(&dir, "", &format!("[cluster]\n{SETUP}\n{barrier}\nkeep = true"));
    assert_eq!(kept(&dir, "--seed 1"), "stored");
    assert_eq!(copies(&dir)[0].metadata().unwrap().mode() & 0o777, 0o700);
    assert_eq!(kept(&dir, "--seed 2 --opt unused=2"), "restored");
    assert_eq!(kept(&dir, "--fresh"), "none");
    assert_eq!(kept(&dir, "--opt used=2"), "stored");
    dir.file("check.sh", &format!("{check}\n"));
    assert_eq!(kept(&dir, ""), "stored");
    for (args, left) in [("clean --kept --dry-run", 3), ("clean --kept", 0)] {
        finish(command(&dir, args)).with_code(0);
        assert_eq!(copies(&dir).len(), left);
    }
}

#[test]
fn live_unusable_copy_is_replaced_without_a_verdict_on_it() {
    let Some(dir) = test_dir() else { return };
    // The server fails once for each directory `fail`, and stores its path in a binary file.
    let script = r#"if rmdir {{ here }}/fail; then exit 9; fi
        test -e data/path || printf '\0%s' "$PWD" > data/path
        if rmdir {{ here }}/follow; then exec 7< "$(tr -d '\0' < data/path)"; fi"#;
    target(&dir, script, "[cluster]\nkeep = { kill = true }");
    assert_eq!(kept(&dir, ""), "stored");
    fs::write(copies(&dir)[0].join("n1.tar.gz"), "").unwrap();
    assert_has(&kept(&dir, ""), &["stored: the kept cluster is unusable", "damaged"]);
    for (marker, cause) in [("fail", "exit code 9"), ("follow", "of an earlier run")] {
        fs::create_dir(dir.path().join(marker)).unwrap();
        assert_has(&kept(&dir, ""), &["stored: the kept cluster is unusable", cause]);
    }
}

#[test]
fn live_shutdown_for_the_copy_may_have_any_exit_code_but_must_end() {
    let Some(dir) = test_dir() else { return };
    let script = |action| format!("trap '{action}' TERM; redis-server --protected-mode no & sleep 99 & wait");
    target(&dir, &script("exit 1"), "[cluster]\nkeep = true");
    assert_eq!(kept(&dir, ""), "stored");
    target(&dir, &script(""), "[cluster]\nkeep.within = 1");
    run(&dir, 1, SHORT).with_code(255);
    assert_has(&dir.json("results.json")["reason"].to_string(), &["n1 did not shut down within 1 s"]);
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn killed_run_leaves_no_copy_and_parallel_runs_leave_one() {
    let Some(dir) = test_dir() else { return };
    target(&dir, "{{ '' if bootstrap else 'sleep ${STALL:-0}' }}", "[cluster]\nkeep = true");
    let mut stalled = command(&dir, "run ./db.toml -n 1 --faults none");
    stalled.env("STALL", "99");
    Running::start(stalled).await_some("an unfinished copy", |_| copies(&dir).pop());
    for running in [start(&dir, 1, SHORT), start(&dir, 1, SHORT)] {
        running.end_within(LIMIT).without_violation();
    }
    assert_eq!((kept(&dir, "").as_str(), copies(&dir).len()), ("restored", 1));
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn copy_survives_a_power_failure() {
    let Some(dir) = test_dir() else { return };
    let script =
        "{% if bootstrap %}echo unsynced > data/mark{% endif %}\ngrep unsynced data/mark; date > data/new";
    target(&dir, script, "[cluster]\nkeep = { kill = true }");
    for _ in ["stored", "restored"] {
        let ended =
            run(&dir, 1, "--faults disk:lose-unsynced --max-faults 1 --fault-interval 100ms -t 400ms");
        if ended.stderr.contains("is unavailable") {
            return println!("skipped: disk faults are unavailable");
        }
        assert!(dir.history().iter().any(|event| is_installed(event, "disk")), "{}", ended.stdout);
        let log = fs::read_to_string(dir.latest().join("nodes/n1/server.log")).unwrap();
        assert!(!dir.history().iter().any(|event| event["f"] == "crash"), "{log}");
    }
}

#[test]
#[ignore = "slow: run by ci/nightly"]
fn documented_example_runs() {
    let Some(dir) = test_dir() else { return };
    let page = include_str!("../../../docs/own/target-files.md");
    dir.file("replicas.toml", include_str!("../../../examples/targets/replicas.toml"));
    let section = page.split_once("### Kept clusters").unwrap().1.replace("examples/targets/", "./");
    let lines: Vec<&str> =
        section.lines().filter_map(|line| line.strip_prefix("stormglass ")?.split('#').next()).collect();
    for (at, said) in [(0, "and kept it"), (0, "from the kept cluster"), (1, "VALID"), (2, "removed")] {
        let ended = finish(command(&dir, lines[at])).with_code(0);
        assert_has(&(ended.stdout + &ended.stderr), &[said]);
    }
}
