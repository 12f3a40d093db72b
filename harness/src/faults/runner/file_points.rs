//! Stops servers at a file operation, so that a fault strikes exactly there.
//!
//! | part | place |
//! |---|---|
//! | The syntax of a point, such as `after:rename(snap/*)#2` | `harness/disk/src/point.rs` |
//! | The trap, which holds back the reply to that call and every later change | `harness/disk/src/trap.rs` |
//! | The counts of calls, and the last calls before a crash | `harness/disk/src/calls.rs` |
//! | The step at a first start, which runs before the load | `harness/src/faults/runner/first_start.rs`, `harness/src/engine/run/execute/start.rs` |
//! | Refusing a point that cannot work | `harness/src/engine/plan/faults/file_points.rs` |
//! | The points that a hunt tries next | `harness/src/drivers/hunt/points.rs`, from the counts that `harness/src/drivers/failure_search/calls.rs` reads |
//! | Tying a timed crash to a point | `at_file_operations` in `harness/src/drivers/failure_search/shrink/cuts.rs` |

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use disk::internal::{Fate, FilePoint, Operation, Since};
use machines::nodes::Task;
use machines::nodes::cluster::futures_all;
use machines::nodes::node::FileTask;
use results::nemesis::events::{Action, FaultEvent};
use serde_json::{Value as Json, json};
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::events::{POINT, RESTART, prelude_event};
use super::expected_crashes::CrashScope;
use super::outcome::{Answers, Healing, Injection};
use super::{FaultRunner, NO_PRIMARY, selection};
use crate::faults::kinds::disk::fate;
use crate::faults::kinds::named::NamedFault;
use crate::faults::kinds::process::ProcessFault;
use crate::faults::{Fault, Schedule, Step};

/// The file of a run that says how often each server made each kind of call during the load.
pub(crate) const FILE_OPERATIONS: &str = "file-operations.json";
/// The key in a fault's evidence for the file operation at which it struck.
pub(crate) const CALL: &str = "call";
/// The servers then stay down for this part of the step, so that they have something to catch up on.
const DOWN_PART: u64 = 2;
/// A step at the first start delays the load, so by default it waits only this long after the server is ready.
const AFTER_FIRST_START: Duration = Duration::from_secs(1);
/// Only the fault waits for this. The server is stopped at once.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A server that waits in a file operation.
pub(super) struct Caught {
    /// The nodes whose traps are released once the fault is in force.
    held: Vec<String>,
    node: String,
    call: String,
}

