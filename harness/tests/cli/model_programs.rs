//! Models that a program defines, in `check` and in workload files.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value as Json, json};

use crate::program::{Ended, TestDir, finish, stormglass};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
const REGISTER: &str = "
    if op.f == 'read': yield outcome(state, result=state)
    else: yield outcome(op.value)";
const OF_REGISTER: &str = "reads=['read'], changes=['write']";

/// Writes `model.py`, with this body of `step` and these arguments of `serve`.
fn model(step: &str, declaration: &str) -> TestDir {
    let dir = TestDir::new();
    let helper = fs::read_to_string(format!("{ROOT}/targets/helpers/python/stormglass_model.py")).unwrap();
    dir.file("stormglass_model.py", &helper);
    let start =
        "import itertools, time\nfrom stormglass_model import outcome, serve\ncalls = itertools.count()";
    dir.file("model.py", &format!("{start}\ndef step(state, op):{step}\nserve(step, {declaration})\n"));
    dir
}

/// Writes `h.jsonl`, in which each `[process, f, argument, type, result]` ends before the next begins.
fn history(dir: &TestDir, operations: Json) {
    let events = |it: &Json| {
        let event = |kind: &Json, value| json!({"process": it[0], "f": it[1], "type": kind, "value": value});
        format!("{}\n{}\n", event(&json!("invoke"), &it[2]), event(&it[3], &it[4]))
    };
    dir.file("h.jsonl", &String::from_iter(operations.as_array().unwrap().iter().map(events)));
}

fn in_dir(dir: &TestDir, words: &[&str]) -> Command {
    let mut command = stormglass(words.iter().copied());
    command.current_dir(dir.path());
    command
}

fn check(dir: &TestDir, operations: Json) -> Ended {
    history(dir, operations);
    finish(in_dir(
        dir,
        &["check", "h.jsonl", "--model", "python3 model.py", "--counterexample", "small.jsonl"],
    ))
}

fn write_and_read(read: i64) -> Json {
    json!([[0, "write", 1, "ok", 1], [0, "write", 2, "ok", 2], [1, "read", null, "ok", read]])
}

#[track_caller]
fn assert_says(ended: Ended, text: &str) {
    let all = (ended.stdout + &ended.stderr).split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(all.contains(text), "no `{text}` in {all}");
}

#[test]
fn a_register_finds_a_stale_read_and_its_counterexample() {
    let dir = model(REGISTER, OF_REGISTER);
    check(&dir, write_and_read(2)).with_code(0);
    assert_says(check(&dir, write_and_read(1)).with_code(1), "the state can only be 2");
    finish(in_dir(&dir, &["check", "small.jsonl", "--model", "register"])).with_code(1);
    for (end, code) in [("info", 0), ("fail", 1)] {
        check(&dir, json!([[0, "write", 1, "ok", 1], [1, "write", 2, end, 2], [2, "read", null, "ok", 2]]))
            .with_code(code);
    }
}

#[test]
fn an_open_outcome_may_be_any_of_those_listed() {
    let step = "
    if op.f == 'put':
        state.append(op.value)
        yield outcome(sorted(state))
    else:
        for item in state: yield outcome([it for it in state if it != item], result=item)";
    let dir = model(step, "initial=[], changes=['put', 'take']");
    let taken = |second: i64| {
        json!([
            [0, "put", 1, "ok", 1],
            [0, "put", 2, "ok", 2],
            [1, "take", null, "ok", 2],
            [1, "take", null, "ok", second]
        ])
    };
    check(&dir, taken(1)).with_code(0);
    check(&dir, taken(2)).with_code(1);
}

#[test]
fn keys_are_separate_only_if_the_model_says_so() {
    let operations = json!([
        [0, "write", ["a", 1], "ok", ["a", 1]],
        [0, "write", ["b", 2], "ok", null],
        [1, "read", ["a", null], "ok", ["a", 1]],
    ]);
    check(&model(REGISTER, &format!("{OF_REGISTER}, independent_keys=True")), operations.clone())
        .with_code(0);
    check(&model(REGISTER, OF_REGISTER), operations).with_code(1);
}

#[test]
fn a_model_can_ask_for_results_and_processes() {
    let step = "
    if op.f == 'unlock':
        if state[0] == op.process: yield outcome([None, state[1]])
    elif state[0] is None and not op.is_answered: yield outcome([op.process, state[1]])
    elif state[0] is None and op.result > state[1]: yield outcome([op.process, op.result])";
    let dir =
        model(step, "initial=[None, 0], changes=['lock', 'unlock'], with_result=['lock'], with_process=True");
    for (releaser, token, code) in [(0, 9, 0), (1, 9, 1), (0, 4, 1)] {
        let operations = json!([
            [0, "lock", null, "ok", 5],
            [releaser, "unlock", null, "ok", null],
            [2, "lock", null, "ok", token]
        ]);
        check(&dir, operations).with_code(code);
    }
}

