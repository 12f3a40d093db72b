//! Handles client requests on the primary.
//!
//! The primary applies a change immediately, sends it to all members, and responds when enough of them
//! have persisted it. A read returns the local data as of its arrival. The response waits until that
//! data is confirmed like a change, and until a majority has acknowledged a later round, which proves
//! that no other server was primary.

use std::collections::BTreeMap;
use std::time::Duration;

use serving::internal::CollectTree;
use serving::{Envelope, NodeId, Token};
use tracing::info;

use super::{Message, Node};
use crate::api::{Failure, Response};
use crate::bugs::Bug;
use crate::config::Replication;
use crate::log::{Change, Position};

/// The minimum time between full copies to one member. The previous copy may still be in flight.
const COPY_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug)]
pub(super) struct PrimaryState {
    /// All members. The primary acknowledges to itself like a backup when its write is durable.
    members: BTreeMap<NodeId, Member>,
    /// The number of the latest replication round.
    round: u64,
    is_round_due: bool,
    heartbeat_at: Duration,
    waiting: Vec<Waiting>,
}

#[derive(Debug, Clone)]
struct Member {
    /// The number of the member's latest durable change in this epoch, or 0.
    has: u64,
    /// The latest round that the member acknowledged.
    round: u64,
    /// The latest position sent to the member.
    sent: Position,
    heard_at: Duration,
    copied_at: Option<Duration>,
}

/// A response that is waiting for acknowledgements.
#[derive(Debug)]
struct Waiting {
    token: Token,
    response: Response,
    /// The number of the latest change that the response depends on.
    number: u64,
    kind: Kind,
    deadline: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Change,
    /// A majority must acknowledge this round or a later one.
    Read {
        round: u64,
    },
}

impl PrimaryState {
    /// Optimistically assumes that every member has all changes up to `sent`.
    pub(super) fn new(members: impl Iterator<Item = NodeId>, sent: Position, now: Duration) -> Self {
        let member = Member { has: 0, round: 0, sent, heard_at: now, copied_at: None };
        PrimaryState {
            members: members.map(|id| (id, member.clone())).collect_map(),
            round: 0,
            is_round_due: true,
            heartbeat_at: now,
            waiting: Vec::new(),
        }
    }

    fn count(&self, is_counted: impl Fn(&Member) -> bool) -> usize {
        self.members.values().filter(|member| is_counted(member)).count()
    }
}

impl Node {
    /// Responds to a read after confirming that no other server was primary when it arrived.
    pub(super) fn answer_if_still_primary(&mut self, token: Token, response: Response) {
        if !self.reaches_majority() {
            return self.fail_without_majority(token);
        }
        let round = self.primary_state.as_ref().map_or(0, |primary_state| primary_state.round + 1);
        self.answer_when_confirmed(token, response, Kind::Read { round });
    }

    /// Applies a change and responds when enough members have persisted it.
    pub(super) fn change(&mut self, token: Token, change: Change) {
        if self.config.replication() == Replication::Sync && !self.reaches_majority() {
            return self.fail_without_majority(token);
        }
        self.replica.append(self.epoch, change, &mut self.out);
        self.answer_when_confirmed(token, Response::Written, Kind::Change);
    }

    /// Rejects a request up front because it could not be confirmed.
    fn fail_without_majority(&mut self, token: Token) {
        self.fail(token, Failure::Unavailable("the primary cannot reach a majority".to_owned()));
    }

    fn answer_when_confirmed(&mut self, token: Token, response: Response, kind: Kind) {
        let deadline = self.now.monotonic + self.config.request_timeout;
        let number = self.replica.position().number;
        if let Some(primary_state) = &mut self.primary_state {
            primary_state.waiting.push(Waiting { token, response, number, kind, deadline });
            primary_state.is_round_due = true;
        }
    }

    /// Returns whether a majority has responded within the failover timeout.
    pub(super) fn reaches_majority(&self) -> bool {
        let since = self.now.monotonic.saturating_sub(self.config.failover_timeout);
        let id = self.config.id;
        let Some(primary_state) = &self.primary_state else { return false };
        let others =
            primary_state.members.iter().filter(|(other, member)| **other != id && member.heard_at >= since);
        others.count() + 1 >= self.majority()
    }

    /// Starts a replication round if one is due.
    pub(super) fn replicate(&mut self) {
        if !self.primary_state.as_ref().is_some_and(|primary_state| primary_state.is_round_due) {
            return;
        }
        let now = self.now.monotonic;
        let (epoch, last, for_witness) = (self.epoch, self.replica.position(), self.witness_position());
        let Some(primary_state) = &mut self.primary_state else { return };
        primary_state.is_round_due = false;
        primary_state.round += 1;
        primary_state.heartbeat_at = now + self.config.failover_timeout / 5;
        let round = primary_state.round;
        for (id, member) in &mut primary_state.members {
            if *id == self.config.id {
                let message = Message::Have { epoch, round, place: last, has_gap: false };
                self.out.send_when_durable.push(Envelope { to: *id, message });
                continue;
            }
            let changes = |after, entries| Message::Changes { epoch, round, after, entries };
            let needs_copy = member.copied_at.is_none_or(|at| at + COPY_INTERVAL <= now);
            let message = if Some(*id) == self.config.witness {
                changes(for_witness, Vec::new())
            } else if let Some(entries) = self.replica.after(member.sent) {
                changes(member.sent, entries)
            } else if needs_copy {
                member.copied_at = Some(now);
                Message::Copy { epoch, round, place: last, data: self.replica.data().clone() }
            } else {
                changes(last, Vec::new())
            };
            member.sent = last;
            self.out.send.push(Envelope { to: *id, message });
        }
    }

