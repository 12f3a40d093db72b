//! Tests how server processes exit at failpoints and after disk errors.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus};
use std::time::Duration;

use raft_kv::Connection;
use raft_kv::api::{Failure, Request, Response, RoleName};
use raft_kv::failpoints::{CATALOGUE, Failpoint};
use raft_kv::machine::{Command as Write, SessionCommand, Value};
use raft_kv::server::{EXIT_DATA_CORRUPT, EXIT_DISK_FAILED};
use tokio::time::{sleep, timeout};

use crate::servers::free_address;

/// The time limit for any wait in these tests.
const LIMIT: Duration = Duration::from_secs(30);

/// Entries between snapshots.
const THRESHOLD: i64 = 25;

struct Server {
    dir: PathBuf,
    client_address: String,
    args: Vec<String>,
    child: Option<Child>,
}

impl Server {
    fn new(dir: &Path, name: &str, peer_address: &str, peers: &[String]) -> Self {
        let dir = dir.join(name);
        fs::create_dir_all(dir.join("data")).expect("a directory");
        let client_address = free_address();
        let mut args = vec![
            format!("--id={name}"),
            format!("--listen-peer={peer_address}"),
            format!("--listen-client={client_address}"),
            format!("--data={}", dir.join("data").display()),
            format!("--snapshot-threshold={THRESHOLD}"),
            "--failpoints".to_owned(),
        ];
        args.extend(peers.iter().map(|peer| format!("--peer={peer}")));
        Server { dir, client_address, args, child: None }
    }

    fn alone(dir: &Path) -> Self {
        Server::new(dir, "n1", &free_address(), &[])
    }

    fn start(&mut self) {
        let log = File::options().create(true).append(true).open(self.dir.join("server.log"));
        let mut command = Command::new(env!("CARGO_BIN_EXE_raft-kv"));
        command.args(&self.args).stderr(log.expect("a log"));
        self.child = Some(command.spawn().expect("a server"));
    }

    fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().expect("it can be killed");
            child.wait().expect("it ends");
        }
    }

    /// Returns the exit status if the process has exited.
    fn end(&mut self) -> Option<ExitStatus> {
        let end = self.child.as_mut()?.try_wait().expect("a state")?;
        self.child = None;
        Some(end)
    }

    async fn wait_for_exit(&mut self) -> ExitStatus {
        let wait = async {
            loop {
                if let Some(end) = self.end() {
                    return end;
                }
                sleep(Duration::from_millis(5)).await;
            }
        };
        timeout(LIMIT, wait).await.expect("it ends in time")
    }

    fn last_line(&self) -> String {
        let log = fs::read_to_string(self.dir.join("server.log")).expect("a log");
        log.lines().last().unwrap_or_default().to_owned()
    }

    async fn ask(&self, request: Request) -> Option<Response> {
        ask(&self.client_address, request).await
    }

    async fn arm(&self, failpoint: Failpoint) {
        let arm = || self.ask(Request::Arm { failpoint: failpoint.to_string() });
        let armed = async {
            while arm().await != Some(Response::Value(Value::Nil)) {
                sleep(Duration::from_millis(5)).await;
            }
        };
        timeout(LIMIT, armed).await.expect("armed in time");
    }
}

async fn ask(address: &str, request: Request) -> Option<Response> {
    let limit = Duration::from_secs(1);
    let mut connection = Connection::connect(address, limit).await.ok()?;
    timeout(limit, connection.request(request)).await.ok()?.ok()
}

impl Drop for Server {
    fn drop(&mut self) {
        self.kill();
    }
}

struct Cluster {
    servers: BTreeMap<String, Server>,
    session: u64,
    /// The number of values appended. The values count up from 0.
    appended: i64,
}

impl Cluster {
    fn new(dir: &Path) -> Self {
        let names = ["n1", "n2", "n3"];
        let peers = names.map(|name| format!("{name}={}", free_address()));
        let server = |(name, peer): (&str, &String)| {
            let address = peer.split_once('=').expect("a peer").1;
            let mut server = Server::new(dir, name, address, &peers);
            server.start();
            (name.to_owned(), server)
        };
        let servers = names.into_iter().zip(&peers).map(server).collect();
        Cluster { servers, session: 0, appended: 0 }
    }

