//! Who is primary, and who comes next.
//!
//! A server that hears no primary stands for it, the next in rank first. Where a majority decides, a
//! member gives its vote by promising never to obey an older primary again, so that the former one can
//! confirm nothing any more, and it promises that only to who has all that it has itself. That is how Raft
//! elects (Ongaro and Ousterhout 2014, §5.2 and §5.4.1) and Viewstamped Replication changes views.

use std::collections::BTreeSet;
use std::time::Duration;

use rand::Rng;
use serving::NodeId;
use tracing::info;

use super::primary::PrimaryState;
use super::{Message, Node, on_disk, write};
use crate::bugs::Bug;
use crate::config::Failover;
use crate::log::{Change, Epoch, Position};

/// What a server knows of the primary, and does about its absence.
#[derive(Debug, Default)]
pub(super) struct ElectionState {
    /// Who was heard as primary, and when.
    heard: Option<(NodeId, Duration)>,
    /// When this server stands unless it hears a primary before.
    deadline: Duration,
    candidate: Option<CandidateState>,
    /// The newest epoch that it has heard of.
    newest: Epoch,
}

#[derive(Debug)]
struct CandidateState {
    epoch: Epoch,
    votes: BTreeSet<NodeId>,
}

impl Node {
    /// Whom this server takes for the primary.
    pub(super) fn primary(&self) -> Option<NodeId> {
        let is_recent = |at: Duration| at + self.config.failover_timeout > self.now.monotonic;
        match self.election.heard {
            _ if self.primary_state.is_some() => Some(self.config.id),
            Some((id, at)) if is_recent(at) => Some(id),
            _ => None,
        }
    }

    /// Whether this primary is to be obeyed.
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

    /// Never obeys an older primary from now on, not even itself.
    fn accept_epoch(&mut self, epoch: Epoch) {
        self.epoch = epoch;
        self.election.newest = self.election.newest.max(epoch);
        self.out.writes.push(write(vec![on_disk::EPOCH], &epoch));
        self.step_down();
    }

    pub(super) fn on_refused(&mut self, epoch: Epoch) {
        self.election.newest = self.election.newest.max(epoch);
        if epoch > self.epoch {
            self.step_down();
        }
    }

    /// Gives the primary time to be heard, and those before this server in rank to take its place.
    pub(super) fn reset_election_timer(&mut self) {
        let timeout = self.config.failover_timeout;
        let (rank, members) = (self.rank(), self.members.len());
        // Downwards from the last primary: clients look for the next one upwards from their home, and most
        // of them then find it before they come to the one that does not answer.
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
        self.election.candidate = Some(CandidateState { epoch, votes: BTreeSet::new() });
        if self.config.failover == Failover::Majority {
            let place = self.replica.position();
            let others: Vec<NodeId> =
                self.members.keys().copied().filter(|id| *id != self.config.id).collect();
            // What it says that it has, it must still have after a crash.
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
        if epoch <= self.epoch {
            return self.send(from, Message::Refused { epoch: self.epoch });
        }
        // BUG backup.promotes-laggard: whoever asks first.
        if place < self.replica.position() && !self.config.bugs.has(Bug::PromotesLaggard) {
            return;
        }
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

    /// Its own vote comes last: until it can win, a candidate goes on to obey the primary that there may
    /// be. The office begins when that vote is on disk, or another life of this server could begin the same
    /// epoch once more.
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
