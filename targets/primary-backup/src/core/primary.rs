//! What clients ask the primary, until enough members have confirmed it.
//!
//! All answers wait in the same way. A change is made here at once and told to all members; it is
//! answered when enough of them have it on disk. A read is answered with what was here when it came, once
//! that is confirmed as a change would be, and a majority has said since that it still obeys: nobody else
//! was primary then.

use std::collections::BTreeMap;
use std::time::Duration;

use serving::{Envelope, NodeId, Token};

use super::{Message, Node};
use crate::api::{Failure, Response};
use crate::bugs::Bug;
use crate::config::Replication;
use crate::log::{Change, Position};

/// A member that needs a whole copy gets one in this time. The first may still be under way.
const COPY_INTERVAL: Duration = Duration::from_millis(250);

/// What a server has to do as long as it is primary.
#[derive(Debug)]
pub(super) struct PrimaryState {
    /// All of them, this server too: it confirms like the others when its own disk is done.
    members: BTreeMap<NodeId, Member>,
    /// How often they were told something.
    round: u64,
    is_round_due: bool,
    heartbeat_at: Duration,
    waiting: Vec<Waiting>,
}

/// What the primary knows about a member.
#[derive(Debug, Clone)]
struct Member {
    /// The latest change of this epoch that it has on disk; 0 if there is none.
    has: u64,
    /// The latest round in which it obeyed.
    round: u64,
    /// Up to where it was told.
    sent: Position,
    heard_at: Duration,
    copied_at: Option<Duration>,
}

/// An answer that is not confirmed yet.
#[derive(Debug)]
struct Waiting {
    token: Token,
    response: Response,
    /// The latest change that it depends on.
    number: u64,
    kind: Kind,
    deadline: Duration,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Change,
    /// A majority must obey in this round or a later one.
    Read {
        round: u64,
    },
}

impl PrimaryState {
    /// Begins with what everybody may have already.
    pub(super) fn new(members: impl Iterator<Item = NodeId>, sent: Position, now: Duration) -> Self {
        let member = Member { has: 0, round: 0, sent, heard_at: now, copied_at: None };
        PrimaryState {
            members: members.map(|id| (id, member.clone())).collect(),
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
    /// Answers a read when it is certain that nobody else was primary when it came.
    pub(super) fn answer_if_still_primary(&mut self, token: Token, response: Response) {
        if !self.reaches_majority() {
            return self.fail_without_majority(token);
        }
        let round = self.primary_state.as_ref().map_or(0, |primary_state| primary_state.round + 1);
        self.answer_when_confirmed(token, response, Kind::Read { round });
    }

    /// Makes a change, and answers when enough members have it.
    pub(super) fn change(&mut self, token: Token, change: Change) {
        if self.config.replication() == Replication::Sync && !self.reaches_majority() {
            return self.fail_without_majority(token);
        }
        self.replica.append(self.epoch, change, &mut self.out);
        self.answer_when_confirmed(token, Response::Written, Kind::Change);
    }

    /// Nothing would come of it, so nothing is begun.
    fn fail_without_majority(&mut self, token: Token) {
        self.fail(token, Failure::Unavailable("the primary hears no majority".to_owned()));
    }

    fn answer_when_confirmed(&mut self, token: Token, response: Response, kind: Kind) {
        let deadline = self.now.monotonic + self.config.request_timeout;
        let number = self.replica.position().number;
        if let Some(primary_state) = &mut self.primary_state {
            primary_state.waiting.push(Waiting { token, response, number, kind, deadline });
            primary_state.is_round_due = true;
        }
    }

    /// Whether a majority has answered lately.
    pub(super) fn reaches_majority(&self) -> bool {
        let since = self.now.monotonic.saturating_sub(self.config.failover_timeout);
        let id = self.config.id;
        let Some(primary_state) = &self.primary_state else { return false };
        let others =
            primary_state.members.iter().filter(|(other, member)| **other != id && member.heard_at >= since);
        others.count() + 1 >= self.majority()
    }

    /// Tells all members what is new, if anything is.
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

    /// How far the witness is to know of changes. It votes for nobody who has less. So as long as
    /// enough others have data, it only hears of what these have confirmed, and any of them can be
    /// elected; when too few are left, its word stands for the copy that is missing.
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

    /// A member obeys, and says what it has.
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
            // Whoever needs a copy gets it with the next that there is to say.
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

    /// Lets members know that the primary lives, and clients that it takes too long.
    pub(super) fn check_primary_timers(&mut self) {
        let now = self.now.monotonic;
        let Some(primary_state) = &mut self.primary_state else { return };
        primary_state.is_round_due |= primary_state.heartbeat_at <= now;
        let late: Vec<Waiting> =
            primary_state.waiting.extract_if(.., |waiting| waiting.deadline <= now).collect();
        self.fail_pending(late, "too few members confirmed it in time");
    }

    /// Is primary no more.
    pub(super) fn step_down(&mut self) {
        if let Some(primary_state) = self.primary_state.take() {
            self.fail_pending(primary_state.waiting, "the primary has lost its office");
        }
    }

    fn fail_pending(&mut self, waiting: Vec<Waiting>, reason: &str) {
        for Waiting { token, kind, .. } in waiting {
            let reason = reason.to_owned();
            let failure = match kind {
                Kind::Read { .. } => Failure::Unavailable(reason),
                // BUG backup.timeout-is-failure: nobody confirmed it, so it did not happen.
                Kind::Change if self.config.bugs.has(Bug::TimeoutIsFailure) => Failure::Refused(reason),
                Kind::Change => Failure::Indefinite(reason),
            };
            self.fail(token, failure);
        }
    }
}
