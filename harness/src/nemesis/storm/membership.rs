//! Members that leave and come back, always by way of the cluster's own view.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use checkers::Name;
use serde_json::{Value as Json, json};
use targets::{JoiningOrder, Membership, NodeAddress};
use tokio::time::timeout;

use super::excuses::{Covers, Excuses};
use super::outcome::{Healing, Injection};
use super::processes::Processes;
use crate::nemesis::kinds::membership::Change;
use crate::nodes::{Cluster, Task};

/// How long the cluster may take to agree to one change. etcd refuses any until all members have been
/// connected for five seconds, and some may have been started just now.
const CHANGE_LIMIT: Duration = Duration::from_secs(25);
/// Why a server may end by itself.
const REMOVED: &str = "it was removed from the cluster";

/// Members that are away.
pub(super) struct Members {
    cluster: Arc<Cluster>,
    processes: Arc<Processes>,
    excuses: Arc<Excuses>,
    away: Mutex<BTreeMap<String, Away>>,
}

/// A node that is no member.
#[derive(Clone, Copy)]
struct Away {
    /// The step that will have it join again, [`SPARE`] if none will.
    step: u64,
    /// Whether its data are gone: not if the cluster did not say in time that it was removed.
    wiped: bool,
    /// Whether its step has ended without bringing it back.
    is_overdue: bool,
}

/// In the place of a step: the node was left out on purpose, until it is added.
const SPARE: u64 = u64::MAX;

impl Members {
    pub(super) fn new(cluster: Arc<Cluster>, processes: Arc<Processes>, excuses: Arc<Excuses>) -> Self {
        Members { cluster, processes, excuses, away: Mutex::default() }
    }

    /// Removes a node that is to be added later.
    pub(super) async fn leave_out(&self, name: &str) -> Injection {
        self.each(SPARE, &[name.to_owned()], Change::Remove).await
    }

    /// Removes members one by one, stops their servers and wipes their data; replaced ones join again at
    /// once. Or adds those that were left out.
    pub(super) async fn begin(&self, id: u64, nodes: &[String], change: Change) -> Injection {
        // Changes that did not finish would add up until the cluster has no quorum.
        let unfinished = self.rejoin_all(|away| away.is_overdue).await;
        if let Some(reason) = unfinished.doubt {
            return Injection::Skipped(format!("an earlier change of members is unfinished: {reason}"));
        }
        // Whose removal is in doubt may be a member still, and would not be added.
        let is_spare =
            |name: &String| self.lock().get(name).is_some_and(|away| away.step == SPARE && away.wiped);
        let suitable: Vec<String> = match change {
            Change::Add => nodes.iter().filter(|name| is_spare(name)).cloned().collect(),
            // Somebody has to agree to it.
            Change::Remove if nodes.len() >= self.cluster.names().len() => nodes[1..].to_vec(),
            Change::Remove | Change::Replace => nodes.to_vec(),
        };
        let free: Vec<String> = suitable
            .into_iter()
            .filter(|name| change == Change::Add || !self.processes.is_held_down(name))
            .collect();
        match free.as_slice() {
            [] if change == Change::Add => Injection::Skipped("no node was left out".to_owned()),
            [] => Injection::Skipped(format!("down for another fault: {}", nodes.join(", "))),
            free => self.each(id, free, change).await,
        }
    }

    /// The members that this step removed join again; one that it added leaves.
    pub(super) async fn end(&self, id: u64, nodes: &[String], change: Change) -> Healing {
        if change == Change::Add {
            return match self.each(SPARE, nodes, Change::Remove).await {
                Injection::Installed(evidence) => Healing::done(evidence),
                Injection::Skipped(reason) => Healing::done(json!({"nothing_to_heal": reason})),
                Injection::Indeterminate(reason, found) => Healing::doubtful(&reason, found),
            };
        }
        let healing = self.rejoin_all(|away| away.step == id).await;
        self.lock().values_mut().filter(|away| away.step == id).for_each(|away| away.is_overdue = true);
        healing
    }

    /// Whether the cluster has confirmed that this node is no member.
    pub(super) fn is_removed(&self, name: &str) -> bool {
        self.lock().get(name).is_some_and(|away| away.wiped)
    }

    /// Who is no member now.
    pub(super) fn away(&self) -> BTreeSet<String> {
        self.lock().keys().cloned().collect()
    }

    /// Everybody joins again.
    pub(super) async fn end_all(&self) -> Vec<String> {
        // Who was added and does not run can keep the others out, so of several each has a second chance.
        if self.lock().len() > 1 {
            self.rejoin_all(|_| true).await;
        }
        self.rejoin_all(|_| true).await.doubt.into_iter().collect()
    }

