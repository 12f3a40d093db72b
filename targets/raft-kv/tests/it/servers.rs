//! Tests in-process servers with loopback sockets and real files.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicU16, Ordering::Relaxed};
use std::time::Duration;

use raft_kv::Connection;
use raft_kv::api::{Failure, Request, Response, Status};
use raft_kv::core::ReadMode;
use raft_kv::machine::{Command, SessionCommand, Value};
use raft_kv::server::{Args, ServerError, serve};
use serving::server::{NodeArgs, PeerAddress};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

/// The time limit for any wait in these tests.
const LIMIT: Duration = Duration::from_secs(20);

struct Running {
    stop: oneshot::Sender<()>,
    task: JoinHandle<Result<(), ServerError>>,
}

struct Cluster {
    dir: tempfile::TempDir,
    args: BTreeMap<&'static str, Args>,
    running: BTreeMap<&'static str, Running>,
    /// The session ID and last sequence number, which make appends safe to retry.
    session: Cell<(u64, u64)>,
}

/// Returns a unique loopback address. Outgoing connections use 127.0.0.1, so they cannot take the port
/// while a server is down.
pub fn free_address() -> String {
    static NEXT_PORT: AtomicU16 = AtomicU16::new(7000);
    let [.., a, b] = std::process::id().to_be_bytes();
    format!("127.77.{a}.{b}:{}", NEXT_PORT.fetch_add(1, Relaxed))
}

