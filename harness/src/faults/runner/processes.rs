//! Tracks which step has stopped or paused which server.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use machines::nodes::cluster::{FailedStart, StartError, futures_all};
use machines::nodes::{Answer, Cluster, NodeError, Task};
use serde_json::{Value as Json, json};
use tokio::sync::RwLock;

use super::expected_crashes::{CrashScope, ExpectedCrashes};
use super::outcome::{Answers, Healing, Injection};
use crate::faults::class::FaultClass;

/// The affected nodes by step id, each with its server's pid at injection if that is known.
type AffectedNodes = Mutex<BTreeMap<u64, BTreeMap<String, Option<i64>>>>;

/// The number of attempts to start a server that is still exiting from an earlier kill.
const MAX_START_ATTEMPTS: usize = 3;
/// The minimum pause of a crash loop while another step keeps its server down.
const MIN_UPTIME: Duration = Duration::from_millis(5);

/// The active process faults.
pub(super) struct Processes {
    cluster: Arc<Cluster>,
    expected_crashes: Arc<ExpectedCrashes>,
    down: AffectedNodes,
    paused: AffectedNodes,
    /// The servers that steps are stopping right now.
    stopping: AffectedNodes,
    /// Crash loops hold a read lock during each kill. A restart takes the write lock to wait for them.
    killing: Arc<RwLock<()>>,
}

impl Processes {
    pub(super) fn new(cluster: Arc<Cluster>, expected_crashes: Arc<ExpectedCrashes>) -> Self {
        Processes {
            cluster,
            expected_crashes,
            down: Mutex::default(),
            paused: Mutex::default(),
            stopping: Mutex::default(),
            killing: Arc::default(),
        }
    }

    /// Stops servers with the task `how`, skipping those that are not running.
    pub(super) async fn bring_down(&self, id: u64, nodes: &[String], how: &Task) -> Injection {
        let stopping = nodes.iter().map(|name| (name.clone(), None)).collect();
        self.stopping.lock().unwrap_or_else(PoisonError::into_inner).insert(id, stopping);
        let answers = self.perform_on(nodes.iter(), how).await;
        remember(&self.down, id, &answers);
        forget(&self.stopping, id);
        answers.injection("none of the nodes has a running server")
    }

    /// Kills the servers that are running and deletes their data. Leaves out those that have none.
    pub(super) async fn lose_data(&self, id: u64, nodes: &[String]) -> Injection {
        let found = futures_all(nodes.iter().map(|name| self.cluster.perform(name, Task::FindData))).await;
        let mut with_data = Vec::new();
        let mut skip_reason = None;
        for (name, found) in nodes.iter().zip(found) {
            match found {
                Ok(Answer::Nothing(reason)) => skip_reason = Some(reason),
                _ => with_data.push(name.clone()),
            }
        }
        if let Some(reason) = skip_reason.filter(|_| with_data.is_empty()) {
            return Injection::Skipped(reason);
        }
        let killed = self.bring_down(id, &with_data, &Task::Kill).await;
        if !matches!(killed, Injection::Installed(_)) {
            return killed;
        }
        let nodes = self.brought_down_by(id);
        let answers: Answers =
            futures_all(nodes.iter().map(|name| self.wipe(name))).await.into_iter().collect();
        // Many servers exit on purpose when their peers know more about them than they do.
        if !self.promises_to_survive_wipes() {
            self.expected_crashes.begin(id, &nodes, "it lost its data", &CrashScope::Damage);
        }
        answers.injection("none of the nodes has a running server")
    }

    fn promises_to_survive_wipes(&self) -> bool {
        let promised = self.cluster.adapter().hunt_settings(self.cluster.options()).survives;
        promised.iter().any(|entry| entry.starts_with(FaultClass::Wipe.name()))
    }

    /// Kills a node's server if it is running, and empties its data directory.
    pub(super) async fn wipe(&self, name: &str) -> Result<Answer, NodeError> {
        let attempt = || async {
            self.cluster.perform(name, Task::Kill).await?;
            self.cluster.perform(name, Task::Wipe).await
        };
        // A start that another step began earlier can come between the two tasks.
        let wiped = match attempt().await {
            Ok(wiped) => wiped,
            Err(_) => attempt().await?,
        };
        self.expected_crashes.wiped(name);
        Ok(wiped)
    }

