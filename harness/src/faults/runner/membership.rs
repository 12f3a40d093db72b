//! Removes and adds cluster members, confirming each change with the cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use checkers::Name;
use machines::nodes::Cluster;
use serde_json::{Value as Json, json};
use targets::{JoiningOrder, Membership, NodeAddress};
use tokio::time::timeout;

use super::expected_crashes::{CrashScope, ExpectedCrashes};
use super::outcome::{Healing, Injection};
use super::processes::Processes;
use crate::faults::kinds::membership::Change;

/// The timeout for one change. etcd rejects changes until all members have been connected for five
/// seconds, and some may have just started.
const CHANGE_LIMIT: Duration = Duration::from_secs(25);
/// The crash reason for a server that exits after its removal.
const REMOVED: &str = "it was removed from the cluster";

/// Tracks the nodes that are currently outside the cluster.
pub(super) struct Members {
    cluster: Arc<Cluster>,
    processes: Arc<Processes>,
    expected_crashes: Arc<ExpectedCrashes>,
    absent: Mutex<BTreeMap<String, AbsentMember>>,
    /// Held while a node leaves or joins. Otherwise a join that ends late would forget a newer removal.
    turns: BTreeMap<String, tokio::sync::Mutex<()>>,
}

#[derive(Clone, Copy)]
struct AbsentMember {
    /// The step that will add the node back, or [`SPARE`] if there is none.
    step: u64,
    /// Whether the node's data was wiped. This is false until the cluster confirms the removal.
    wiped: bool,
    /// Whether the step ended without adding the node back.
    is_overdue: bool,
}

/// The pseudo step id of a node that is deliberately excluded until `membership:add` adds it.
const SPARE: u64 = u64::MAX;

impl Members {
    pub(super) fn new(
        cluster: Arc<Cluster>,
        processes: Arc<Processes>,
        expected_crashes: Arc<ExpectedCrashes>,
    ) -> Self {
        let turns =
            cluster.addresses().iter().map(|node| (node.name.to_string(), Default::default())).collect();
        Members { cluster, processes, expected_crashes, absent: Mutex::default(), turns }
    }

    /// Removes a node so that a later step can add it.
    pub(super) async fn leave_out(&self, name: &str) -> Injection {
        self.change_each(SPARE, &[name.to_owned()], Change::Remove).await
    }

    /// Applies the change to the nodes one by one. Removed nodes are stopped and wiped, and replaced
    /// nodes rejoin at once.
    pub(super) async fn begin(&self, id: u64, nodes: &[String], change: Change) -> Injection {
        // Unfinished changes would accumulate until the cluster has no quorum.
        let unfinished = self.rejoin_all(|absent| absent.is_overdue).await;
        if let Some(reason) = unfinished.error {
            return Injection::Skipped(format!("an earlier membership change is unfinished: {reason}"));
        }
        // A node with an unconfirmed removal may still be a member, so adding it would do nothing.
        let is_spare =
            |name: &String| self.lock().get(name).is_some_and(|absent| absent.step == SPARE && absent.wiped);
        let suitable: Vec<String> = match change {
            Change::Add => nodes.iter().filter(|name| is_spare(name)).cloned().collect(),
            // One member must remain to accept the changes.
            Change::Remove if nodes.len() >= self.cluster.names().len() => nodes[1..].to_vec(),
            Change::Remove | Change::Replace => nodes.to_vec(),
        };
        let free: Vec<String> = suitable
            .into_iter()
            .filter(|name| change == Change::Add || !self.processes.is_held_down(name))
            .collect();
        match free.as_slice() {
            [] if change == Change::Add => Injection::Skipped("there is no spare node to add".to_owned()),
            [] => Injection::Skipped(format!("down because of another fault: {}", nodes.join(", "))),
            free => self.change_each(id, free, change).await,
        }
    }

    /// Reverts the step: removed members rejoin, and an added member leaves.
    pub(super) async fn end(&self, id: u64, nodes: &[String], change: Change) -> Healing {
        if change == Change::Add {
            return match self.change_each(SPARE, nodes, Change::Remove).await {
                Injection::Installed(evidence) => Healing::done(evidence),
                Injection::Skipped(reason) | Injection::Refused(reason) => {
                    Healing::done(json!({"nothing_to_heal": reason}))
                }
                Injection::MetNoTraffic => Healing::done(json!({"nothing_to_heal": true})),
                Injection::Indeterminate(reason, found) => Healing::indeterminate(&reason, found),
            };
        }
        let healing = self.rejoin_all(|absent| absent.step == id).await;
        self.lock()
            .values_mut()
            .filter(|absent| absent.step == id)
            .for_each(|absent| absent.is_overdue = true);
        healing
    }

    /// Returns whether the cluster has confirmed the node's removal.
    pub(super) fn is_removed(&self, name: &str) -> bool {
        self.lock().get(name).is_some_and(|absent| absent.wiped)
    }

    /// Returns the nodes that are leaving, outside or rejoining the cluster.
    pub(super) fn absent(&self) -> BTreeSet<String> {
        self.lock().keys().cloned().collect()
    }

    /// Adds all absent nodes back and returns the errors.
    pub(super) async fn end_all(&self) -> Vec<String> {
        // A node that was added but is not running can block the others, so try twice if there are
        // several.
        if self.lock().len() > 1 {
            self.rejoin_all(|_| true).await;
        }
        self.rejoin_all(|_| true).await.error.into_iter().collect()
    }

