//! Targets with `protocol = "http"`, and what results say about the settings of a target.

use std::fs;

use serde_json::json;

use crate::program::{Ended, TestDir, finish, skip_missing, stormglass};

/// A register store that marks no end of a body. Its second argument selects a flaw.
const SERVER: &str = r#"
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
mode, data, reads = sys.argv[2], {}, 0
class Handler(BaseHTTPRequestHandler):
    def answer(self, status, body=b""):
        self.send_response(status)
        self.end_headers()
        self.wfile.write(body)
    def do_GET(self):
        global reads
        reads += 1
        if self.path not in data: self.answer(404)
        elif mode == "forgets" or mode == "cuts" and reads % 3 == 0: self.answer(200)
        elif mode == "complains" and reads % 3 == 0: self.answer(200, b"error: no leader")
        elif mode == "mixes" and reads % 10 == 0: self.answer(200, b"done")
        elif mode == "reports" and reads % 10 == 0: self.answer(200, b'{"error": "busy"}')
        elif mode in ("mixes", "reports"): self.answer(200, b'{"value": %s}' % data[self.path])
        else: self.answer(200, data[self.path] + b"\n")
    def do_PUT(self):
        value = self.rfile.read(int(self.headers["Content-Length"]))
        is_odd = int(value) % 2
        if mode == "accepts" and is_odd: return self.answer(202)
        data[self.path] = value
        self.answer(200, b"error: EOF" if mode == "complains" and is_odd else b"done")
HTTPServer.request_queue_size = 128
HTTPServer((sys.argv[1], 7000), Handler).serve_forever()
"#;

const TARGET: &str = r#"
max_nodes = 1
options = { mode = "correct", token = { default = "", secret = true } }
changed_settings.mode = { value = "{{ opt.mode }}{{ opt.token }}", default = "correct" }
[node]
command = "/usr/bin/python3"
args = ["{{ here }}/server.py", "{{ node.client_ip }}", "{{ opt.mode }}"]
[client]
protocol = "http"
address = "{{ node.client_ip }}:7000"
read = { path = "/{{ key }}", absent = [404] READ }
write = { path = "/{{ key }}", body = "{{ value }}" WRITE }
"#;

/// Writes the target with further fields in its requests, or returns `None` without Python.
fn target(dir: &TestDir, read: &str, write: &str) -> Option<String> {
    if !fs::exists("/usr/bin/python3").unwrap() {
        skip_missing("python3");
        return None;
    }
    dir.file("server.py", SERVER);
    Some(dir.file("store.toml", &TARGET.replace("READ", read).replace("WRITE", write)))
}

fn run(dir: &TestDir, mode: &str, read: &str, write: &str) -> Option<Ended> {
    let target = target(dir, read, write)?;
    let load = "-f none -t 1s -r 300 --min-operations 50 -c 1 --seed 1 --op-timeout 1m";
    Some(finish(dir.run(&format!("{target} {load} --opt mode={mode} --opt token=hidden"))))
}

fn assert_no_accusation(mode: &str, read: &str, write: &str) {
    let dir = TestDir::new();
    let Some(ended) = run(&dir, mode, read, write) else { return };
    let ended = ended.without_violation();
    assert!(dir.json("results.json")["checkers"]["clients"].is_null(), "{}", ended.stdout);
}

#[test]
fn live_a_pass_of_a_server_without_roles_has_tested_new_connections() {
    let dir = TestDir::new();
    let Some(target) = target(&dir, "", "") else { return };
    let load = "-f pause -t 3s --fault-interval 1s -r 50 -c 2 --seed 1 --op-timeout 1m --json";
    let results = finish(dir.run(&format!("{target} {load}"))).without_violation().json();
    let reason = results["recovery"]["reason"].as_str().unwrap();
    assert!(reason.ends_with("idle processes were not tested"), "{reason}");
    assert!(dir.history().iter().any(|event| event["f"] == "bursts"));
}

#[test]
fn live_a_cut_body_is_not_an_empty_register() {
    assert_no_accusation("cuts", ", value = 'text | trim | int'", "");
    assert_no_accusation("cuts", "", "");
}

#[test]
fn live_a_body_that_stays_empty_shows_the_loss_and_the_results_name_the_settings() {
    let dir = TestDir::new();
    let Some(ended) = run(&dir, "forgets", "", "") else { return };
    assert!(ended.with_code(1).stdout.contains("not default: mode=forgets\n"));
    let changed = json!([{"name": "mode", "value": "forgets", "default": "correct"}]);
    assert_eq!(dir.json("results.json")["plan"]["changed_settings"], changed);
    let summary = fs::read_to_string(dir.latest().join("summary.md")).unwrap();
    assert!(summary.contains("mode=forgets (default: correct)"), "{summary}");
}

#[test]
fn live_an_accepted_write_may_never_happen() {
    assert_no_accusation("accepts", "", "");
}

#[test]
fn live_an_error_text_is_a_client_mistake_unless_the_file_explains_it() {
    for read in ["", ", value = 'text | int'"] {
        let dir = TestDir::new();
        let Some(ended) = run(&dir, "complains", read, "") else { return };
        ended.with_code(2);
        let reason = dir.json("results.json")["checkers"]["clients"]["reason"].to_string();
        assert!(reason.contains("error: no leader") && reason.contains("`unknown`"), "{reason}");
    }
    let write = r#", done = '"error" not in text', unknown = '"EOF" in text'"#;
    assert_no_accusation("complains", r#", unknown = '"error" in text'"#, write);
}

#[test]
fn live_the_answer_to_another_request_leaves_no_verdict_unless_the_file_explains_it() {
    let dir = TestDir::new();
    let Some(ended) = run(&dir, "mixes", ", value = 'json.value'", "") else { return };
    let _ = ended.with_code(2);
    let failure = &dir.json("results.json")["failures"][0];
    assert_eq!(failure["fingerprint"], "corrupt-answer: read");
    assert!(failure["sentence"].to_string().contains("the answer to `write`"), "{failure}");
    assert_no_accusation("mixes", r#", value = 'json.value', unknown = '"done" in text'"#, "");
}

#[test]
fn live_an_error_with_a_status_of_success_is_only_a_warning() {
    let dir = TestDir::new();
    let Some(ended) = run(&dir, "reports", ", value = 'json.value'", "") else { return };
    let stdout = ended.without_violation().stdout;
    assert!(stdout.contains("to `read` had a status of success"), "{stdout}");
    assert!(dir.json("results.json")["checkers"]["clients"].is_null(), "{stdout}");
}

#[test]
fn live_try_warns_about_a_body_without_a_marked_end() {
    let dir = TestDir::new();
    let Some(target) = target(&dir, "", "") else { return };
    let mut command = stormglass(["try", &target, "--json"]);
    command.current_dir(dir.path());
    let ended = finish(command);
    assert!(ended.stdout.contains("unmarked-body"), "{}{}", ended.stdout, ended.stderr);
}
