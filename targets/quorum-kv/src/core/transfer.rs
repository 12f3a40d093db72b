//! Transfers keys to the members of a new view.
//!
//! Each member fetches its keys from a quorum of the old replicas. Those replicas reject requests from
//! the old epoch, so the transfer cannot miss a write. The old view is dropped once a quorum of each new
//! replica set has its keys.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::time::Duration;

use serving::NodeId;
use serving::internal::CollectTree;

use super::layout::{Views, is_quorum};
use super::replica::next_batch;
use super::{Call, Data, Node};

/// Membership messages are resent after this time without progress.
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// The progress of a key transfer.
#[derive(Debug, Default)]
pub(super) struct Transfer {
    /// The remaining sources, each with the last key received from it.
    from: BTreeMap<NodeId, Option<String>>,
    done: BTreeSet<NodeId>,
    /// The old replica sets. A quorum of each must be in `done`.
    sets: BTreeSet<BTreeSet<NodeId>>,
    state: State,
    retry_at: Duration,
    /// The members that have reported a complete transfer.
    arrived: BTreeSet<NodeId>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Idle,
    Fetching,
    /// All keys have arrived but are not yet durable.
    Writing,
}

impl Node {
    /// Starts fetching this node's keys if a membership change is in progress.
    pub(super) fn begin_transfer(&mut self) {
        let views = self.layout.views();
        self.detector.watch(&views.now.members);
        self.changes.transfer = Transfer::default();
        if let Some(before) = &views.before
            && self.is_member()
        {
            let me = self.config.id;
            self.changes.transfer = Transfer {
                from: before.members.keys().filter(|id| **id != me).map(|id| (*id, None)).collect_map(),
                done: before.members.keys().copied().filter(|id| *id == me).collect(),
                sets: self.layout.previous_sets(),
                state: State::Fetching,
                ..Transfer::default()
            };
            self.advance_transfer();
        }
    }

    /// Resends outstanding fetches or the completion announcement.
    pub(super) fn advance_transfer(&mut self) {
        let now = self.now.monotonic;
        let transfer = &mut self.changes.transfer;
        if now < transfer.retry_at {
            return;
        }
        transfer.retry_at = now + RETRY_INTERVAL;
        if transfer.state == State::Fetching {
            for (from, after) in transfer.from.clone() {
                self.call(from, Call::HandOver { after });
            }
            self.complete_transfer();
        } else if self.changes.transfer.arrived.contains(&self.config.id) {
            self.announce_transfer_done();
        }
    }

    pub(super) fn on_hand_over(&mut self, from: NodeId, after: Option<String>) {
        let beginning = match &after {
            Some(key) => Bound::Excluded(key.as_str()),
            None => Bound::Unbounded,
        };
        let range = self.replica.all().range::<str, _>((beginning, Bound::Unbounded));
        let batch = next_batch(range.filter(|(key, _)| self.layout.belongs_to(key, from)));
        let last = batch.keys().next_back().cloned();
        self.call_when_durable(from, Call::HandedOver { after, data: batch, up_to: last });
    }

    pub(super) fn on_handed_over(
        &mut self,
        from: NodeId,
        after: Option<String>,
        data: Data,
        up_to: Option<String>,
    ) {
        let transfer = &mut self.changes.transfer;
        if transfer.from.get(&from) != Some(&after) {
            return;
        }
        match up_to {
            Some(last) => {
                transfer.from.insert(from, Some(last.clone()));
                self.call(from, Call::HandOver { after: Some(last) });
            }
            None => {
                transfer.from.remove(&from);
                transfer.done.insert(from);
            }
        }
        self.replica.merge(data, &mut self.out);
        self.complete_transfer();
    }

    fn complete_transfer(&mut self) {
        let transfer = &mut self.changes.transfer;
        // Require at least a majority, so that every membership query learns of this view.
        let need = self.config.reads.max(self.config.majority());
        if transfer.state == State::Fetching
            && is_quorum(&transfer.sets, need, |id| transfer.done.contains(id))
        {
            transfer.state = State::Writing;
            // This message arrives once the keys are durable.
            self.call_when_durable(self.config.id, Call::Arrived);
        }
    }

    pub(super) fn on_arrived(&mut self, member: NodeId) {
        let is_first = self.changes.transfer.arrived.insert(member);
        if is_first && member == self.config.id {
            self.changes.transfer.state = State::Idle;
            self.announce_transfer_done();
        }
        self.settle_if_done();
    }

    fn announce_transfer_done(&mut self) {
        let others = self.layout.views().now.members.keys().copied().filter(|id| *id != self.config.id);
        for other in others.collect::<Vec<_>>() {
            self.call(other, Call::Arrived);
        }
    }

    /// Drops the old view once a quorum of each new replica set has its keys.
    fn settle_if_done(&mut self) {
        let views = self.layout.views();
        let arrived = &self.changes.transfer.arrived;
        if !views.is_settled()
            && is_quorum(&self.layout.current_sets(), self.config.writes, |id| arrived.contains(id))
        {
            self.adopt(Views { now: views.now.clone(), before: None });
        }
    }
}
