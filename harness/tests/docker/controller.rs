//! Runs controllers as child processes, so that tests can kill them.

use std::io::{BufRead, BufReader, Read};
use std::path::Path;
use std::process::{Child, Command, ExitCode, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use harness::backend::docker::{self, CleanupProcess, DockerError, Options};
use harness::backend::{Links, Teardown};
use harness::nodes::{Cluster, OnCrash};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use targets::TargetOptions;
use tokio::runtime::Runtime;

use crate::faults;

/// The first argument when the binary runs as a controller.
pub const FLAG: &str = "--controller";
/// The timeout for every wait in these tests.
pub const LIMIT: Duration = Duration::from_secs(120);
/// The line that a controller prints once its cluster is deployed.
const READY: &str = "ready";

/// A cluster that is deployed in containers.
pub struct Deployment {
    pub runtime: Runtime,
    pub cluster: Arc<Cluster>,
    pub links: Arc<dyn Links>,
    pub teardown: Box<dyn Teardown>,
}

/// The main function of a controller. The arguments are the scenario, a directory for the nodes' files,
/// the number of nodes and an optional image.
pub fn run(arguments: &[String]) -> ExitCode {
    let [scenario, dir, nodes, image @ ..] = arguments else { panic!("too few arguments: {arguments:?}") };
    let nodes = nodes.parse().expect("a number");
    let deployment = match deploy(Path::new(dir), nodes, image.first().cloned()) {
        Ok(deployment) => deployment,
        Err(error) => {
            eprintln!("{error}");
            return ExitCode::FAILURE;
        }
    };
    println!("{READY}");
    match scenario.as_str() {
        "faults" => faults::run(deployment),
        // Wait to be killed.
        "wait" => loop {
            std::thread::park();
        },
        _ => panic!("unknown scenario {scenario:?}"),
    }
    ExitCode::SUCCESS
}

fn deploy(dir: &Path, nodes: usize, image: Option<String>) -> Result<Deployment, DockerError> {
    let cleanup = CleanupProcess::start()?;
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let runtime = runtime.expect("a runtime");
    let nodes: Vec<_> = (1..=nodes).map(|n| format!("n{n}")).map(|name| (dir.join(&name), name)).collect();
    nodes.iter().for_each(|(dir, _)| std::fs::create_dir_all(dir).expect("a directory"));
    let nodes = nodes.iter().map(|(dir, name)| (name.as_str(), dir.as_path()));
    let on_crash: OnCrash = Arc::new(|node, end, log| panic!("{node} crashed: {}\n{log}", end.status));
    let environment = runtime.block_on(docker::create(&Options { image }, cleanup, nodes, &on_crash))?;
    let target = targets::all().into_iter().find(|target| target.name() == "raft-kv").expect("raft-kv");
    let options = TargetOptions { op_timeout: Duration::from_secs(2), ..TargetOptions::default() };
    let cluster = Arc::new(Cluster::new(target, options, environment.seats));
    runtime.block_on(cluster.deploy()).expect("a cluster that serves");
    Ok(Deployment { runtime, cluster, links: environment.links, teardown: environment.keeper })
}

/// A controller process, which is killed on drop.
pub struct Controller {
    child: Child,
    output: BufReader<std::process::ChildStdout>,
}

impl Controller {
    pub fn start(scenario: &str, dir: &Path, nodes: usize, image: Option<&str>) -> Self {
        let mut command = Command::new(std::env::current_exe().expect("the test process"));
        command.args([FLAG, scenario]).arg(dir).arg(nodes.to_string()).args(image);
        let command = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().expect("the controller starts");
        let output = BufReader::new(child.stdout.take().expect("a pipe"));
        Controller { child, output }
    }

    /// Waits until the cluster is deployed.
    pub fn ready(mut self) -> Self {
        let mut line = String::new();
        self.output.read_line(&mut line).expect("a pipe");
        if line.trim() != READY {
            panic!("the controller did not become ready:\n{}", self.finish().1);
        }
        self
    }

    /// Waits for the controller to exit. Returns whether it succeeded, and its standard error.
    pub fn finish(mut self) -> (bool, String) {
        let mut errors = String::new();
        self.child.stderr.take().expect("a pipe").read_to_string(&mut errors).expect("text");
        (self.child.wait().expect("a child process").success(), errors)
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Kills only the controller process.
    pub fn kill(&mut self) {
        self.child.kill().expect("a child process");
        self.child.wait().expect("a child process");
    }

    /// Kills the process that would clean up after the controller.
    pub fn kill_cleanup_process(&self) {
        let pid = self.pid();
        let children = std::fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).expect("/proc");
        let is_cleanup_process = |pid: &i32| {
            let name = std::fs::read_to_string(format!("/proc/{pid}/comm")).unwrap_or_default();
            name.trim() == "storm-caretaker"
        };
        let mut children = children.split_whitespace().filter_map(|pid| pid.parse().ok());
        let cleanup = children.find(is_cleanup_process).expect("a cleanup process");
        kill(Pid::from_raw(cleanup), Signal::SIGKILL).expect("a process");
    }
}

impl Drop for Controller {
    fn drop(&mut self) {
        // This matters only if a test failed. Everything else ends with the engine.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Polls `condition` until it returns a value. Returns the value and the elapsed time.
#[track_caller]
pub fn wait_until<T>(what: &str, mut condition: impl FnMut() -> Option<T>) -> (T, Duration) {
    let began = Instant::now();
    loop {
        if let Some(answer) = condition() {
            return (answer, began.elapsed());
        }
        assert!(began.elapsed() < LIMIT, "timed out waiting for {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}
