//! Which nodes have which keys, also while they move from one set of members to the next.
//!
//! Each change of members has a number, its epoch, and is decided on before the next one begins.
//! Until all keys are where the change puts them, whoever reads or writes needs enough replicas by
//! the members of before *and* by those of now, as in RAMBO (Lynch and Shvartsman, "RAMBO: A
//! Reconfigurable Atomic Memory Service for Dynamic Networks", 2002).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serving::{Members, NodeId};

use super::replica::KeySelector;
use crate::ring::Ring;

/// The members as of one change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct View {
    /// The number of the change; 1 is the founding, 0 is "nobody told me yet".
    pub epoch: u64,
    /// Who they are.
    pub members: Members,
}

/// The members, and those of before as long as keys are moving.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Views {
    /// As of the latest change.
    pub now: View,
    /// As of the one before, until all keys are where `now` puts them.
    pub before: Option<View>,
}

impl Views {
    /// Those of a new cluster; without founders, those of a node that waits to be added to one.
    pub fn founding(members: Members) -> Self {
        Views { now: View { epoch: u64::from(!members.is_empty()), members }, before: None }
    }

    /// Whether all keys are where they belong.
    pub fn is_settled(&self) -> bool {
        self.before.is_none()
    }

    /// Whether whoever has these knows something that whoever has `others` does not.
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
    /// Everybody in either view.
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

    /// All nodes that may have `key`.
    pub(super) fn replicas(&self, key: &str) -> BTreeSet<NodeId> {
        self.rings().flat_map(|ring| ring.replicas(key)).collect()
    }

    /// Whether `id` is to have `key` now.
    pub(super) fn belongs_to(&self, key: &str, id: NodeId) -> bool {
        self.now.replicas(key).contains(&id)
    }

    /// Who could stand in for replicas of `key`, the nearest first.
    pub(super) fn fallbacks(&self, key: &str) -> Vec<NodeId> {
        self.now.preference(key).skip(self.copies).collect()
    }

    /// The sets of nodes in each of which enough must answer for what is `wanted`.
    pub(super) fn sets(&self, wanted: &KeySelector) -> BTreeSet<BTreeSet<NodeId>> {
        match wanted {
            KeySelector::Key(key) => self.rings().map(|ring| ring.replicas(key)).collect(),
            KeySelector::Prefix(_) | KeySelector::Nothing => {
                self.rings().flat_map(Ring::replica_sets).collect()
            }
        }
    }

    /// The sets by the members of before.
    pub(super) fn previous_sets(&self) -> BTreeSet<BTreeSet<NodeId>> {
        self.before.iter().flat_map(Ring::replica_sets).collect()
    }

    /// The sets by the members of now.
    pub(super) fn current_sets(&self) -> BTreeSet<BTreeSet<NodeId>> {
        self.now.replica_sets()
    }

    fn rings(&self) -> impl Iterator<Item = &Ring> {
        self.before.iter().chain([&self.now])
    }
}

/// Whether in each of `sets` at least `need` are among those of whom `has` is true; all, in a set that
/// is smaller.
pub(super) fn is_quorum(
    sets: &BTreeSet<BTreeSet<NodeId>>,
    need: usize,
    has: impl Fn(&NodeId) -> bool,
) -> bool {
    sets.iter().all(|set| set.iter().filter(|id| has(id)).count() >= need.min(set.len()))
}
