//! Workloads from files in `run`, `check` and suites, and their generator and checker programs.

use std::fs;
use std::process::Command;

use nix::sys::signal::Signal;
use serde_json::json;

use crate::program::{Ended, Running, TestDir, finish, stormglass};

const PAGE: &str = include_str!("../../../targets/helpers/WORKLOADS.md");
const EXAMPLE: &str = "examples/workloads/programs/";
const SHORT: &str = "--nodes 1 --faults none --time-limit 500ms --rate 300 --min-operations 50";
const DECREASING: &str = r#"{"time":1,"process":1,"type":"invoke","f":"read","value":["k0",null]}
{"time":2,"process":1,"type":"ok","f":"read","value":["k0",2]}
{"time":3,"process":1,"type":"invoke","f":"read","value":["k0",null]}
{"time":4,"process":1,"type":"ok","f":"read","value":["k0",1]}
"#;

/// Returns a directory with the files of the documented example and the history `h.jsonl`.
fn documented() -> TestDir {
    let dir = TestDir::new();
    for name in ["increasing.toml", "generate_numbers.py", "check_numbers.py"] {
        let path = format!("{}/../{EXAMPLE}{name}", env!("CARGO_MANIFEST_DIR"));
        dir.file(name, &fs::read_to_string(path).unwrap());
    }
    dir.file("h.jsonl", DECREASING);
    dir
}

fn command(dir: &TestDir, words: &str) -> Command {
    let mut command = stormglass(words.split_whitespace());
    command.current_dir(dir.path());
    command
}

#[track_caller]
fn assert_says(ended: Ended, text: &str) {
    let all = (ended.stdout + &ended.stderr).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(all.contains(text), "no `{text}` in {all}");
}

#[test]
fn live_the_documented_example_passes_a_correct_store_and_names_a_violation() {
    let dir = documented();
    for words in PAGE.lines().filter_map(|line| line.strip_prefix("stormglass ")) {
        let short = if words.starts_with("run") { SHORT } else { "" };
        finish(command(&dir, &format!("{} {short}", words.replace(EXAMPLE, "")))).without_violation();
    }
    assert_eq!(dir.json("results.json")["checkers"]["check_numbers.py"]["verdict"], "valid");
    assert!(dir.json("plan.json")["rerun"].as_str().unwrap().contains("--workload increasing.toml"));

    let sentence = "Client 1 read 2 and then 1";
    let check = "check h.jsonl --workload increasing.toml --out out --junit junit.xml";
    assert_says(finish(command(&dir, check)).with_code(1), "Number decreased on key k0");
    assert_says(finish(command(&dir, "explain out")), sentence);
    assert!(fs::read_to_string(dir.path().join("junit.xml")).unwrap().contains(sentence));
}

