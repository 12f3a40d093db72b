//! Partitions in force: what is imposed is all of them together.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use results::nemesis::NO_EFFECT;
use serde_json::{Value as Json, json};

use tokio::sync::Mutex;

use super::{Healing, Injection};
use crate::backend::{LinkCheck, LinkError, Links};
use crate::nemesis::grudge::{CLIENTS, Grudge, client_name, client_number};
use crate::nemesis::spec::CUSTOM;

/// What probes that contradict the grudge are called.
const PROBE_MISMATCH: &str = "probes found links other than the grudge says";
/// Why a partition that was in force does not count.
const NO_TRAFFIC: &str = "the servers sent nothing over the links that were cut";
/// The same, for servers that have sent each other nothing in the whole run.
const NEVER_ANY_TRAFFIC: &str = "the servers never talk to each other, so it cut no traffic; cut clients off \
                                 instead, with `independent_servers = true` in the target file or with --grudge";

/// The grudges of all steps that cut something now.
pub(super) struct Partitions {
    links: Arc<dyn Links>,
    grudges: Mutex<BTreeMap<u64, Grudge>>,
    /// By step, whether its links dropped a frame of the servers; absent where that was not counted.
    cut_traffic: Mutex<BTreeMap<u64, bool>>,
    /// Clients that are on the same side as their home node, by name, with that node.
    clients: Vec<(String, String)>,
}

impl Partitions {
    pub(super) fn new(links: Arc<dyn Links>) -> Self {
        Partitions { links, grudges: Mutex::default(), cut_traffic: Mutex::default(), clients: Vec::new() }
    }

    pub(super) fn include_clients(&mut self, clients: u32, nodes: &[String]) {
        self.clients = (0..clients).map(client_name).zip(nodes.iter().cloned().cycle()).collect();
    }

    /// Cuts each included client off from the nodes that its home node is cut off from. A partition that
    /// the user wrote stays as it is.
    pub(super) fn with_clients(&self, kind: &str, grudge: &Grudge) -> Grudge {
        let mut whole = grudge.clone();
        if kind == CUSTOM || grudge.lone_clients().is_some() {
            return whole;
        }
        for (client, home) in &self.clients {
            for (from, to) in grudge.blocked() {
                if from == home {
                    whole.merge(&Grudge::deaf(&[to], &[client]));
                } else if to == home {
                    whole.merge(&Grudge::deaf(&[client], &[from]));
                }
            }
        }
        whole
    }

    /// A step's partition begins. One that would cut nothing that is not cut already is skipped:
    /// nobody could tell whether it happened.
    pub(super) async fn begin(&self, id: u64, grudge: Grudge) -> Injection {
        let mut grudges = self.grudges.lock().await;
        let cut: BTreeSet<(String, String)> = links_of(grudges.values());
        let new = links_of([&grudge]).iter().filter(|link| !covers(&cut, link)).count();
        if new == 0 {
            return Injection::Skipped("every link that it would cut is cut already".to_owned());
        }
        if grudge.lone_clients().is_some() {
            // Links of clients count no frames, and carry the load.
            self.cut_traffic.lock().await.insert(id, true);
        }
        grudges.insert(id, grudge);
        match self.impose(&grudges).await {
            Ok(check) if check.holds => Injection::Installed(with(check.evidence, "links_newly_cut", new)),
            Ok(check) => Injection::Indeterminate(PROBE_MISMATCH.to_owned(), check.evidence),
            Err(LinkError::Cannot(reason)) => {
                grudges.remove(&id);
                Injection::Skipped(reason)
            }
            Err(LinkError::Failed(reason)) => Injection::Indeterminate(reason, Json::Null),
        }
    }

    /// A step's partition moves elsewhere, at once.
    pub(super) async fn shift(&self, id: u64, grudge: Grudge) -> Result<LinkCheck, LinkError> {
        let mut grudges = self.grudges.lock().await;
        grudges.insert(id, grudge);
        let check = self.impose(&grudges).await?;
        self.count_traffic(id, &check).await;
        Ok(check)
    }

    /// Adds what the links that were just opened have counted. Returns whether the step has cut traffic.
    async fn count_traffic(&self, id: u64, check: &LinkCheck) -> Option<bool> {
        let mut cut_traffic = self.cut_traffic.lock().await;
        if let Some(frames) = check.evidence["counted_while_cut"]["frames"].as_object() {
            *cut_traffic.entry(id).or_default() |= !frames.is_empty();
        }
        cut_traffic.get(&id).copied()
    }

    /// A step's partition ends; links that others cut stay cut, and the evidence says how many.
    pub(super) async fn end(&self, id: u64) -> Healing {
        let mut grudges = self.grudges.lock().await;
        let Some(ended) = grudges.remove(&id) else { return Healing::done(json!({"nothing_to_heal": true})) };
        let others = links_of(grudges.values());
        let still_cut = links_of([&ended]).iter().filter(|link| covers(&others, link)).count();
        match self.impose(&grudges).await {
            Ok(check) if check.holds => Healing::done(match still_cut {
                0 if self.count_traffic(id, &check).await == Some(false) => {
                    let is_silent = self.links.traffic().is_some_and(|traffic| traffic["frames"] == 0);
                    with(check.evidence, NO_EFFECT, if is_silent { NEVER_ANY_TRAFFIC } else { NO_TRAFFIC })
                }
                0 => check.evidence,
                n => with(check.evidence, "links_still_cut_by_other_partitions", n),
            }),
            Ok(check) => Healing::indeterminate(PROBE_MISMATCH, check.evidence),
            Err(LinkError::Cannot(reason) | LinkError::Failed(reason)) => {
                Healing::indeterminate(&reason, Json::Null)
            }
        }
    }

    /// Opens every link.
    pub(super) async fn end_all(&self) -> Result<LinkCheck, LinkError> {
        let mut grudges = self.grudges.lock().await;
        grudges.clear();
        self.impose(&grudges).await
    }

    /// The caller holds the lock: two partitions that begin together must not undo one another.
    async fn impose(&self, grudges: &BTreeMap<u64, Grudge>) -> Result<LinkCheck, LinkError> {
        let mut all = Grudge::default();
        for grudge in grudges.values() {
            all.merge(grudge);
        }
        self.links.impose(&all).await
    }
}

fn links_of<'a>(grudges: impl IntoIterator<Item = &'a Grudge>) -> BTreeSet<(String, String)> {
    let links = grudges.into_iter().flat_map(Grudge::blocked);
    links.map(|(from, to)| (from.to_owned(), to.to_owned())).collect()
}

/// Whether a link is cut, by itself or with those of all clients.
fn covers(cut: &BTreeSet<(String, String)>, (from, to): &(String, String)) -> bool {
    let end = |name: &String| match client_number(name) {
        Some(_) => CLIENTS.to_owned(),
        None => name.clone(),
    };
    cut.contains(&(from.clone(), to.clone())) || cut.contains(&(end(from), end(to)))
}

fn with(mut evidence: Json, name: &str, value: impl Into<Json>) -> Json {
    if !evidence.is_object() {
        evidence = json!({"found": evidence});
    }
    evidence[name] = value.into();
    evidence
}