    /// Notes that a step has stopped a server by other means.
    pub(super) fn hold_down(&self, id: u64, node: &str, pid: i64) {
        let mut down = self.down.lock().unwrap_or_else(PoisonError::into_inner);
        down.entry(id).or_default().insert(node.to_owned(), Some(pid));
    }

    /// Returns the nodes that the step has stopped or may have stopped.
    pub(super) fn brought_down_by(&self, id: u64) -> Vec<String> {
        let down = self.down.lock().unwrap_or_else(PoisonError::into_inner);
        down.get(&id).into_iter().flat_map(BTreeMap::keys).cloned().collect()
    }

    /// Notes that the step no longer keeps this node down.
    pub(super) fn release(&self, id: u64, node: &str) {
        if let Some(nodes) = self.down.lock().unwrap_or_else(PoisonError::into_inner).get_mut(&id) {
            nodes.remove(node);
        }
    }

    /// Restarts the servers that the step stopped, except those that another step keeps down.
    pub(super) async fn restart(&self, id: u64) -> Healing {
        let affected = forget(&self.down, id);
        drop(self.killing.write().await);
        self.start(affected.keys().filter(|name| !self.is_held_down(name))).await
    }

    /// Starts those of the servers that are not running.
    pub(super) async fn start(&self, nodes: impl Iterator<Item = &String>) -> Healing {
        let started = futures_all(
            nodes.map(async |name| self.start_one(name).await.or_else(|failed| self.tolerate(name, failed))),
        )
        .await;
        let not_started = started.iter().find_map(|it| it.as_ref().err()?.facts.clone());
        let answer = |started: Result<Json, FailedStart>| match started.map_err(|failed| failed.error) {
            Ok(evidence) => Ok(Answer::Done(evidence)),
            Err(StartError::Ours(error) | StartError::Server(error)) => Err(error),
        };
        let answers: Answers = started.into_iter().map(answer).collect();
        Healing { not_started, ..answers.healing() }
    }

    /// Returns evidence in place of a failure that another fault explains.
    fn tolerate(&self, name: &str, failed: FailedStart) -> Result<Json, FailedStart> {
        let StartError::Server(error) = &failed.error else { return Err(failed) };
        if self.is_held_down(name) {
            return Ok(json!({"node": name, "down_again": "for another fault"}));
        }
        // The fault that prevents the start will restart the server when it is healed.
        let Some(why) = self.expected_crashes.excuse(name, None, "") else { return Err(failed) };
        Ok(json!({"node": name, "stays_down": error.reason, "because": why}))
    }

    /// Starts the server if it is not running.
    pub(super) async fn start_one(&self, name: &str) -> Result<Json, FailedStart> {
        for _ in 1..MAX_START_ATTEMPTS {
            let seen = self.start_once(name).await?;
            let was_dying = !seen["ended_while_starting"].is_null() && !self.is_wanted_down(name);
            if !was_dying {
                return Ok(seen);
            }
        }
        self.start_once(name).await
    }

    async fn start_once(&self, name: &str) -> Result<Json, FailedStart> {
        self.expected_crashes.during_start(name, self.cluster.start_server(name)).await
    }

    /// Returns whether any step keeps this node's server down.
    pub(super) fn is_held_down(&self, node: &str) -> bool {
        holder(&self.down, node).is_some()
    }

    /// Like [`Self::is_held_down`], and also true while a step is stopping the server.
    pub(super) fn is_wanted_down(&self, node: &str) -> bool {
        self.is_held_down(node) || holder(&self.stopping, node).is_some()
    }

    fn is_held_down_by_others(&self, id: u64, node: &str) -> bool {
        let down = self.down.lock().unwrap_or_else(PoisonError::into_inner);
        down.iter().any(|(other, nodes)| *other != id && nodes.contains_key(node))
    }