#[test]
fn a_faulty_checker_program_is_unknown() {
    let dir = documented();
    let answer = |answer| format!("cat >/dev/null; echo '{answer}'");
    let evidence = |index| json!([{"anomaly": "a", "reason": "b", "operations": [index]}]);
    for (script, timeout, problem) in [
        (
            answer(json!({"verdict": "valid"})) + "; echo oops >&2; exit 3",
            60.0,
            "status 3 (standard error: oops)",
        ),
        (answer(json!({"verdict": "valid"})) + "; echo more", 60.0, "trailing characters"),
        (answer(json!({"valid": true})), 60.0, "unknown field `valid`"),
        (answer(json!({"verdict": "invalid"})), 60.0, "without `evidence`"),
        (answer(json!({"verdict": "valid", "evidence": evidence(0)})), 60.0, "`valid` with evidence"),
        (answer(json!({"verdict": "invalid", "evidence": evidence(4)})), 60.0, "cited event 4"),
        (r#"read -r x; echo '{"verdict":"valid"}'"#.to_owned(), 60.0, "before it had read the history"),
        ("kill -9 $$".to_owned(), 60.0, "killed by SIGKILL"),
        ("true".to_owned(), 60.0, "without an answer"),
        ("head -c 20000000 /dev/zero".to_owned(), 60.0, "16 MiB"),
        ("sleep 60".to_owned(), 0.05, "timeout of 50ms"),
    ] {
        dir.file(
            "w.toml",
            &format!("check = {{ command = ['sh', 'c.sh'], timeout = '{}ms' }}", timeout * 1e3),
        );
        dir.file("c.sh", &script);
        assert_says(finish(command(&dir, "check h.jsonl -w w.toml --json")).with_code(2), problem);
    }
}

#[test]
fn a_history_is_complete_only_if_each_final_read_succeeded_once() {
    let dir = TestDir::new();
    dir.file("w.toml", "check.command = ['sh', '-c', 'cat >input']");
    let phase =
        |name: &str| json!({"process": "nemesis", "type": "info", "f": "phase", "value": {"phase": name}});
    let read = |kind: &str, key: &str| json!({"process": 0, "type": kind, "f": "read", "value": [key, null]});
    for (key, is_complete) in [("a", true), ("b", false)] {
        let reads = [read("invoke", "a"), read("fail", "a"), read("invoke", key), read("ok", key)];
        let events = [phase("deploy"), phase("final-reads")].into_iter().chain(reads).chain([phase("done")]);
        let line = |(time, mut event): (usize, serde_json::Value)| {
            event["time"] = time.into();
            event.to_string() + "\n"
        };
        dir.file("h.jsonl", &events.enumerate().map(line).collect::<String>());
        finish(command(&dir, "check h.jsonl -w w.toml")).with_code(2);
        let input = fs::read_to_string(dir.path().join("input")).unwrap();
        assert!(input.contains(&format!("\"complete\":{is_complete}")), "{input}");
    }
}

#[test]
fn live_a_faulty_generator_program_ends_the_run() {
    let dir = TestDir::new();
    let greeted = |rest: &str| format!("read -r x; echo {{}}; read -r x; {rest}; sleep 60");
    for (script, timeout, code, problem) in [
        ("echo starting; sleep 60".to_owned(), "60s", 254, "printed `starting` instead of a JSON object"),
        ("sleep 60".to_owned(), "10ms", 254, "did not answer within 30ms"),
        (greeted("echo oops >&2; exit 1"), "60s", 255, "exited with status 1 (standard error: oops)"),
        (greeted(r#"echo '{"operations":[{"f":"a","client":99}]}'"#), "60s", 255, "addressed client 99"),
    ] {
        let generator = format!("generator = {{ command = ['sh', 'g.sh'], timeout = '{timeout}' }}");
        dir.file("w.toml", &format!("{generator}\nrequires = ['set']\ncheck = 'set-full'"));
        dir.file("g.sh", &script);
        let run = command(&dir, "run raft-kv -w w.toml --nodes 1 --faults none --time-limit 10m --json");
        assert_says(finish(run).with_code(code), problem);
    }
}

#[test]
fn the_children_of_a_program_do_not_outlive_a_killed_check() {
    let dir = documented();
    let child = dir.file("child.sh", "touch started; sleep 60; true");
    dir.file("w.toml", &format!("check = {{ command = ['sh', '-c', 'read -r x; sh {child} & wait'] }}"));
    let mut check = Running::start(command(&dir, "check h.jsonl -w w.toml"));
    check.await_some("the child", |_| dir.path().join("started").exists().then_some(()));
    check.signal(Signal::SIGKILL);
    dir.assert_nothing_is_left();
}

#[test]
fn live_a_suite_runs_its_checker_program_and_a_stored_run_does_not() {
    let dir = TestDir::new();
    fs::create_dir(dir.path().join("tests")).unwrap();
    let script = r#"touch ran; index=$(grep '"invoke"' | sed -n '1s/[^0-9]*\([0-9]*\).*/\1/p')
        echo '{"verdict":"invalid","evidence":[{"anomaly":"mine","reason":"b","operations":['$index']}]}'"#;
    dir.file("tests/c.sh", script);
    dir.file(
        "tests/w.toml",
        "[workload.a]\nload = [{ f = 'add', value = 1 }]\ncheck.command = ['sh', 'c.sh']",
    );
    let case = format!("name = 'a'\nrun = 'raft-kv -w w.toml:a {SHORT}'\nexpect = 'invalid:mine'");
    dir.file("tests/s.toml", &format!("title = 's'\n[[case]]\n{case}"));
    let suite = "suite tests/s.toml --out out --keep always";
    finish(command(&dir, suite)).with_code(0);
    let pattern = dir.path().join("out/suite-s/runs/raft-kv-a/2*/results.json");
    let results = glob::glob(pattern.to_str().unwrap()).unwrap().next().unwrap().unwrap();
    let (run, stored) = (results.parent().unwrap().display(), fs::read(&results).unwrap());

    let ran = dir.path().join("tests/ran");
    fs::remove_file(&ran).unwrap();
    let remedy = "add --workload tests/w.toml:a";
    assert_says(finish(command(&dir, &format!("check {run} --json"))).with_code(2), remedy);
    for words in [format!("report {run}"), format!("explain {run}"), "merge out --out all".to_owned()] {
        finish(command(&dir, &words)).with_code(0);
    }
    assert!(!ran.exists() && fs::read(&results).unwrap() == stored);
    finish(command(&dir, &format!("check {run} --workload tests/w.toml:a"))).with_code(1);

    let digest = || finish(command(&dir, "suite tests/s.toml --list")).with_code(0).stderr;
    let before = digest();
    dir.file("tests/c.sh", "true");
    assert_ne!(digest(), before, "the script is part of the plan");
}

#[test]
fn live_a_run_keeps_the_workload_of_its_target_and_its_reads_are_not_coverage() {
    let dir = TestDir::new();
    let client = r#"while read -r line; do
        id=${line#*'"id":'}
        case $line in *'"hello"'*) value=null ;; *) value=$((n += 1)) ;; esac
        case $line in *'"hello"'* | *'"generate"'*) type=ok ;; *) type=fail ;; esac
        echo "{\"id\":${id%%[!0-9]*},\"type\":\"$type\",\"value\":$value}"
    done"#;
    dir.file("client.sh", client);
    let target = r#"node = { command = "redis-server", args = ["--protected-mode", "no"] }
        client = { protocol = "json-lines", command = ["sh", "client.sh"], address = "{{ node.client_ip }}:6379" }
        [workload.ids]
        load = [{ f = "generate", weight = 9 }, { f = "reset" }]
        check = { checker = "unique-ids", ignore = ["reset"] }
        read_only = ["generate"]"#;
    if !targets::target::is_installed("redis-server") {
        return crate::program::skip_missing("redis-server");
    }
    let target = dir.file("t.toml", target);
    let run = finish(command(&dir, &format!("run t.toml --concurrency 1 --op-timeout 30s --json {SHORT}")));
    fs::remove_file(target).unwrap();
    for ended in [run, finish(command(&dir, "check runs/latest --json"))] {
        assert_eq!(ended.json()["checkers"]["unique-ids"]["verdict"], "valid");
        assert_says(ended.with_code(2), "no change succeeded during the load");
    }
}

