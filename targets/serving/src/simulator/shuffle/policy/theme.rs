//! Draws the moves that trouble one piece of work while the cluster goes on.
//!
//! Reactions keep some server cut off for most of a run. That suits a replicated log, but a sharded system then gets
//! nothing done. So a theme can replace the reactions, and does so most often where no server leads.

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
}

const WITH_LEADER: [(Kind, u64); 4] =
    [(Kind::Plain, 13), (Kind::Stalls, 5), (Kind::OnlyStalls, 1), (Kind::Outages, 1)];
const WITHOUT_LEADER: [(Kind, u64); 4] =
    [(Kind::Plain, 4), (Kind::Stalls, 2), (Kind::OnlyStalls, 10), (Kind::Outages, 4)];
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
    /// The chance that a message of those types is stalled.
    stalls: f64,
    tests_durability: bool,
    /// The types of message that have changed something at their receiver.
    changing: Vec<Name>,
    /// When the last stall or outage ends.
    last_end: Option<Micros>,
}

impl Theme {
    pub(super) fn new(settings: &Shuffle, seed: u64) -> Self {
        let mut stream = Stream::new(seed, "theme");
        Theme {
            may: settings.may.clone(),
            failover: settings.failover_ms.saturating_mul(1000),
            seed: stream.bits(),
            with_leader: stream.weighted(&WITH_LEADER).unwrap_or_default(),
            without_leader: stream.weighted(&WITHOUT_LEADER).unwrap_or_default(),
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
        is_busy && matches!(self.kind(occasion), Kind::OnlyStalls | Kind::Outages)
    }

    pub(super) fn draw(&mut self, occasion: &Occasion<'_>) -> Vec<Move> {
        let made = match self.kind(occasion) {
            Kind::Plain => None,
            Kind::Stalls | Kind::OnlyStalls => self.stall(occasion),
            Kind::Outages => self.outage(occasion),
        };
        self.last_end = self.last_end.max(made.as_ref().map(|made| occasion.now + made.for_us));
        made.into_iter().chain(self.test_durability(occasion)).collect()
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
        let is_commitment = steps.marks(step).iter().any(|mark| mark.is_commitment);
        if !is_commitment || self.last_end > Some(*now) || !self.stream.chance(OUTAGE) {
            return None;
        }
        let does = self.first_allowed(&[Deed::Kill, Deed::Pause])?;
        let for_us = timers.longest().outlast(FIRINGS, *now, &mut self.stream);
        Some(Move { alone: !occasion.is_calm, for_us, ..at(occasion, does, vec![Seat(to)]) })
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
