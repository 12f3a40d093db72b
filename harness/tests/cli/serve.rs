//! `stormglass serve`: routes, access control and stopping runs. `results/tests/pages/` tests the page.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;

use nix::sys::signal::Signal;
use results::catalog::control;
use serde_json::{Value as Json, json};

use crate::program::{CLEANUP_TIMEOUT, LIMIT, Running, TestDir, finish, stormglass};

pub struct Server {
    running: Running,
    pub address: String,
}

impl Server {
    pub fn start(dir: &TestDir, more: &[&str]) -> Self {
        let mut command = stormglass(["serve", "--listen", "127.0.0.1:0"]);
        command.args(more).arg(dir.out()).env_remove("STORMGLASS_TOKEN");
        let mut running = Running::start(command);
        let address = running.await_some("an address", |running| {
            let output = running.stdout_so_far();
            Some(output.trim().strip_prefix("http://")?.split('/').next()?.to_owned())
        });
        Server { running, address }
    }

    /// Sends a request and returns the head and body of the response.
    pub fn request(&self, request: &str, headers: &str) -> (String, Vec<u8>) {
        let mut stream = TcpStream::connect(&self.address).expect("a server");
        stream.set_read_timeout(Some(LIMIT)).unwrap();
        write!(stream, "{request} HTTP/1.0\r\n{headers}\r\n").unwrap();
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer).unwrap();
        let end = answer.windows(4).position(|four| four == b"\r\n\r\n").expect("a head");
        (String::from_utf8_lossy(&answer[..end]).into_owned(), answer[end + 4..].to_vec())
    }

    pub fn get(&self, path: &str) -> (String, Vec<u8>) {
        self.request(&format!("GET {path}"), "Host: localhost\r\n")
    }

    fn json(&self, path: &str) -> Json {
        serde_json::from_slice(&self.get(path).1).unwrap()
    }

    fn end(self) {
        self.running.signal(Signal::SIGINT);
        let _ = self.running.end_within(CLEANUP_TIMEOUT).with_code(0);
    }
}

#[test]
fn live_serves_only_run_files_and_only_to_localhost() {
    let dir = TestDir::new();
    let _ = finish(dir.raft(&[
        "--nodes",
        "3",
        "--time-limit",
        "1s",
        "--min-operations=50",
        "--faults",
        "none",
        "--seed",
        "7",
    ]))
    .with_code(0);
    fs::write(dir.path().join("secret"), "private business").unwrap();
    let server = Server::start(&dir, &[]);
    let (head, body) = server.get("/");
    assert!(head.starts_with("HTTP/1.0 200") && String::from_utf8_lossy(&body).contains("<!DOCTYPE html>"));
    let listing: Json = serde_json::from_slice(&server.get("/runs").1).unwrap();
    let run = &listing["runs"][0];
    assert_eq!(
        (&run["verdict"], &run["seed"], &run["state"]),
        (&"valid".into(), &"7".into(), &"done".into())
    );
    let path = run["path"].as_str().unwrap();

    let (head, report) = server.get(&format!("/files/{path}/report.html"));
    assert!(head.contains("text/html") && head.contains("nosniff"), "{head}");
    assert_eq!(report, fs::read(dir.out().join(path).join("report.html")).unwrap());
    let results: Json = serde_json::from_slice(&server.get(&format!("/results/{path}")).1).unwrap();
    assert_eq!(results["seed"], 7);
    let (head, zip) = server.get(&format!("/zip/{path}"));
    assert!(head.contains("application/zip") && zip.starts_with(b"PK") && zip.len() > 1000, "{head}");
    let (_, updates) = server.get(&format!("/live/{path}"));
    let updates = String::from_utf8_lossy(&updates).into_owned();
    assert!(updates.contains("\"done\":true") && updates.contains("\"phase\":\"done\""), "{updates}");

    for path in [
        "/files/../secret",
        "/files/%2e%2e/secret",
        "/files/..%2fsecret",
        "/files//etc/passwd",
        "/zip/..",
        "/none",
    ] {
        let (head, body) = server.get(path);
        assert!(head.starts_with("HTTP/1.0 404"), "{path}: {head}");
        assert!(!String::from_utf8_lossy(&body).contains("business"), "{path}");
    }
    let (head, _) = server.request("GET /runs", "Host: evil.example\r\n");
    assert!(head.starts_with("HTTP/1.0 403"), "{head}");
    let (head, _) = server.request("DELETE /runs", "Host: localhost\r\n");
    assert!(head.starts_with("HTTP/1.0 405"), "{head}");
    server.end();
}

#[test]
fn an_open_page_receives_only_the_changes() {
    let dir = TestDir::new();
    let add = |name: &str| {
        fs::create_dir_all(dir.out().join(name)).unwrap();
        fs::write(dir.out().join(name).join("plan.json"), "{}").unwrap();
    };
    ["a", "b"].into_iter().for_each(add);
    let server = Server::start(&dir, &[]);
    let since =
        |listing: &Json| server.json(&format!("/runs?since={}", listing["version"].as_str().unwrap()));
    let paths = |listing: &Json| -> Json {
        listing["runs"].as_array().unwrap().iter().map(|run| run["path"].clone()).collect()
    };
    let first = server.json("/runs");
    add("c");
    fs::remove_dir_all(dir.out().join("a")).unwrap();
    assert_eq!(paths(&server.json("/runs")), json!(["b", "c"]));
    let changes = since(&first);
    assert_eq!((paths(&changes), &changes["removed"]), (json!(["c"]), &json!(["a"])));
    assert_eq!(paths(&since(&changes)), json!([]));
    let restarted = server.json("/runs?since=other.1");
    assert_eq!((paths(&restarted), &restarted["removed"]), (json!(["b", "c"]), &Json::Null));
    server.end();
}

