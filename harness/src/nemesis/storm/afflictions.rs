//! What nodes suffer while they run: slowness, limits, wrong clocks, bad disks.

use std::collections::BTreeMap;
use std::mem::discriminant;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde_json::json;

use super::excuses::{Covers, Excuses};
use super::outcome::{Answers, Healing, Injection};
use super::processes::Processes;
use crate::nodes::cluster::futures_all;
use crate::nodes::local::NO_SERVER;
use crate::nodes::{Answer, Cluster, Task};

/// How long a server may take to die of what has just ended.
const SETTLES: Duration = Duration::from_millis(200);
/// The same for a server that no longer answers. PostgreSQL takes 5 s to exit after a failed recovery.
const SHUTDOWN_LIMIT: Duration = Duration::from_secs(8);

/// The afflictions of all steps in force.
pub(super) struct Afflictions {
    cluster: Arc<Cluster>,
    processes: Arc<Processes>,
    excuses: Arc<Excuses>,
    struck: Mutex<BTreeMap<u64, Affliction>>,
}

/// What nodes are to suffer.
#[derive(Clone)]
pub(super) struct Suffering {
    pub(super) task: Task,
    /// Ends it.
    pub(super) cure: Task,
    /// Of what a server may die, if it may.
    pub(super) deadly: Option<String>,
    /// Whether it ends with the server that suffers: the next one is well.
    pub(super) ends_with_server: bool,
}

#[derive(Clone)]
struct Affliction {
    /// The nodes, each with the pid that its server had, if that matters.
    nodes: BTreeMap<String, Option<i32>>,
    suffering: Suffering,
}

impl Afflictions {
    pub(super) fn new(cluster: Arc<Cluster>, processes: Arc<Processes>, excuses: Arc<Excuses>) -> Self {
        Afflictions { cluster, processes, excuses, struck: Mutex::default() }
    }

    /// Has nodes suffer until the step ends. Those that suffer the same for another step are passed over:
    /// the end of one would be the end of both.
    pub(super) async fn begin(&self, id: u64, nodes: &[String], suffering: Suffering) -> Injection {
        let Some(fresh) = self.take_hold(id, nodes, &suffering) else {
            return Injection::Skipped("another fault of this kind is in force there".to_owned());
        };
        let mut struck = BTreeMap::new();
        let strikes = fresh.iter().map(async |name| {
            let pid = match self.cluster.look(name).await {
                _ if !suffering.ends_with_server => None,
                Ok(look) if look.running => look.pid,
                // One that starts meanwhile would suffer with nobody knowing which one it was.
                Ok(_) => return (None, Ok(Answer::Nothing(NO_SERVER.to_owned()))),
                Err(error) => return (None, Err(error)),
            };
            if let Some(why) = &suffering.deadly {
                let covers = pid.map_or(Covers::Everything, Covers::Server);
                self.excuses.begin(id, std::slice::from_ref(name), why, &covers);
            }
            (pid, self.cluster.perform(name, suffering.task.clone()).await)
        });
        let mut answers = Answers::default();
        for (name, (pid, answer)) in fresh.iter().zip(futures_all(strikes).await) {
            if matches!(answer, Ok(Answer::Nothing(_) | Answer::Cannot(_))) {
                self.excuses.take_back(id, name);
            } else {
                struck.insert(name.clone(), pid);
            }
            answers.extend([answer]);
        }
        if struck.is_empty() {
            self.struck().remove(&id);
        } else {
            self.struck().insert(id, Affliction { nodes: struck, suffering });
        }
        answers.injection("none of the nodes has a running server")
    }

