//! Every option of `check` is applied, rejected or ignored with a warning, and none changes a stored run.

use std::fs;
use std::path::Path;

use serde_json::json;

use crate::program::{Ended, TestDir, finish, stormglass};

/// One client's operations `f request answer; …` as JSON lines.
fn serial(operations: &str) -> String {
    let lines = operations.split("; ").flat_map(|operation| {
        let words: Vec<&str> = operation.split(' ').collect();
        [("invoke", words[1]), ("ok", words[2])].map(|(kind, value)| {
            format!(r#"{{"time":1,"process":0,"type":"{kind}","f":"{}","value":{value}}}"#, words[0])
        })
    });
    lines.collect::<Vec<_>>().join("\n") + "\n"
}

fn check(dir: &TestDir, words: &str) -> Ended {
    let mut command = stormglass(["check"].into_iter().chain(words.split(' ')));
    command.current_dir(dir.path());
    finish(command)
}

#[track_caller]
fn assert_output(ended: Ended, code: i32, text: &str) {
    let Ended { stdout, stderr, .. } = ended.with_code(code);
    let output = format!("{stdout} {stderr}").split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(output.contains(text), "{output}\nshould contain\n{text}");
}

#[test]
fn answer_without_a_requested_write_is_rejected_with_its_line() {
    let dir = TestDir::new();
    let lines = "; a comment\n{:process 0 :type :invoke :f :txn :value [[:r :k nil] [:w :k 4]]}\n\n\
                 {:process 0 :type :ok :f :txn :value [[:r :k nil]]}\n";
    dir.file("h.edn", lines);
    let expected = r#"line 4, event 1: the answer to `txn` lacks the requested ["w","k",4]"#;
    assert_output(check(&dir, "h.edn --workload rw-register"), 254, expected);
}

#[test]
fn a_key_field_does_not_hide_a_gap_in_the_rows() {
    let dir = TestDir::new();
    let keyed =
        |key, operations| serial(operations).replace(r#""value""#, &format!(r#""key":{key},"value""#));
    dir.file("table", &keyed(7, r#"write 1 1; read 1 [1,["b",null]]"#));
    dir.file(
        "w.toml",
        "check = 'sequential-writes'\nload = [{ f = 'write', value = '$unique' }, { f = 'read', value = 1 }]",
    );
    assert_output(check(&dir, "table -w w.toml"), 1, "not the earlier row");
    assert_output(check(&dir, "table --checker per-key-sequential-writes"), 1, "not the earlier row");
    assert_output(check(&dir, "table --checker sequential-writes"), 254, "per-key-sequential-writes");
}

#[test]
fn rejects_inapplicable_options() {
    let dir = TestDir::new();
    dir.file("h", &serial(r#"txn [["r",1,null]] [["r",1,null]]"#));
    for (words, text) in [
        ("--model set -c staleness", "registers"),
        ("--checker linearizable", "--model NAME -c linearizable"),
        ("--checker stats --initial 0", "has no initial state"),
        ("--model register --initial k=0", "a single object"),
        ("-w list-append --initial 0", "must be a list"),
        ("-w list-append --save", "use --out"),
        ("-w list-append --report h", "is part of the input"),
    ] {
        assert_output(check(&dir, &format!("h {words}")), 254, text);
    }
}

#[test]
fn options_reach_workloads_and_checkers_per_key() {
    let dir = TestDir::new();
    dir.file(
        "bank",
        &serial(r#"transfer [1,{"from":"a","to":"b","amount":1}] null; read [1,null] [1,{"a":4,"b":6}]"#),
    );
    check(&dir, "bank --checker per-key-bank --total-amount 10").with_code(0);
    check(&dir, "bank --checker per-key-bank --total-amount 11").with_code(1);
    dir.file("set", &serial("add 1 1; read null []; read null [1]"));
    check(&dir, "set -w set").with_code(1);
    check(&dir, "set -w set --opt promise=durable").with_code(0);
}

#[test]
fn a_register_may_start_with_a_value() {
    let dir = TestDir::new();
    dir.file("h", &serial("read null 0; write 1 1; read null 1"));
    for model in ["register", "cas-register"] {
        assert_output(check(&dir, &format!("h --model {model}")), 1, "--initial");
        check(&dir, &format!("h --model {model} --initial 0 -c linearizable,sequential,staleness"))
            .with_code(0);
    }
    dir.file(
        "keys",
        &serial(r#"read ["a",null] ["a",-1]; read [2,null] [2,5]; write [3,1] null; read [3,null] [3,1]"#),
    );
    assert_output(check(&dir, "keys -w register --initial -1 --initial 2=5 --initial b=1"), 0, "key `b`");

    dir.file("stale", &serial("write 1 1; read null 0"));
    let results =
        check(&dir, "stale --model register --initial 0 --json --counterexample small").with_code(1).json();
    assert_eq!(results["headline"]["anomaly"], "stale-read");
    assert_eq!(results["headline"]["position"], 3);
    assert_eq!(results["checkers"]["linearizable"]["smallest"]["needed"], json!([0, 2]));
    let again = check(&dir, "small --model register --json").with_code(1).json();
    assert_eq!(again["headline"]["anomaly"], "stale-read");
}

#[test]
fn initial_state_hint_depends_on_model_and_flags() {
    let dir = TestDir::new();
    dir.file("h", &serial("read null 5"));
    assert_output(check(&dir, "h --model counter"), 1, "say so with --initial");
    assert_output(check(&dir, "h --model register --initial 4"), 1, "say so with --initial");
    dir.file("later", &serial("read null 0; read null 5"));
    assert!(!check(&dir, "later --model counter").with_code(1).stdout.contains("--initial"));
}

#[test]
fn a_format_that_starts_at_zero_takes_only_other_initial_values() {
    let dir = TestDir::new();
    dir.file("plume", "r(1,0,1,1)\nr(2,7,1,1)\nw(1,1,1,1)\nr(1,1,2,2)\n");
    assert_output(check(&dir, "plume -w rw-register --initial 0"), 254, "already starts at 0");
    check(&dir, "plume -w rw-register -c read-committed --initial 2=7").with_code(0);
}

#[test]
fn per_key_staleness_rejects_an_operation_without_a_key() {
    let dir = TestDir::new();
    for operations in ["read null [1,null]; write [1,2] [1,2]", "write 2 2; read [1,null] [1,2]"] {
        dir.file("h", &serial(operations));
        assert_output(check(&dir, "h --model per-key-register -c staleness"), 254, "has no key");
    }
}

#[test]
fn key_already_in_the_value_is_not_added_twice() {
    let dir = TestDir::new();
    for (model, operations, code) in [
        ("per-key-register", "read null [1,null]; write [1,2] [1,2]; read null [1,2]", 0),
        ("per-key-register", "write [1,2] null; read null [1,null]", 1),
        ("per-key-set", "add [1,2] [1,2]; read null [[1,2]]", 0),
        ("versioned-kv", r#"put [1,2] {"revision":2}; get 1 [1,2]"#, 0),
    ] {
        dir.file("h", &serial(operations).replace(r#""value""#, r#""key":1,"value""#));
        check(&dir, &format!("h --model {model}")).with_code(code);
    }
}

#[test]
fn answers_consistent_with_their_requests_are_accepted() {
    let dir = TestDir::new();
    let messages = r#"send [["send",1,5]] [["send",1,[0,5]]]; poll [["poll"]] [["poll",{"1":[[0,5]]}]]"#;
    for (checker, operations, code) in [
        ("set", "read null null; add 1 1; read null [1]", 0),
        ("set", "add 1 1; read null null", 1),
        ("set-full", r#"add 1 "OK"; read null [1]"#, 0),
        ("set-full", r#"add 1 "OK"; read null [1]; read null []"#, 1),
        ("kafka", &format!("assign [2,1] [1,2]; {messages}"), 0),
        ("kafka", &format!("assign [2,1] [1,3]; {messages}"), 254),
    ] {
        dir.file("h", &serial(operations));
        check(&dir, &format!("h --checker {checker}")).with_code(code);
    }
}

#[test]
fn warnings_about_the_file_are_part_of_the_results() {
    let dir = TestDir::new();
    dir.file("h", &serial("write 1 1; read null 1").replace("time", "t"));
    let results = check(&dir, "h --model register --json").with_code(0).json();
    assert!(results["plan"]["warnings"][0].as_str().unwrap().contains("`t` (if it means `time`"));
}

/// Creates a checked run with a stale read in the directory `run`.
fn invalid_run() -> TestDir {
    let dir = TestDir::new();
    fs::create_dir(dir.path().join("run")).unwrap();
    dir.file("run/plan.json", r#"{"format":1,"target":"store","workload":"register"}"#);
    dir.file("run/history.jsonl", &serial("write [0,1] [0,1]; write [0,2] [0,2]; read [0,null] [0,1]"));
    check(&dir, "run").with_code(1);
    dir
}

fn result_files(directory: &Path) -> [Vec<u8>; 4] {
    ["results.json", "report.html", "summary.md", "counterexample.jsonl"]
        .map(|name| fs::read(directory.join(name)).expect(name))
}

#[test]
fn check_with_other_flags_leaves_the_run_unchanged() {
    let dir = invalid_run();
    let run = dir.path().join("run");
    let before = result_files(&run);
    assert_output(check(&dir, "run --checker stats"), 2, "unchanged (its verdict is `invalid`)");
    check(&dir, "run --check-limit 1ms");
    for _ in 0..2 {
        let saved = check(&dir, "run --checker stats --save --json").with_code(2).json();
        assert_eq!(saved["plan"]["check"], json!(["--checker=stats"]));
        assert!(Path::new(saved["report"].as_str().unwrap()).exists());
        check(&dir, "run --out other --report page --counterexample small").with_code(1);
    }
    assert_eq!(fs::read_dir(run.join("checks")).unwrap().count(), 2);
    assert_eq!(result_files(&dir.path().join("other"))[3], fs::read(dir.path().join("small")).unwrap());
    assert!(fs::read_to_string(dir.path().join("page")).unwrap().contains("stale-read"));
    for words in
        ["--out run", "--report run/report.html", "--counterexample run/history.jsonl", "--format edn"]
    {
        check(&dir, &format!("run --checker stats {words}")).with_code(254);
    }
    assert!(result_files(&run) == before);
    let listed = results::catalog::Catalog::new(dir.path()).list().runs;
    assert_eq!(listed.iter().map(|run| run.exit_code).collect::<Vec<_>>(), [Some(1)]);
}

#[test]
fn damaged_or_unwritable_results_do_not_prevent_a_verdict() {
    let dir = invalid_run();
    dir.file("run/results.json", r#"{"format":1,"verd"#);
    assert_output(check(&dir, "run"), 1, "results.json is damaged");
    assert!(!check(&dir, "run").stderr.contains("damaged"));
    dir.file("run/results.json", r#"{"format":99}"#);
    check(&dir, "run").with_code(254);
    // Permissions would not stop root.
    fs::remove_file(dir.path().join("run/results.json")).unwrap();
    fs::create_dir(dir.path().join("run/results.json")).unwrap();
    assert_output(check(&dir, "run"), 1, "not stored");
    dir.file("run/checks", "");
    assert_eq!(check(&dir, "run --save --json").with_code(255).json()["verdict"], "invalid");
}

const COUNTERS: &str = r#"
import json, sys
counters = {}
for line in sys.stdin:
    request = json.loads(line)
    f, value = request["f"], request["value"]
    if f == "increment":
        counters[value[0]] = counters.get(value[0], 100) + value[1]
    if f == "read":
        value = [value[0], counters.get(value[0], 100)]
    print(json.dumps({"id": request["id"], "type": "ok", "value": None if f == "hello" else value}), flush=True)
"#;

const TARGET: &str = r#"
name = "counters"
workloads = ["counter"]
max_nodes = 1
[node]
command = "python3"
args = ["-m", "http.server", "7000"]
ready = { tcp = "{{ node.client_ip }}:7000" }
[client]
protocol = "json-lines"
address = "{{ node.client_ip }}:7000"
command = ["python3", "client.py"]
"#;

#[test]
fn live_a_run_records_its_initial_state_for_later_checks() {
    let dir = TestDir::new();
    dir.file("client.py", COUNTERS);
    dir.file("target.toml", TARGET);
    let words = "run ./target.toml -c 1 -t 2s --min-operations 50 --op-timeout 30s --faults none --initial 100 --out stored --json";
    let mut run = stormglass(words.split(' '));
    run.current_dir(dir.path());
    let results = finish(run).with_code(0).json();
    assert!(results["plan"]["rerun"].as_str().unwrap().contains("--initial 100"));
    check(&dir, "stored/latest --initial null").with_code(1);
    check(&dir, "stored/latest").with_code(0);
    assert_output(finish(stormglass(["run", "raft-kv", "--initial", "1"])), 254, "always starts empty");
}

#[test]
fn a_flag_that_no_checker_uses_is_ignored_with_a_warning_unless_it_states_a_guarantee() {
    let dir = TestDir::new();
    dir.file("h", &serial("write 1 1; read null 1"));
    for flag in ["--prove", "--wfr-keys", "--negative-balances"] {
        let name = flag.split(' ').next().unwrap();
        assert_output(
            check(&dir, &format!("h --model register {flag}")),
            0,
            &format!("warning: {name} does not"),
        );
    }
    for flag in ["--opt cas=false", "--max-k 2", "--anomalies G0"] {
        assert_output(check(&dir, &format!("h --model register {flag}")), 254, "does not apply");
    }
    // The workload is stricter than the checker of the same name.
    dir.file("set", &serial("add 1 1; read null []; read null [1]"));
    check(&dir, "set -w set --prove").with_code(1);
}

#[test]
fn a_run_and_its_exported_history_get_the_checks_of_its_workload() {
    let dir = TestDir::new();
    for (run, workload, options, code) in [
        (
            "commit --bug commit.forgets-decision -f kill@majority --fault-interval 500ms -t 3s -r 500",
            "atomic-commit",
            "",
            1,
        ),
        ("multi-leader -f partition -t 4s -r 100", "set", " --opt promise=causal", 0),
    ] {
        let words = format!("run {run} -w {workload} --backend simulated --seed 1 --out {workload}");
        let mut command = stormglass(words.split(' '));
        command.current_dir(dir.path());
        finish(command).with_code(code);
        let named = check(&dir, &format!("{workload}/latest -w {workload} --json")).with_code(code).json();
        assert!(named["plan"].get("check").is_none());
        let exported =
            check(&dir, &format!("{workload}/latest/history.jsonl -w {workload}{options}")).with_code(code);
        assert!(!exported.stderr.contains("not checked"), "{}", exported.stderr);
        if workload == "set" {
            check(&dir, "set/latest -c per-element").with_code(1);
        }
    }
}

#[test]
fn a_file_gets_every_check_of_its_workload_or_a_note() {
    let dir = TestDir::new();
    let listing =
        |outcome: &str| format!(r#"[{{"txn":1,"outcome":"committed"}},{{"txn":2,"outcome":"{outcome}"}}]"#);
    for (operations, code, text) in [
        (format!("commit 1 1; outcome null {}", listing("prepared")), 1, "still \"prepared\""),
        (format!("commit 1 1; outcome null {}", listing("ABORTED")), 0, "VALID"),
        (format!("commit 2 2; outcome null {}", listing("ABORTED")), 1, "aborted"),
        (r#"commit 1 1; outcome 1 {"txn":1,"outcome":"committed"}"#.to_owned(), 0, "were not checked"),
        (r#"commit 1 1; outcome 1 {"txn":1,"outcome":false}"#.to_owned(), 254, "needs"),
    ] {
        dir.file("h", &serial(&operations));
        assert_output(check(&dir, "h -w atomic-commit"), code, text);
    }
    dir.file("h", &serial("write 7 1; watch null [[1,7]]"));
    assert_output(check(&dir, "h -w watch"), 0, "not checked: that every watcher received the last write");
}

#[test]
fn every_listed_level_is_a_promise() {
    let dir = TestDir::new();
    let read = |value| format!(r#"txn [["r",1,null]] [["r",1,{value}]]"#);
    let write = |f, value| format!(r#"txn [["{f}",1,{value}]] [["{f}",1,{value}]]"#);
    for (workload, f, seen) in [("rw-register", "w", "1"), ("append", "append", "[1]")] {
        dir.file("right", &serial(&format!("{}; {}", write(f, 1), read(seen))));
        for level in checkers::registry::TRANSACTION_CONSISTENCY {
            check(&dir, &format!("right -w {workload} --opt promise={}", level.name)).with_code(0);
        }
        dir.file("wrong", &serial(&format!("{}; {}", write(f, 1), read("null"))));
        check(&dir, &format!("wrong -w {workload} --opt promise=causal")).with_code(1);
        check(&dir, &format!("wrong -w {workload} -c pram")).with_code(1);
        check(&dir, &format!("wrong -w {workload} -c serializable")).with_code(0);
    }
}

#[test]
fn unusual_shapes_are_understood_or_refused() {
    let dir = TestDir::new();
    let send = r#"send {"key":7,"message":1} 0; send {"key":7,"message":2} 1"#;
    let last = r#"poll {"key":7,"from":0,"pass":"last"}"#;
    let unplaced = r#"send {"key":7,"message":1} 0; send {"key":7,"message":2} null"#;
    let end = |from: u8| format!(r#"poll {{"key":7,"from":{from},"pass":"last"}} []"#);
    let transfer = r#"transfer {"from":0,"to":1,"amount":3} null"#;
    for (words, operations, code, text) in [
        ("-w kafka", &*format!("{unplaced}; {last} [[0,1],[1,2]]; {}", end(2)), 0, "VALID"),
        ("-w kafka", &format!("{unplaced}; {last} [[0,1]]; {}", end(1)), 1, "acknowledged"),
        ("--model register", "set 1 1; set 2 2; get null 1", 1, "Stale read"),
        ("-w rw-register", r#"txn [["W",1,1]] [["W",1,1]]; txn [["R",1,null]] [["R",1,1]]"#, 0, "VALID"),
        (
            "-w kafka",
            &format!(r#"{send}; poll {{"key":7,"from":0}} [[0,1],[1,2]]; {last} []"#),
            1,
            "final poll",
        ),
        (
            "-w kafka",
            &format!(r#"{send}; poll {{"key":7,"from":0}} [[1,2]]; {last} [[0,1],[1,2]]"#),
            1,
            "skipped message 1",
        ),
        ("-w kafka", &format!(r#"{send}; poll {{"key":7,"from":"0"}} []"#), 254, "offset"),
        ("-w lock", "acquire null false", 254, "record a refusal as `fail`"),
        ("--model mutex", "acquire null false", 254, "as `fail`"),
        ("-w lock", r#"acquire {"mode":"r"} null"#, 254, "`read` or `write`"),
        ("--checker watch", r#"watch {"from":"3"} []"#, 254, "an integer"),
        ("--checker watch", r#"write 7 3; watch {"from":9} [[3,7]]"#, 1, "from before its start"),
        (
            "--checker bank",
            &format!("read null [50,0]; {transfer}; read null [47,0]; read null [47,0]"),
            1,
            "add up to 47",
        ),
    ] {
        dir.file("h", &serial(operations));
        assert_output(check(&dir, &format!("h {words}")), code, text);
    }
}

#[test]
fn transactions_on_separate_stores_are_not_merged() {
    let dir = TestDir::new();
    let on =
        |key: &str, operation| serial(operation).replace(r#""value""#, &format!(r#""key":"{key}","value""#));
    let (append, read) =
        (r#"txn [["append","x",1]] [["append","x",1]]"#, r#"txn [["r","x",null]] [["r","x",[1]]]"#);
    dir.file("h", &(on("a", append) + &on("b", read)));
    assert_output(check(&dir, "h -w list-append"), 254, "--checker per-key-list-append");
    check(&dir, "h --checker per-key-list-append").with_code(1);
    for key in ["a", "x"] {
        dir.file("h", &(on(key, append) + &on(key, read)));
        check(&dir, "h -w list-append").with_code(0);
    }
}

#[test]
fn overlapping_operations_are_judged_only_where_their_order_is_defined() {
    let dir = TestDir::new();
    let overlapping = |first, second| {
        let (first, second) = (serial(first), serial(second).replace(r#""process":0"#, r#""process":1"#));
        first.replacen('\n', &format!("\n{second}"), 1)
    };
    dir.file("h", &overlapping("write 1 1", "read null 1"));
    assert_output(check(&dir, "h --checker causal"), 2, "overlap");
    let reader = r#"acquire {"mode":"READ"} null"#;
    dir.file("h", &overlapping(reader, reader));
    check(&dir, "h --checker lock-safety").with_code(0);
}

#[test]
fn a_workload_file_adds_a_keyed_read_under_read_your_writes() {
    let dir = TestDir::new();
    let steps = r#"{ inherit = true }, { f = "write", value = ["k", "$unique"] }, { f = "read", value = ["k", "$null"] }"#;
    dir.file("w.toml", &format!("extends = {{ workload = \"register\", cas = false }}\nload = [{steps}]\n"));
    let mut run = stormglass(
        "run cache --backend simulated --seed 1 -w w.toml -f none -t 1s -r 100 --out o".split(' '),
    );
    run.current_dir(dir.path());
    finish(run).with_code(0);
}

#[test]
fn a_check_of_a_file_names_the_isolation_level() {
    let dir = TestDir::new();
    dir.file(
        "h.jsonl",
        &serial(r#"txn [["append",1,1]] [["append",1,1]]; txn [["r",1,null]] [["r",1,[1]]]"#),
    );
    for (flags, level) in [
        ("--checker list-append", "strict serializability"),
        ("--workload append", "strict serializability"),
        ("--workload append --opt promise=read-committed", "read committed"),
        ("--checker list-append --consistency serializable", "serializability"),
        ("--checker list-append --anomalies G0", "transaction anomalies"),
    ] {
        let results = check(&dir, &format!("h.jsonl --json {flags}")).json();
        assert_eq!(results["promise"], format!("Checked for {level}."), "{flags}");
    }
}
