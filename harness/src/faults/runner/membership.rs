//! Removes and adds cluster members, confirming each change with the cluster.
//!
//! A removal with an unknown result can still take effect at any later time. So it is repeated until the list confirms
//! it, or until a cluster without another fault refuses it. Only then does the next change begin.
//!
//! A simulation trusts its own servers here, because its stored cases must keep their events.

pub(super) mod preparation;

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use checkers::Name;
use machines::nodes::{Cluster, Task};
use serde_json::{Value as Json, json};
use serving::simulator;
use targets::internal::ChangeError;
use targets::{JoiningOrder, Membership, NodeAddress};
use tokio::time::{sleep, timeout};

use super::expected_crashes::{CrashScope, ExpectedCrashes};
use super::outcome::{Healing, Injection};
use super::processes::Processes;
use crate::faults::kinds::membership::Change;

/// Some servers are ready only once they are members, so the addition waits no longer for a start.
const START_PATIENCE: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const LIST_INTERVAL: Duration = Duration::from_secs(1);
/// The crash reason for a server that exits after its removal.
const REMOVED: &str = "it was removed from the cluster";

/// Returns whether another fault is in force.
pub(super) type IsDisturbed<'a> = &'a (dyn Fn() -> bool + Sync);

/// Tracks the nodes that are currently outside the cluster.
pub(super) struct Members {
    cluster: Arc<Cluster>,
    processes: Arc<Processes>,
    expected_crashes: Arc<ExpectedCrashes>,
    absent: Mutex<BTreeMap<String, AbsentMember>>,
    /// Held while a node leaves or joins. Otherwise a join that ends late would forget a newer removal.
    turns: BTreeMap<String, tokio::sync::Mutex<()>>,
    has_joined: AtomicBool,
    /// The voters before the first change by the user's commands.
    first_voters: OnceLock<BTreeSet<Name>>,
    /// The step of each node whose removal has failed. An error can hide a change that the cluster commits later.
    refused: Mutex<BTreeMap<String, u64>>,
}

#[derive(Clone, Copy)]
struct AbsentMember {
    /// The step that will add the node back, or [`SPARE`] if there is none.
    step: u64,
    stage: Stage,
    /// Whether the step ended without adding the node back.
    is_overdue: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Stage {
    /// The cluster has not confirmed the removal, so the node has its data.
    Leaving,
    Wiped,
    /// The cluster may have been asked to add it.
    Adding,
    /// Its new server has been started, or is about to be.
    Joining,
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
        Members {
            cluster,
            processes,
            expected_crashes,
            absent: Mutex::default(),
            turns,
            has_joined: AtomicBool::default(),
            first_voters: OnceLock::new(),
            refused: Mutex::default(),
        }
    }

    /// Removes a node so that a later step can add it.
    pub(super) async fn leave_out(&self, name: &str) -> Injection {
        self.change_each(SPARE, &[name.to_owned()], Change::Remove, &|| false).await
    }

    /// Returns whether the user's commands could be why a node does not join.
    pub(super) fn are_commands_unproven(&self) -> bool {
        let membership = self.cluster.adapter().capabilities().membership;
        membership.is_some_and(|it| it.rules().has_own_commands) && !self.has_joined.load(Relaxed)
    }