    /// Retries a request on all servers until one executes it.
    async fn execute(&self, request: Request) -> Response {
        let attempts = async {
            loop {
                for server in self.servers.values() {
                    match server.ask(request.clone()).await {
                        None
                        | Some(Response::Failed(
                            Failure::NotLeader { .. } | Failure::Unavailable(_) | Failure::Indefinite(_),
                        )) => {}
                        Some(response) => return response,
                    }
                }
                sleep(Duration::from_millis(20)).await;
            }
        };
        timeout(LIMIT, attempts).await.expect("done in time")
    }

    async fn append(&mut self) {
        if self.session == 0 {
            let Response::Registered { session } = self.execute(Request::RegisterClient).await else {
                panic!("no session");
            };
            self.session = session;
        }
        let command = Write::Append { key: "list".to_owned(), value: Value::Int(self.appended) };
        self.appended += 1;
        let command = SessionCommand { session: self.session, seq: self.appended as u64, command };
        assert_eq!(self.execute(Request::Command(command)).await, Response::Value(Value::Int(self.appended)));
    }

    async fn leader(&self) -> String {
        let found = async {
            loop {
                for (name, server) in &self.servers {
                    if let Some(Response::Status(status)) = server.ask(Request::Status).await
                        && status.role == RoleName::Leader
                    {
                        return name.clone();
                    }
                }
                sleep(Duration::from_millis(20)).await;
            }
        };
        timeout(LIMIT, found).await.expect("a leader in time")
    }

    fn server(&mut self, name: &str) -> &mut Server {
        self.servers.get_mut(name).expect("a server")
    }

    /// Arms and triggers `failpoint`. Returns the servers of which one must crash.
    async fn trigger(&mut self, failpoint: Failpoint) -> Vec<String> {
        let leader = self.leader().await;
        let followers: Vec<String> = self.servers.keys().filter(|name| **name != leader).cloned().collect();
        match failpoint {
            Failpoint::BeforeVoteFsync | Failpoint::AfterVoteFsync | Failpoint::OnBecomingLeader => {
                for follower in &followers {
                    self.server(follower).arm(failpoint).await;
                }
                self.server(&leader).kill();
                followers
            }
            Failpoint::AfterApplyBeforeReply => {
                self.server(&leader).arm(failpoint).await;
                self.append().await;
                vec![leader]
            }
            Failpoint::InSnapshotTransfer => {
                self.server(&followers[0]).kill();
                for _ in 0..2 * THRESHOLD {
                    self.append().await;
                }
                self.server(&leader).arm(failpoint).await;
                self.server(&followers[0]).start();
                vec![leader]
            }
            Failpoint::BeforeAppendFsync
            | Failpoint::AfterAppendFsync
            | Failpoint::BeforeSnapshotRename
            | Failpoint::BetweenSnapshotAndLog
            | Failpoint::BeforeApply => {
                self.server(&followers[0]).arm(failpoint).await;
                for _ in 0..=THRESHOLD {
                    self.append().await;
                }
                vec![followers[0].clone()]
            }
        }
    }
}

#[tokio::test]
async fn crash_at_each_failpoint_loses_no_acknowledged_write() {
    let dir = tempfile::tempdir().expect("temp dir");
    let mut cluster = Cluster::new(dir.path());
    cluster.append().await;
    for info in CATALOGUE {
        let candidates = cluster.trigger(info.failpoint).await;
        let (dead, end) = timeout(LIMIT, async {
            loop {
                let ended = candidates.iter().find_map(|name| Some((name, cluster.server(name).end()?)));
                if let Some(ended) = ended {
                    return ended;
                }
                sleep(Duration::from_millis(5)).await;
            }
        })
        .await
        .unwrap_or_else(|_| panic!("no server crashed at {}", info.name));
        assert_eq!(end.signal(), Some(9), "{}", info.name);
        let last = cluster.server(dead).last_line();
        assert!(last.contains(&format!("failpoint={}", info.name)), "{last}");
        for server in cluster.servers.values_mut() {
            // Restart all servers to clear failpoints that are still armed.
            server.kill();
            server.start();
        }
        cluster.append().await;
        let list = Value::list((0..cluster.appended).map(Value::Int));
        let read = cluster.execute(Request::Get { key: "list".to_owned() }).await;
        assert_eq!(read, Response::Value(list), "{}", info.name);
    }
}

