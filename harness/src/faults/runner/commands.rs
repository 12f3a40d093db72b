//! Faults that run the user's commands.

mod environment;
mod execution;
mod shell;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use machines::nodes::Cluster;
use machines::nodes::cluster::futures_all;
use serde_json::{Value as Json, json};
use targets::fault_command::FaultCommand;
use tokio::sync::watch;

use super::expected_crashes::{CrashScope, ExpectedCrashes};
use super::outcome::{Healing, Injection};
use super::processes::Processes;
use crate::faults::kinds::named::NamedFault;
use crate::recorder::Recorder;
use environment::Environment;
use execution::Execution;
use shell::Shell;

/// The definitions of command faults, and those that have begun.
pub(super) struct Commands {
    cluster: Arc<Cluster>,
    processes: Arc<Processes>,
    expected_crashes: Arc<ExpectedCrashes>,
    definitions: Vec<Arc<FaultCommand>>,
    /// By step id.
    active: Mutex<BTreeMap<u64, Vec<Execution>>>,
    /// The executions that `end` did not heal.
    unhealed: Mutex<Vec<Execution>>,
}

impl Commands {
    pub(super) fn new(
        cluster: Arc<Cluster>,
        processes: Arc<Processes>,
        expected_crashes: Arc<ExpectedCrashes>,
    ) -> Self {
        Commands {
            cluster,
            processes,
            expected_crashes,
            definitions: Vec::new(),
            active: Mutex::default(),
            unhealed: Mutex::default(),
        }
    }

    pub(super) fn define(&mut self, definitions: &[FaultCommand]) {
        self.definitions = definitions.iter().cloned().map(Arc::new).collect();
    }

    /// Returns whether a fault may still be active although its step has ended.
    pub(super) fn has_unhealed(&self) -> bool {
        !lock(&self.unhealed).is_empty()
    }

    /// Runs `end` once more wherever it has not worked. Returns a message for each fault that may remain.
    pub(super) async fn end_all(&self) -> Vec<String> {
        let mut left = std::mem::take(&mut *lock(&self.unhealed));
        left.extend(std::mem::take(&mut *lock(&self.active)).into_values().flatten());
        let ended = futures_all(left.iter_mut().map(Execution::end)).await;
        let message = |(execution, ended): (Execution, Result<(), String>)| {
            let reason = on_node(&execution, &ended.err()?);
            let message =
                format!("`command:{}` may still be active ({reason}); undo it by hand", execution.name());
            execution.abandon();
            Some(message)
        };
        left.into_iter().zip(ended).filter_map(message).collect()
    }

    /// Runs `begin` for all selected nodes at once, and sets `began` to the time at which it did.
    pub(super) async fn begin(
        &self,
        id: u64,
        fault: &NamedFault,
        recorder: &Recorder,
        began: &mut u64,
        stop: &watch::Receiver<bool>,
    ) -> Injection {
        if let Some(node) = self.missing_endpoint().await {
            return Injection::Refused(format!(
                "{node} does not respond, and another fault could cause an outage"
            ));
        }
        let mut executions = match self.executions(fault) {
            Ok(executions) => executions,
            Err(reason) => return Injection::Refused(reason),
        };
        let prepared = futures_all(executions.iter_mut().map(Execution::prepare)).await;
        if let Some(reason) = errors(&executions, &prepared) {
            return Injection::Refused(reason);
        }
        if *stop.borrow() {
            return Injection::Refused("the load ended".to_owned());
        }
        let reason = format!("`command:{}` was active", fault.name);
        let nodes = self.within_reach(fault);
        self.expected_crashes.begin(id, nodes, &reason, &CrashScope::Stop);
        *began = recorder.now();
        let begun = futures_all(executions.iter_mut().map(|execution| execution.begin(stop)));
        let begun = self.expected_crashes.during_action(id, nodes, &reason, begun).await;
        let (error, evidence) = (errors(&executions, &begun), evidence(&mut executions));
        lock(&self.active).insert(id, executions);
        match error {
            None => Injection::Installed(evidence),
            Some(reason) => Injection::Indeterminate(reason, evidence),
        }
    }

    pub(super) async fn end(&self, id: u64, fault: &NamedFault) -> Healing {
        // Only the harness can start its own servers, and `end` may need them.
        let restarted = self.restart_exited(fault).await;
        let mut executions = lock(&self.active).remove(&id).unwrap_or_default();
        let ended = futures_all(executions.iter_mut().map(Execution::end)).await;
        self.expected_crashes.end(id);
        let error = errors(&executions, &ended).or(restarted.error);
        let mut evidence = evidence(&mut executions);
        if !restarted.evidence["nodes"][0].is_null() {
            evidence["restarted"] = restarted.evidence["nodes"].clone();
        }
        let unhealed = executions.into_iter().zip(ended).filter(|(_, ended)| ended.is_err());
        lock(&self.unhealed).extend(unhealed.map(|(execution, _)| execution));
        Healing { error, evidence, not_started: restarted.not_started }
    }

    /// Returns an existing server that is down although no command is active. An earlier command may have
    /// restarted it, and the schedule waits only until the other servers serve clients.
    async fn missing_endpoint(&self) -> Option<String> {
        self.cluster.adapter().existing_servers().endpoint(self.cluster.addresses().first()?)?;
        if !lock(&self.active).is_empty() {
            return None;
        }
        self.cluster.statuses().await.into_iter().find(|(_, status)| status.is_err()).map(|(node, _)| node)
    }

    async fn restart_exited(&self, fault: &NamedFault) -> Healing {
        let mut exited = Vec::new();
        for node in self.within_reach(fault) {
            let state = self.cluster.server_state(node).await;
            if state.is_ok_and(|state| !state.running && !state.ended_by_us)
                && !self.processes.is_held_down(node)
            {
                exited.push(node.clone());
            }
        }
        self.processes.start(exited.iter()).await
    }

    /// Returns the nodes whose servers the commands may stop.
    fn within_reach<'a>(&'a self, fault: &'a NamedFault) -> &'a [String] {
        fault.nodes.as_deref().unwrap_or(self.cluster.names())
    }

    fn executions(&self, fault: &NamedFault) -> Result<Vec<Execution>, String> {
        let definition = self.definitions.iter().find(|known| known.name == fault.name);
        let definition = definition.ok_or_else(|| format!("[fault.{}] is not defined", fault.name))?;
        let execution = |node: Option<&String>| {
            let environment = Environment::new(&self.cluster, fault, node.map(String::as_str));
            let shell = Shell::new(Arc::clone(definition), environment);
            Ok(Execution::new(
                node.cloned(),
                shell.map_err(|error| format!("cannot start /bin/sh: {error}"))?,
            ))
        };
        match &fault.nodes {
            Some(nodes) => nodes.iter().map(Some).map(execution).collect(),
            None => Ok(vec![execution(None)?]),
        }
    }
}

fn evidence(executions: &mut [Execution]) -> Json {
    json!({"nodes": executions.iter_mut().map(Execution::take_evidence).collect::<Vec<_>>()})
}

fn errors(executions: &[Execution], results: &[Result<(), String>]) -> Option<String> {
    let errors = executions
        .iter()
        .zip(results)
        .filter_map(|(execution, result)| Some(on_node(execution, result.as_ref().err()?)));
    errors.reduce(|all, error| format!("{all}; {error}"))
}

fn on_node(execution: &Execution, error: &str) -> String {
    execution.node.as_ref().map_or_else(|| error.to_owned(), |node| format!("{node}: {error}"))
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
