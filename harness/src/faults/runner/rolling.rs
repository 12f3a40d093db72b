//! Restarts or upgrades the servers one at a time, as an operator would.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use machines::nodes::Task;
use results::internal::{CHANGED_OPTIONS, FailedUpgradeEvent};
use results::nemesis::events::{Action, FaultEvent};
use serde_json::{Value as Json, json};
use targets::{ProcessSpec, TargetOptions};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};

use super::FaultRunner;
use super::outcome::Injection;
use super::parts::upgrade::Upgraded;
use crate::faults::class::FaultClass;
use crate::faults::kinds::rolling::{Roll, RollingFault};
use crate::faults::schedule::Step;

/// The time that a server has to exit before it receives SIGKILL.
const GRACE_MS: u64 = 10_000;
/// How long the cluster may take to become healthy before and after each restart.
const HEALTH_LIMIT: Duration = Duration::from_secs(30);
const QUERY_LIMIT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The changes of the options in a run.
#[derive(Default)]
pub(super) struct Upgrades {
    /// The options of a server after each upgrade.
    options: Vec<TargetOptions>,
    /// The nodes that have not been healthy since their upgrade, each with the options that it changed.
    unconfirmed: Mutex<BTreeMap<String, Vec<String>>>,
}

impl Upgrades {
    pub(super) fn new(options: Vec<TargetOptions>) -> Self {
        Upgrades { options, unconfirmed: Mutex::default() }
    }

    fn unconfirmed(&self) -> MutexGuard<'_, BTreeMap<String, Vec<String>>> {
        self.unconfirmed.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns what decides how a server runs after a restart. It keeps a file that is written only once.
fn effective(mut process: ProcessSpec) -> ProcessSpec {
    process.files.retain(|file| !file.once);
    process
}

impl FaultRunner {
    /// Returns a node whose server has not served since its upgrade, although all faults are healed.
    pub(crate) async fn failed_upgrade(&self) -> Option<FailedUpgradeEvent> {
        let unconfirmed = self.upgrades.unconfirmed().clone();
        for (node, options) in unconfirmed {
            let is_running = self.cluster.server_state(&node).await.is_ok_and(|state| state.running);
            let is_up = is_running
                && !self.restarts.failing().contains(&node)
                && self.cluster.status(&node).await.is_ok();
            if !is_up && self.expected_crashes.damage_reason(&node).is_none() {
                return Some(FailedUpgradeEvent { node, options });
            }
        }
        None
    }

    /// Returns the failed upgrade of a node that is stuck, if it has not worked since one.
    pub(crate) fn upgrade_of(&self, node: &str) -> Option<FailedUpgradeEvent> {
        let options = self.upgrades.unconfirmed().get(node)?.clone();
        Some(FailedUpgradeEvent { node: node.to_owned(), options })
    }

    /// Makes a node's next start use the options of an upgrade.
    fn change_options(&self, node: &str, options: &TargetOptions) {
        let before = self.cluster.options_of(node).options;
        let changed = options.options.iter().filter(|option| !before.contains(option));
        let changed = changed.map(|(name, value)| format!("{name}={value}")).collect();
        self.upgrades.unconfirmed().insert(node.to_owned(), changed);
        self.cluster.set_options(node, options.clone());
    }

    /// Restarts all of the fault's nodes. It counts as installed only if every one came back.
    pub(super) async fn restart_in_turn(
        &self,
        step: &Step,
        fault: &RollingFault,
        stop: &watch::Receiver<bool>,
    ) -> Injection {
        // Each server is down for this long, and then serves for this long before the next one stops.
        let pause = Duration::from_millis(step.for_ms) / (2 * fault.nodes.len().max(1) as u32);
        let (mut left, mut done) = (fault.nodes.clone(), Vec::new());
        let processes =
            || Vec::from_iter(fault.nodes.iter().map(|node| self.cluster.last_process(node).map(effective)));
        let old_processes = processes();
        let reason = loop {
            let primaries = match self.wait_until_healthy(stop).await {
                Ok(primaries) => primaries,
                Err(reason) if done.is_empty() => return Injection::Skipped(reason),
                Err(reason) => break reason,
            };
            if left.is_empty() && fault.kind == Roll::Upgrade && processes() == old_processes {
                break "the new options changed neither the command of a server nor its files".to_owned();
            }
            if left.is_empty() {
                return Injection::Installed(json!({"nodes": done}));
            }
            if *stop.borrow() {
                break "the load ended".to_owned();
            }
            let node = left.remove(left.iter().position(|node| !primaries.contains(node)).unwrap_or(0));
            match self.restart_one(step.id, &node, fault, pause, stop).await {
                Ok(evidence) => done.push(evidence),
                Err(reason) => break reason,
            }
            rest(pause, stop).await;
        };
        let reason = format!("stopped after {} of {} nodes: {reason}", done.len(), fault.nodes.len());
        Injection::Indeterminate(reason, json!({"nodes": done}))
    }