#[tokio::test]
async fn failpoints_require_the_flag_and_can_be_disarmed() {
    let dir = tempfile::tempdir().expect("temp dir");
    let mut server = Server::alone(dir.path());
    server.start();
    server.arm(Failpoint::BeforeAppendFsync).await;
    assert_eq!(server.ask(Request::Disarm).await, Some(Response::Value(Value::Nil)));
    let unknown = server.ask(Request::Arm { failpoint: "before-lunch".to_owned() }).await;
    let Some(Response::Failed(Failure::Malformed(reason))) = unknown else { panic!("{unknown:?}") };
    assert!(reason.contains("before-lunch") && reason.contains("before-vote-fsync"), "{reason}");
    let written = async {
        let write = || server.ask(Request::plain(Write::Incr { key: "n".to_owned(), delta: 1 }));
        while !matches!(write().await, Some(Response::Value(_))) {}
    };
    timeout(LIMIT, written).await.expect("the disarmed server keeps running");
    server.kill();
    server.args.retain(|arg| arg != "--failpoints");
    server.start();
    let refused = timeout(LIMIT, async {
        loop {
            if let Some(response) = server.ask(Request::Arm { failpoint: "before-apply".to_owned() }).await {
                return response;
            }
        }
    });
    let refused = refused.await.expect("an answer in time");
    assert!(matches!(&refused, Response::Failed(Failure::Unavailable(why)) if why.contains("--failpoints")));
}

async fn write_forever(address: &str) {
    loop {
        let write = Request::plain(Write::Incr { key: "n".to_owned(), delta: 1 });
        if ask(address, write).await.is_none() {
            sleep(Duration::from_millis(5)).await;
        }
    }
}

/// Symlinks to special files produce real I/O errors without a faulty disk.
#[tokio::test]
async fn server_exits_and_logs_the_cause_when_its_disk_fails() {
    let cases = [
        // Description, file name, symlink target, and two parts of the expected message.
        ("a read that fails", "log", "/proc/self/mem", "cannot read", "Input/output error"),
        ("no space at the start", "log.tmp", "/dev/full", "cannot write", "No space left on device"),
        ("an fsync that fails", "log.tmp", "/dev/null", "cannot fsync", "Invalid argument"),
        ("no space later on", "snapshot.tmp", "/dev/full", "cannot write", "No space left on device"),
    ];
    for (what, name, device, action, reason) in cases {
        let dir = tempfile::tempdir().expect("temp dir");
        let mut server = Server::alone(dir.path());
        let path = server.dir.join("data").join(name);
        symlink(device, &path).expect("a link");
        server.start();
        let address = server.client_address.clone();
        let end = tokio::select! {
            end = server.wait_for_exit() => end,
            () = write_forever(&address) => unreachable!("the write loop never returns"),
        };
        assert_eq!(end.code(), Some(EXIT_DISK_FAILED), "{what}");
        let last = server.last_line();
        for part in ["stopped", "exit_code=74", action, name, reason] {
            assert!(last.contains(part), "{what}: `{part}` is missing in {last}");
        }
    }
}

#[tokio::test]
async fn server_rejects_corrupt_or_foreign_data() {
    let dir = tempfile::tempdir().expect("temp dir");
    let mut server = Server::alone(dir.path());
    server.start();
    server.arm(Failpoint::BeforeApply).await;
    server.kill();
    server.args[0] = "--id=n2".to_owned();
    server.start();
    assert_eq!(server.wait_for_exit().await.code(), Some(EXIT_DATA_CORRUPT));
    assert!(server.last_line().contains("belongs to n1, not to n2"), "{}", server.last_line());
    server.args[0] = "--id=n1".to_owned();
    let log = server.dir.join("data/log");
    let mut bytes = fs::read(&log).expect("a log");
    bytes[20] ^= 1;
    fs::write(&log, bytes).expect("damage");
    server.start();
    assert_eq!(server.wait_for_exit().await.code(), Some(EXIT_DATA_CORRUPT));
    assert!(server.last_line().contains("is corrupt at offset 8"), "{}", server.last_line());
}
