//! The cluster: the nodes of a run, and the system that runs on them.

mod attached;
mod deploy;
mod error;
mod keep;
mod roles;
mod stages;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::Duration;

use model::start_failure::NotStarted;
use serde_json::{Value as Json, json};
use targets::adapter::Adapter;
use targets::formation::Formation;
use targets::target::Launch;
use targets::{NodeAddress, NodeStatus, OptionError, ProcessSpec, TargetOptions};
use tokio::sync::Notify;
use tokio::time::Instant;

use super::node::{Answer, Node, NodeError, NodeLoss, ServerState, Survey, Task};
use deploy::StartLimit;
pub use deploy::{DeployEvent, DeployOptions, LongerWait};
pub use error::{ClusterError, FailedStart, StartError};

/// How often a starting server is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How often a server is checked for an exit during a long wait.
const EXIT_INTERVAL: Duration = Duration::from_millis(100);

/// The state that a starting server must reach.
#[derive(Clone, Copy)]
enum Readiness<'a> {
    /// It can be set up.
    Up(&'a dyn Formation),
    /// It answers clients.
    Serving,
}

/// A node with its addresses and paths.
pub struct NodeHandle {
    /// The addresses at which peers and clients reach the node.
    pub address: NodeAddress,
    /// The addresses that the server listens on. They differ from `address` behind NAT.
    pub bound: NodeAddress,
    /// The path of the data directory on the node.
    pub data_dir: PathBuf,
    /// The path at which the user finds the server's log.
    pub log: PathBuf,
    /// Performs tasks on the node.
    pub node: Arc<dyn Node>,
}

/// All nodes of a run.
pub struct Cluster {
    target: Arc<dyn Adapter>,
    /// The same, for the released method `target`, which returns a reference.
    pub(crate) released: OnceLock<Arc<dyn targets::Target>>,
    options: TargetOptions,
    addresses: Vec<NodeAddress>,
    names: Vec<String>,
    nodes: Vec<NodeHandle>,
    /// Whether these are the nodes of one role. Their data is not kept for later runs.
    is_part: bool,
    /// The last start time of each server.
    starts: Mutex<BTreeMap<String, Instant>>,
    started: Notify,
    /// Nodes that join a running cluster when they are started.
    joining: Mutex<BTreeSet<String>>,
    /// The nodes that nobody may ask for their status.
    unprobed: Mutex<BTreeSet<String>>,
    /// The options of upgraded nodes.
    own_options: Mutex<BTreeMap<String, TargetOptions>>,
    /// The variables that the run adds to the environment of each node's processes.
    variables: Mutex<BTreeMap<String, Vec<(String, String)>>>,
    /// What each node last started.
    processes: Mutex<BTreeMap<String, ProcessSpec>>,
    /// The pid with which each process was last seen ready, by node and process name.
    ready_pids: Mutex<BTreeMap<(String, String), Option<i32>>>,
    /// Set only during the deployment.
    longer_wait: Mutex<Option<LongerWait>>,
}

impl Cluster {
    /// Creates a cluster without starting any server.
    #[doc(hidden)]
    pub fn of_adapter(target: Arc<dyn Adapter>, options: TargetOptions, nodes: Vec<NodeHandle>) -> Self {
        let addresses: Vec<NodeAddress> = nodes.iter().map(|handle| handle.address.clone()).collect();
        let names = addresses.iter().map(|address| address.name.to_string()).collect();
        let (starts, joining) = (Mutex::default(), Mutex::default());
        Cluster {
            target,
            released: OnceLock::new(),
            options,
            addresses,
            names,
            nodes,
            is_part: false,
            starts,
            started: Notify::new(),
            joining,
            unprobed: Mutex::default(),
            own_options: Mutex::default(),
            variables: Mutex::default(),
            processes: Mutex::default(),
            ready_pids: Mutex::default(),
            longer_wait: Mutex::default(),
        }
    }

    /// Returns the node names, in order.
    pub fn names(&self) -> &[String] {
        &self.names
    }

    /// Returns the node addresses, in the same order as the names.
    pub fn addresses(&self) -> &[NodeAddress] {
        &self.addresses
    }

    /// Returns the names of the nodes that serve clients.
    #[doc(hidden)]
    pub fn serving(&self) -> &[String] {
        self.target.capabilities().service.map_or(&self.names, |service| service.serving_nodes())
    }

    /// Adds a variable to the environment of the processes that a node starts from now on.
    #[doc(hidden)]
    pub fn set_variable(&self, node: &str, name: &str, value: String) {
        let mut all = self.variables.lock().unwrap_or_else(PoisonError::into_inner);
        all.entry(node.to_owned()).or_default().push((name.to_owned(), value));
    }

