//! Elsewhere: network namespaces, with agents in them.

use std::os::fd::{AsFd, AsRawFd};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use harness::agent::{AgentNode, Pipe};
use harness::net::{Network, NetworkOptions};
use harness::nodes::OnCrash;

/// No wait here takes longer, unless something hangs.
pub const LIMIT: Duration = Duration::from_secs(30);

/// Servers that died by themselves: node and how.
pub type Crashes = Arc<Mutex<Vec<(String, String)>>>;

/// Machines in network namespaces, with folders below a temporary one.
pub struct Machines {
    pub network: Network,
    pub dir: tempfile::TempDir,
    pub crashes: Crashes,
}

impl Machines {
    pub fn new(count: usize) -> Self {
        Machines {
            network: Network::create(count, &NetworkOptions::default()).expect("a network"),
            dir: tempfile::tempdir().expect("a folder"),
            crashes: Crashes::default(),
        }
    }

    /// The folder of an agent there, which is not made yet.
    pub fn agent_dir(&self, name: &str) -> PathBuf {
        self.dir.path().join("there").join(name)
    }

    /// A command that runs on the machine with this number, with pipes for input and output.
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

    /// An agent there, with nobody who speaks to it yet.
    pub fn agent(&self, machine: usize, name: &str, lease: &str) -> Child {
        let mut command = self.command(machine, program());
        command.args(["agent", "--name", name, "--lease", lease, "--dir"]).arg(self.agent_dir(name));
        command.spawn().expect("an agent")
    }

    pub fn on_crash(&self) -> OnCrash {
        let crashes = Arc::clone(&self.crashes);
        Arc::new(move |node, end, _| crashes.lock().unwrap().push((node.to_owned(), end.status.clone())))
    }

    /// An agent that we speak to. The child ends when the node is dropped.
    pub async fn node(&self, machine: usize, name: &str) -> (AgentNode, Child) {
        let mut child = self.agent(machine, name, "5s");
        let node = AgentNode::connect(pipe(&mut child), name, self.on_crash()).await.expect("a hello");
        (node, child)
    }
}

/// The program that is tested.
pub fn program() -> &'static Path {
    Path::new(env!("CARGO_BIN_EXE_stormglass"))
}

/// A child's standard input and output.
pub fn pipe(child: &mut Child) -> Pipe {
    let reader = tokio::process::ChildStdout::from_std(child.stdout.take().expect("a pipe"));
    let writer = tokio::process::ChildStdin::from_std(child.stdin.take().expect("a pipe"));
    Pipe { reader: Box::new(reader.expect("a runtime")), writer: Box::new(writer.expect("a runtime")) }
}

pub fn runtime() -> tokio::runtime::Runtime {
    tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().expect("a runtime")
}

/// Asks `condition` until it holds; fails the test if that takes too long.
#[track_caller]
pub fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let began = Instant::now();
    while !condition() {
        assert!(began.elapsed() < LIMIT, "still not so after {LIMIT:?}: {what}");
        std::thread::sleep(Duration::from_millis(2));
    }
}

/// The processes whose command line has this text.
pub fn processes(text: &str) -> Vec<i32> {
    let entries = std::fs::read_dir("/proc").expect("/proc").flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    pids.filter(|pid| {
        let line = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        String::from_utf8_lossy(&line).replace('\0', " ").contains(text)
    })
    .collect()
}