    /// Starts and kills the step's servers repeatedly until the future is dropped. Adds each kill to
    /// `count`.
    pub(super) async fn crash_again(&self, id: u64, up: Duration, count: &mut u64) {
        let affected = self.down.lock().unwrap_or_else(PoisonError::into_inner).get(&id).cloned();
        let affected: Vec<String> = affected.unwrap_or_default().into_keys().collect();
        loop {
            let restarts = affected.iter().map(async |name| {
                if self.is_held_down_by_others(id, name) {
                    tokio::time::sleep(up.max(MIN_UPTIME)).await;
                    return false;
                }
                let killed = async {
                    tokio::time::sleep(up).await;
                    // The loop can be cancelled at any time, so spawn the kill to let it finish.
                    let in_flight = Arc::clone(&self.killing).read_owned().await;
                    let (cluster, name) = (Arc::clone(&self.cluster), name.clone());
                    let killing = tokio::spawn(async move {
                        let killed = cluster.perform(&name, Task::Kill).await;
                        drop(in_flight);
                        killed
                    });
                    killing.await
                };
                // Deliberately kill the server even if it is not ready yet.
                let (_, killed) = futures_util::future::join(self.start_once(name), killed).await;
                matches!(killed, Ok(Ok(Answer::Done(_))))
            });
            *count += futures_all(restarts).await.into_iter().filter(|killed| *killed).count() as u64;
        }
    }

    /// Pauses servers, skipping those that are already paused or not running.
    pub(super) async fn pause(&self, id: u64, nodes: &[String]) -> Injection {
        let fresh: Vec<&String> = nodes.iter().filter(|name| holder(&self.paused, name).is_none()).collect();
        let answers = self.perform_on(fresh.into_iter(), &Task::Pause).await;
        remember(&self.paused, id, &answers);
        answers.injection("all of the servers are down or already paused")
    }

    /// Resumes the servers that the step paused. The evidence lists those whose pause ended early, for
    /// example through a kill.
    pub(super) async fn resume(&self, id: u64) -> Healing {
        let affected = forget(&self.paused, id);
        let mut ended_early = Vec::new();
        for (name, pid) in &affected {
            let found = match self.cluster.server_state(name).await {
                Ok(state) if !state.running && !state.stopped => "killed meanwhile",
                Ok(state) if pid.is_some() && state.pid.map(i64::from) != *pid => "restarted meanwhile",
                Ok(state) if !state.stopped => "running",
                // If the node is unreachable, the resume task below reports the error.
                Ok(_) | Err(_) => continue,
            };
            ended_early.push(json!({"node": name, "found": found}));
        }
        let mut healing = self.perform_on(affected.keys(), &Task::Resume).await.healing();
        if !ended_early.is_empty() {
            healing.evidence["ended_early"] = json!(ended_early);
        }
        healing
    }

    /// Performs the task on the nodes concurrently.
    async fn perform_on(&self, nodes: impl Iterator<Item = &String>, task: &Task) -> Answers {
        let answers: Vec<Result<Answer, NodeError>> =
            futures_all(nodes.map(|name| self.cluster.perform(name, task.clone()))).await;
        answers.into_iter().collect()
    }

    /// Forgets all steps. The caller must start and resume all servers.
    pub(super) fn forget_all(&self) {
        for affected in [&self.down, &self.paused] {
            affected.lock().unwrap_or_else(PoisonError::into_inner).clear();
        }
    }
}

/// Records the affected nodes. Nodes that returned an error are included, because they may need healing
/// too.
fn remember(affected: &AffectedNodes, id: u64, answers: &Answers) {
    let seen = answers.evidence.iter();
    let seen = seen.filter_map(|found| Some((found["node"].as_str()?.to_owned(), found["pid"].as_i64())));
    let nodes = seen.chain(answers.failed_nodes.iter().map(|node| (node.clone(), None)));
    affected.lock().unwrap_or_else(PoisonError::into_inner).entry(id).or_default().extend(nodes);
}

fn forget(affected: &AffectedNodes, id: u64) -> BTreeMap<String, Option<i64>> {
    affected.lock().unwrap_or_else(PoisonError::into_inner).remove(&id).unwrap_or_default()
}

/// Returns the step that affects this node, if any.
fn holder(affected: &AffectedNodes, name: &str) -> Option<u64> {
    let affected = affected.lock().unwrap_or_else(PoisonError::into_inner);
    affected.iter().find(|(_, nodes)| nodes.contains_key(name)).map(|(id, _)| *id)
}