    fn with_variables(&self, node: &str, mut process: ProcessSpec) -> ProcessSpec {
        let all = self.variables.lock().unwrap_or_else(PoisonError::into_inner);
        process.env.extend(all.get(node).into_iter().flatten().cloned());
        process
    }

    /// Returns the system under test.
    #[doc(hidden)]
    pub fn adapter(&self) -> &Arc<dyn Adapter> {
        &self.target
    }

    /// Returns the options of the system under test.
    pub fn options(&self) -> &TargetOptions {
        &self.options
    }

    /// Sets the options for all later starts of one node's server.
    #[doc(hidden)]
    pub fn set_options(&self, name: &str, options: TargetOptions) {
        self.own_options.lock().unwrap_or_else(PoisonError::into_inner).insert(name.to_owned(), options);
    }

    #[doc(hidden)]
    pub fn options_of(&self, name: &str) -> TargetOptions {
        self.own_options
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .get(name)
            .unwrap_or(&self.options)
            .clone()
    }

    #[doc(hidden)]
    pub fn last_process(&self, name: &str) -> Option<ProcessSpec> {
        self.processes.lock().unwrap_or_else(PoisonError::into_inner).get(name).cloned()
    }

    /// Performs a task on a node and adds the node's name to the evidence.
    ///
    /// # Errors
    /// Fails if the node is unknown or [`Node::perform`] fails.
    pub async fn perform(&self, name: &str, task: Task) -> Result<Answer, NodeError> {
        let answer = self.handle(name)?.node.perform(task).await?;
        Ok(match answer {
            Answer::Done(Json::Object(mut evidence)) => {
                evidence.insert("node".to_owned(), name.into());
                Answer::Done(Json::Object(evidence))
            }
            other => other,
        })
    }

    /// Returns the current state of a node's server process.
    ///
    /// # Errors
    /// Fails if the node is unknown or does not answer.
    pub async fn server_state(&self, name: &str) -> Result<ServerState, NodeError> {
        self.handle(name)?.server_state().await
    }

    /// Starts a node's server if it is not running and waits until it responds. Returns the pid and the
    /// startup time as evidence.
    ///
    /// # Errors
    /// Fails if the server cannot be started, exits or does not respond in time.
    #[doc(hidden)]
    pub async fn start_server(&self, name: &str) -> Result<Json, FailedStart> {
        self.start_until(name, Readiness::Serving).await.map_err(|mut failure| {
            // The error quotes the server's log.
            for secret in self
                .target
                .capabilities()
                .formation
                .map(Formation::setup_secrets)
                .unwrap_or_default()
                .values()
            {
                failure.mask(secret);
            }
            failure
        })
    }

    async fn start_until(&self, name: &str, readiness: Readiness<'_>) -> Result<Json, FailedStart> {
        let handle = self.handle(name)?;
        // An existing server may stay down. The recovery phase shows whether the system serves without it.
        if self.target.existing_servers().endpoint(&handle.address).is_some() {
            return Ok(json!({"node": name, "already_running": true}));
        }
        let already_running = !self.start_unless_running(name, handle).await?;
        self.await_ready(handle, readiness, already_running).await
    }

    async fn await_ready(
        &self,
        handle: &NodeHandle,
        readiness: Readiness<'_>,
        already_running: bool,
    ) -> Result<Json, FailedStart> {
        let name = handle.address.name.as_str();
        // Start the timer only now, because uploading the server's files may have taken long.
        let began = Instant::now();
        let mut limit = StartLimit::of(self.target.about().ready_within);
        loop {
            let answer = self.probe(handle, readiness).await;
            let state = handle.server_state().await?;
            let waited = began.elapsed();
            if let Some(reason) = self.target.lifecycle().misconfigured() {
                return Err(handle.error(reason).into());
            }
            match (&state.end, &answer) {
                (Some(end), _) if state.ended_by_us => {
                    return Ok(json!({"node": name, "pid": state.pid, "ended_while_starting": end}));
                }
                (Some(end), _) => return Err(handle.died_at_start(end).await),
                (None, Ok(_)) if already_running => {
                    return Ok(json!({"node": name, "pid": state.pid, "already_running": true}));
                }
                (None, Ok(_)) => {
                    let ready_ms = waited.as_millis() as u64;
                    return Ok(json!({"node": name, "pid": state.pid, "answers_after_ms": ready_ms}));
                }
                // The step that paused the server will resume it.
                (None, Err(_)) if state.stopped => {
                    return Ok(json!({"node": name, "pid": state.pid, "stopped": true}));
                }
                (None, Err(reason)) if limit.has_passed(waited) => {
                    if limit.extend(self, began).await {
                        continue;
                    }
                    let seconds = self.target.about().ready_within.as_secs_f64();
                    let advice = self
                        .target
                        .capabilities()
                        .formation
                        .map_or("", |_| "; `within = SECONDS` in the target file's `ready` raises the limit");
                    let what = format!("did not answer within {seconds} s ({reason}){advice}");
                    return Err(handle.with_log(what).await);
                }
                // Frequent probes would take CPU time from a server that starts slowly.
                (None, Err(_)) => tokio::time::sleep((waited / 50).clamp(POLL_INTERVAL, EXIT_INTERVAL)).await,
            }
        }
    }