    /// Restarts one server. The history shows this as a `terminate` fault.
    async fn restart_one(
        &self,
        id: u64,
        node: &str,
        fault: &RollingFault,
        down: Duration,
        stop: &watch::Receiver<bool>,
    ) -> Result<Json, String> {
        let nodes = vec![node.to_owned()];
        let note = |action, began, (outcome, evidence)| {
            let event = FaultEvent {
                id: Some(id as i64),
                action: Some(action),
                kind: Some(format!("{}-{}", FaultClass::Rolling, fault.kind.name())),
                nodes: Some(Some(nodes.clone())),
                began: Some(began),
                ..FaultEvent::default()
            };
            self.note(FaultClass::Terminate.name(), &event, outcome, evidence);
        };
        let before = self.identify(node).await;
        if let (Roll::Upgrade, Some(options)) = (fault.kind, self.upgrades.options.get(fault.stage)) {
            self.change_options(node, options);
        }
        let began = self.recorder.now();
        let stopped = self.processes.bring_down(id, &nodes, &Task::Terminate { grace_ms: GRACE_MS }).await;
        let stopped_at = self.recorder.now();
        // If it is skipped, another fault has just stopped the server and will start it.
        let is_skipped = stopped.is_skipped();
        note(Action::Install, began, stopped.into_record());
        if !is_skipped {
            rest(down, stop).await;
            let began = self.recorder.now();
            let healing = self.processes.restart(id).await;
            let error = healing.error.clone();
            note(Action::Heal, began, healing.into_record());
            error.map_or(Ok(()), Err)?;
        }
        self.wait_until_healthy(stop).await?;
        let changed = self.upgrades.unconfirmed().get(node).cloned();
        if let Some(options) = changed {
            self.await_real_work(Upgraded { step: id, node, stopped_at, options }, stop).await?;
        }
        let after = self.identify(node).await;
        if after["pid"].is_null() || after["pid"] == before["pid"] {
            return Err(format!("{node} has no new server process"));
        }
        let mut evidence = json!({"node": node, "before": before, "after": after});
        if let Some(options) = self.upgrades.unconfirmed().remove(node) {
            evidence[CHANGED_OPTIONS] = json!(options);
        }
        Ok(evidence)
    }

    /// Returns the pid of a node's server, and the version that it reports if the target can ask for it.
    async fn identify(&self, node: &str) -> Json {
        let cluster = &self.cluster;
        let options = cluster.options_of(node);
        let mut found = json!({"pid": cluster.server_state(node).await.ok().and_then(|state| state.pid)});
        if let Some(address) = cluster.addresses().iter().find(|address| address.name.as_str() == node)
            && let Ok(Some(server)) =
                timeout(QUERY_LIMIT, cluster.adapter().inspection().describe(address, &options)).await
        {
            found["version"] = json!(server.version);
        }
        found
    }

    /// Waits until the cluster can lose a server, and returns the primaries.
    async fn wait_until_healthy(&self, stop: &watch::Receiver<bool>) -> Result<Vec<String>, String> {
        let deadline = Instant::now() + HEALTH_LIMIT;
        loop {
            match self.health().await {
                Ok(primaries) => return Ok(primaries),
                Err(reason) if *stop.borrow() => return Err(format!("the load ended ({reason})")),
                Err(reason) if Instant::now() >= deadline => {
                    return Err(format!(
                        "the cluster was not healthy within {} s ({reason})",
                        HEALTH_LIMIT.as_secs()
                    ));
                }
                Err(_) => sleep(POLL_INTERVAL).await,
            }
        }
    }

    async fn health(&self) -> Result<Vec<String>, String> {
        let (cluster, mut primaries) = (&self.cluster, Vec::new());
        if let Some(node) = self.members.absent().into_iter().next() {
            return Err(format!("{node} is not a member"));
        }
        for (node, status) in cluster.statuses().await {
            if status.map_err(|reason| format!("{node}: {reason}"))?.primary {
                primaries.push(node);
            }
        }
        if primaries.is_empty() && cluster.adapter().about().elects_primary {
            return Err(super::NO_PRIMARY.to_owned());
        }
        let settled = timeout(
            QUERY_LIMIT,
            cluster.adapter().lifecycle().settled(cluster.addresses(), cluster.options()),
        );
        settled.await.map_err(|_| "a server does not respond".to_owned())??;
        Ok(primaries)
    }
}

/// Sleeps for `time` or until the load ends.
async fn rest(time: Duration, stop: &watch::Receiver<bool>) {
    let _ = timeout(time, stop.clone().wait_for(|stop| *stop)).await;
}
