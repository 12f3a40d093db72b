//! Keeps the cluster on a bare majority, and passes its state from one such majority to the next.
//!
//! Two bare majorities can share a single server. All that the first has promised then rests on that server, and no
//! other hides what it has forgotten or only half learned. The majority changes at rare steps, at which a server is
//! most likely between two states, and that server often loses its power too.

use super::{Occasion, allowed, at};
use crate::simulator::heap::Micros;
use crate::simulator::shuffle::settings::{Deed, Move, Seat, Shuffle};
use crate::simulator::shuffle::steps::Cause;
use crate::simulator::stream::Stream;

/// The factor for the chance of a change while the majority has not committed anything.
const BEFORE_COMMITMENT: f64 = 0.25;
/// The chances that a step leaves its server out of the next majority. Otherwise it is the one that both share.
const LEADER_LEAVES: f64 = 0.7;
const OTHER_LEAVES: f64 = 0.2;
/// The same for a change that is due because no step has got one.
const LEAVES_WHEN_DUE: f64 = 0.4;
/// The share of the power failures that hit every server.
const BLACKOUTS: f64 = 0.25;
/// A majority lasts at most this many tenths of a failover.
const TENTHS: std::ops::Range<u64> = 15..40;

pub(super) struct Relay {
    cut: Deed,
    crashes: Vec<Deed>,
    failover: Micros,
    servers: usize,
    stream: Stream,
    /// The chance of a change at the first step of a kind.
    changes: f64,
    /// The shares of those changes that come with a power failure, and of the due ones that heal instead.
    power_failures: f64,
    healings: f64,
    outside: Vec<Seat>,
    has_committed: bool,
    due: Micros,
}

impl Relay {
    /// Returns `None` if the cluster has no server to spare, or no link may fail.
    pub(super) fn new(settings: &Shuffle, seed: u64, servers: usize) -> Option<Self> {
        let mut stream = Stream::new(seed, "relay");
        let cuts = allowed(&[Deed::Lose, Deed::Lose, Deed::Cut], &settings.may);
        let hold = settings.may.contains(&Deed::Hold).then_some(Deed::Hold);
        Some(Relay {
            cut: stream.pick(&cuts).or(hold).filter(|_| servers > 2)?,
            crashes: allowed(&[Deed::Torn, Deed::Torn, Deed::LoseUnsynced], &settings.may),
            failover: settings.failover_ms.saturating_mul(1000),
            servers,
            changes: stream.pick(&[0.15, 0.4])?,
            power_failures: stream.pick(&[0.2, 0.6])?,
            healings: stream.pick(&[0.0, 0.3])?,
            stream,
            outside: Vec::new(),
            has_committed: false,
            due: 0,
        })
    }

    pub(super) fn draw(&mut self, occasion: &Occasion<'_>) -> Vec<Move> {
        let Occasion { now, step, steps, leader, .. } = occasion;
        let is_inside = !self.outside.contains(&Seat(step.server));
        let leads = *leader == Some(step.server);
        self.has_committed |= is_inside && steps.commits(step);
        let pace = if self.has_committed { 1.0 } else { BEFORE_COMMITMENT };
        let chance = pace * self.changes / f64::from(steps.total(step));
        if is_inside && occasion.is_work() && self.stream.chance(chance) {
            let leaves = self.stream.chance(if leads { LEADER_LEAVES } else { OTHER_LEAVES });
            let change = self.change(occasion, leaves);
            return [change].into_iter().chain(self.power_failure(occasion)).collect();
        }
        if *now < self.due {
            return Vec::new();
        }
        let leaves = leads || is_inside && self.stream.chance(LEAVES_WHEN_DUE);
        let mut change = self.change(occasion, leaves);
        if self.stream.chance(self.healings) {
            // Some servers catch up only while all are connected.
            change.for_us = 1;
            self.outside.clear();
        }
        vec![change]
    }

    /// Replaces the minority. Those who know most leave first, and those who have been outside return.
    fn change(&mut self, occasion: &Occasion<'_>, leaves: bool) -> Move {
        let Occasion { now, step, leader, .. } = occasion;
        let is_sender = |server| matches!(step.cause, Cause::Message(sender, _) if sender == server);
        let mut order = self.stream.shuffled((0..self.servers).filter(|server| *server != step.server));
        order.sort_by_key(|it| (self.outside.contains(&Seat(*it)), !is_sender(*it) && *leader != Some(*it)));
        if leaves {
            order.insert(0, step.server);
        }
        order.truncate((self.servers - 1) / 2);
        let (outside, inside) = (0..self.servers).map(Seat).partition(|seat| order.contains(&seat.0));
        let length = self.failover.saturating_mul(self.stream.within(TENTHS)) / 10;
        self.outside = outside;
        self.has_committed = false;
        self.due = now.saturating_add(length);
        // The next change needs a step, so the partition must outlast the time at which that is due.
        let for_us = length.saturating_add(self.failover);
        Move { peers: inside, alone: true, for_us, ..at(occasion, self.cut, self.outside.clone()) }
    }

    fn power_failure(&mut self, occasion: &Occasion<'_>) -> Option<Move> {
        let does = self.stream.pick(&self.crashes).filter(|_| self.stream.chance(self.power_failures))?;
        let nodes = match self.stream.chance(BLACKOUTS) {
            true => (0..self.servers).map(Seat).collect(),
            false => vec![Seat(occasion.step.server)],
        };
        Some(Move { for_us: 1, ..at(occasion, does, nodes) })
    }
}
