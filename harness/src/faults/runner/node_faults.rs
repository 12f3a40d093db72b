//! Faults that affect a running server: throttling, resource limits, clock skew and disk conditions.

use std::collections::BTreeMap;
use std::mem::discriminant;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use machines::nodes::cluster::futures_all;
use machines::nodes::local::NO_SERVER;
use machines::nodes::{Answer, Cluster};
use results::nemesis::NO_EFFECT;
use serde_json::json;

use super::disk_evidence;
use super::expected_crashes::{CrashScope, ExpectedCrashes};
use super::outcome::{Answers, Healing, Injection};
use super::processes::Processes;
use crate::faults::mechanism::NodeFault;

/// How long after healing a server may still crash because of the fault.
const CRASH_DELAY: Duration = Duration::from_millis(200);
/// How long an unresponsive server may take to exit. PostgreSQL takes 5 s after a failed recovery.
const SHUTDOWN_LIMIT: Duration = Duration::from_secs(8);

/// Tracks the active node faults by step id.
pub(super) struct NodeFaults {
    cluster: Arc<Cluster>,
    processes: Arc<Processes>,
    expected_crashes: Arc<ExpectedCrashes>,
    affected: Mutex<BTreeMap<u64, ActiveNodeFault>>,
}

#[derive(Clone)]
struct ActiveNodeFault {
    /// The affected nodes, each with its server's pid if the fault ends with that server.
    nodes: BTreeMap<String, Option<i32>>,
    fault: NodeFault,
}

impl NodeFaults {
    pub(super) fn new(
        cluster: Arc<Cluster>,
        processes: Arc<Processes>,
        expected_crashes: Arc<ExpectedCrashes>,
    ) -> Self {
        NodeFaults { cluster, processes, expected_crashes, affected: Mutex::default() }
    }

    /// Injects the fault. Skips nodes on which another step has the same type of fault, because healing
    /// one would heal both.
    pub(super) async fn begin(&self, id: u64, nodes: &[String], fault: NodeFault) -> Injection {
        let Some(fresh) = self.reserve(id, nodes, &fault) else {
            return Injection::Skipped("another fault of this kind is active on these nodes".to_owned());
        };
        let mut affected = BTreeMap::new();
        let injections = fresh.iter().map(async |name| {
            let pid = match self.cluster.server_state(name).await {
                _ if !fault.ends_with_server => None,
                Ok(state) if state.running => state.pid,
                // A server that starts right now would get the fault under an unknown pid.
                Ok(_) => return (None, Ok(Answer::Nothing(NO_SERVER.to_owned()))),
                Err(error) => return (None, Err(error)),
            };
            if let Some(reason) = &fault.crash_reason {
                let scope = pid.map_or(CrashScope::Everything, CrashScope::Server);
                self.expected_crashes.begin(id, std::slice::from_ref(name), reason, &scope);
                if pid.is_some() {
                    let processes = self.cluster.survey(name).await.unwrap_or_default().processes;
                    for other in processes.iter().filter_map(|it| it.seen.pid).filter(|it| Some(*it) != pid) {
                        self.expected_crashes.begin(
                            id,
                            std::slice::from_ref(name),
                            reason,
                            &CrashScope::Server(other),
                        );
                    }
                }
            }
            (pid, self.cluster.perform(name, fault.task.clone()).await)
        });
        let mut answers = Answers::default();
        for (name, (pid, answer)) in fresh.iter().zip(futures_all(injections).await) {
            if matches!(answer, Ok(Answer::Nothing(_) | Answer::Cannot(_))) {
                self.expected_crashes.withdraw(id, name);
            } else {
                affected.insert(name.clone(), pid);
            }
            answers.extend([answer]);
        }
        if affected.is_empty() {
            self.affected().remove(&id);
        } else {
            self.affected().insert(id, ActiveNodeFault { nodes: affected, fault });
        }
        answers.injection("none of the nodes has a running server")
    }

