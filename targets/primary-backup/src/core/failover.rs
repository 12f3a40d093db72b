//! Detects a failed primary and elects a new one.
//!
//! Servers that lose contact with the primary become candidates in rank order. With majority failover, a
//! voter rejects all older epochs from then on, so the old primary can no longer commit. A member votes
//! only for a candidate that has all its changes. Raft elections (Ongaro and Ousterhout 2014, §5.2 and
//! §5.4.1) and view changes in Viewstamped Replication work the same way.

use std::collections::BTreeSet;
use std::time::Duration;

use rand::Rng;
use serving::{NodeId, Write};
use tracing::info;

use super::primary::PrimaryState;
use super::{Message, Node, on_disk};
use crate::bugs::Bug;
use crate::config::Failover;
use crate::log::{Change, Epoch, Position};

#[derive(Debug, Default)]
pub(super) struct ElectionState {
    /// The last primary that this server heard from, and when.
    heard: Option<(NodeId, Duration)>,
    /// The time at which this server becomes a candidate unless it hears from a primary.
    deadline: Duration,
    candidate: Option<CandidateState>,
    /// The highest epoch seen so far.
    newest: Epoch,
}

#[derive(Debug)]
struct CandidateState {
    epoch: Epoch,
    votes: BTreeSet<NodeId>,
}

impl Node {
    /// Returns the server that this server considers the primary.
    pub(super) fn primary(&self) -> Option<NodeId> {
        let is_recent = |at: Duration| at + self.config.failover_timeout > self.now.monotonic;
        match self.election.heard {
            _ if self.primary_state.is_some() => Some(self.config.id),
            Some((id, at)) if is_recent(at) => Some(id),
            _ => None,
        }
    }

    /// Follows `primary` if its epoch is acceptable, and returns whether it is.
    pub(super) fn accept_primary(&mut self, primary: NodeId, epoch: Epoch) -> bool {
        if epoch < self.epoch && self.config.is_fenced() {
            self.send(primary, Message::Refused { epoch: self.epoch });
            return false;
        }
        if self.primary_state.is_some() && epoch <= self.epoch {
            return false;
        }
        if epoch > self.epoch {
            self.accept_epoch(epoch);
        }
        self.election.heard = Some((primary, self.now.monotonic));
        self.election.candidate = None;
        self.reset_election_timer();
        true
    }

    /// Persists `epoch` and steps down. Older epochs are rejected from now on.
    fn accept_epoch(&mut self, epoch: Epoch) {
        self.epoch = epoch;
        self.election.newest = self.election.newest.max(epoch);
        self.out.writes.push(Write::put(vec![on_disk::EPOCH], &epoch));
        self.step_down();
    }

    pub(super) fn on_refused(&mut self, epoch: Epoch) {
        self.election.newest = self.election.newest.max(epoch);
        if epoch > self.epoch {
            self.step_down();
        }
    }

    /// Sets the election deadline, leaving time for the primary and for members of earlier rank.
    pub(super) fn reset_election_timer(&mut self) {
        let timeout = self.config.failover_timeout;
        let (rank, members) = (self.rank(), self.members.len());
        // Rank descends from the last primary. Clients search in ascending order from their home node,
        // so most find the new primary before they reach the unresponsive one.
        let before = match self.epoch.rank(members) {
            Some(last) => (last + members - rank - 1) % members,
            None => rank,
        };
        let jitter = self.rng.random_range(Duration::ZERO..timeout / 4);
        self.election.deadline = self.now.monotonic + timeout + timeout / 2 * before as u32 + jitter;
    }

    fn rank(&self) -> usize {
        self.members.range(..self.config.id).count()
    }

    pub(super) fn check_election_timer(&mut self) {
        if self.now.monotonic >= self.election.deadline && !self.is_witness() {
            self.start_election();
        }
    }

    fn start_election(&mut self) {
        self.reset_election_timer();
        let epoch = self.epoch.max(self.election.newest).next(self.rank(), self.members.len());
        self.election.newest = epoch;
        info!("timed out, and stands for election in term {}", epoch.0);
        self.election.candidate = Some(CandidateState { epoch, votes: BTreeSet::new() });
        if self.config.failover == Failover::Majority {
            let place = self.replica.position();
            let others: Vec<NodeId> =
                self.members.keys().copied().filter(|id| *id != self.config.id).collect();
            // The advertised position must survive a crash.
            others.into_iter().for_each(|id| self.send_when_durable(id, Message::Elect { epoch, place }));
        }
        self.count_votes();
    }

    pub(super) fn on_elect(&mut self, from: NodeId, epoch: Epoch, place: Position) {
        let has_live_primary = match self.primary_state {
            Some(_) => self.reaches_majority(),
            None => self.primary().is_some(),
        };
        if has_live_primary {
            return;
        }
        // Other members may vote for this epoch even if this one does not. Its own candidacy must outbid that, or
        // lagging candidates keep the only server that can win behind forever.
        self.election.newest = self.election.newest.max(epoch);
        if epoch <= self.epoch {
            return self.send(from, Message::Refused { epoch: self.epoch });
        }
        // BUG backup.promotes-laggard: votes for the first candidate, however far behind it is.
        if place < self.replica.position() && !self.config.bugs.has(Bug::PromotesLaggard) {
            return;
        }
        let own = self.replica.position().number;
        info!(
            "voted for {from} in term {}; {from} has {} changes, and this server {own}",
            epoch.0, place.number
        );
        self.accept_epoch(epoch);
        self.election.candidate = None;
        self.reset_election_timer();
        self.send_when_durable(from, Message::Vote { epoch });
    }

    pub(super) fn on_vote(&mut self, from: NodeId, epoch: Epoch) {
        let Some(candidate) = self.election.candidate.as_mut().filter(|own| own.epoch == epoch) else {
            return;
        };
        if from != self.config.id {
            candidate.votes.insert(from);
            self.count_votes();
        } else if epoch == self.epoch {
            self.become_primary();
        }
    }

    /// Casts the candidate's own vote once that is enough to win. Until then, the candidate still
    /// follows any existing primary. It becomes primary only when its vote is durable, because otherwise
    /// it could reuse the epoch after a restart.
    fn count_votes(&mut self) {
        let needed = match self.config.failover {
            Failover::Majority => self.majority() - 1,
            Failover::Timeout => 0,
        };
        let Some(candidate) = &self.election.candidate else { return };
        let epoch = candidate.epoch;
        if candidate.votes.len() >= needed && epoch > self.epoch {
            self.accept_epoch(epoch);
            self.send_when_durable(self.config.id, Message::Vote { epoch });
        }
    }

    fn become_primary(&mut self) {
        self.election.candidate = None;
        let (ids, place) = (self.members.keys().copied(), self.replica.position());
        self.primary_state = Some(PrimaryState::new(ids, place, self.now.monotonic));
        self.replica.append(self.epoch, Change::Nothing, &mut self.out);
        info!(epoch = self.epoch.0, changes = place.number, "primary");
    }
}