    /// Changes one after the other: a cluster agrees to one change at a time.
    async fn each(&self, id: u64, nodes: &[String], change: Change) -> Injection {
        let target = Arc::clone(self.cluster.target());
        let Some(membership) = target.membership() else {
            return Injection::Skipped(format!("{} cannot change its members while it runs", target.name()));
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

    async fn rejoin_all(&self, which: impl Fn(&Away) -> bool) -> Healing {
        let names: Vec<String> =
            self.lock().iter().filter(|(_, away)| which(away)).map(|(name, _)| name.clone()).collect();
        let target = Arc::clone(self.cluster.target());
        let (mut seen, mut doubts) = (Vec::new(), Vec::new());
        for name in &names {
            // Whoever is away was removed by way of it.
            let Some(membership) = target.membership() else { continue };
            match self.rejoin(membership, name).await {
                Ok(evidence) => seen.push(evidence),
                Err(reason) => doubts.push(reason),
            }
        }
        let evidence = json!({"nodes": seen});
        if doubts.is_empty() {
            Healing::done(evidence)
        } else {
            Healing::doubtful(&doubts.join("; "), evidence)
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Away>> {
        self.away.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn remove(&self, id: u64, membership: &dyn Membership, name: &str) -> Result<Json, String> {
        let address = self.address(name)?;
        let all = self.cluster.addresses();
        // It may end by itself when it hears of it.
        let server =
            self.cluster.look(name).await.map_err(|error| error.to_string())?.pid.unwrap_or_default();
        // From here on it counts as away, so that it comes back whatever happens next.
        self.lock().insert(name.to_owned(), Away { step: id, wiped: false, is_overdue: false });
        self.processes.hold_down(id, name, server.into());
        self.excuses.begin(id, &[name.to_owned()], REMOVED, &Covers::Server(server));
        in_time("removing", name, membership.remove(all, address)).await?;
        self.wipe(name).await?;
        let left = in_time("asking for the members without", name, membership.members(all)).await?;
        Ok(json!({"node": name, "members_left": words(&left)}))
    }

    async fn wipe(&self, name: &str) -> Result<(), String> {
        for task in [Task::Kill, Task::Wipe] {
            self.cluster.perform(name, task).await.map_err(|error| error.to_string())?;
        }
        self.excuses.wiped(name);
        if let Some(away) = self.lock().get_mut(name) {
            away.wiped = true;
        }
        Ok(())
    }

    /// A node that is away becomes a member again.
    async fn rejoin(&self, membership: &dyn Membership, name: &str) -> Result<Json, String> {
        let Some(Away { step, wiped, .. }) = self.lock().get(name).copied() else {
            return Ok(json!({"node": name, "is": "a member"}));
        };
        let (address, all) = (self.address(name)?, self.cluster.addresses());
        // A removal in doubt may have happened since, and who was removed must not come back as it was.
        if !wiped && !in_time("asking about", name, membership.members(all)).await?.contains(&address.name) {
            self.wipe(name).await?;
        }
        self.cluster.let_join(name, true);
        if membership.joining_order() == JoiningOrder::AddThenStart {
            in_time("adding", name, membership.add(all, address)).await?;
        }
        let started = self.cluster.start(name).await.map_err(|error| error.to_string())?;
        in_time("adding", name, membership.add(all, address)).await?;
        self.cluster.let_join(name, false);
        self.lock().remove(name);
        self.processes.let_go(step, name);
        self.excuses.take_back(step, name);
        let members = in_time("asking for the members with", name, membership.members(all)).await?;
        Ok(json!({"node": name, "started": started, "members": words(&members)}))
    }

    fn address(&self, name: &str) -> Result<&NodeAddress, String> {
        let found = self.cluster.addresses().iter().find(|address| address.name.as_str() == name);
        found.ok_or_else(|| format!("there is no node `{name}`"))
    }
}

fn words(names: &BTreeSet<Name>) -> Vec<&str> {
    names.iter().map(Name::as_str).collect()
}

async fn in_time<T>(
    what: &str,
    name: &str,
    answer: impl Future<Output = Result<T, String>>,
) -> Result<T, String> {
    match timeout(CHANGE_LIMIT, answer).await {
        Ok(answer) => answer.map_err(|reason| format!("{what} {name}: {reason}")),
        Err(_) => {
            Err(format!("{what} {name}: the cluster had not agreed after {} s", CHANGE_LIMIT.as_secs()))
        }
    }
}
