//! With `reads = "primary"`, some clients write at a new primary while others still read at the old one.

use crate::program::{Ended, TestDir, finish, skip_missing};

/// n2 takes over from n1 after 20 writes. n1 keeps its claim, and lets its writes hang, until it gets reads of a
/// key that n2 has written. If it `lingers`, it answers 20 of them from its old data.
const SERVER: &str = r#"
import json, sys, time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
me, mode, log, resigned = sys.argv[2], sys.argv[3], Path("../log"), Path("../resigned")
log.touch()
stale = []
def entries(): return [json.loads(line) for line in log.read_text().split("\n")[:-1]]
def primary(): return "n1" if len(entries()) < 20 else "n2"
def is_deposed(): return me == "n1" != primary() and mode != "forwards" and not resigned.exists()
class Handler(BaseHTTPRequestHandler):
    def answer(self, status, body=""):
        self.send_response(status)
        self.send_header("Content-Length", len(body))
        self.end_headers()
        self.wfile.write(body.encode())
    def do_GET(self):
        was_deposed = is_deposed()
        if me != primary() and not was_deposed: return self.answer(503)
        if self.path == "/role": return self.answer(200)
        writes = [(node, value) for node, key, value in entries() if key == self.path]
        if was_deposed and any(node == "n2" for node, _ in writes):
            if mode == "stops":
                resigned.touch()
                return self.answer(503)
            stale.append(self.path)
            if len(stale) >= 20: resigned.touch()
            writes = [write for write in writes if write[0] == "n1"]
        self.answer(200, writes[-1][1]) if writes else self.answer(404)
    def do_PUT(self):
        value = self.rfile.read(int(self.headers["Content-Length"])).decode()
        while is_deposed(): time.sleep(0.02)
        if me != primary() and mode != "forwards": return self.answer(503)
        with log.open("a") as file: file.write(json.dumps([me, self.path, value]) + "\n")
        self.answer(200)
    def log_message(self, *_): pass
ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer((sys.argv[1], 7000), Handler).serve_forever()
"#;

const TARGET: &str = r#"
default_nodes = 3
options = { mode = "lingers" }
[node]
command = "/usr/bin/python3"
args = ["{{ here }}/server.py", "{{ node.client_ip }}", "{{ node.name }}", "{{ opt.mode }}"]
[primary]
http = "http://{{ node.client_ip }}:7000/role"
within = "10s"
[client]
protocol = "http"
address = "{{ node.client_ip }}:7000"
reads = "primary"
read = { path = "/{{ key }}", absent = [404], fail = [503] }
write = { method = "PUT", path = "/{{ key }}", body = "{{ value }}", fail = [503] }
"#;

/// The timeout is so long that it frees no client from the old primary.
fn run(dir: &TestDir, mode: &str, more_fields: &str) -> Option<Ended> {
    if !std::fs::exists("/usr/bin/python3").unwrap() {
        skip_missing("python3");
        return None;
    }
    dir.file("server.py", SERVER);
    let target = dir.file("store.toml", &format!("{TARGET}{more_fields}"));
    let flags = "-w register -f none -c 6 -r 100 -t 2s --min-operations 150 --op-timeout 40s --seed 1 --json";
    Some(finish(dir.run(&format!("{target} --opt mode={mode} {flags}"))))
}

#[test]
fn live_a_deposed_primary_that_answers_reads_is_invalid() {
    let Some(ended) = run(&TestDir::new(), "lingers", "") else { return };
    assert_eq!(ended.with_code(1).json()["headline"]["anomaly"], "stale-read");
}

#[test]
fn live_a_deposed_primary_that_refuses_stale_reads_is_valid() {
    let Some(ended) = run(&TestDir::new(), "stops", "") else { return };
    ended.with_code(0);
}

#[test]
fn live_writes_can_go_through_followers() {
    let dir = TestDir::new();
    let Some(ended) = run(&dir, "forwards", "writes = 'any'") else { return };
    ended.with_code(0);
    let history = dir.history();
    let is_served_by_n3 = |f: &str| {
        history.iter().any(|event| event["type"] == "ok" && event["f"] == f && event["node"] == "n3")
    };
    assert!(is_served_by_n3("write") && !is_served_by_n3("read"));
}
