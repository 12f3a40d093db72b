//! Items that earlier releases exported from `harness`. See `docs/about/compatibility.md`.
#![allow(missing_docs)]

use std::os::fd::RawFd;
use std::path::Path;
use std::sync::Arc;

use clock::{ClockFault, ProcessClock};
use model::crash_cause::CrashCause;
use targets::{ProcessSpec, Target, TargetOptions};

use crate::agent::{AgentError, AgentNode, Pipe};
use crate::backend::docker::leftovers::RunResources;
use crate::backend::docker::owner::ControllerState;
use crate::nodes::cluster::StartError;
use crate::nodes::cluster::{DeployOptions, NodeHandle};
use crate::nodes::process::{ServerProcess, SpawnOptions};
use crate::nodes::process_tree::Threads;
use crate::nodes::{
    self, Cluster, ClusterError, Crashed, LocalNode, LocalNodeConfig, NodeError, ProcessError, ServerState,
};

/// A process exit that the harness did not request.
#[derive(Clone, Debug)]
pub struct UnexpectedExit {
    /// The pid that the process had.
    pub pid: i32,
    /// The exit status, such as `exit code 101` or `killed by SIGSEGV`.
    pub status: String,
}

/// A callback for unrequested server exits. It receives the node's name, the exit and the end of the
/// log.
pub type OnCrash = Arc<dyn Fn(&str, &UnexpectedExit, &str) + Send + Sync>;

/// Converts a released callback.
pub fn current(on_crash: &OnCrash) -> nodes::OnCrash {
    let on_crash = Arc::clone(on_crash);
    Arc::new(move |node, crashed, log| {
        on_crash(node, &UnexpectedExit { pid: crashed.pid, status: crashed.status() }, log);
    })
}

/// Converts a released exit.
pub fn crashed(exit: &UnexpectedExit) -> Crashed {
    let (process, cause) = CrashCause::of_old_status(&exit.status);
    Crashed { pid: exit.pid, process, cause }
}

impl LocalNode {
    /// Creates a node without starting a server.
    pub fn new(config: LocalNodeConfig, on_crash: OnCrash) -> Self {
        Self::reporting_to(config, current(&on_crash))
    }
}

impl AgentNode {
    /// Waits for the agent's first message and spawns the connection's tasks on the current runtime.
    /// `on_crash` is called if the server exits unexpectedly.
    ///
    /// # Errors
    /// Fails if no agent of the same version responds.
    pub async fn connect(pipe: Pipe, name: &str, on_crash: OnCrash) -> Result<Self, AgentError> {
        Self::attach(pipe, name, current(&on_crash)).await
    }
}

impl ServerProcess {
    /// Starts `spec` in the network namespace `netns`, or in the current one, and appends its output to
    /// `log`.
    ///
    /// A `clock` fault applies from the first instruction. `on_crash` is called if the process exits
    /// without a request from the harness.
    ///
    /// # Errors
    /// Fails if the log cannot be opened, the program cannot be started or the clock fault cannot be
    /// applied.
    pub fn spawn(
        spec: &ProcessSpec,
        netns: Option<RawFd>,
        dir: &Path,
        log: &Path,
        clock: Option<ClockFault>,
        on_crash: impl FnOnce(UnexpectedExit) + Send + 'static,
    ) -> Result<(Self, Option<ProcessClock>), ProcessError> {
        let on_crash = |pid, cause: CrashCause| on_crash(UnexpectedExit { pid, status: cause.to_string() });
        let mut options = SpawnOptions::default();
        options.netns = netns;
        options.clock = clock;
        Self::spawn_with(spec, options, dir, log, on_crash)
    }
}

impl Cluster {
    /// Creates a cluster without starting any server.
    pub fn new(target: Arc<dyn Target>, options: TargetOptions, nodes: Vec<NodeHandle>) -> Self {
        let mut cluster = Self::of_adapter(Arc::clone(&target).to_adapter(), options, nodes);
        cluster.released = target.into();
        cluster
    }

    /// Returns the system under test.
    pub fn target(&self) -> &Arc<dyn Target> {
        self.released.get_or_init(|| <dyn Target>::of_adapter(Arc::clone(self.adapter())))
    }

    /// Starts a node's server if it is not running and waits until it responds. Returns the pid and the
    /// startup time as evidence.
    ///
    /// # Errors
    /// Fails if the server cannot be started, exits or does not respond in time.
    pub async fn start(&self, name: &str) -> Result<serde_json::Value, StartError> {
        self.start_server(name).await.map_err(|failed| failed.error)
    }

    /// Starts and sets up a new cluster. Waits until the servers respond and, if the system elects one,
    /// have a primary.
    ///
    /// # Errors
    /// Returns the first failure. For a server that does not start, it includes the end of the log.
    pub async fn deploy(&self) -> Result<(), ClusterError> {
        let options = DeployOptions { fresh: true, log: None, report: Box::new(drop) };
        self.deploy_with(&options).await.map_err(|error| match error {
            ClusterError::Failed(failed) => ClusterError::Start(failed.error),
            other => other,
        })
    }
}

#[doc(hidden)]
impl AgentNode {
    #[deprecated(note = "use `with_display_command`")]
    pub fn run_by(self, program: String) -> Self {
        self.with_display_command(program)
    }

    #[deprecated(note = "use `with_command`")]
    pub fn started_by(self, words: Vec<String>) -> Self {
        self.with_command(words)
    }

    #[deprecated(note = "use `shut_down`")]
    pub async fn leave(&self) -> Result<(), AgentError> {
        self.shut_down().await
    }
}

impl Cluster {
    #[doc(hidden)]
    #[deprecated(note = "use `server_state`")]
    pub async fn look(&self, name: &str) -> Result<ServerState, NodeError> {
        self.server_state(name).await
    }

    #[doc(hidden)]
    #[deprecated(note = "use `set_joining`")]
    pub fn let_join(&self, name: &str, joins: bool) {
        self.set_joining(name, joins);
    }
}

impl Threads {
    #[doc(hidden)]
    #[deprecated(note = "use `are_halted`")]
    pub fn stand_still(&self) -> bool {
        self.are_halted()
    }
}

impl RunResources {
    #[doc(hidden)]
    #[deprecated(note = "use `controller_state`")]
    pub fn life(&self) -> ControllerState {
        self.controller_state()
    }
}