#[test]
fn results_that_the_model_judges_need_no_read() {
    let step = "
    if not op.is_answered: yield outcome(state)
    elif op.result > state: yield outcome(op.result)";
    let dir = model(step, "initial=0, changes=['now'], with_result=['now']");
    for (second, code) in [(6, 0), (4, 1)] {
        check(&dir, json!([[0, "now", null, "ok", 5], [1, "now", null, "ok", second]])).with_code(code);
    }
}

#[test]
fn habits_of_python_do_not_change_a_verdict() {
    let taken = |first: &str, second: &str| {
        json!([
            [0, "put", "b", "ok", "b"],
            [0, "put", "a", "ok", "a"],
            [1, "take", null, "ok", first],
            [1, "take", null, "ok", second]
        ])
    };
    let returns_and_reuses = "
    if op.f == 'put': return outcome([*state, op.value])
    for at in range(len(state)):
        item = state.pop(at)
        yield outcome(state, result=item)
        state.insert(at, item)";
    let dir = model(returns_and_reuses, "initial=[], changes=['put', 'take']");
    check(&dir, taken("b", "a")).with_code(0);
    check(&dir, taken("b", "b")).with_code(1);
    let relies_on_the_order_of_keys = "
    if op.f == 'put': yield outcome(state | {op.value: 1})
    for item in list(state)[:op.f == 'take']:
        del state[item]
        yield outcome(state, result=item)";
    let dir = model(relies_on_the_order_of_keys, "initial={}, changes=['put', 'take']");
    for order in [taken("b", "a"), taken("a", "b")] {
        assert_says(check(&dir, order).with_code(2), "keep an order in a list");
    }
}

#[test]
fn capitals_and_wide_integers_do_not_change_a_verdict() {
    let step = "
    if op.f == 'Get': yield outcome(state, result=state)
    else: yield outcome(int(op.value))";
    let dir = model(step, "reads=['Get'], changes=['Put']");
    let wide = "36893488147419103233";
    for (put, got, code) in [
        (json!(u64::MAX), json!(u64::MAX), 0),
        (json!(u64::MAX), json!(u64::MAX - 1), 1),
        (json!(wide), json!(wide), 2),
    ] {
        check(&dir, json!([[0, "Put", put, "ok", put], [1, "Get", null, "ok", got]])).with_code(code);
    }
}

#[test]
fn results_may_be_as_the_helpers_of_clients_record_them() {
    let step = "
    if op.f == 'swap': yield outcome(op.value, result=state)
    elif not op.is_answered or op.result == state: yield outcome(op.value)";
    let dir = model(step, "changes=['swap', 'judged'], with_result=['judged'], independent_keys=True");
    for f in ["swap", "judged"] {
        for (previous, code) in [(json!(1), 0), (json!(["k", 1]), 0), (json!(3), 1), (json!(["k", 2]), 1)] {
            // The first result was null, so the history repeats the request.
            let operations = json!([
                [0, f, ["k", 1], "ok", ["k", 1]],
                [2, "crash", null, "info", null],
                [1, f, ["k", 2], "ok", previous]
            ]);
            assert_ne!(check(&dir, operations).status.code() == Some(1), code == 0, "{f} {previous}");
        }
    }
}

#[test]
fn a_mistake_in_the_model_is_never_a_violation() {
    for (step, declaration, code, cause) in [
        (REGISTER, "reads=['read']", 254, "the model does not declare `write`"),
        (REGISTER, "colour=1", 254, "unexpected keyword argument 'colour'"),
        (
            REGISTER,
            "reads=['read'], changes=['write'], with_result=['raed']",
            254,
            "has `raed` in `with_result`",
        ),
        (" yield outcome(state, result=next(calls) // 20)", OF_REGISTER, 2, "gave two different answers"),
        (" yield 1 / 0", OF_REGISTER, 2, "ZeroDivisionError"),
        (" return None", OF_REGISTER, 2, "`step` returned None"),
        (" yield outcome({1: 2})", OF_REGISTER, 2, "the keys of a dict in a state must be text"),
        (" yield outcome(7, result=op.value)", OF_REGISTER, 2, "changed its state in a read"),
        (" yield outcome(state, result=next(calls))", OF_REGISTER, 2, "gave two different answers"),
    ] {
        assert_says(check(&model(step, declaration), write_and_read(2)).with_code(code), cause);
    }
    let dir = model(" time.sleep(600)", OF_REGISTER);
    history(&dir, write_and_read(2));
    let check = r#"check = { model = ["python3", "model.py"], timeout = "3s" }"#;
    dir.file(
        "w.toml",
        &format!("{check}\nload = [{{ f = \"read\" }}, {{ f = \"write\", value = \"$unique\" }}]"),
    );
    assert_says(
        finish(in_dir(&dir, &["check", "h.jsonl", "-w", "w.toml"])).with_code(2),
        "The model program did not answer",
    );
    for (flags, cause) in [
        (&["--model", "model.py"][..], "name its interpreter too"),
        (&["--model", "python3 model.py", "-c", "sequential"], "only for linearizability"),
    ] {
        assert_says(finish(in_dir(&dir, &[&["check", "h.jsonl"], flags].concat())).with_code(254), cause);
    }
}