#[test]
fn a_workload_file_for_one_object_refuses_a_history_with_several_keys() {
    let dir = TestDir::new();
    let read = |key| {
        ["invoke", "ok"].map(|it| json!({"process": 0, "type": it, "f": "read", "key": key, "value": null}))
    };
    dir.file("h.json", &json!([read("a"), read("b")].concat()).to_string());
    // With keys the history is accepted, although its reads alone prove nothing.
    for (model, code) in [("register", 254), ("per-key-register", 2)] {
        dir.file("w.toml", &format!("check.model = '{model}'"));
        finish(command(&dir, "check h.json -w w.toml")).with_code(code);
    }
}

#[test]
fn live_a_final_read_that_never_succeeds_prevents_a_valid_verdict() {
    let dir = TestDir::new();
    dir.file("stormglass.py", include_str!("../../../targets/helpers/python/stormglass.py"));
    let client = "import stormglass, sys
values = {}
class Store(stormglass.Client):
    def write(self, key, value):
        values[key] = value
    def read(self, key):
        if key == sys.argv[1]:
            raise stormglass.Fail('unreadable')
        return values.get(key)
stormglass.serve(Store)";
    dir.file("client.py", client);
    let workload = "check.model = 'per-key-register'
load = { f = 'write', value = ['$key', '$unique'] }
final = { f = 'read', value = ['$key', '$null'], for_each = 'key' }
values.key = { range = [0, 2], prefix = 'k' }";
    dir.file("w.toml", workload);
    let run = |unreadable: &str| {
        let mut run = command(&dir, &format!("run raft-kv -w w.toml {SHORT}"));
        run.args(["--client", &format!("python3 client.py {unreadable}")]);
        finish(run)
    };
    run("none").with_code(0);
    assert_says(run("k1").with_code(2), r#"final `read` of ["k1",null] failed at every attempt"#);
}
