//! `stormglass serve`: routes, access control and the page in a browser.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;

use nix::sys::signal::Signal;
use serde_json::Value as Json;

use crate::program::{CLEANUP_TIMEOUT, LIMIT, Running, TestDir, finish, skip_missing, stormglass};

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

    fn end(self) {
        self.running.signal(Signal::SIGINT);
        let _ = self.running.end_within(CLEANUP_TIMEOUT).with_code(0);
    }
}

#[test]
fn serves_only_run_files_and_only_to_localhost() {
    let dir = TestDir::new();
    let _ = finish(dir.raft(&["--nodes", "3", "--time-limit", "1s", "--faults", "none", "--seed", "7"]))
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

/// Returns the DOM of a page after its scripts have run.
fn browsed(dir: &TestDir, address: &str) -> Option<String> {
    let mut command = std::process::Command::new("chromium");
    command
        .args([
            "--headless=new",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-dev-shm-usage",
            "--no-first-run",
        ])
        .args(["--disable-background-networking", "--disable-component-update", "--disable-sync"])
        .args(["--virtual-time-budget=5000", "--window-size=1300,1000", "--dump-dom"])
        .arg(format!("--user-data-dir={}", dir.path().join("browser").display()))
        .arg(address);
    let Ok(output) = command.output() else {
        skip_missing("chromium");
        return None;
    };
    Some(String::from_utf8_lossy(&output.stdout).into_owned())
}

#[test]
fn the_page_shows_runs_and_compares_two_in_a_browser() {
    let dir = TestDir::new();
    for seed in ["7", "8"] {
        let run = ["--nodes", "1", "--time-limit", "300ms", "--faults", "none", "--seed", seed];
        let _ = finish(dir.raft(&run)).with_code(0);
    }
    let server = Server::start(&dir, &[]);
    let listing: Json = serde_json::from_slice(&server.get("/runs").1).unwrap();
    let paths = [0, 1].map(|n| listing["runs"][n]["path"].as_str().unwrap());
    let compare = format!("#compare={}", paths.join(","));
    for (view, texts) in [
        ("", ["raft-kv · register", "2 runs", "✓ valid"]),
        (compare.as_str(), ["Run comparison", "read p99", "checker linearizable"]),
    ] {
        let Some(dom) = browsed(&dir, &format!("http://{}/{view}", server.address)) else { return };
        let root = dom.split('>').find(|tag| tag.contains("<html")).unwrap_or_default();
        assert!(root.contains("data-ready") && !root.contains("data-errors"), "{view}: {root}");
        for text in texts {
            assert!(dom.contains(text), "`{text}` is missing in {view}");
        }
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