    /// Cures what this step has afflicted, and starts servers that died of it. A cure that does not
    /// take is tried again when everything is healed.
    pub(super) async fn end(&self, id: u64) -> Healing {
        let Some(affliction) = self.of(id) else {
            return Healing::done(json!({"nothing_to_heal": true}));
        };
        let ended_early = self.ended_early(&affliction).await;
        let mut healing = self.cure(id, &affliction).await;
        if !ended_early.is_empty() {
            healing.evidence["ended_early"] = json!(ended_early);
        }
        if affliction.suffering.deadly.is_some() {
            tokio::time::sleep(SETTLES).await;
            let outcomes = futures_all(affliction.nodes.keys().map(|name| self.answers_or_exits(name)));
            let _ = tokio::time::timeout(SHUTDOWN_LIMIT, outcomes).await;
            self.excuses.end(id);
            let mut dead = Vec::new();
            for name in affliction.nodes.keys().filter(|name| !self.processes.is_held_down(name)) {
                // Whoever has killed it will start it.
                if self.cluster.look(name).await.is_ok_and(|look| !look.running && !look.ended_by_us) {
                    dead.push(name);
                }
            }
            if !dead.is_empty() {
                let restarted = self.processes.start(dead.into_iter()).await;
                healing.evidence["died_of_it"] = restarted.evidence;
                healing.doubt = healing.doubt.or(restarted.doubt);
            }
        }
        healing
    }

    /// Waits while a server runs and does not answer: it may be about to exit, and then needs a restart.
    async fn answers_or_exits(&self, name: &str) {
        let Some(address) = self.cluster.addresses().iter().find(|address| address.name.as_str() == name)
        else {
            return;
        };
        while self.cluster.look(name).await.is_ok_and(|look| look.running && !look.stopped)
            && self.cluster.target().status(address).await.is_err()
        {
            tokio::time::sleep(SETTLES).await;
        }
    }

    /// Cures everything, and says what would not be cured. Servers that died are not looked after, but
    /// have died when this returns.
    pub(super) async fn end_all(&self) -> Vec<String> {
        let all: Vec<(u64, Affliction)> =
            self.struck().iter().map(|(id, affliction)| (*id, affliction.clone())).collect();
        let mut doubts = Vec::new();
        for (id, affliction) in &all {
            doubts.extend(self.cure(*id, affliction).await.doubt);
        }
        if all.iter().any(|(_, affliction)| affliction.suffering.deadly.is_some()) {
            tokio::time::sleep(SETTLES).await;
        }
        all.iter().for_each(|(id, _)| self.excuses.end(*id));
        doubts
    }

    /// Servers that were started anew since, and so have not suffered to the end.
    async fn ended_early(&self, Affliction { nodes, suffering }: &Affliction) -> Vec<serde_json::Value> {
        let mut found = Vec::new();
        for (name, pid) in nodes.iter().filter(|_| suffering.ends_with_server) {
            if self.cluster.look(name).await.is_ok_and(|look| look.running && look.pid != *pid) {
                found.push(json!({"node": name, "found": "restarted meanwhile"}));
            }
        }
        found
    }

    async fn cure(&self, id: u64, Affliction { nodes, suffering }: &Affliction) -> Healing {
        let cures = nodes.keys().map(|name| self.cluster.perform(name, suffering.cure.clone()));
        let healing = futures_all(cures).await.into_iter().collect::<Answers>().healing();
        self.excuses.note_failed_fsyncs(id, &healing.evidence);
        if healing.doubt.is_none() {
            self.struck().remove(&id);
        }
        healing
    }

    /// Those of the nodes that suffer nothing of the kind; from now on they are this step's.
    fn take_hold(&self, id: u64, nodes: &[String], suffering: &Suffering) -> Option<Vec<String>> {
        let mut struck = self.struck();
        let kind = discriminant(&suffering.cure);
        let same: Vec<&Affliction> =
            struck.values().filter(|other| discriminant(&other.suffering.cure) == kind).collect();
        let suffers = |name: &&String| same.iter().any(|other| other.nodes.contains_key(*name));
        let fresh: Vec<String> = nodes.iter().filter(|name| !suffers(name)).cloned().collect();
        if fresh.is_empty() {
            return None;
        }
        let nodes = fresh.iter().map(|name| (name.clone(), None)).collect();
        struck.insert(id, Affliction { nodes, suffering: suffering.clone() });
        Some(fresh)
    }

    fn of(&self, id: u64) -> Option<Affliction> {
        self.struck().get(&id).cloned()
    }

    fn struck(&self) -> MutexGuard<'_, BTreeMap<u64, Affliction>> {
        self.struck.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
