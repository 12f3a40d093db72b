//! Maps keys to replicas, including during a membership change.
//!
//! Each membership has an epoch number and is decided before the next change begins. Until the key
//! transfer is complete, reads and writes need a quorum of both the old *and* the new members, as in
//! RAMBO (Lynch and Shvartsman, "RAMBO: A Reconfigurable Atomic Memory Service for Dynamic Networks",
//! 2002).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serving::{Members, NodeId};

use super::replica::KeySelector;
use crate::ring::Ring;

/// The membership of one epoch.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct View {
    /// The epoch number: 1 for the initial membership, or 0 if the membership is unknown.
    pub epoch: u64,
    /// The members and their peer addresses.
    pub members: Members,
}

/// The current view and, during a key transfer, the previous one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Views {
    /// The latest view.
    pub now: View,
    /// The previous view, until the key transfer is complete.
    pub before: Option<View>,
}

impl Views {
    /// Returns the views of a new cluster, or of a joining node if `members` is empty.
    pub fn founding(members: Members) -> Self {
        Views { now: View { epoch: u64::from(!members.is_empty()), members }, before: None }
    }

    /// Returns whether the key transfer is complete.
    pub fn is_settled(&self) -> bool {
        self.before.is_none()
    }

    /// Returns whether these views have a later epoch than `others`, or are further along in the same
    /// epoch.
    pub fn is_newer_than(&self, others: &Views) -> bool {
        (self.now.epoch, self.is_settled()) > (others.now.epoch, others.is_settled())
    }
}

/// The views with their rings.
#[derive(Debug)]
pub(super) struct Layout {
    views: Views,
    copies: usize,
    now: Ring,
    before: Option<Ring>,
    /// The members of both views.
    peers: Members,
}

impl Layout {
    pub(super) fn new(views: Views, copies: usize) -> Self {
        let ring = |view: &View| Ring::new(view.members.keys().copied(), copies);
        let mut peers = views.before.as_ref().map(|view| view.members.clone()).unwrap_or_default();
        peers.extend(views.now.members.clone());
        Layout { now: ring(&views.now), before: views.before.as_ref().map(ring), copies, peers, views }
    }

    pub(super) fn adopt(&mut self, views: Views) {
        *self = Layout::new(views, self.copies);
    }

    pub(super) fn views(&self) -> &Views {
        &self.views
    }

    pub(super) fn peers(&self) -> &Members {
        &self.peers
    }

    /// Returns the replicas of `key` in both views.
    pub(super) fn replicas(&self, key: &str) -> BTreeSet<NodeId> {
        self.rings().flat_map(|ring| ring.replicas(key)).collect()
    }

    /// Returns whether `id` replicates `key` in the current view.
    pub(super) fn belongs_to(&self, key: &str, id: NodeId) -> bool {
        self.now.replicas(key).contains(&id)
    }

    /// Returns the fallback nodes for `key` in preference order.
    pub(super) fn fallbacks(&self, key: &str) -> Vec<NodeId> {
        self.now.preference(key).skip(self.copies).collect()
    }

    /// Returns the replica sets that must each reach a quorum for the selected keys.
    pub(super) fn sets(&self, wanted: &KeySelector) -> BTreeSet<BTreeSet<NodeId>> {
        match wanted {
            KeySelector::Key(key) => self.rings().map(|ring| ring.replicas(key)).collect(),
            KeySelector::Prefix(_) | KeySelector::Nothing => {
                self.rings().flat_map(Ring::replica_sets).collect()
            }
        }
    }

    /// Returns the replica sets of the previous view.
    pub(super) fn previous_sets(&self) -> BTreeSet<BTreeSet<NodeId>> {
        self.before.iter().flat_map(Ring::replica_sets).collect()
    }

    /// Returns the replica sets of the current view.
    pub(super) fn current_sets(&self) -> BTreeSet<BTreeSet<NodeId>> {
        self.now.replica_sets()
    }

    fn rings(&self) -> impl Iterator<Item = &Ring> {
        self.before.iter().chain([&self.now])
    }
}

/// Returns whether `has` holds for at least `need` nodes of each set, or for all nodes of a smaller set.
pub(super) fn is_quorum(
    sets: &BTreeSet<BTreeSet<NodeId>>,
    need: usize,
    has: impl Fn(&NodeId) -> bool,
) -> bool {
    sets.iter().all(|set| set.iter().filter(|id| has(id)).count() >= need.min(set.len()))
}
