//! Runs the real servers of a target on loopback addresses.

use std::fs::File;
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU8, Ordering};
use std::time::Duration;

use checkers::{Process, Value};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use targets::file::FileTarget;
use targets::{NodeAddress, NodeStatus, ProcessSpec, Program, Target, TargetOptions};
use tokio::time::Instant;
use workloads::{Client, Op, Outcome};

/// Only a hung server takes longer than this to become ready.
const LIMIT: Duration = Duration::from_secs(60);

pub fn examples() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("examples")
}

/// Reports a skipped test, or fails it if `STORMGLASS_REQUIRE_SERVERS=1`.
fn skip(reason: &str) {
    let required = std::env::var_os("STORMGLASS_REQUIRE_SERVERS").is_some_and(|value| value == "1");
    assert!(!required, "{reason} (STORMGLASS_REQUIRE_SERVERS=1)");
    println!("skipped: {reason}");
}

/// Returns whether a program is installed. If not, the caller skips its test.
pub fn have(program: &str, package: &str) -> bool {
    let found = targets::target::is_installed(program);
    if !found {
        skip(&format!("cannot find {program}; install the package {package}"));
    }
    found
}

/// Returns whether PostgreSQL is installed and can run as a non-root user.
pub fn postgres_can_run() -> bool {
    if !have("/usr/lib/postgresql/*/bin/postgres", "postgresql") {
        return false;
    }
    let user = ["--user", "--map-user=65534", "true"];
    let can = Command::new("unshare").args(user).status().is_ok_and(|status| status.success());
    if !can {
        skip("PostgreSQL needs a non-root user, and user namespaces are unavailable");
    }
    can
}

/// The servers of a target, which are killed on drop.
pub struct Cluster<T = FileTarget> {
    pub target: T,
    pub options: TargetOptions,
    pub nodes: Vec<NodeAddress>,
    servers: Vec<Option<Child>>,
    dir: tempfile::TempDir,
}

impl<T: Target> Cluster<T> {
    /// Gives each node its own loopback address, so that ports never conflict.
    pub fn new(target: T, nodes: usize, options: &[(&str, &str)]) -> Self {
        static CLUSTERS: AtomicU8 = AtomicU8::new(1);
        let [_, _, high, low] = std::process::id().to_be_bytes();
        let cluster = CLUSTERS.fetch_add(1, Ordering::Relaxed);
        let dir = tempfile::tempdir().expect("a temporary directory");
        let address = |number: usize| {
            let address = IpAddr::V4(Ipv4Addr::new(127, 64 | high, low, cluster * 8 + number as u8));
            let name = format!("n{number}");
            let log = Some(dir.path().join(&name).join("server.log"));
            NodeAddress { name: name.as_str().into(), peer: address, client: address, log }
        };
        let options = TargetOptions {
            options: options.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect(),
            nodes,
            seed: 7,
            op_timeout: Duration::from_secs(20),
            ..TargetOptions::default()
        };
        target.validate(&options).expect("valid options");
        let nodes: Vec<_> = (1..=nodes).map(address).collect();
        Cluster { target, options, servers: nodes.iter().map(|_| None).collect(), nodes, dir }
    }

    /// Starts the server of a node.
    pub fn start(&mut self, node: usize) {
        let data = self.node_dir(node).join("data");
        let spec = self.target.process(&self.nodes[node], &self.nodes, &data, &self.options);
        self.run(node, spec.expect("a process"));
    }

    /// Starts a node without data so that it joins the running cluster.
    pub async fn join(&mut self, node: usize) {
        let data = self.node_dir(node).join("data");
        let membership = self.target.membership().expect("membership support");
        let spec = membership.joining_process(&self.nodes[node], &self.nodes, &data, &self.options).await;
        self.run(node, spec.expect("a process"));
    }

    /// Deletes the data of a stopped node.
    pub fn wipe(&self, node: usize) {
        std::fs::remove_dir_all(self.node_dir(node).join("data")).expect("a data directory");
    }

    fn node_dir(&self, node: usize) -> PathBuf {
        self.dir.path().join(self.nodes[node].name.as_str())
    }

    fn run(&mut self, node: usize, spec: ProcessSpec) {
        let node_dir = self.node_dir(node);
        std::fs::create_dir_all(node_dir.join("data")).expect("a data directory");
        for file in &spec.files {
            file.write(&node_dir).expect("a file");
        }
        let Program::Path(program) = &spec.program else { panic!("expected an installed program") };
        let log = File::options().create(true).append(true).open(node_dir.join("server.log")).expect("a log");
        let server = Command::new(program)
            .args(&spec.args)
            .envs(spec.env)
            .current_dir(&node_dir)
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a log"))
            .stderr(log)
            .spawn();
        self.servers[node] = Some(server.expect("a server"));
    }