    /// Probes a server once. A slow probe does not delay the report of the server's exit.
    async fn probe(&self, handle: &NodeHandle, readiness: Readiness<'_>) -> Result<(), String> {
        let answer = async {
            match readiness {
                Readiness::Up(formation) => formation.is_up(&handle.address).await,
                Readiness::Serving => {
                    if let Some(formation) = self.target.capabilities().formation {
                        formation.after_start(&handle.address, &self.addresses).await?;
                    }
                    self.target.status(&handle.address).await.map(drop)
                }
            }
        };
        let exit = async {
            loop {
                tokio::time::sleep(EXIT_INTERVAL).await;
                if let Ok(ServerState { end: Some(end), .. }) = handle.server_state().await {
                    return end;
                }
            }
        };
        tokio::select! {
            biased;
            answer = answer => answer,
            end = exit => Err(end),
        }
    }

    /// Returns whether the server had to be started.
    async fn start_unless_running(&self, name: &str, handle: &NodeHandle) -> Result<bool, FailedStart> {
        // Targets track every request for a process as a start, so ask only if one is needed.
        let mut before = Survey::default();
        if let Some(stages) = self.target.capabilities().processes.and_then(|it| it.stages(name)) {
            before = handle.survey().await?;
            if before.running(Launch::SERVER).is_some() {
                return self.start_stages(handle, &stages, &before).await;
            }
        } else if handle.server_state().await?.running {
            return Ok(false);
        }
        let began = Instant::now();
        let process = self.process(name, handle).await.map_err(|error| {
            let error = handle.error(error.reason);
            // Joining depends on the other members, so a failure is the system's.
            let error = if self.joins(name) { StartError::Server(error) } else { StartError::Ours(error) };
            FailedStart { error, facts: None }
        })?;
        if let Some(stages) = self.target.capabilities().processes.and_then(|it| it.stages(name)) {
            self.processes.lock().unwrap_or_else(PoisonError::into_inner).insert(name.to_owned(), process);
            return self.start_stages(handle, &stages, &before).await;
        }
        match handle.node.perform(Task::Start(self.with_variables(name, process.clone()))).await? {
            Answer::Done(_) => {
                self.processes
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .insert(name.to_owned(), process);
                self.note_start(name, began);
                Ok(true)
            }
            Answer::Nothing(_) => Ok(false),
            Answer::Cannot(reason) => Err(handle.cannot_run(reason)),
        }
    }

    fn joins(&self, name: &str) -> bool {
        self.joining.lock().unwrap_or_else(PoisonError::into_inner).contains(name)
    }

    /// Sets whether the node's next start joins the running cluster instead of bootstrapping one.
    pub fn set_joining(&self, name: &str, joins: bool) {
        let mut joining = self.joining.lock().unwrap_or_else(PoisonError::into_inner);
        if joins {
            joining.insert(name.to_owned());
        } else {
            joining.remove(name);
        }
    }

    /// Returns the nodes whose servers were started less than `within` ago.
    pub fn just_started(&self, within: Duration) -> Vec<String> {
        self.starts().iter().filter(|(_, at)| at.elapsed() < within).map(|(name, _)| name.clone()).collect()
    }

    /// Waits until a server is started.
    pub async fn next_start(&self) {
        self.started.notified().await;
    }

    fn note_start(&self, name: &str, began: Instant) {
        self.starts().insert(name.to_owned(), began);
        self.started.notify_waiters();
    }

    fn starts(&self) -> std::sync::MutexGuard<'_, BTreeMap<String, Instant>> {
        self.starts.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn process(&self, name: &str, handle: &NodeHandle) -> Result<ProcessSpec, OptionError> {
        let (joins, options) = (self.joins(name), self.options_of(name));
        let (address, all, data) = (&handle.bound, &self.addresses, &handle.data_dir);
        match self.target.capabilities().membership.filter(|_| joins) {
            Some(membership) => membership.joining_process(address, all, data, &options).await,
            None => self.target.process(address, all, data, &options),
        }
    }

    /// Asks a node's server for its status.
    ///
    /// # Errors
    /// Fails if the node is unknown or the server does not respond.
    pub async fn status(&self, name: &str) -> Result<NodeStatus, String> {
        let handle = self.handle(name).map_err(|error| error.to_string())?;
        if !self.is_probed(name) {
            return Err("it is leaving the cluster".to_owned());
        }
        self.target.status(&handle.address).await
    }

