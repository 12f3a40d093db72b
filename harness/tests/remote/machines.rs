//! Simulates remote machines with network namespaces.

use std::os::fd::{AsFd, AsRawFd};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use harness::agent::{AgentNode, Pipe};
use harness::net::{Network, NetworkOptions};
use harness::nodes::OnCrash;

/// The timeout for every wait in these tests.
pub const LIMIT: Duration = Duration::from_secs(30);

/// The recorded crashes, as `(node, exit status)`.
pub type Crashes = Arc<Mutex<Vec<(String, String)>>>;

/// Machines in network namespaces that share a temporary directory.
pub struct Machines {
    pub network: Network,
    pub dir: tempfile::TempDir,
    pub crashes: Crashes,
}

impl Machines {
    pub fn new(count: usize) -> Self {
        Machines {
            network: Network::create(count, &NetworkOptions::default()).expect("a network"),
            dir: tempfile::tempdir().expect("a directory"),
            crashes: Crashes::default(),
        }
    }

    /// Returns the directory of an agent without creating it.
    pub fn agent_dir(&self, name: &str) -> PathBuf {
        self.dir.path().join("there").join(name)
    }

    /// Returns a command that runs on the given machine, with piped input and output.
    pub fn command(&self, machine: usize, program: &Path) -> Command {
        let mut command = Command::new(program);
        command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let namespace = self.network.node(machine).namespace().as_fd().as_raw_fd();
        // SAFETY: between fork and exec only setns(2) is called, which is a bare system call.
        unsafe {
            std::os::unix::process::CommandExt::pre_exec(&mut command, move || {
                harness::net::enter(namespace)
            });
        }
        command
    }

    /// Starts an agent without connecting to it.
    pub fn agent(&self, machine: usize, name: &str, lease: &str) -> Child {
        let mut command = self.command(machine, program());
        command.args(["agent", "--name", name, "--lease", lease, "--dir"]).arg(self.agent_dir(name));
        command.spawn().expect("an agent")
    }

    pub fn on_crash(&self) -> OnCrash {
        let crashes = Arc::clone(&self.crashes);
        Arc::new(move |node, end, _| crashes.lock().unwrap().push((node.to_owned(), end.status.clone())))
    }

    /// Starts an agent and connects to it. The child exits when the node is dropped.
    pub async fn node(&self, machine: usize, name: &str) -> (AgentNode, Child) {
        let mut child = self.agent(machine, name, "5s");
        let node = AgentNode::connect(pipe(&mut child), name, self.on_crash()).await.expect("a handshake");
        (node, child)
    }
}

/// Returns the path of the binary under test.
pub fn program() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_stormglass"))
}

/// Takes a child's standard input and output as a pipe.
pub fn pipe(child: &mut Child) -> Pipe {
    let reader = tokio::process::ChildStdout::from_std(child.stdout.take().expect("a pipe"));
    let writer = tokio::process::ChildStdin::from_std(child.stdin.take().expect("a pipe"));
    Pipe { reader: Box::new(reader.expect("a runtime")), writer: Box::new(writer.expect("a runtime")) }
}

pub fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("a runtime")
}

/// Polls `condition` until it holds, and panics on timeout.
#[track_caller]
pub fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let began = Instant::now();
    while !condition() {
        assert!(began.elapsed() < LIMIT, "timed out after {LIMIT:?}: {what}");
        std::thread::sleep(Duration::from_millis(2));
    }
}

/// Returns the pids of the processes whose command line contains `text`.
pub fn processes(text: &str) -> Vec<i32> {
    let entries = std::fs::read_dir("/proc").expect("/proc").flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    pids.filter(|pid| {
        let line = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        String::from_utf8_lossy(&line).replace('\0', " ").contains(text)
    })
    .collect()
}