    /// Heals the step's fault and restarts servers that crashed because of it. If healing fails,
    /// [`Self::end_all`] retries it.
    pub(super) async fn end(&self, id: u64) -> Healing {
        let Some(active) = self.of(id) else {
            return Healing::done(json!({"nothing_to_heal": true}));
        };
        let ended_early = self.ended_early(&active).await;
        let mut healing = self.undo(id, &active).await;
        if !ended_early.is_empty() {
            healing.evidence["ended_early"] = json!(ended_early);
        }
        if active.fault.crash_reason.is_some() {
            tokio::time::sleep(CRASH_DELAY).await;
            let outcomes = futures_all(active.nodes.keys().map(|name| self.answers_or_exits(name)));
            let _ = tokio::time::timeout(SHUTDOWN_LIMIT, outcomes).await;
            self.expected_crashes.end(id);
            let mut dead = Vec::new();
            for name in active.nodes.keys().filter(|name| !self.processes.is_held_down(name)) {
                // A server that another step killed is restarted by that step.
                if self
                    .cluster
                    .server_state(name)
                    .await
                    .is_ok_and(|state| !state.running && !state.ended_by_us)
                {
                    dead.push(name);
                }
            }
            if !dead.is_empty() {
                let restarted = self.processes.start(dead.into_iter()).await;
                healing.evidence["died_of_it"] = restarted.evidence;
                healing.error = healing.error.or(restarted.error);
                healing.not_started = restarted.not_started;
            }
        }
        if healing.error.is_none() && disk_evidence::affected_no_request(&healing.evidence) {
            healing.evidence[NO_EFFECT] =
                json!("the fault affected no request that a server made to its disk");
        }
        healing
    }

    /// Waits while a server is running but unresponsive. It may be about to exit, and then needs a
    /// restart.
    async fn answers_or_exits(&self, name: &str) {
        let Some(address) = self.cluster.addresses().iter().find(|address| address.name.as_str() == name)
        else {
            return;
        };
        while self.cluster.server_state(name).await.is_ok_and(|state| state.running && !state.stopped)
            && self.cluster.adapter().status(address).await.is_err()
        {
            tokio::time::sleep(CRASH_DELAY).await;
        }
    }

    /// Heals all faults and returns the errors. Waits for late crashes but does not restart servers.
    pub(super) async fn end_all(&self) -> Vec<String> {
        let all: Vec<(u64, ActiveNodeFault)> =
            self.affected().iter().map(|(id, active)| (*id, active.clone())).collect();
        let mut errors = Vec::new();
        for (id, active) in &all {
            errors.extend(self.undo(*id, active).await.error);
        }
        if all.iter().any(|(_, active)| active.fault.crash_reason.is_some()) {
            tokio::time::sleep(CRASH_DELAY).await;
        }
        all.iter().for_each(|(id, _)| self.expected_crashes.end(*id));
        errors
    }

    /// Returns evidence for the servers whose fault ended early because they were restarted.
    async fn ended_early(
        &self,
        ActiveNodeFault { nodes, fault }: &ActiveNodeFault,
    ) -> Vec<serde_json::Value> {
        let mut found = Vec::new();
        for (name, pid) in nodes.iter().filter(|_| fault.ends_with_server) {
            if self.cluster.server_state(name).await.is_ok_and(|state| state.running && state.pid != *pid) {
                found.push(json!({"node": name, "found": "restarted meanwhile"}));
            }
        }
        found
    }

    async fn undo(&self, id: u64, ActiveNodeFault { nodes, fault }: &ActiveNodeFault) -> Healing {
        let undone = nodes.keys().map(|name| self.cluster.perform(name, fault.undo.clone()));
        let healing = futures_all(undone).await.into_iter().collect::<Answers>().healing();
        self.expected_crashes.note_failed_fsyncs(id, &healing.evidence);
        if healing.error.is_none() {
            self.affected().remove(&id);
        }
        healing
    }

    /// Reserves and returns the nodes that have no fault of this type yet, or `None` if there are none.
    fn reserve(&self, id: u64, nodes: &[String], fault: &NodeFault) -> Option<Vec<String>> {
        let mut affected = self.affected();
        let kind = discriminant(&fault.undo);
        let same: Vec<&ActiveNodeFault> =
            affected.values().filter(|other| discriminant(&other.fault.undo) == kind).collect();
        let is_affected = |name: &&String| same.iter().any(|other| other.nodes.contains_key(*name));
        let fresh: Vec<String> = nodes.iter().filter(|name| !is_affected(name)).cloned().collect();
        if fresh.is_empty() {
            return None;
        }
        let nodes = fresh.iter().map(|name| (name.clone(), None)).collect();
        affected.insert(id, ActiveNodeFault { nodes, fault: fault.clone() });
        Some(fresh)
    }

    fn of(&self, id: u64) -> Option<ActiveNodeFault> {
        self.affected().get(&id).cloned()
    }

    fn affected(&self) -> MutexGuard<'_, BTreeMap<u64, ActiveNodeFault>> {
        self.affected.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
