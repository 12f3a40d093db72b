//! Lets each broadcast reach only half of its addressees in time, while no server is cut off.
//!
//! Without a leader, every operation gathers its own quorum. A partition gives them all the same one, and a healthy
//! network brings every replica up to date. Here each has a bare quorum that differs from the last.

use super::{Occasion, allowed, at};
use crate::simulator::heap::Micros;
use crate::simulator::shuffle::settings::{Deed, Move, Seat, Shuffle, Way};
use crate::simulator::shuffle::steps::Name;
use crate::simulator::stream::Stream;

/// A late message takes this many tenths of a failover, halved up to four times.
const TENTHS: std::ops::Range<u64> = 40..80;

pub(super) struct Thinning {
    deeds: Vec<Deed>,
    crashes: Vec<Deed>,
    failover: Micros,
    stream: Stream,
    /// The share of the broadcasts that are thinned.
    share: f64,
    /// The chance of a power failure at the first step of a kind.
    power_failures: f64,
}

impl Thinning {
    /// Returns `None` if no single message may be lost or late.
    pub(super) fn new(settings: &Shuffle, seed: u64) -> Option<Self> {
        let mut stream = Stream::new(seed, "thinning");
        let deeds = allowed(&[Deed::Lose, Deed::Reorder], &settings.may);
        Some(Thinning {
            deeds: (!deeds.is_empty()).then_some(deeds)?,
            crashes: allowed(&[Deed::Torn, Deed::Torn, Deed::LoseUnsynced], &settings.may),
            failover: settings.failover_ms.saturating_mul(1000),
            share: stream.pick(&[0.5, 0.9, 0.9])?,
            power_failures: stream.pick(&[0.0, 0.05, 0.15])?,
            stream,
        })
    }

    pub(super) fn draw(&mut self, occasion: &Occasion<'_>) -> Vec<Move> {
        // A retry after a timeout gets through, so every operation can end.
        let Some((_, name)) = occasion.outgoing.first().filter(|_| occasion.is_work()) else {
            return Vec::new();
        };
        let mut moves = self.thin(occasion, *name);
        moves.extend(self.power_failure(occasion));
        moves
    }

    fn thin(&mut self, occasion: &Occasion<'_>, name: Name) -> Vec<Move> {
        let of_type = occasion.outgoing.iter().filter(|(_, other)| *other == name);
        let mut peers = self.stream.shuffled(of_type.map(|(to, _)| Seat(*to)));
        peers.truncate(peers.len() / 2);
        if peers.is_empty() || !self.stream.chance(self.share) {
            return Vec::new();
        }
        let Some(does) = self.stream.pick(&self.deeds) else { return Vec::new() };
        let outgoing = Move { way: Way::Out, ..at(occasion, does, vec![Seat(occasion.step.server)]) };
        if does == Deed::Lose {
            return vec![Move { peers, for_us: 1, ..outgoing }];
        }
        let late = |peer| Move {
            peers: vec![peer],
            only: Some(occasion.steps.text(name).to_owned()),
            single: true,
            for_us: (self.failover.saturating_mul(self.stream.within(TENTHS)) / 10)
                >> self.stream.within(0..5),
            ..outgoing.clone()
        };
        peers.into_iter().map(late).collect()
    }

    fn power_failure(&mut self, occasion: &Occasion<'_>) -> Option<Move> {
        let Occasion { step, steps, .. } = occasion;
        let chance = self.power_failures / f64::from(steps.total(step));
        let does = self.stream.pick(&self.crashes).filter(|_| self.stream.chance(chance))?;
        Some(Move { for_us: 1, ..at(occasion, does, vec![Seat(step.server)]) })
    }
}