impl FaultRunner {
    /// Waits until one of the step's servers reaches the point, and fixes the nodes of its fault.
    ///
    /// # Errors
    /// Returns the reason to skip the step.
    pub(super) async fn catch(
        &self,
        step: &mut Step,
        point: &FilePoint,
        stop: &watch::Receiver<bool>,
    ) -> Result<Caught, String> {
        let usual = if point.since == Since::FirstStart { AFTER_FIRST_START } else { Duration::MAX };
        let within = step.within_ms.map_or(usual, Duration::from_millis);
        let is_late = |since: Instant| since.elapsed() >= within || *stop.borrow();
        let mut since = Instant::now();
        let nodes = self.nodes_to_watch(step, move || is_late(since)).await?;
        let mut starting = match point.since {
            Since::Now => None,
            Since::Restart => Some(self.restart_into_trap(step, point, &nodes, stop).await?),
            Since::FirstStart => Some(self.start_into_trap(step, point, &nodes).await),
        };
        let found = loop {
            let answers = self.watch_files(&nodes, FileTask::Arm(step.id, point.clone())).await;
            self.watchers.note_armed(step.id);
            let call =
                |seen: &Json| Some((seen["node"].as_str()?.to_owned(), seen[CALL].as_str()?.to_owned()));
            let found = answers.evidence.iter().find_map(call);
            if let Some(start) =
                starting.take_if(|start| start.is_finished() || found.is_some() || *stop.borrow())
            {
                let started = if start.is_finished() { start.await.ok() } else { None };
                let (outcome, evidence) =
                    started.unwrap_or(Healing::done(json!({"starting": true}))).into_record();
                if point.since == Since::Restart {
                    self.note(RESTART, &prelude_event(step, Action::Heal, &nodes), outcome, evidence);
                }
                if found.is_none() {
                    self.note_ready(&nodes).await;
                }
                since = Instant::now();
            }
            // A slow start must not use up the step.
            if found.is_some() || is_late(since) && starting.is_none() {
                break found;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        };
        let (mut held, mut released) = (Vec::new(), nodes);
        match &found {
            Some((node, _)) if acts_on_call(&step.fault).is_some() => {
                released.retain(|other| other != node);
                step.fault = step.fault.clone().on(vec![node.clone()]);
            }
            Some(_) if step.fault.mechanism().strikes_waiting_server() => {
                std::mem::swap(&mut held, &mut released);
            }
            _ => {}
        }
        self.watch_files(&released, FileTask::Resolve(Some(step.id), Fate::Proceed)).await;
        let (node, call) = found.ok_or_else(|| {
            format!("the trigger `{point}` did not occur; {FILE_OPERATIONS} lists the calls")
        })?;
        if point.operation == Operation::Fsync && acts_on_call(&step.fault) == Some(Fate::Fail) {
            let reason = "a failed fsync damaged its files (disk:fail-call)";
            self.expected_crashes.begin(step.id, std::slice::from_ref(&node), reason, &CrashScope::Hole);
        }
        Ok(Caught { held, node, call })
    }

    /// Resolves roles before the trap is set, because a caught server may not report its role.
    async fn nodes_to_watch(
        &self,
        step: &mut Step,
        is_late: impl Fn() -> bool,
    ) -> Result<Vec<String>, String> {
        loop {
            let mut fault = step.fault.clone();
            match &mut fault {
                Fault::Process(ProcessFault { aim, nodes: nodes @ None, .. })
                | Fault::Command(NamedFault { aim: Some(aim), nodes: nodes @ None, .. })
                | Fault::Drill(NamedFault { aim: Some(aim), nodes: nodes @ None, .. }) => {
                    *nodes = Some(selection::select(&self.cluster, step, *aim).await);
                }
                fault if fault.is_on_nodes() => {
                    *fault = selection::resolve(&self.cluster, step, fault.clone()).await
                }
                _ => {}
            }
            let (names, absent) = (self.cluster.names(), self.members.absent());
            let mut nodes = fault.nodes().unwrap_or(names).to_vec();
            nodes.retain(|name| names.contains(name) && !absent.contains(name));
            if !nodes.is_empty() {
                step.fault = fault;
                return Ok(nodes);
            }
            if is_late() {
                return Err(NO_PRIMARY.to_owned());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Kills the servers, sets their traps, and begins to start them.
    async fn restart_into_trap(
        &self,
        step: &Step,
        point: &FilePoint,
        nodes: &[String],
        stop: &watch::Receiver<bool>,
    ) -> Result<JoinHandle<Healing>, String> {
        let began = Some(self.recorder.now());
        let (outcome, evidence) = match self.processes.bring_down(step.id, nodes, &Task::Kill).await {
            Injection::Skipped(reason) | Injection::Refused(reason) => return Err(reason),
            killed => killed.into_record(),
        };
        self.note(
            RESTART,
            &FaultEvent { began, ..prelude_event(step, Action::Install, nodes) },
            outcome,
            evidence,
        );
        let down = Duration::from_millis(step.for_ms / DOWN_PART);
        let _ = tokio::time::timeout(down, stop.clone().wait_for(|stop| *stop)).await;
        let refusal = self.watch_files(nodes, FileTask::Arm(step.id, point.clone())).await.nothing.pop();
        let (processes, id) = (Arc::clone(&self.processes), step.id);
        let Some(reason) = refusal else {
            return Ok(tokio::spawn(async move { processes.restart(id).await }));
        };
        // A later call would pass for one of the restart.
        self.watch_files(nodes, FileTask::Resolve(Some(id), Fate::Proceed)).await;
        let (outcome, evidence) = processes.restart(id).await.into_record();
        self.note(RESTART, &prelude_event(step, Action::Heal, nodes), outcome, evidence);
        Err(reason)
    }

    /// Sets the traps of servers that have never run, and begins to start them.
    async fn start_into_trap(&self, step: &Step, point: &FilePoint, nodes: &[String]) -> JoinHandle<Healing> {
        self.watch_files(nodes, FileTask::Arm(step.id, point.clone())).await;
        let processes = Arc::clone(&self.processes);
        let nodes = nodes.to_vec();
        tokio::spawn(async move { processes.start(nodes.iter()).await })
    }

    /// Lets the servers go on that have survived the injection, and adds the point to its evidence.
    pub(super) async fn release(
        &self,
        step: &Step,
        Caught { mut held, node, call }: Caught,
        injection: &mut Injection,
    ) {
        match injection {
            Injection::Installed(evidence) if evidence.is_object() => {
                (evidence[POINT], evidence[CALL]) =
                    (json!(step.file_point()), json!(format!("{call} on {node}")));
            }
            _ => held.push(node),
        }
        self.watch_files(&held, FileTask::Resolve(Some(step.id), Fate::Proceed)).await;
    }

    /// Completes the healing of any step.
    pub(super) async fn heal_files(&self, step: &Step, fault: &Fault, healing: &mut Healing) {
        // A server that has ignored the error still has the data in its memory.
        if acts_on_call(fault) == Some(Fate::Fail) && healing.evidence["died_of_it"].is_null() {
            self.processes.bring_down(step.id, fault.nodes().unwrap_or_default(), &Task::Kill).await;
            let restarted = self.processes.restart(step.id).await;
            healing.evidence["restarted"] = restarted.evidence;
            healing.error = healing.error.take().or(restarted.error);
        }
        self.note_ready(fault.nodes().unwrap_or(self.cluster.names())).await;
    }

    async fn note_ready(&self, nodes: &[String]) {
        if self.counts_calls.load(Relaxed) {
            self.watch_files(nodes, FileTask::Ready).await;
        }
    }

    /// Returns whether the nodes have simulated disks that count file operations.
    pub(crate) fn watches_files(&self, schedule: &Schedule) -> bool {
        schedule.needs_disks() && self.recorder.is_stored() && !serving::simulator::is_active()
    }

    /// Remembers the calls of the deployment.
    pub(crate) async fn count_first_calls(&self) {
        let counts = self.watch_files(self.cluster.names(), FileTask::TakeCounts).await.evidence;
        self.first_calls.get_or_init(|| counts);
    }

    /// Begins to count the servers' calls. Those of the setup are dropped, since no fault can strike there.
    pub(super) async fn count_calls(&self) {
        self.counts_calls.store(true, Relaxed);
        self.watch_files(self.cluster.names(), FileTask::TakeCounts).await;
    }

    pub(super) async fn store_calls(&self) {
        let mut counts = self.watch_files(self.cluster.names(), FileTask::TakeCounts).await.evidence;
        for (of_node, first) in counts.iter_mut().zip(self.first_calls.get().into_iter().flatten()) {
            of_node["first_start"] = first["counts"].clone();
        }
        // Only a hunt reads this file, and it can do without.
        if !counts.is_empty()
            && let Err(error) =
                std::fs::write(self.recorder.beside(FILE_OPERATIONS), format!("{:#}\n", json!(counts)))
        {
            tracing::warn!(%error, "cannot write {FILE_OPERATIONS}");
        }
    }

    async fn watch_files(&self, nodes: &[String], task: FileTask) -> Answers {
        let answers = nodes.iter().map(|name| self.cluster.perform(name, Task::Files(task.clone())));
        futures_all(answers).await.into_iter().collect()
    }
}

fn acts_on_call(fault: &Fault) -> Option<Fate> {
    if let Fault::Disk { kind, .. } = fault { fate(kind) } else { None }
}