    /// Returns the position to send to the witness, which votes only for candidates that have reached
    /// it.
    ///
    /// While a majority of the members are live and store data, the witness learns only confirmed
    /// positions, so those members remain electable. Otherwise it learns the latest position, and its
    /// acknowledgement replaces the missing copy.
    fn witness_position(&self) -> Position {
        let since = self.now.monotonic.saturating_sub(self.config.failover_timeout);
        let Some(primary_state) = &self.primary_state else { return Position::default() };
        let with_data = primary_state.members.iter().filter(|(id, _)| Some(**id) != self.config.witness);
        let (is_own, majority) = (|id: &NodeId| *id == self.config.id, self.majority());
        let heard = with_data.clone().filter(|(id, member)| is_own(id) || member.heard_at >= since);
        if heard.count() < majority {
            return self.replica.position();
        }
        let mut has: Vec<u64> = with_data.map(|(_, member)| member.has).collect();
        has.sort_unstable_by(|a, b| b.cmp(a));
        match has.get(majority - 1) {
            Some(&number) if number > 0 => Position { epoch: self.epoch, number },
            _ => Position::default(),
        }
    }

    /// Handles a member's acknowledgement.
    pub(super) fn on_have(&mut self, from: NodeId, round: u64, place: Position, has_gap: bool) {
        let Some(primary_state) = &mut self.primary_state else { return };
        let Some(member) = primary_state.members.get_mut(&from) else { return };
        member.heard_at = self.now.monotonic;
        member.round = member.round.max(round);
        if place.epoch == self.epoch {
            member.has = member.has.max(place.number);
        }
        if has_gap {
            member.sent = place;
            // A member that needs a full copy waits for the next regular round.
            primary_state.is_round_due |= self.replica.after(place).is_some();
        }
        self.answer_confirmed();
    }

    fn answer_confirmed(&mut self) {
        let Some(primary_state) = &mut self.primary_state else { return };
        let waiting = std::mem::take(&mut primary_state.waiting);
        let (confirmed, waiting): (Vec<_>, _) =
            waiting.into_iter().partition(|waiting| self.is_confirmed(waiting));
        if let Some(primary_state) = &mut self.primary_state {
            primary_state.waiting = waiting;
        }
        for Waiting { token, response, .. } in confirmed {
            self.respond(token, response);
        }
    }

    fn is_confirmed(&self, waiting: &Waiting) -> bool {
        let Some(primary_state) = &self.primary_state else { return false };
        let is_still_primary = match waiting.kind {
            Kind::Change => true,
            Kind::Read { round } => primary_state.count(|member| member.round >= round) >= self.majority(),
        };
        let has = |member: &Member| member.has >= waiting.number;
        let is_here = primary_state.members.get(&self.config.id).is_some_and(has);
        let is_backup = |id: &NodeId| *id != self.config.id && Some(*id) != self.config.witness;
        let is_replicated = match self.config.replication() {
            Replication::Sync => primary_state.count(has) >= self.majority(),
            Replication::SemiSync => {
                is_here && primary_state.members.iter().any(|(id, member)| is_backup(id) && has(member))
            }
            Replication::Async => is_here,
        };
        is_still_primary && is_replicated
    }

    /// Schedules heartbeats and times out pending requests.
    pub(super) fn check_primary_timers(&mut self) {
        let now = self.now.monotonic;
        let Some(primary_state) = &mut self.primary_state else { return };
        primary_state.is_round_due |= primary_state.heartbeat_at <= now;
        let late: Vec<Waiting> =
            primary_state.waiting.extract_if(.., |waiting| waiting.deadline <= now).collect();
        self.fail_pending(late, "too few members confirmed it in time");
    }

    /// Gives up the primary role and fails all pending requests.
    pub(super) fn step_down(&mut self) {
        if let Some(primary_state) = self.primary_state.take() {
            info!("stepped down, because a later term has begun");
            self.fail_pending(primary_state.waiting, "the primary stepped down");
        }
    }

    fn fail_pending(&mut self, waiting: Vec<Waiting>, reason: &str) {
        for Waiting { token, kind, .. } in waiting {
            let reason = reason.to_owned();
            let failure = match kind {
                Kind::Read { .. } => Failure::Unavailable(reason),
                // BUG backup.timeout-is-failure: reports an unknown outcome as a definite failure.
                Kind::Change if self.config.bugs.has(Bug::TimeoutIsFailure) => Failure::Refused(reason),
                Kind::Change => Failure::Indefinite(reason),
            };
            self.fail(token, failure);
        }
    }
}
