//! Gives a run one kind of trouble in place of the reactions.
//!
//! Unrelated moves leave a system little time to work, and undo each other's effect. A replicated log is most exposed
//! by a relay of majorities. A sharded system would then get nothing done, so the themes that trouble one piece of work
//! prevail where no server leads.

use super::relay::Relay;
use super::thinning::Thinning;
use super::{Occasion, at, repeat};
use crate::simulator::heap::Micros;
use crate::simulator::shuffle::settings::{Deed, Move, Seat, Shuffle, Way};
use crate::simulator::shuffle::steps::{Cause, Name};
use crate::simulator::stream::Stream;

#[derive(Clone, Copy, Default, PartialEq)]
enum Kind {
    #[default]
    Plain,
    /// Single messages are late, beside the reactions.
    Stalls,
    OnlyStalls,
    /// A server misses the news of a commitment, and stays down while the others expire or collect what it needs.
    Outages,
    /// A server freezes in the middle of its work, and goes on when the others have given it up.
    Freezes,
    Relay,
    Thinning,
}

/// The weights of the kinds where a server leads, and where none does.
type Weights = [&'static [(Kind, u64)]; 2];

const WEIGHTS: Weights = {
    use Kind::*;
    [
        &[(Relay, 9), (Plain, 3), (Thinning, 3), (Freezes, 2), (OnlyStalls, 2), (Outages, 1)],
        &[(Relay, 3), (Plain, 2), (Thinning, 5), (Freezes, 2), (OnlyStalls, 5), (Outages, 3)],
    ]
};
/// The schedules of 0.5.0 draw from these.
const WEIGHTS_WITHOUT_QUORUMS: Weights = {
    use Kind::*;
    [
        &[(Plain, 13), (Stalls, 5), (OnlyStalls, 1), (Outages, 1)],
        &[(Plain, 4), (Stalls, 2), (OnlyStalls, 10), (Outages, 4)],
    ]
};
/// The reactions resume if the theme has had no move in force for this many failovers.
const IDLE_FAILOVERS: u64 = 4;
/// The firings of its timer that a move outlasts.
const FIRINGS: std::ops::Range<u64> = 2..6;
/// The shares of the types of message that a run stalls: of those whose stall leaves work half done, and of the others.
const PARTIAL_TYPES: f64 = 0.7;
const OTHER_TYPES: f64 = 0.3;
/// The share of the stalls that go by the sender's last timer.
const OWN_TIMER: f64 = 0.8;
/// The chance that a commitment gets an outage.
const OUTAGE: f64 = 0.5;
/// The chance that a first step gets a freeze, and the share of the peers that hear of that step only afterwards.
const FREEZE: f64 = 0.3;
const UNINFORMED: f64 = 0.7;
const FREEZE_FIRINGS: std::ops::Range<u64> = 1..4;
/// The share of the runs that test whether replies wait for the disk, and the chance that they do so at a step.
const DURABILITY_RUNS: f64 = 0.4;
const DURABILITY_STEPS: f64 = 0.3;

pub(super) struct Theme {
    may: Vec<Deed>,
    failover: Micros,
    /// Fixes the types that are stalled.
    seed: u64,
    stream: Stream,
    with_leader: Kind,
    without_leader: Kind,
    servers: usize,
    relay: Option<Relay>,
    thinning: Option<Thinning>,
    /// The chance that a message of those types is stalled.
    stalls: f64,
    tests_durability: bool,
    /// The types of message that have changed something at their receiver.
    changing: Vec<Name>,
    /// When the last of its moves ends.
    last_end: Option<Micros>,
}

impl Theme {
    pub(super) fn new(settings: &Shuffle, seed: u64, servers: usize) -> Self {
        let mut stream = Stream::new(seed, "theme");
        let [with_leader, without_leader] = if settings.quorums { WEIGHTS } else { WEIGHTS_WITHOUT_QUORUMS };
        Theme {
            may: settings.may.clone(),
            failover: settings.failover_ms.saturating_mul(1000),
            seed: stream.bits(),
            with_leader: stream.weighted(with_leader).unwrap_or_default(),
            without_leader: stream.weighted(without_leader).unwrap_or_default(),
            servers,
            relay: Relay::new(settings, seed, servers),
            thinning: Thinning::new(settings, seed),
            stalls: stream.pick(&[0.15, 0.35]).unwrap_or_default(),
            tests_durability: stream.chance(DURABILITY_RUNS),
            stream,
            changing: Vec::new(),
            last_end: None,
        }
    }

    fn kind(&self, occasion: &Occasion<'_>) -> Kind {
        if occasion.is_leaderless { self.without_leader } else { self.with_leader }
    }

    /// Returns whether a step gets no other moves than those of the theme.
    pub(super) fn is_alone(&self, occasion: &Occasion<'_>) -> bool {
        let is_busy = self.last_end.is_some_and(|end| occasion.now < end + IDLE_FAILOVERS * self.failover);
        is_busy && !matches!(self.kind(occasion), Kind::Plain | Kind::Stalls)
    }

    pub(super) fn draw(&mut self, occasion: &Occasion<'_>) -> Vec<Move> {
        let mut moves = match self.kind(occasion) {
            Kind::Plain => Vec::new(),
            Kind::Stalls | Kind::OnlyStalls => Vec::from_iter(self.stall(occasion)),
            Kind::Outages => Vec::from_iter(self.outage(occasion)),
            Kind::Freezes => self.freeze(occasion),
            Kind::Relay => self.relay.as_mut().map(|relay| relay.draw(occasion)).unwrap_or_default(),
            Kind::Thinning => {
                self.thinning.as_mut().map(|thinning| thinning.draw(occasion)).unwrap_or_default()
            }
        };
        let end = moves.iter().map(|made| occasion.now + made.for_us).max();
        self.last_end = self.last_end.max(end);
        moves.extend(self.test_durability(occasion));
        moves
    }

    fn first_allowed(&self, deeds: &[Deed]) -> Option<Deed> {
        deeds.iter().copied().find(|deed| self.may.contains(deed))
    }

    fn stall(&mut self, occasion: &Occasion<'_>) -> Option<Move> {
        let Occasion { now, step, steps, timers, outgoing, .. } = occasion;
        if let Cause::Message(_, name) = step.cause
            && steps.makes_progress(step)
            && !self.changing.contains(&name)
        {
            self.changing.push(name);
        }
        let (to, name) = self.stream.pick(outgoing)?;
        let is_partial = outgoing.len() > 1 || self.changing.contains(&name);
        let share = if is_partial { PARTIAL_TYPES } else { OTHER_TYPES };
        let has_stalled_type = Stream::new(self.seed, steps.text(name)).chance(share);
        // Timers mostly send heartbeats and retries.
        if step.cause == Cause::Timer || !has_stalled_type || !self.stream.chance(self.stalls) {
            return None;
        }
        // On a link that keeps its order, the later messages wait too.
        let does = self.first_allowed(&[Deed::Reorder, Deed::Hold])?;
        let single = does == Deed::Reorder;
        let own = timers.last_of(step.server).filter(|_| self.stream.chance(OWN_TIMER));
        let timer = own.unwrap_or_else(|| timers.any(&mut self.stream));
        Some(Move {
            peers: vec![Seat(to)],
            way: Way::Out,
            only: single.then(|| steps.text(name).to_owned()),
            single,
            for_us: timer.outlast(FIRINGS, *now, &mut self.stream),
            ..at(occasion, does, vec![Seat(step.server)])
        })
    }

    fn outage(&mut self, occasion: &Occasion<'_>) -> Option<Move> {
        let Occasion { now, step, steps, timers, outgoing, .. } = occasion;
        let (to, _) = self.stream.pick(outgoing)?;
        if !steps.commits(step) || self.last_end > Some(*now) || !self.stream.chance(OUTAGE) {
            return None;
        }
        let does = self.first_allowed(&[Deed::Kill, Deed::Pause])?;
        let for_us = timers.longest().outlast(FIRINGS, *now, &mut self.stream);
        Some(Move { alone: !occasion.is_calm, for_us, ..at(occasion, does, vec![Seat(to)]) })
    }

    fn freeze(&mut self, occasion: &Occasion<'_>) -> Vec<Move> {
        let Occasion { now, step, timers, .. } = occasion;
        if !occasion.is_work()
            || self.last_end > Some(*now)
            || !self.stream.chance(FREEZE / (1.0 + step.recent))
        {
            return Vec::new();
        }
        let for_us = timers.any(&mut self.stream).outlast(FREEZE_FIRINGS, *now, &mut self.stream);
        let pause = Move { for_us, ..at(occasion, Deed::Pause, vec![Seat(step.server)]) };
        let others = (0..self.servers).filter(|server| *server != step.server);
        let peers = Vec::from_iter(others.filter(|_| self.stream.chance(UNINFORMED)).map(Seat));
        let hold =
            (!peers.is_empty()).then(|| Move { does: Deed::Hold, peers, way: Way::Out, ..pause.clone() });
        [pause].into_iter().chain(hold).filter(|made| self.may.contains(&made.does)).collect()
    }

    /// Repeats a message whose reply is still to come, and cuts the power after a reply that has overtaken a write.
    fn test_durability(&mut self, occasion: &Occasion<'_>) -> Option<Move> {
        let Occasion { step, steps, traffic, outgoing, .. } = occasion;
        if !self.tests_durability || !self.stream.chance(DURABILITY_STEPS) {
            return None;
        }
        match (step.cause, outgoing) {
            (Cause::Message(from, name), [])
                if steps.makes_progress(step) && self.may.contains(&Deed::Repeat) =>
            {
                let sent = traffic.to(step.server).find(|it| it.from == from && it.name == name)?;
                Some(repeat(occasion, sent))
            }
            (Cause::Message(..) | Cause::Fsync, [_]) if steps.hurries(step) => {
                let does = self.first_allowed(&[Deed::LoseUnsynced, Deed::Torn])?;
                Some(Move { for_us: 1, ..at(occasion, does, vec![Seat(step.server)]) })
            }
            _ => None,
        }
    }
}