#[test]
fn a_workload_file_uses_its_model_and_a_stored_run_does_not() {
    let dir = model(REGISTER, &format!("{OF_REGISTER}, independent_keys=True"));
    let load =
        r#"load = [{ f = "read", value = ["k", "$null"] }, { f = "write", value = ["k", "$unique"] }]"#;
    dir.file("w.toml", &format!("check = {{ model = [\"python3\", \"model.py\"] }}\n{load}"));
    let run = |bug: &str| {
        let flags = "-w w.toml --backend simulated --seed 1 -t 10s -r 50 -f partition@primaries";
        let mut command = dir.run(&format!("raft-kv {flags} {bug}"));
        command.current_dir(dir.path());
        finish(command)
    };
    run("").with_code(0);
    assert_says(run("--bug raft.leader-reads-locally").with_code(1), "not linearizable on key k");
    let stored = finish(stormglass(["check", dir.latest().to_str().unwrap()]));
    assert_says(stored, "The model program was not run");
    dir.file(
        "w.toml",
        &format!(
            "check = {{ model = [\"python3\", \"model.py\"] }}\n{}",
            load.replace("\"write\"", "\"cas\"").replace("\"$unique\"", "[1, 2]")
        ),
    );
    assert_says(run("").with_code(254), "the model does not declare `cas`");
}

#[test]
#[ignore = "needs Go: run by ci/nightly"]
fn habits_of_go_do_not_change_a_verdict() {
    let dir = TestDir::new();
    fs::create_dir(dir.path().join("model")).unwrap();
    dir.file(
        "model/model.go",
        &fs::read_to_string(format!("{ROOT}/targets/helpers/go/stormglass/model/model.go")).unwrap(),
    );
    dir.file("go.mod", "module m\ngo 1.19\n");
    let program = r#"package main
import "m/model"
type state struct { Items map[string]any; HIDDEN }
func step(s state, op model.Operation) []model.Outcome[state] {
    var values []any
    for _, value := range s.Items { values = append(values, value) }
    if op.F == "read" { return model.Returns(s, values) }
    dropped := model.To(s)
    s.Items["k"] = op.Value
    return append(dropped, model.To(s)...)
}
func main() {
    initial := state{Items: map[string]any{}}
    model.Serve(model.Model[state]{Initial: initial, Reads: []string{"read"}, Changes: []string{"offer"}, Step: step})
}"#;
    for (hidden, read, code) in [("", json!([]), 0), ("", json!([2]), 1), ("count int", json!([]), 254)] {
        dir.file("main.go", &program.replace("HIDDEN", hidden));
        assert!(
            Command::new("go")
                .args(["build", "-o", "program"])
                .current_dir(dir.path())
                .status()
                .unwrap()
                .success()
        );
        let start = [json!([0, "offer", 1, "ok", 1]), json!([1, "read", null, "ok", read])];
        let end = [json!([0, "offer", 3, "ok", 3]), json!([1, "read", null, "ok", [3]])];
        history(&dir, json!([start, end].concat()));
        finish(in_dir(&dir, &["check", "h.jsonl", "--model", "./program"])).with_code(code);
    }
}

#[test]
#[ignore = "needs Go and Node.js: run by ci/nightly"]
fn the_example_of_each_language_agrees_with_the_built_in_model() {
    let examples = format!("{ROOT}/examples/models");
    let dir = TestDir::new();
    let built = dir.path().join("register");
    let build =
        Command::new("go").arg("build").arg("-o").arg(&built).current_dir(format!("{examples}/go")).status();
    assert!(build.unwrap().success());
    let models = [
        format!("python3 -B {examples}/register.py"),
        format!("node {examples}/register.mjs"),
        built.display().to_string(),
    ];
    let code = |file: &str, model: &str| finish(stormglass(["check", file, "--model", model])).status.code();
    for (read, expected) in [(2, 0), (1, 1)] {
        history(&dir, write_and_read(read));
        for model in &models {
            assert_eq!(code(dir.path().join("h.jsonl").to_str().unwrap(), model), Some(expected), "{model}");
        }
    }
    let corpus = Path::new(ROOT).join("../shared/corpus");
    let Ok(index) = fs::read_to_string(corpus.join("INDEX.tsv")) else {
        return eprintln!("skipped: the corpus of histories is absent");
    };
    for row in index.lines().filter(|row| row.split('\t').nth(2) == Some("cas-register")) {
        let file = corpus.join(row.split('\t').next().unwrap()).display().to_string();
        assert_eq!(code(&file, &models[0]), code(&file, "cas-register"), "{file}");
    }
}