impl Cluster {
    fn new(names: &[&'static str]) -> Self {
        let dir = tempfile::tempdir().expect("temp dir");
        let address =
            |name: &&'static str| PeerAddress { id: name.parse().expect("a name"), address: free_address() };
        let peers: Vec<PeerAddress> = names.iter().map(address).collect();
        let mut cluster =
            Cluster { dir, args: BTreeMap::new(), running: BTreeMap::new(), session: Cell::new((0, 0)) };
        for (name, own) in names.iter().zip(&peers) {
            let args = arguments(cluster.dir.path(), name, &own.address, peers.clone());
            cluster.args.insert(*name, args);
            cluster.start(name);
        }
        cluster
    }

    fn start(&mut self, name: &'static str) {
        let (stop, stopped) = oneshot::channel::<()>();
        let args = self.args[name].clone();
        let shutdown = async {
            let _ = stopped.await;
        };
        let task = tokio::spawn(serve(args, shutdown));
        self.running.insert(name, Running { stop, task });
    }

    async fn stop(&mut self, name: &'static str) {
        let Running { stop, task } = self.running.remove(name).expect("it runs");
        drop(stop);
        let ended = timeout(LIMIT, task).await.expect("stops in time");
        ended.expect("no panic").expect("no error");
    }

    async fn ask(&self, name: &str, request: Request) -> Option<Response> {
        let limit = Duration::from_secs(1);
        let address = &self.args[name].place.listen_client;
        let mut connection = Connection::connect(address, limit).await.ok()?;
        let answer = timeout(Duration::from_secs(2), connection.request(request)).await;
        answer.ok()?.ok()
    }

    /// Retries a request on the running servers until one executes it. The request must be idempotent,
    /// because a busy machine can cause elections at any time.
    async fn execute(&self, request: Request) -> Response {
        let attempts = async {
            loop {
                for name in self.running.keys() {
                    match self.ask(name, request.clone()).await {
                        None | Some(Response::Failed(Failure::NotLeader { .. })) => {}
                        Some(Response::Failed(Failure::Unavailable(_))) => {}
                        Some(Response::Failed(Failure::Indefinite(_))) => {}
                        Some(response) => return response,
                    }
                }
                sleep(Duration::from_millis(50)).await;
            }
        };
        timeout(LIMIT, attempts).await.expect("done in time")
    }

    async fn append(&self, key: &str, value: i64) -> Response {
        let (mut session, last) = self.session.get();
        if session == 0 {
            match self.execute(Request::RegisterClient).await {
                Response::Registered { session: new } => session = new,
                other => panic!("{other:?}"),
            }
        }
        let seq = last + 1;
        self.session.set((session, seq));
        let key = key.to_owned();
        let value = Value::Int(value);
        let command = Command::Append { key, value };
        let command = SessionCommand { session, seq, command };
        self.execute(Request::Command(command)).await
    }

    async fn get(&self, key: &str) -> Value {
        match self.execute(Request::Get { key: key.to_owned() }).await {
            Response::Value(value) => value,
            other => panic!("{other:?}"),
        }
    }

    async fn status_when(&self, name: &str, test: impl Fn(&Status) -> bool) -> Status {
        let attempts = async {
            loop {
                if let Some(Response::Status(status)) = self.ask(name, Request::Status).await
                    && test(&status)
                {
                    return *status;
                }
                sleep(Duration::from_millis(20)).await;
            }
        };
        timeout(LIMIT, attempts).await.expect("in time")
    }
}

fn arguments(dir: &Path, name: &str, listen_peer: &str, peer: Vec<PeerAddress>) -> Args {
    let place = NodeArgs {
        id: name.parse().expect("a name"),
        listen_peer: listen_peer.to_owned(),
        listen_client: free_address(),
        peer,
        data: dir.join(name),
        seed: Some(1),
        failpoints: false,
        join: false,
    };
    Args {
        place,
        read_mode: ReadMode::ReadIndex,
        election_timeout: Duration::from_millis(300),
        snapshot_threshold: 50,
        bug: Vec::new(),
    }
}

fn numbers(range: std::ops::Range<i64>) -> Value {
    Value::list(range.map(Value::Int))
}

#[tokio::test]
async fn acknowledged_writes_survive_a_full_restart() {
    let mut cluster = Cluster::new(&["n1", "n2", "n3"]);
    for n in 0..120 {
        assert_eq!(cluster.append("list", n).await, Response::Value(Value::Int(n + 1)));
    }
    for name in ["n1", "n2", "n3"] {
        cluster.stop(name).await;
    }
    for name in ["n1", "n2", "n3"] {
        cluster.start(name);
    }
    assert_eq!(cluster.get("list").await, numbers(0..120));
}

#[tokio::test]
async fn a_retried_command_executes_once() {
    let cluster = Cluster::new(&["n1"]);
    let Response::Registered { session } = cluster.execute(Request::RegisterClient).await else {
        panic!("no session");
    };
    let incr = |session, seq| {
        let command = Command::Incr { key: "c".to_owned(), delta: 1 };
        Request::Command(SessionCommand { session, seq, command })
    };
    for (seq, expected) in [(1, 1), (1, 1), (2, 2), (2, 2)] {
        let answer = cluster.execute(incr(session, seq)).await;
        assert_eq!(answer, Response::Value(Value::Int(expected)));
    }
    let stale = cluster.execute(incr(session, 1)).await;
    assert_eq!(stale, Response::Failed(Failure::StaleSequence));
    let unknown = cluster.execute(incr(session + 1, 1)).await;
    assert_eq!(unknown, Response::Failed(Failure::SessionExpired));
    assert_eq!(cluster.get("c").await, Value::Int(2));
}

#[tokio::test]
async fn a_lagging_server_gets_a_snapshot() {
    let mut cluster = Cluster::new(&["n1", "n2", "n3"]);
    cluster.append("list", 0).await;
    cluster.stop("n3").await;
    for n in 1..200 {
        cluster.append("list", n).await;
    }
    let ahead = cluster.status_when("n1", |s| s.leader.is_some()).await;
    assert!(ahead.snapshot.index > 100, "{ahead:?}");
    cluster.start("n3");
    let caught_up = cluster.status_when("n3", |s| s.applied >= ahead.commit).await;
    assert!(caught_up.snapshot.index > 100, "{caught_up:?}");
    // The installed snapshot survives a restart.
    cluster.stop("n3").await;
    cluster.start("n3");
    cluster.stop("n1").await;
    assert_eq!(cluster.get("list").await, numbers(0..200));
}

#[tokio::test]
async fn a_server_joins_and_another_leaves() {
    let mut cluster = Cluster::new(&["n1", "n2", "n3"]);
    cluster.append("list", 0).await;
    let mut joining = arguments(cluster.dir.path(), "n4", &free_address(), Vec::new());
    joining.place.join = true;
    let address = joining.place.listen_peer.clone();
    cluster.args.insert("n4", joining);
    cluster.start("n4");
    // The ID has a suffix that distinguishes it from earlier servers with this name.
    let id = cluster.status_when("n4", |s| s.leader.is_none()).await.id;
    assert!(id.name() == "n4" && id.as_str() != "n4", "{id}");
    let added = cluster.execute(Request::AddServer { id, address }).await;
    assert!(matches!(&added, Response::Members(m) if m.len() == 4), "{added:?}");
    cluster.status_when("n4", |s| s.members.len() == 4 && s.leader.is_some()).await;
    let id = "n1".parse().expect("a name");
    let removed = cluster.execute(Request::RemoveServer { id }).await;
    assert!(matches!(&removed, Response::Members(m) if m.len() == 3), "{removed:?}");
    // Only two of the three members run, so the majority needs the new one.
    cluster.stop("n1").await;
    cluster.stop("n2").await;
    assert_eq!(cluster.append("list", 1).await, Response::Value(Value::Int(2)));
    assert_eq!(cluster.get("list").await, numbers(0..2));
}

#[tokio::test]
async fn wiped_server_rejoins_with_a_new_identity() {
    let mut cluster = Cluster::new(&["n1", "n2", "n3"]);
    for n in 0..120 {
        cluster.append("list", n).await;
    }
    cluster.stop("n3").await;
    std::fs::remove_dir_all(&cluster.args["n3"].place.data).expect("wipe");
    cluster.args.get_mut("n3").expect("its arguments").place.join = true;
    cluster.start("n3");
    let replacement = cluster.status_when("n3", |s| s.members.is_empty()).await.id;
    let former = "n3".parse().expect("a name");
    assert!(replacement != former && replacement.name() == "n3");
    // Messages for the old identity do not reach the new server.
    cluster.append("list", 120).await;
    assert_eq!(cluster.status_when("n3", |_| true).await.last_index, 0);

    cluster.execute(Request::RemoveServer { id: former }).await;
    let address = cluster.args["n3"].place.listen_peer.clone();
    cluster.execute(Request::AddServer { id: replacement, address }).await;
    let members = cluster.execute(Request::Members).await;
    assert!(matches!(&members, Response::Members(m) if m.len() == 3 && m.contains_key(&replacement)));
    let ahead = cluster.status_when("n1", |s| s.leader.is_some()).await;
    cluster.status_when("n3", |s| s.applied >= ahead.commit).await;
    // The majority now needs the new server, which keeps its identity without `--join`.
    cluster.args.get_mut("n3").expect("its arguments").place.join = false;
    cluster.stop("n3").await;
    cluster.stop("n1").await;
    cluster.start("n3");
    assert_eq!(cluster.get("list").await, numbers(0..121));
}

#[tokio::test]
async fn follower_redirects_to_the_leader() {
    let cluster = Cluster::new(&["n1", "n2", "n3"]);
    cluster.append("list", 0).await;
    let status = cluster.status_when("n1", |s| s.leader_address.is_some()).await;
    let leader = status.leader.expect("a leader");
    let other = cluster.running.keys().find(|name| **name != leader.as_str());
    let other = other.expect("a follower");
    cluster.status_when(other, |s| s.leader_address.is_some()).await;
    let get = Request::Get { key: "list".to_owned() };
    let Some(Response::Failed(failure)) = cluster.ask(other, get).await else {
        panic!("a follower answered a linearizable read");
    };
    assert!(failure.definite());
    let address = Some(cluster.args[leader.as_str()].place.listen_client.clone());
    assert_eq!(failure, Failure::NotLeader { hint: Some(leader), address });
}