    /// Applies the change to the nodes one by one. Removed nodes are stopped and wiped, and replaced
    /// nodes rejoin at once.
    pub(super) async fn begin(
        &self,
        id: u64,
        nodes: &[String],
        change: Change,
        is_disturbed: IsDisturbed<'_>,
    ) -> Injection {
        self.notice_late_removals().await;
        // Unfinished changes would accumulate until the cluster has no quorum.
        let unfinished = self.rejoin_all(|absent| absent.is_overdue, is_disturbed).await;
        if let Some(reason) = unfinished.error {
            return Injection::Skipped(format!("an earlier membership change is unfinished: {reason}"));
        }
        // A node with an unconfirmed removal may still be a member, so adding it would do nothing.
        let is_spare = |name: &String| {
            self.lock().get(name).is_some_and(|absent| absent.step == SPARE && absent.stage != Stage::Leaving)
        };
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
            free => self.change_each(id, free, change, is_disturbed).await,
        }
    }

    /// Reverts the step: removed members rejoin, and an added member leaves.
    pub(super) async fn end(
        &self,
        id: u64,
        nodes: &[String],
        change: Change,
        is_disturbed: IsDisturbed<'_>,
    ) -> Healing {
        if change == Change::Add {
            return match self.change_each(SPARE, nodes, Change::Remove, is_disturbed).await {
                Injection::Installed(evidence) => Healing::done(evidence),
                Injection::Skipped(reason) | Injection::Refused(reason) => {
                    Healing::done(json!({"nothing_to_heal": reason}))
                }
                Injection::MetNoTraffic => Healing::done(json!({"nothing_to_heal": true})),
                Injection::Indeterminate(reason, found) => Healing::indeterminate(&reason, found),
            };
        }
        let healing = self.rejoin_all(|absent| absent.step == id, is_disturbed).await;
        self.lock()
            .values_mut()
            .filter(|absent| absent.step == id)
            .for_each(|absent| absent.is_overdue = true);
        healing
    }

    /// Counts a node as absent if it has left the list although its removal was refused.
    pub(super) async fn notice_late_removals(&self) {
        let capabilities = self.cluster.adapter().capabilities();
        let has_refused = !self.refused().is_empty() && !simulator::is_active();
        let Some(membership) = capabilities.membership.filter(|_| has_refused) else { return };
        let Ok(Ok(members)) = limited(membership, membership.members(self.cluster.addresses())).await else {
            return;
        };
        let is_gone = |name: &String, _: &mut u64| members.iter().all(|member| member.as_str() != name);
        let gone = Vec::from_iter(self.refused().extract_if(.., is_gone));
        for (name, step) in gone {
            self.lock().entry(name).or_insert(AbsentMember { step, stage: Stage::Leaving, is_overdue: true });
        }
    }

    /// Returns whether the cluster has confirmed the node's removal.
    pub(super) fn is_removed(&self, name: &str) -> bool {
        self.lock().get(name).is_some_and(|absent| absent.stage != Stage::Leaving)
    }

    /// Returns the nodes that are leaving, outside or rejoining the cluster.
    pub(super) fn absent(&self) -> BTreeSet<String> {
        self.lock().keys().cloned().collect()
    }

    /// Returns those of them that no other fault may hit.
    pub(super) fn sheltered(&self) -> BTreeSet<String> {
        let membership = self.cluster.adapter().capabilities().membership;
        let exposes_joiner = membership.is_some_and(|it| it.rules().exposes_joiner);
        let mut absent = self.lock().clone();
        absent.retain(|_, absent| absent.stage != Stage::Joining || !exposes_joiner);
        absent.into_keys().collect()
    }

    /// Adds all absent nodes back and returns the errors.
    pub(super) async fn end_all(&self) -> Vec<String> {
        // A node that was added but is not running can block the others, so try twice if there are
        // several.
        if self.lock().len() > 1 {
            self.rejoin_all(|_| true, &|| false).await;
        }
        self.rejoin_all(|_| true, &|| false).await.error.into_iter().collect()
    }

    /// Waits until every voter of the beginning votes again, since a change can also cost another node its place.
    /// Returns why one does not.
    pub(super) async fn lost_vote(&self) -> Option<String> {
        let first = self.first_voters.get()?;
        let membership = self.cluster.adapter().capabilities().membership?;
        let mut problem = None;
        let voting = async {
            loop {
                let lacking =
                    membership.members(self.cluster.addresses()).await.map(|voters| first - &voters);
                problem = match lacking {
                    Ok(lacking) if lacking.is_empty() => return,
                    Ok(lacking) => Some(format!("the list of voters lacks {}", as_strs(&lacking).join(", "))),
                    Err(reason) => Some(reason),
                };
                sleep(LIST_INTERVAL).await;
            }
        };
        let late = limited(membership, voting).await.err()?;
        problem.or(Some(late))
    }

    /// Changes the nodes sequentially, because a cluster accepts one change at a time.
    async fn change_each(
        &self,
        id: u64,
        nodes: &[String],
        change: Change,
        is_disturbed: IsDisturbed<'_>,
    ) -> Injection {
        let target = Arc::clone(self.cluster.adapter());
        let Some(membership) = target.capabilities().membership else {
            return Injection::Skipped(format!("{} does not support membership changes", target.name()));
        };
        let mut seen = Vec::new();
        for name in nodes {
            if let Some(reason) = self.threat_to_quorum(name).filter(|_| change != Change::Add) {
                if seen.is_empty() {
                    return Injection::Skipped(reason);
                }
                break;
            }
            let changed = async {
                let mut evidence = match change {
                    Change::Add => json!({"node": name}),
                    Change::Remove | Change::Replace => {
                        self.remove(id, membership, name, is_disturbed).await?
                    }
                };
                let rejoin = async || {
                    self.rejoin(membership, name, is_disturbed).await.map_err(ChangeError::Unsettled)
                };
                match change {
                    Change::Remove => {}
                    Change::Replace => evidence["joined_again"] = rejoin().await?,
                    Change::Add => evidence["joined"] = rejoin().await?,
                }
                Ok(evidence)
            };
            match changed.await {
                Ok(evidence) => seen.push(evidence),
                Err(ChangeError::Refused(reason)) if seen.is_empty() => return Injection::Refused(reason),
                Err(ChangeError::Refused(_)) => break,
                Err(ChangeError::Unsettled(reason)) => {
                    return Injection::Indeterminate(reason, json!({"nodes": seen}));
                }
            }
        }
        Injection::Installed(json!({"nodes": seen}))
    }

    /// Returns a reason if other faults keep half of the members down that would be left without this node.
    fn threat_to_quorum(&self, leaving: &str) -> Option<String> {
        let absent = self.absent();
        let mut left = self.cluster.names().to_vec();
        left.retain(|name| name != leaving && !absent.contains(name));
        let down = Vec::from_iter(left.iter().filter(|name| self.processes.is_wanted_down(name)).cloned());
        let is_at_risk = !down.is_empty() && 2 * down.len() >= left.len() && !simulator::is_active();
        is_at_risk.then(|| format!("the other members would have no quorum without {}", down.join(", ")))
    }

    async fn rejoin_all(
        &self,
        which: impl Fn(&AbsentMember) -> bool,
        is_disturbed: IsDisturbed<'_>,
    ) -> Healing {
        let names: Vec<String> =
            self.lock().iter().filter(|(_, absent)| which(absent)).map(|(name, _)| name.clone()).collect();
        let target = Arc::clone(self.cluster.adapter());
        let (mut seen, mut errors) = (Vec::new(), Vec::new());
        for name in &names {
            // Nodes can only be absent if the target supports membership changes.
            let Some(membership) = target.capabilities().membership else { continue };
            match self.rejoin(membership, name, is_disturbed).await {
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

    fn refused(&self) -> MutexGuard<'_, BTreeMap<String, u64>> {
        self.refused.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn set_stage(&self, name: &str, stage: Stage) {
        if let Some(absent) = self.lock().get_mut(name) {
            absent.stage = stage;
        }
    }

    /// After a refusal, the node is a member as before.
    async fn remove(
        &self,
        id: u64,
        membership: &dyn Membership,
        name: &str,
        is_disturbed: IsDisturbed<'_>,
    ) -> Result<Json, ChangeError> {
        let address = self.address(name).map_err(ChangeError::Refused)?;
        let _turn = self.turns[name].lock().await;
        // The server may exit when it learns of its removal, so note its pid.
        let state = self.cluster.server_state(name).await;
        let server =
            state.map_err(|error| ChangeError::Unsettled(error.to_string()))?.pid.unwrap_or_default();
        // Mark the node as absent first, so that it is added back even if a later step fails.
        self.lock()
            .insert(name.to_owned(), AbsentMember { step: id, stage: Stage::Leaving, is_overdue: false });
        self.processes.hold_down(id, name, server.into());
        let scope =
            if simulator::is_active() { CrashScope::Server(server) } else { CrashScope::Leaving(server) };
        self.expected_crashes.begin(id, &[name.to_owned()], REMOVED, &scope);
        self.refused().remove(name);
        let was_disturbed = is_disturbed();
        match self.leave(membership, address).await {
            Ok(left) => Ok(json!({"node": name, "members_left": as_strs(&left)})),
            Err(ChangeError::Refused(reason)) if !was_disturbed && !is_disturbed() => {
                self.stay(id, name).await.map_err(ChangeError::Unsettled)?;
                Err(ChangeError::Refused(format!("the cluster refused to remove {name}: {reason}")))
            }
            Err(error) => Err(ChangeError::Unsettled(format!("removing {name}: {error}"))),
        }
    }

    /// Removes and wipes a node. Returns the members that are left.
    async fn leave(
        &self,
        membership: &dyn Membership,
        node: &NodeAddress,
    ) -> Result<BTreeSet<Name>, ChangeError> {
        let removal = self.remove_and_wipe(membership, node);
        if simulator::is_active() {
            removal.await
        } else {
            self.cluster.without_probes(&node.name, removal).await
        }
    }

    async fn remove_and_wipe(
        &self,
        membership: &dyn Membership,
        node: &NodeAddress,
    ) -> Result<BTreeSet<Name>, ChangeError> {
        let all = self.cluster.addresses();
        if membership.rules().stops_first {
            self.kill(&node.name).await.map_err(ChangeError::Unsettled)?;
        }
        let removed = limited(membership, membership.try_remove(all, node)).await;
        removed.map_err(ChangeError::Unsettled)??;
        let wiped = async {
            if simulator::is_active() {
                self.wipe(&node.name).await?;
                return limited(membership, membership.members(all)).await?;
            }
            // A server that runs may join again by itself, between the list and the wipe.
            self.kill(&node.name).await?;
            let left = limited(membership, membership.members(all)).await??;
            if left.contains(&node.name) {
                return Err("it is still in the list of members".to_owned());
            }
            self.wipe(&node.name).await.map(|()| left)
        };
        wiped.await.map_err(ChangeError::Unsettled)
    }

    async fn kill(&self, name: &str) -> Result<(), String> {
        self.cluster.perform(name, Task::Kill).await.map(drop).map_err(|error| error.to_string())
    }

    async fn wipe(&self, name: &str) -> Result<(), String> {
        self.processes.wipe(name).await.map_err(|error| error.to_string())?;
        self.set_stage(name, Stage::Wiped);
        Ok(())
    }

    /// Lets a node that the cluster keeps go on with its data.
    async fn stay(&self, step: u64, name: &str) -> Result<(), String> {
        self.processes.start_one(name).await.map_err(|failed| failed.line())?;
        self.forget(step, name);
        // A real server may still learn of its removal, and exit.
        if simulator::is_active() {
            self.expected_crashes.withdraw(step, name);
        }
        self.refused().insert(name.to_owned(), step);
        Ok(())
    }

    fn forget(&self, step: u64, name: &str) {
        self.lock().remove(name);
        self.processes.release(step, name);
    }

    /// Finishes a removal with an unknown result. Returns why the node stays, if it does.
    async fn settle(
        &self,
        membership: &dyn Membership,
        node: &NodeAddress,
        is_disturbed: IsDisturbed<'_>,
    ) -> Result<Option<String>, String> {
        let was_disturbed = is_disturbed();
        let Err(error) = self.leave(membership, node).await else { return Ok(None) };
        let is_refusal = match error {
            _ if was_disturbed || is_disturbed() => false,
            ChangeError::Refused(_) => true,
            // Only commands tell a refusal from a timeout.
            ChangeError::Unsettled(_) if membership.rules().has_own_commands => false,
            ChangeError::Unsettled(_) => self.is_member(membership, &node.name).await?,
        };
        if is_refusal { Ok(Some(error.to_string())) } else { Err(format!("removing {}: {error}", node.name)) }
    }

    async fn is_member(&self, membership: &dyn Membership, name: &Name) -> Result<bool, String> {
        let members = membership.members(self.cluster.addresses());
        Ok(confirm(membership, "checking the membership of", name, members).await?.contains(name))
    }

    /// Makes an absent node a member again.
    async fn rejoin(
        &self,
        membership: &dyn Membership,
        name: &str,
        is_disturbed: IsDisturbed<'_>,
    ) -> Result<Json, String> {
        let address = self.address(name)?;
        let all = self.cluster.addresses();
        let _turn = self.turns[name].lock().await;
        let Some(AbsentMember { step, stage, .. }) = self.lock().get(name).copied() else {
            return Ok(json!({"node": name, "is": "a member"}));
        };
        if stage == Stage::Leaving && simulator::is_active() {
            // A removed node must not return with its old data.
            if !self.is_member(membership, &address.name).await? {
                self.wipe(name).await?;
            }
        } else if stage == Stage::Leaving
            && let Some(reason) = self.settle(membership, address, is_disturbed).await?
        {
            self.stay(step, name).await?;
            return Ok(json!({"node": name, "is": "a member", "because": reason}));
        }
        self.cluster.set_joining(name, true);
        // Otherwise a cluster that has forgotten a removal would seem to have added the node.
        let is_checked = stage == Stage::Wiped && membership.rules().has_own_commands;
        if is_checked && self.is_member(membership, &address.name).await == Ok(true) {
            return Err(format!("{name} is a voter again, although the cluster had confirmed its removal"));
        }
        if stage != Stage::Joining {
            self.set_stage(name, Stage::Adding);
        }
        if membership.joining_order() == JoiningOrder::AddThenStart && stage != Stage::Joining {
            confirm(membership, "adding", name, membership.add(all, address)).await?;
        }
        let started = self.start_and_add(membership, step, address).await?;
        self.cluster.set_joining(name, false);
        self.forget(step, name);
        self.expected_crashes.withdraw(step, name);
        self.has_joined.store(true, Relaxed);
        let members =
            confirm(membership, "listing the members after adding", name, membership.members(all)).await?;
        Ok(json!({"node": name, "started": started, "members": as_strs(&members)}))
    }

    /// Returns the evidence of the start.
    async fn start_and_add(
        &self,
        membership: &dyn Membership,
        step: u64,
        node: &NodeAddress,
    ) -> Result<Json, String> {
        let name = node.name.as_str();
        let rules = membership.rules();
        if rules.exposes_joiner {
            self.set_stage(name, Stage::Joining);
            // Another fault that stops it must also be able to start it again.
            self.processes.release(step, name);
            let released = async {
                while self.processes.is_wanted_down(name) {
                    sleep(POLL_INTERVAL).await;
                }
            };
            timeout(rules.limit, released).await.map_err(|_| format!("another fault keeps {name} down"))?;
        }
        let mut start = pin!(async { self.cluster.start_server(name).await.map_err(|failed| failed.line()) });
        let add = confirm(membership, "adding", name, membership.add(self.cluster.addresses(), node));
        let started = match rules.has_own_commands {
            true => timeout(START_PATIENCE, &mut start).await.ok(),
            false => Some((&mut start).await),
        };
        match started {
            Some(started) => {
                let started = started?;
                add.await.map(|()| started)
            }
            None => tokio::try_join!(start, add).map(|(started, ())| started),
        }
    }

    fn address(&self, name: &str) -> Result<&NodeAddress, String> {
        let found = self.cluster.addresses().iter().find(|address| address.name.as_str() == name);
        found.ok_or_else(|| format!("unknown node `{name}`"))
    }
}

fn as_strs(names: &BTreeSet<Name>) -> Vec<&str> {
    names.iter().map(Name::as_str).collect()
}

async fn limited<T>(membership: &dyn Membership, answer: impl Future<Output = T>) -> Result<T, String> {
    let limit = membership.rules().limit;
    timeout(limit, answer)
        .await
        .map_err(|_| format!("the cluster did not confirm within {} s", limit.as_secs()))
}

async fn confirm<T>(
    membership: &dyn Membership,
    what: &str,
    name: &str,
    answer: impl Future<Output = Result<T, String>>,
) -> Result<T, String> {
    limited(membership, answer).await.flatten().map_err(|reason| format!("{what} {name}: {reason}"))
}
