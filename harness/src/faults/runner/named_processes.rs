//! Faults on one named process of a node.
//!
//! The node records which step has ended or paused the process, so healing a fault on the whole node
//! leaves this one in force.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use machines::nodes::cluster::futures_all;
use machines::nodes::node::ProcessAction;
use machines::nodes::{Cluster, Task};
use serde_json::json;

use super::outcome::{Answers, Healing, Injection};
use super::processes::Processes;
use crate::faults::kinds::process::{ProcessClass, ProcessFault};
use crate::faults::schedule::Step;

/// The name of the process and the affected nodes, by step id.
type Affected = BTreeMap<u64, (String, Vec<String>)>;

pub(super) struct NamedProcesses {
    cluster: Arc<Cluster>,
    processes: Arc<Processes>,
    affected: Mutex<Affected>,
}

impl NamedProcesses {
    pub(super) fn new(cluster: Arc<Cluster>, processes: Arc<Processes>) -> Self {
        NamedProcesses { cluster, processes, affected: Mutex::default() }
    }

    fn lock(&self) -> MutexGuard<'_, Affected> {
        self.affected.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Injects the fault on those of its nodes that are not `absent` from the cluster.
    pub(super) async fn begin(
        &self,
        step: &Step,
        fault: &ProcessFault,
        absent: BTreeSet<String>,
    ) -> Injection {
        let mut nodes = fault.nodes.clone().unwrap_or_default();
        nodes.retain(|node| !absent.contains(node));
        if nodes.is_empty() {
            return Injection::Skipped(format!("no member of the cluster matches `{}`", fault.aim));
        }
        let answers = self.act(step.id, &fault.process, &nodes, fault.action(step.for_ms)).await;
        nodes.retain(|node| {
            answers.failed_nodes.contains(node) || answers.evidence.iter().any(|seen| seen["node"] == **node)
        });
        if !nodes.is_empty() {
            self.lock().insert(step.id, (fault.process.clone(), nodes));
        }
        answers.injection(&format!("the process `{}` is not running on any of the nodes", fault.process))
    }

    pub(super) async fn end(&self, id: u64, fault: &ProcessFault) -> Healing {
        let (process, nodes) = self.lock().get(&id).cloned().unwrap_or_default();
        let released = self.act(id, &process, &nodes, ProcessAction::Release).await;
        if !released.errors.is_empty() {
            return released.healing();
        }
        self.lock().remove(&id);
        let (mut healing, key, others): (_, _, Vec<_>) = if fault.class == ProcessClass::Pause {
            let killed =
                nodes.iter().filter(|node| released.evidence.iter().all(|seen| seen["node"] != ***node));
            let killed = killed.map(|node| json!({"node": node, "found": "killed meanwhile"})).collect();
            (released.healing(), "ended_early", killed)
        } else {
            let (down, up): (Vec<String>, Vec<String>) =
                nodes.into_iter().partition(|node| self.processes.is_wanted_down(node));
            let started = self.processes.start(up.iter()).await;
            (started, "down_for_another_fault", down.into_iter().map(Into::into).collect())
        };
        if !others.is_empty() {
            healing.evidence[key] = others.into();
        }
        healing
    }

    /// Ends the faults that are left and returns the errors. The caller must start all nodes.
    pub(super) async fn end_all(&self) -> Vec<String> {
        let (left, mut errors) = (std::mem::take(&mut *self.lock()), Vec::new());
        for (id, (process, nodes)) in left {
            errors.extend(self.act(id, &process, &nodes, ProcessAction::Release).await.errors);
        }
        errors
    }

    async fn act(&self, step: u64, process: &str, nodes: &[String], action: ProcessAction) -> Answers {
        let task = Task::Process { name: process.to_owned(), step, action };
        futures_all(nodes.iter().map(|node| self.cluster.perform(node, task.clone())))
            .await
            .into_iter()
            .collect()
    }
}
