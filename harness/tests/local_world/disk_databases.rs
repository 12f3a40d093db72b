//! Power failures under real databases. Only those that fsync before replying keep all acknowledged
//! writes.

use std::fs;
use std::io::{BufRead, BufReader, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use harness::disk::{Disk, PowerFailure};

use crate::scenario::{Skip, wait_until};

/// Databases can take seconds to start on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(30);
const REDIS_PORT: u16 = 6379;
const ETCD_PORT: u16 = 2379;

/// A database on a disk of its own.
struct Database {
    program: &'static str,
    arguments: Vec<String>,
    port: u16,
    log: PathBuf,
    disk: Disk,
    running: Child,
}

impl Database {
    fn start(program: &'static str, arguments: Vec<String>, port: u16, data: &Path) -> Result<Self, Skip> {
        fs::create_dir(data).expect("a directory");
        let log = data.with_extension("log");
        let disk = Disk::mount(data, 3).expect("a disk");
        let running = match spawn(program, &arguments, &log) {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return Err(Skip::missing_program(format!("{program} is not installed")));
            }
            running => running.expect("a process"),
        };
        let database = Database { program, arguments, port, log, disk, running };
        database.await_port();
        Ok(database)
    }

    fn await_port(&self) {
        let open = wait_until(TIMEOUT, || TcpStream::connect(("127.0.0.1", self.port)).ok());
        open.unwrap_or_else(|| panic!("{} does not start:\n{}", self.program, self.log()));
    }

    fn log(&self) -> String {
        fs::read_to_string(&self.log).unwrap_or_default()
    }

    /// Kills the database, simulates a power failure and restarts it.
    fn lose_power(&mut self, failure: PowerFailure) {
        self.kill();
        self.disk.power_failure(failure).expect("a power failure");
        self.running = spawn(self.program, &self.arguments, &self.log).expect("a process");
        self.await_port();
    }

    fn kill(&mut self) {
        self.running.kill().expect("a child process");
        self.running.wait().expect("a child process");
    }
}

impl Drop for Database {
    fn drop(&mut self) {
        let _ = self.running.kill();
        let _ = self.running.wait();
    }
}

fn spawn(program: &str, arguments: &[String], log: &Path) -> std::io::Result<Child> {
    let log = || fs::OpenOptions::new().create(true).append(true).open(log).map(Stdio::from);
    Command::new(program).args(arguments).stdin(Stdio::null()).stdout(log()?).stderr(log()?).spawn()
}

/// Redis never calls fsync with `no`, and replies after it with `always`.
pub fn run_redis(directory: &Path) -> Result<(), Skip> {
    let start = |policy: &str| {
        let data = directory.join(policy);
        let options = ["--appendonly", "yes", "--appendfsync", policy, "--save", "", "--dir"];
        let mut arguments: Vec<String> = options.iter().map(|option| (*option).to_owned()).collect();
        arguments.push(data.display().to_string());
        arguments.extend(["--port".to_owned(), REDIS_PORT.to_string()]);
        Database::start("redis-server", arguments, REDIS_PORT, &data)
    };
    let mut redis = start("no")?;
    let acknowledged = redis_write(&redis, 1000);
    redis.lose_power(PowerFailure::LoseUnsynced);
    assert_eq!(redis_size(&redis), 0, "{}", redis.log());
    println!("  redis, appendfsync no: {acknowledged} keys acknowledged, 0 left");
    drop(redis);

    let mut redis = start("always")?;
    for failure in [PowerFailure::LoseUnsynced, PowerFailure::Torn] {
        let acknowledged = redis_write(&redis, 1000);
        redis.lose_power(failure);
        let left = redis_size(&redis);
        assert!(left >= acknowledged, "{left} of {acknowledged} left by {failure:?}:\n{}", redis.log());
        println!("  redis, appendfsync always: {acknowledged} keys acknowledged, {left} left");
    }
    Ok(())
}

/// Writes `keys` new keys and returns the total number acknowledged.
fn redis_write(redis: &Database, keys: usize) -> usize {
    let before = redis_size(redis);
    let mut connection = TcpStream::connect(("127.0.0.1", redis.port)).expect("a connection");
    let commands: String = (before..before + keys).map(|key| format!("SET key{key} {key}\r\n")).collect();
    connection.write_all(commands.as_bytes()).expect("an open connection");
    let answers = BufReader::new(connection).lines().take(keys);
    assert!(answers.map(|answer| answer.expect("an answer")).all(|answer| answer == "+OK"));
    before + keys
}

fn redis_size(redis: &Database) -> usize {
    let ask = || {
        let mut connection = TcpStream::connect(("127.0.0.1", redis.port)).ok()?;
        connection.write_all(b"DBSIZE\r\n").ok()?;
        let mut answer = String::new();
        BufReader::new(connection).read_line(&mut answer).ok()?;
        // Redis returns an error while it loads its log.
        answer.strip_prefix(':')?.trim().parse().ok()
    };
    wait_until(TIMEOUT, ask).unwrap_or_else(|| panic!("redis does not answer:\n{}", redis.log()))
}

/// etcd fsyncs its log before it answers.
pub fn run_etcd(directory: &Path) -> Result<(), Skip> {
    let data = directory.join("etcd");
    let arguments = vec!["--data-dir".to_owned(), data.join("member").display().to_string()];
    let mut etcd = Database::start("etcd", arguments, ETCD_PORT, &data)?;
    let mut written = 0;
    for failure in [PowerFailure::LoseUnsynced, PowerFailure::Torn] {
        for _ in 0..50 {
            let key = format!("{written:08}");
            let done = |answer: String| answer.contains("revision").then_some(());
            let put = format!(r#"{{"key":"{key}","value":"AAAA"}}"#);
            let acknowledged = wait_until(TIMEOUT, || ask_etcd("put", &put).and_then(done));
            acknowledged.unwrap_or_else(|| panic!("etcd does not write:\n{}", etcd.log()));
            written += 1;
        }
        etcd.lose_power(failure);
        let all = r#"{"key":"AA==","range_end":"AA==","count_only":true}"#;
        let count = |answer: String| {
            let count = answer.split_once(r#""count":""#)?.1.split_once('"')?.0;
            count.parse::<usize>().ok()
        };
        let left = wait_until(TIMEOUT, || ask_etcd("range", all).and_then(count));
        let left = left.unwrap_or_else(|| panic!("etcd does not read:\n{}", etcd.log()));
        assert_eq!(left, written, "{failure:?}:\n{}", etcd.log());
        println!("  etcd: {written} keys acknowledged, {left} left");
    }
    Ok(())
}

/// Sends a request to etcd's JSON gateway. Keys must be base64, which strings of eight digits are.
fn ask_etcd(what: &str, body: &str) -> Option<String> {
    let mut connection = TcpStream::connect(("127.0.0.1", ETCD_PORT)).ok()?;
    let length = body.len();
    write!(
        connection,
        "POST /v3/kv/{what} HTTP/1.1\r\nHost: etcd\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
    )
    .ok()?;
    let mut answer = String::new();
    connection.read_to_string(&mut answer).ok()?;
    answer.starts_with("HTTP/1.1 200").then_some(answer)
}
