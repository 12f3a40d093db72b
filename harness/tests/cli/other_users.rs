//! What another user of the machine gets from a run, a test and `serve`. Only root can be such a user.

use std::fs;
use std::io::{ErrorKind, Write};
use std::net::TcpStream;

use serde_json::json;

use crate::driver::{Driver, reply};
use crate::program::{LIMIT, TestDir, skip_missing, stormglass};
use crate::serve::Server;

const NOBODY: u32 = 65534;

fn is_root() -> bool {
    let is_root = nix::unistd::geteuid().is_root();
    if !is_root {
        eprintln!("skipped: only root can act as another user");
    }
    is_root
}

/// The kernel takes the owner of a new socket, and the access to files, from this ID of the thread.
fn as_nobody<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let switched = || {
        nix::unistd::setfsgid(NOBODY.into());
        nix::unistd::setfsuid(NOBODY.into());
        work()
    };
    std::thread::scope(|scope| scope.spawn(switched).join().unwrap())
}

#[test]
fn serve_gives_another_user_only_the_metrics_and_a_proxy_nothing() {
    let dir = TestDir::new();
    fs::create_dir_all(dir.out()).unwrap();
    fs::write(dir.out().join("private"), "text").unwrap();
    let status = |(head, _): (String, Vec<u8>)| head[9..12].to_owned();
    let server = Server::start(&dir, &[]);
    assert_eq!(status(server.get("/files/private")), "200");
    let proxied = "Host: localhost\r\nX-Forwarded-For: 127.0.0.1\r\n";
    assert_eq!(status(server.request("GET /files/private", proxied)), "403");
    if !is_root() {
        return;
    }
    for (path, expected) in [("/files/private", "403"), ("/runs", "403"), ("/", "403"), ("/metrics", "200")] {
        assert_eq!(status(as_nobody(|| server.get(path))), expected, "{path}");
    }
    let shared = Server::start(&dir, &["--token", "0123456789abcdef"]);
    assert_eq!(status(as_nobody(|| shared.get("/files/private?token=0123456789abcdef"))), "200");
}

#[test]
fn live_another_user_reaches_neither_the_port_nor_the_files_of_a_test() {
    if !targets::target::is_installed("redis-server") {
        return skip_missing("redis-server");
    }
    if !is_root() {
        return;
    }
    for sandbox in ["optional", "off"] {
        let dir = TestDir::new();
        let mut command = stormglass(["drive", "redis", "--out"]);
        command.arg(dir.out()).env("STORMGLASS_SANDBOX", sandbox);
        let mut test = Driver::of(command).begin();
        let address = test.result(json!({"op": "address"}))["address"].as_str().unwrap().to_owned();
        let send = |command: &[u8]| {
            let mut stream = TcpStream::connect(&address).ok()?;
            stream.write_all(command).ok().map(|()| stream)
        };
        // It closes before the run can look up its user.
        as_nobody(|| drop(send(b"SET blind 1\r\n")));
        let answer = as_nobody(|| send(b"PING\r\n").map(|stream| reply(&stream, LIMIT)));
        assert_eq!(answer.unwrap_or_default(), "", "{sandbox}");
        let own = test.ask("", "EXISTS blind");
        assert!(own == ":0" || own.starts_with("-NOAUTH"), "{own}");

        let first_in = |dir: &std::path::Path| dir.read_dir().unwrap().next().unwrap().unwrap().path();
        let log = first_in(&first_in(&dir.out())).join("nodes/n1/server.log");
        assert!(log.exists());
        assert_eq!(as_nobody(|| fs::read(&log)).unwrap_err().kind(), ErrorKind::PermissionDenied);
    }
}