    /// Changes the nodes sequentially, because a cluster accepts one change at a time.
    async fn change_each(&self, id: u64, nodes: &[String], change: Change) -> Injection {
        let target = Arc::clone(self.cluster.adapter());
        let Some(membership) = target.capabilities().membership else {
            return Injection::Skipped(format!("{} does not support membership changes", target.name()));
        };
        let mut seen = Vec::new();
        for name in nodes {
            let changed = async {
                let mut evidence = match change {
                    Change::Add => json!({"node": name}),
                    Change::Remove | Change::Replace => self.remove(id, membership, name).await?,
                };
                match change {
                    Change::Remove => {}
                    Change::Replace => evidence["joined_again"] = self.rejoin(membership, name).await?,
                    Change::Add => evidence["joined"] = self.rejoin(membership, name).await?,
                }
                Ok(evidence)
            };
            match changed.await {
                Ok(evidence) => seen.push(evidence),
                Err(reason) => return Injection::Indeterminate(reason, json!({"nodes": seen})),
            }
        }
        Injection::Installed(json!({"nodes": seen}))
    }

    async fn rejoin_all(&self, which: impl Fn(&AbsentMember) -> bool) -> Healing {
        let names: Vec<String> =
            self.lock().iter().filter(|(_, absent)| which(absent)).map(|(name, _)| name.clone()).collect();
        let target = Arc::clone(self.cluster.adapter());
        let (mut seen, mut errors) = (Vec::new(), Vec::new());
        for name in &names {
            // Nodes can only be absent if the target supports membership changes.
            let Some(membership) = target.capabilities().membership else { continue };
            match self.rejoin(membership, name).await {
                Ok(evidence) => seen.push(evidence),
                Err(reason) => errors.push(reason),
            }
        }
        let evidence = json!({"nodes": seen});
        if errors.is_empty() {
            Healing::done(evidence)
        } else {
            Healing::indeterminate(&errors.join("; "), evidence)
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, AbsentMember>> {
        self.absent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn remove(&self, id: u64, membership: &dyn Membership, name: &str) -> Result<Json, String> {
        let address = self.address(name)?;
        let _turn = self.turns[name].lock().await;
        let all = self.cluster.addresses();
        // The server may exit when it learns of its removal, so note its pid.
        let server =
            self.cluster.server_state(name).await.map_err(|error| error.to_string())?.pid.unwrap_or_default();
        // Mark the node as absent first, so that it is added back even if a later step fails.
        self.lock().insert(name.to_owned(), AbsentMember { step: id, wiped: false, is_overdue: false });
        self.processes.hold_down(id, name, server.into());
        self.expected_crashes.begin(id, &[name.to_owned()], REMOVED, &CrashScope::Server(server));
        with_timeout("removing", name, membership.remove(all, address)).await?;
        self.wipe(name).await?;
        let left = with_timeout("listing the members after removing", name, membership.members(all)).await?;
        Ok(json!({"node": name, "members_left": as_strs(&left)}))
    }

    async fn wipe(&self, name: &str) -> Result<(), String> {
        self.processes.wipe(name).await.map_err(|error| error.to_string())?;
        if let Some(absent) = self.lock().get_mut(name) {
            absent.wiped = true;
        }
        Ok(())
    }

    /// Makes an absent node a member again.
    async fn rejoin(&self, membership: &dyn Membership, name: &str) -> Result<Json, String> {
        let (address, all) = (self.address(name)?, self.cluster.addresses());
        let _turn = self.turns[name].lock().await;
        let Some(AbsentMember { step, wiped, .. }) = self.lock().get(name).copied() else {
            return Ok(json!({"node": name, "is": "a member"}));
        };
        // An unconfirmed removal may have completed since, and a removed node must not return with its
        // old data.
        if !wiped
            && !with_timeout("checking the membership of", name, membership.members(all))
                .await?
                .contains(&address.name)
        {
            self.wipe(name).await?;
        }
        self.cluster.set_joining(name, true);
        if membership.joining_order() == JoiningOrder::AddThenStart {
            with_timeout("adding", name, membership.add(all, address)).await?;
        }
        let started = self.cluster.start_server(name).await.map_err(|failed| failed.line())?;
        with_timeout("adding", name, membership.add(all, address)).await?;
        self.cluster.set_joining(name, false);
        self.lock().remove(name);
        self.processes.release(step, name);
        self.expected_crashes.withdraw(step, name);
        let members = with_timeout("listing the members after adding", name, membership.members(all)).await?;
        Ok(json!({"node": name, "started": started, "members": as_strs(&members)}))
    }

    fn address(&self, name: &str) -> Result<&NodeAddress, String> {
        let found = self.cluster.addresses().iter().find(|address| address.name.as_str() == name);
        found.ok_or_else(|| format!("unknown node `{name}`"))
    }
}

fn as_strs(names: &BTreeSet<Name>) -> Vec<&str> {
    names.iter().map(Name::as_str).collect()
}

async fn with_timeout<T>(
    what: &str,
    name: &str,
    answer: impl Future<Output = Result<T, String>>,
) -> Result<T, String> {
    match timeout(CHANGE_LIMIT, answer).await {
        Ok(answer) => answer.map_err(|reason| format!("{what} {name}: {reason}")),
        Err(_) => {
            Err(format!("{what} {name}: the cluster did not confirm within {} s", CHANGE_LIMIT.as_secs()))
        }
    }
}
