//! Text from a server or a file is never a command to a CI runner.

use serde_json::{Value as Json, json};

use crate::driver::Driver;
use crate::program::{Ended, TestDir, finish, stormglass};

const COMMANDS: [&str; 6] = [
    "##[error]a",
    "###vso[task.complete result=Failed]",
    "##teamcity[buildProblem description='a']",
    "#\u{ad}#[add-mask]a",
    "section_start:1:a",
    "travis_fold:start:a",
];
/// These are commands only at the start of a line.
const FIRST_IN_LINE: [&str; 2] = ["::error::a", "--- a"];

#[track_caller]
fn assert_no_command(text: &str) {
    assert!(!COMMANDS.iter().any(|command| text.contains(command)), "{text}");
    let is_command = |line: &str| line.trim_start().starts_with("::error") || line.starts_with("--- ");
    assert!(!text.lines().any(is_command), "{text}");
}

#[track_caller]
fn without_commands(ended: Ended) -> Ended {
    assert_no_command(&ended.stdout);
    assert_no_command(&ended.stderr);
    ended
}

/// Writes a target whose server logs two commands and exits.
fn noisy_target(dir: &TestDir) -> String {
    let text = "max_nodes = 1\n[node]\ncommand = 'sh'\nargs = ['-c', 'echo ::error::a; echo \"##[error]a\"; exit 1']\n\
        [client]\nprotocol = 'redis'\naddress = '{{ node.client_ip }}:6379'\n";
    dir.file("noisy.toml", text)
}

#[test]
fn live_a_log_is_quoted_without_its_commands() {
    let dir = TestDir::new();
    let target = noisy_target(&dir);
    let ended = without_commands(finish(dir.run(&format!("{target} -f none --verbose"))).with_code(255));
    assert!(ended.stdout.contains(r"\x23#[error]a"), "{}", ended.stdout);

    let run = dir.latest().display().to_string();
    without_commands(finish(stormglass(["explain", &run])).with_code(0));
    let explained = without_commands(finish(stormglass(["explain", &run, "--json"])).with_code(0));
    assert!(explained.json().to_string().contains("##[error]a"), "{}", explained.stdout);

    let out = dir.out().display().to_string();
    let tried = without_commands(finish(stormglass(["try", &target, "--out", &out])));
    assert!(format!("{}{}", tried.stdout, tried.stderr).contains(r"\x23#[error]a"), "{}", tried.stderr);
}

#[test]
fn live_the_libraries_for_tests_get_no_command_to_print() {
    let dir = TestDir::new();
    let mut command = stormglass(["drive", &noisy_target(&dir)]);
    command.arg("--out").arg(dir.out());
    let answer = Driver::of(command).send(r#"{"id": 1, "op": "start", "protocol": 1}"#);
    let error = answer["error"].as_str().unwrap();
    assert!(error.contains(r"\x23#[error]a"), "{error}");
    assert_no_command(error);
}

#[test]
fn an_error_quotes_a_file_without_its_commands() {
    let dir = TestDir::new();
    let lines = [&COMMANDS[..], &FIRST_IN_LINE, &["::1 is an address"]].concat().join("\n");
    let missing = dir.path().join(format!("a\n{lines}")).display().to_string();
    let ended = without_commands(finish(stormglass(["check", &missing])).with_code(254));
    assert!(ended.stderr.contains("\n\\x3a:error::a\n\\x2d-- a\n::1 is an address"), "{}", ended.stderr);
    without_commands(finish(stormglass(["run", "raft-kv", "--nodes", &lines])).with_code(254));
}

#[test]
fn data_keeps_its_values() {
    let dir = TestDir::new();
    let value = format!("\\\"\\{}\n{}", COMMANDS.join(" "), FIRST_IN_LINE.join("\n"));
    let event = |kind, value: Json| json!({"process": 0, "type": kind, "f": "read", "value": value});
    let text = format!("{}\n{}\n", event("invoke", Json::Null), event("ok", json!(value)));
    let history = dir.file("history.jsonl", &text);

    let check = ["check", &history, "--model", "register"];
    without_commands(finish(stormglass(check)).with_code(1));
    let checked = without_commands(finish(stormglass(check.into_iter().chain(["--json"]))).with_code(1));
    assert!(checked.json().to_string().contains(COMMANDS[0]), "{}", checked.stdout);

    let convert =
        |file: &str, to| without_commands(finish(stormglass(["convert", file, "--to", to])).with_code(0));
    let edn = dir.file("history.edn", &convert(&history, "edn").stdout);
    let lines = convert(&edn, "jsonl").stdout;
    let read: Json = serde_json::from_str(lines.lines().last().unwrap()).unwrap();
    assert_eq!(read["value"], value);
}
