//! The cluster: the nodes of a run, and the system that runs on them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use serde_json::{Value as Json, json};
use targets::{NodeAddress, NodeStatus, OptionError, ProcessSpec, Target, TargetOptions};
use thiserror::Error;
use tokio::sync::watch;
use tokio::time::Instant;

use super::node::{Answer, Node, NodeError, NodeLoss, ServerState, Task};

#[doc(hidden)]
pub use crate::compat::faults::cluster::*;

/// How often a starting server is asked.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How long a cluster may take until it has a primary that its nodes know.
const PRIMARY_LIMIT: Duration = Duration::from_secs(20);

/// What kept the cluster from serving.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ClusterError {
    /// One node.
    #[error(transparent)]
    Node(#[from] NodeError),
    /// One server.
    #[error(transparent)]
    Start(#[from] StartError),
    /// All servers are up and do not make one system.
    #[error("the servers did not find each other: {reason}")]
    Apart {
        /// What is missing.
        reason: String,
    },
    /// All nodes are up and none is primary.
    #[error("the cluster had no primary within {} s: {states}", PRIMARY_LIMIT.as_secs())]
    NoPrimary {
        /// What each node said.
        states: String,
    },
}

/// Why a server does not serve, and whose trouble that is.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum StartError {
    /// It could not be started, or not be looked at: ours.
    #[error(transparent)]
    Ours(#[from] NodeError),
    /// It ended, or does not answer: its own.
    #[error(transparent)]
    Server(NodeError),
}

/// A node's seat in the cluster.
pub struct NodeHandle {
    /// Where it is reached.
    pub address: NodeAddress,
    /// The same as the node itself has it, where its server listens.
    pub bound: NodeAddress,
    /// Its data directory, as the node itself names it.
    pub data_dir: PathBuf,
    /// Where a person finds the log of its server.
    pub log: PathBuf,
    /// The node.
    pub node: Arc<dyn Node>,
}

/// All nodes of a run.
pub struct Cluster {
    target: Arc<dyn Target>,
    options: TargetOptions,
    addresses: Vec<NodeAddress>,
    names: Vec<String>,
    nodes: Vec<NodeHandle>,
    /// When each server was last started; whoever waits for a start watches this.
    starts: watch::Sender<BTreeMap<String, Instant>>,
    /// Nodes that join a running cluster when they are started.
    joining: Mutex<BTreeSet<String>>,
}

impl Cluster {
    /// A cluster on these nodes, nothing started yet.
    pub fn new(target: Arc<dyn Target>, options: TargetOptions, nodes: Vec<NodeHandle>) -> Self {
        let addresses: Vec<NodeAddress> = nodes.iter().map(|handle| handle.address.clone()).collect();
        let names = addresses.iter().map(|address| address.name.to_string()).collect();
        let (starts, joining) = (watch::Sender::default(), Mutex::default());
        Cluster { target, options, addresses, names, nodes, starts, joining }
    }

    /// The names of the nodes, in order.
    pub fn names(&self) -> &[String] {
        &self.names
    }

    /// Where the nodes are.
    pub fn addresses(&self) -> &[NodeAddress] {
        &self.addresses
    }

    /// The system that runs on them.
    pub fn target(&self) -> &Arc<dyn Target> {
        &self.target
    }

    /// Options of the system.
    pub fn options(&self) -> &TargetOptions {
        &self.options
    }

    /// Has a node do something. What it saw names the node.
    ///
    /// # Errors
    /// As [`Node::perform`]; also when there is no such node.
    pub async fn perform(&self, name: &str, task: Task) -> Result<Answer, NodeError> {
        let answer = self.handle(name)?.node.perform(task).await?;
        Ok(match answer {
            Answer::Done(Json::Object(mut seen)) => {
                seen.insert("node".to_owned(), name.into());
                Answer::Done(Json::Object(seen))
            }
            other => other,
        })
    }

    /// How a node's server is found now.
    ///
    /// # Errors
    /// When the node does not tell.
    pub async fn server_state(&self, name: &str) -> Result<ServerState, NodeError> {
        self.handle(name)?.server_state().await
    }

    /// Starts every server, and waits until each answers and one is primary, where the system has one.
    ///
    /// # Errors
    /// The first node that does not come up, with the end of its log.
    pub async fn deploy(&self) -> Result<(), ClusterError> {
        // The other servers may wait long for one that has failed.
        futures_util::future::try_join_all(self.names.iter().map(|name| self.start(name))).await?;
        self.target
            .assemble(&self.addresses, &self.options)
            .await
            .map_err(|reason| ClusterError::Apart { reason })?;
        // A cluster that begins does not recover from anything.
        self.starts.send_modify(BTreeMap::clear);
        if !self.target.elects_primary() {
            return Ok(());
        }
        let deadline = Instant::now() + PRIMARY_LIMIT;
        loop {
            let statuses = self.statuses().await;
            if statuses.iter().any(|(_, status)| status.as_ref().is_ok_and(|s| s.primary)) {
                return Ok(());
            }
            for handle in &self.nodes {
                let state = handle.server_state().await?;
                if let Some(status) = state.end {
                    return Err(handle.died_at_start(&status).await.into());
                }
            }
            if Instant::now() >= deadline {
                let states: Vec<String> = statuses
                    .iter()
                    .map(|(name, status)| match status {
                        Ok(status) => format!("{name} {}", json!(status)),
                        Err(reason) => format!("{name} {reason}"),
                    })
                    .collect();
                return Err(ClusterError::NoPrimary { states: states.join("; ") });
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Starts the server of a node if it is not running, and waits until it answers. Returns
    /// evidence: the new pid, and how long it took.
    ///
    /// # Errors
    /// When it does not come up, for a reason of ours or of its own.
    pub async fn start(&self, name: &str) -> Result<Json, StartError> {
        let handle = self.handle(name)?;
        let already_running = !self.start_unless_running(name, handle).await?;
        // Only now: what it needs may have been long on its way there.
        let began = Instant::now();
        loop {
            let answer = self.target.status(&handle.address).await;
            let state = handle.server_state().await?;
            let waited = began.elapsed();
            if let Some(reason) = self.target.misconfigured() {
                return Err(handle.error(reason).into());
            }
            match (&state.end, &answer) {
                (Some(end), _) if state.ended_by_us => {
                    return Ok(json!({"node": name, "pid": state.pid, "ended_while_starting": end}));
                }
                (Some(end), _) => return Err(StartError::Server(handle.died_at_start(end).await)),
                (None, Ok(_)) if already_running => {
                    return Ok(json!({"node": name, "pid": state.pid, "already_running": true}));
                }
                (None, Ok(_)) => {
                    let ready_ms = waited.as_millis() as u64;
                    return Ok(json!({"node": name, "pid": state.pid, "answers_after_ms": ready_ms}));
                }
                // Whoever has stopped it will see to it.
                (None, Err(_)) if state.stopped => {
                    return Ok(json!({"node": name, "pid": state.pid, "stopped": true}));
                }
                (None, Err(reason)) if waited >= self.target.ready_within() => {
                    let seconds = self.target.ready_within().as_secs();
                    let what = format!("the server did not answer within {seconds} s ({reason})");
                    return Err(StartError::Server(handle.with_log(&what).await));
                }
                (None, Err(_)) => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Whether it had to be started.
    async fn start_unless_running(&self, name: &str, handle: &NodeHandle) -> Result<bool, StartError> {
        // A target is asked for a process only when there will be one: it takes note of each start.
        if handle.server_state().await?.running {
            return Ok(false);
        }
        let began = Instant::now();
        let process = self.process(name, handle).await.map_err(|error| {
            let error = handle.error(error.reason);
            // Whoever joins needs the consent of the others.
            if self.joins(name) { StartError::Server(error) } else { StartError::Ours(error) }
        })?;
        match handle.node.perform(Task::Start(process)).await? {
            Answer::Done(_) => {
                self.starts.send_modify(|starts| {
                    starts.insert(name.to_owned(), began);
                });
                Ok(true)
            }
            Answer::Nothing(_) => Ok(false),
            Answer::Cannot(reason) => Err(handle.error(reason).into()),
        }
    }

    fn joins(&self, name: &str) -> bool {
        self.joining.lock().unwrap_or_else(PoisonError::into_inner).contains(name)
    }

    /// Whether a node joins a running cluster when it is started, rather than founding one.
    pub fn set_joining(&self, name: &str, joins: bool) {
        let mut joining = self.joining.lock().unwrap_or_else(PoisonError::into_inner);
        if joins {
            joining.insert(name.to_owned());
        } else {
            joining.remove(name);
        }
    }

    /// The nodes whose servers were started within this time.
    pub fn just_started(&self, within: Duration) -> Vec<String> {
        let starts = self.starts.borrow();
        starts.iter().filter(|(_, at)| at.elapsed() < within).map(|(name, _)| name.clone()).collect()
    }

    /// Waits until a server is started.
    pub async fn next_start(&self) {
        // The sender is ours, so this ends only with a start.
        let _ = self.starts.subscribe().changed().await;
    }

    async fn process(&self, name: &str, handle: &NodeHandle) -> Result<ProcessSpec, OptionError> {
        let joins = self.joins(name);
        let (address, all, data) = (&handle.bound, &self.addresses, &handle.data_dir);
        match self.target.membership().filter(|_| joins) {
            Some(membership) => membership.joining_process(address, all, data, &self.options).await,
            None => self.target.process(address, all, data, &self.options),
        }
    }

    /// What a node says of itself.
    ///
    /// # Errors
    /// Why it does not.
    pub async fn status(&self, name: &str) -> Result<NodeStatus, String> {
        let handle = self.handle(name).map_err(|error| error.to_string())?;
        self.target.status(&handle.address).await
    }

    /// What each node says of itself, all asked at once.
    pub async fn statuses(&self) -> Vec<(String, Result<NodeStatus, String>)> {
        let asked = self
            .addresses
            .iter()
            .map(|address| async { (address.name.to_string(), self.target.status(address).await) });
        futures_all(asked).await
    }

    /// Completes when the host or container of a node is lost, with the node's name.
    pub(crate) async fn lost(&self) -> (&str, NodeLoss) {
        if self.nodes.is_empty() {
            return std::future::pending().await;
        }
        let (loss, at, _) =
            futures_util::future::select_all(self.nodes.iter().map(|handle| handle.node.lost())).await;
        (&self.names[at], loss)
    }

    /// Kills every server; for the end of a run.
    pub async fn teardown(&self) {
        for result in futures_all(self.names.iter().map(|name| self.perform(name, Task::Kill))).await {
            if let Err(error) = result {
                // The sandbox takes down what is left, or the agent does.
                tracing::warn!(%error, "at teardown");
            }
        }
    }

    fn handle(&self, name: &str) -> Result<&NodeHandle, NodeError> {
        let at = self.names.iter().position(|other| other == name);
        at.and_then(|at| self.nodes.get(at)).ok_or_else(|| NodeError {
            node: name.to_owned(),
            reason: format!("there is no such node; there are {}", self.names.join(", ")),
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

    async fn died_at_start(&self, status: &str) -> NodeError {
        self.with_log(&format!("the server ended while starting ({status})")).await
    }

    /// An error with the end of the server's log.
    async fn with_log(&self, what: &str) -> NodeError {
        let tail = match self.node.perform(Task::LogTail).await {
            Ok(Answer::Done(Json::String(tail))) => tail,
            _ => "(it cannot be read)".to_owned(),
        };
        self.error(format!("{what}; the end of its log {}:\n{tail}", self.log.display()))
    }

    fn error(&self, reason: String) -> NodeError {
        NodeError { node: self.address.name.to_string(), reason }
    }
}

/// Runs futures side by side and gathers their results in order.
pub async fn futures_all<T>(futures: impl IntoIterator<Item = impl Future<Output = T>>) -> Vec<T> {
    futures_util::future::join_all(futures).await
}

#[cfg(test)]
mod tests;