    /// Starts all nodes and waits until they respond and, if applicable, have a primary.
    pub async fn start_all(&mut self) {
        (0..self.nodes.len()).for_each(|node| self.start(node));
        for node in 0..self.nodes.len() {
            self.ready(node).await;
        }
        if self.target.elects_primary() {
            let began = Instant::now();
            while self.primary().await.is_none() {
                assert!(began.elapsed() < LIMIT, "no primary");
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
    }

    /// Waits until a node responds.
    pub async fn ready(&mut self, node: usize) -> NodeStatus {
        let began = Instant::now();
        loop {
            let problem = match self.target.status(&self.nodes[node]).await {
                Ok(status) => return status,
                Err(problem) => problem,
            };
            let ended = self.servers[node].as_mut().and_then(|server| server.try_wait().expect("a child"));
            let log = || std::fs::read_to_string(self.nodes[node].log.as_ref().unwrap()).unwrap_or_default();
            assert!(ended.is_none() && began.elapsed() < LIMIT, "{problem}, {ended:?}:\n{}", log());
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Returns the first node that claims to be primary.
    pub async fn primary(&self) -> Option<usize> {
        for (at, node) in self.nodes.iter().enumerate() {
            if self.target.status(node).await.is_ok_and(|status| status.primary) {
                return Some(at);
            }
        }
        None
    }

    /// Opens a client with the given home node.
    pub async fn client(&self, home: usize, op_timeout: Duration) -> Box<dyn Client> {
        let options = TargetOptions { op_timeout, ..self.options.clone() };
        static PROCESSES: AtomicU8 = AtomicU8::new(0);
        let process = Process::client(PROCESSES.fetch_add(1, Ordering::Relaxed).into()).expect("a process");
        self.target.open(&self.nodes, home, process, &options).await.expect("a client")
    }
}

impl<T> Cluster<T> {
    /// Signals a node's server and its descendants. After SIGSTOP, waits until all threads have stopped,
    /// because signals are delivered asynchronously.
    pub fn signal(&self, node: usize, signal: Signal) {
        let server = self.servers[node].as_ref().expect("a running server");
        let processes = process_tree(server.id());
        for &process in &processes {
            // The process may already have exited.
            let _ = kill(Pid::from_raw(process as i32), signal);
        }
        let deadline = Instant::now() + Duration::from_secs(10);
        while signal == Signal::SIGSTOP && !processes.iter().all(|&process| is_stopped(process)) {
            assert!(Instant::now() < deadline, "the server did not stop");
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// Stops a server that will not be restarted.
    ///
    /// PostgreSQL gets time to exit, because after SIGKILL only a restart frees its shared memory.
    pub fn stop(&mut self, node: usize) {
        let is_postgres =
            self.dir.path().join(self.nodes[node].name.as_str()).join("data/db/PG_VERSION").exists();
        if let Some(server) = self.servers[node].as_mut().filter(|_| is_postgres) {
            let deadline = Instant::now() + LIMIT;
            while matches!(server.try_wait(), Ok(None)) && Instant::now() < deadline {
                let _ = kill(Pid::from_raw(server.id() as i32), Signal::SIGQUIT);
                std::thread::sleep(Duration::from_millis(20));
            }
            // The PID of a reaped process may be reused, so it must not be signalled again.
            self.servers[node].take_if(|server| matches!(server.try_wait(), Ok(Some(_))));
        }
        self.kill(node);
    }

    /// Kills a node's server and waits for it to exit.
    pub fn kill(&mut self, node: usize) {
        if self.servers[node].is_some() {
            self.signal(node, Signal::SIGKILL);
        }
        if let Some(mut server) = self.servers[node].take() {
            let _ = server.wait();
        }
    }
}

impl<T> Drop for Cluster<T> {
    fn drop(&mut self) {
        (0..self.servers.len()).for_each(|node| self.stop(node));
    }
}

/// Returns a process and its descendants. A process group would miss PostgreSQL's children, which create
/// their own.
fn process_tree(pid: u32) -> Vec<u32> {
    let children = std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap_or_default();
    let children = children.split_whitespace().filter_map(|child| child.parse().ok());
    std::iter::once(pid).chain(children.flat_map(process_tree)).collect()
}

/// Returns whether every thread of a process has stopped or exited.
fn is_stopped(pid: u32) -> bool {
    let threads = std::fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    threads.into_iter().all(|thread| {
        let stat = std::fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
        stat.rsplit_once(") ").is_none_or(|(_, rest)| rest.starts_with(['T', 't', 'Z', 'X']))
    })
}

/// Invokes an operation on the register `r1`.
pub async fn register(client: &mut dyn Client, f: &str, value: impl Into<Value>) -> Outcome {
    client.invoke(&Op::new(f, Value::pair("r1", value))).await
}

/// Returns the `ok` outcome with this value for the register `r1`.
#[track_caller]
pub fn holds(value: impl Into<Value>) -> Outcome {
    Outcome::Ok(Value::pair("r1", value))
}