    /// Sends a node no probes during its removal, because they make a removed member of etcd 3.4 panic.
    #[doc(hidden)]
    pub async fn without_probes<T>(&self, name: &str, removal: impl Future<Output = T>) -> T {
        struct Unprobed<'a>(&'a Cluster, &'a str);
        impl Drop for Unprobed<'_> {
            fn drop(&mut self) {
                self.0.unprobed().remove(self.1);
            }
        }
        self.unprobed().insert(name.to_owned());
        let _until_the_end = Unprobed(self, name);
        removal.await
    }

    /// Returns `false` during [`Cluster::without_probes`].
    #[doc(hidden)]
    pub fn is_probed(&self, name: &str) -> bool {
        !self.unprobed().contains(name)
    }

    fn unprobed(&self) -> std::sync::MutexGuard<'_, BTreeSet<String>> {
        self.unprobed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Asks all servers for their status concurrently.
    pub async fn statuses(&self) -> Vec<(String, Result<NodeStatus, String>)> {
        let asked =
            self.addresses.iter().map(|it| async { (it.name.to_string(), self.status(&it.name).await) });
        futures_all(asked).await
    }

    /// Completes when the host or container of a node is lost, with the node's name.
    #[doc(hidden)]
    pub async fn lost(&self) -> (&str, NodeLoss) {
        if self.nodes.is_empty() {
            return std::future::pending().await;
        }
        let (loss, at, _) =
            futures_util::future::select_all(self.nodes.iter().map(|handle| handle.node.lost())).await;
        (&self.names[at], loss)
    }

    /// Ends the servers at the end of a run.
    pub async fn teardown(&self) {
        for result in futures_all(self.nodes.iter().map(|handle| handle.node.tear_down())).await {
            if let Err(error) = result {
                // The sandbox or the agent kills any remaining processes.
                tracing::warn!(%error, "cannot kill a server during teardown");
            }
        }
    }

    /// Returns the path of a node's data directory, on the node's machine.
    #[doc(hidden)]
    pub fn data_dir(&self, name: &str) -> Option<PathBuf> {
        Some(self.handle(name).ok()?.data_dir.clone())
    }

    fn handle(&self, name: &str) -> Result<&NodeHandle, NodeError> {
        let at = self.names.iter().position(|other| other == name);
        at.and_then(|at| self.nodes.get(at)).ok_or_else(|| NodeError {
            node: name.to_owned(),
            reason: format!("unknown node; the nodes are {}", self.names.join(", ")),
        })
    }
}

impl NodeHandle {
    async fn server_state(&self) -> Result<ServerState, NodeError> {
        match self.node.perform(Task::Look).await? {
            Answer::Done(state) => {
                serde_json::from_value(state).map_err(|error| self.error(error.to_string()))
            }
            Answer::Nothing(reason) | Answer::Cannot(reason) => Err(self.error(reason)),
        }
    }

    async fn died_at_start(&self, status: &str) -> FailedStart {
        self.with_log(format!("exited while starting ({status})")).await
    }

    /// Returns the failure of the server, with the end of its log. `reason` completes "the server …".
    async fn with_log(&self, mut reason: String) -> FailedStart {
        let log_tail = match self.node.perform(Task::LogTail).await {
            Ok(Answer::Done(Json::String(tail))) => tail,
            _ => "(the log is unreadable)".to_owned(),
        };
        if targets::internal::unsandboxed::password().is_some() && log_tail.contains("already in use") {
            reason
                .push_str("; without a sandbox it must listen on {{ node.client_ip }}, not on all addresses");
        }
        let address = self.address.client.to_string();
        let log = self.log.display();
        let error =
            self.error(format!("the server at {address} {reason}; the end of its log {log}:\n{log_tail}"));
        let facts = NotStarted::Server { node: error.node.clone(), address: Some(address), reason, log_tail };
        FailedStart { error: StartError::Server(error), facts: Some(Box::new(facts)) }
    }

    /// Returns the failure of a node that cannot run a program.
    fn cannot_run(&self, reason: String) -> FailedStart {
        let facts = NotStarted::Program { node: self.address.name.to_string(), reason: reason.clone() };
        FailedStart { error: StartError::Ours(self.error(reason)), facts: Some(Box::new(facts)) }
    }

    fn error(&self, reason: String) -> NodeError {
        NodeError { node: self.address.name.to_string(), reason }
    }
}

/// Runs futures concurrently and returns their results in order.
pub async fn futures_all<T>(futures: impl IntoIterator<Item = impl Future<Output = T>>) -> Vec<T> {
    futures_util::future::join_all(futures).await
}

#[cfg(test)]
mod tests;