#[test]
fn only_permitted_requests_ask_a_run_to_stop() {
    let dir = TestDir::new();
    let run = dir.out().join("run");
    fs::create_dir_all(&run).unwrap();
    let token = ["--token", "0123456789abcdef"];
    let [local, read_only, open] = [&[][..], &["--read-only"], &["--allow-stop", token[0], token[1]]]
        .map(|more| Server::start(&dir, more));
    let bearer = format!("Authorization: Bearer {}\r\nVia: 1.1 proxy", token[1]);
    for (server, request, header, status) in [
        (&local, "POST /stop/run", "Origin: http://localhost", "202"),
        (&local, "GET /stop/run", "Origin: http://localhost", "405"),
        (&local, "POST /stop/run", "Origin: http://localhost:3000", "403"),
        (&local, "POST /stop/run", "Origin: null", "403"),
        (&local, "POST /stop/run", "Sec-Fetch-Site: same-site", "403"),
        (&local, "POST /stop/run", "Via: 1.1 proxy", "403"),
        (&local, "POST /stop/none", "Accept: */*", "404"),
        (&read_only, "POST /stop/run", "Accept: */*", "403"),
        (&open, "POST /stop/run", "Accept: */*", "403"),
        (&open, "POST /stop/run", bearer.as_str(), "202"),
    ] {
        let _running = control::Control::create(&run).unwrap();
        let (head, _) = server.request(request, &format!("Host: localhost\r\n{header}\r\n"));
        assert_eq!((&head[9..12], control::is_stop_requested(&run)), (status, status == "202"), "{header}");
        fs::remove_file(run.join(control::FILE)).unwrap();
    }
    assert!(local.request("POST /stop/run", "Host: localhost\r\n").0.starts_with("HTTP/1.0 409"));
    let (_, refusal) = read_only.request("POST /stop/run", "Host: localhost\r\n");
    assert!(String::from_utf8_lossy(&refusal).contains("without --read-only"));
    [local, read_only, open].into_iter().for_each(Server::end);
}

#[test]
fn live_a_stopped_run_fails_its_suite_and_is_not_retried() {
    let dir = TestDir::new();
    fs::create_dir_all(dir.out()).unwrap();
    let case = "[[case]]\nname = 'long'\nrun = 'raft-kv --nodes 1 --faults none --rate 20 --time-limit 10m'";
    let file = dir.file("night.toml", &format!("title = 'Night'\n{case}\nexpect = 'valid'\nruns = 1\n"));
    let server = Server::start(&dir, &[]);
    for (keep, removed) in [("on-failure", false), ("never", true)] {
        let mut command = stormglass(["suite", &file, "--retry-harness", "1", "--keep", keep, "--out"]);
        command.arg(dir.out());
        let mut suite = Running::start(command);
        let path = suite.await_some("a run", |_| {
            let listing = server.json("/runs");
            let is_live = |run: &&Json| run["status"] == "running" && run["case"] == "long";
            Some(listing["runs"].as_array()?.iter().find(is_live)?["path"].as_str()?.to_owned())
        });
        server.request(&format!("POST /stop/{path}"), "Host: localhost\r\n");
        let updates = String::from_utf8(server.get(&format!("/live/{path}")).1).unwrap();
        assert!(updates.contains("\"status\":\"interrupted\""), "{updates}");
        let ended = suite.end_within(LIMIT).with_code(255);
        let is_stopped = |line: &str| line.contains("✕ long") && line.contains("exit code 130");
        assert!(ended.stderr.lines().any(is_stopped), "{}", ended.stderr);
        let run = server.json(&format!("/runs/{path}"));
        assert_eq!((&run["status"], &run["removed"]), (&json!("interrupted"), &json!(removed)));
        assert_eq!(dir.out().join(run["path"].as_str().unwrap()).join("report.html").exists(), !removed);
    }
    server.end();
}

#[test]
fn non_loopback_address_requires_a_token() {
    let dir = TestDir::new();
    fs::create_dir_all(dir.out()).unwrap();
    let runs = dir.out().to_str().unwrap().to_owned();
    let mut open = stormglass(["serve", "--listen", "0.0.0.0:0", &runs]);
    open.env_remove("STORMGLASS_TOKEN");
    let ended = finish(open).with_code(254);
    assert!(ended.stderr.contains("give a token"), "{}", ended.stderr);
    let token = "0123456789abcdef";
    let server = Server::start(&dir, &["--token", token]);
    assert!(server.get("/runs").0.starts_with("HTTP/1.0 403"));
    assert!(server.get("/runs?token=wrong-wrong-wrong").0.starts_with("HTTP/1.0 403"));
    let (head, _) = server.get(&format!("/runs?token={token}"));
    assert!(head.starts_with("HTTP/1.0 200") && head.to_lowercase().contains("set-cookie"), "{head}");
    let cookie = format!("Host: any.example\r\nCookie: a=b; stormglass-token={token}\r\n");
    assert!(server.request("GET /runs", &cookie).0.starts_with("HTTP/1.0 200"));
    let bearer = format!("Authorization: Bearer {token}\r\n");
    assert!(server.request("GET /runs", &bearer).0.starts_with("HTTP/1.0 200"));
    server.end();
}
