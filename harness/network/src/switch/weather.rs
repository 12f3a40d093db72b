//! Frames on links with conditions: decided about, damaged, held back, let go.

use std::io;
use std::os::fd::{AsFd, BorrowedFd};

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::alarm::{self, Alarm};
use super::damage;
use super::fate::{Arrival, Damage, Fate, Memory, Nanos};
use super::flight::Flight;
use super::links::{Count, Decision, Decisions, Link, Vanished};
use super::outlets::Outlets;
use super::promptness::be_prompt;
use crate::conditions::Conditions;

/// What all links with conditions have in hand.
pub(super) struct Weather {
    seed: u64,
    /// By link, for those that have had conditions.
    chances: Vec<Option<Box<Chance>>>,
    flight: Flight,
    alarm: Alarm,
    /// The edition of conditions that was last taken notice of.
    edition: u64,
}

/// What decides about frames on one link.
struct Chance {
    /// A stream of its own, so that no link's luck depends on another's traffic.
    rng: ChaCha8Rng,
    memory: Memory,
    edition: u64,
}

impl Weather {
    /// For so many links; what happens by chance follows from `seed`.
    pub(crate) fn new(links: usize, seed: u64) -> io::Result<Self> {
        Ok(Self {
            seed,
            chances: std::iter::repeat_with(|| None).take(links).collect(),
            flight: Flight::default(),
            alarm: Alarm::new()?,
            edition: 0,
        })
    }

    /// Sends a frame over a link with conditions.
    pub(crate) fn send(
        &mut self,
        link: Link,
        frame: &[u8],
        conditions: &Conditions,
        decisions: &Decisions<'_>,
        outlets: &mut Outlets,
    ) {
        // What is due before this frame has to leave before it.
        self.land(decisions, outlets);
        let now = alarm::now();
        match self.chance(link, decisions.edition_of(link)).decide(conditions, frame.len(), now) {
            Fate::Lost => {
                decisions.count(link, Count::Lost);
                decisions.note_vanished(link, Vanished::Lost, frame);
                outlets.remark(link, "lost");
            }
            Fate::QueueFull => {
                decisions.count(link, Count::Overflowed);
                decisions.note_vanished(link, Vanished::Overflowed, frame);
                outlets.remark(link, "dropped at a full queue");
            }
            Fate::Arrives(arrival) => self.forward(link, frame, now, arrival, decisions, outlets),
        }
    }

    fn forward(
        &mut self,
        link: Link,
        frame: &[u8],
        now: Nanos,
        arrival: Arrival,
        decisions: &Decisions<'_>,
        outlets: &mut Outlets,
    ) {
        let damaged;
        let frame = match arrival.damage {
            Some(damage) => {
                damaged = apply(damage, link, frame, decisions, outlets);
                // No checksum covers any of it but the frame's own, by which a
                // network card would have dropped it.
                let Some(damaged) = &damaged else { return };
                damaged
            }
            None => frame,
        };
        if arrival.held_back {
            decisions.count(link, Count::Reordered);
            outlets.remark(link, "held back");
        }
        if arrival.again.is_some() {
            decisions.count(link, Count::Duplicated);
            outlets.remark(link, "duplicated");
        }
        for due in [Some(arrival.due), arrival.again].into_iter().flatten() {
            if due <= now {
                outlets.deliver(link, frame, decisions);
            } else if self.flight.launch(due, link, decisions.edition_of(link), frame) {
                decisions.count(link, Count::Delayed);
            } else {
                decisions.count(link, Count::Overflowed);
                outlets.remark(link, "dropped for lack of memory");
            }
        }
    }

    /// Takes notice of new conditions. Frames that former ones hold back are
    /// delivered: when a link is healed, it is.
    pub(crate) fn change(&mut self, decisions: &Decisions<'_>, outlets: &mut Outlets) {
        if self.edition == decisions.edition() {
            return;
        }
        self.edition = decisions.edition();
        be_prompt(!decisions.are_calm());
        let released = self.flight.release(|flying| flying.edition != decisions.edition_of(flying.link));
        for flying in released {
            deliver_late(flying.link, &flying.frame, decisions, outlets);
        }
    }

    /// Delivers the frames that are due.
    pub(super) fn land(&mut self, decisions: &Decisions<'_>, outlets: &mut Outlets) {
        if self.flight.is_empty() {
            return;
        }
        let now = alarm::now();
        while let Some(flying) = self.flight.land(now) {
            deliver_late(flying.link, &flying.frame, decisions, outlets);
        }
    }

    /// Sees to it that [`Weather::as_fd`] is readable when the next frame is due.
    pub(super) fn set_alarm(&mut self) {
        self.alarm.set(self.flight.next_due());
    }

    /// Takes notice of the alarm.
    pub(super) fn silence_alarm(&mut self) {
        self.alarm.silence();
    }

    fn chance(&mut self, link: Link, edition: u64) -> &mut Chance {
        let seed = self.seed;
        let chance = self.chances[link.at].get_or_insert_with(|| {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            rng.set_stream(link.at as u64 + 1);
            Box::new(Chance { rng, memory: Memory::default(), edition })
        });
        if chance.edition != edition {
            // Its queue was let go with the conditions that made it; its luck goes on.
            (chance.memory, chance.edition) = (Memory::default(), edition);
        }
        chance
    }
}

impl AsFd for Weather {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.alarm.as_fd()
    }
}

impl Chance {
    fn decide(&mut self, conditions: &Conditions, bytes: usize, now: Nanos) -> Fate {
        self.memory.decide(conditions, bytes, now, &mut self.rng)
    }
}

/// Delivers a frame that was in flight, unless its link was cut meanwhile.
fn deliver_late(link: Link, frame: &[u8], decisions: &Decisions<'_>, outlets: &mut Outlets) {
    if decisions.decide(link, frame) != Decision::Drop {
        outlets.deliver(link, frame, decisions);
    }
}

/// The frame with a bit flipped; `None` if only a network card could tell.
fn apply(
    damage: Damage,
    link: Link,
    frame: &[u8],
    decisions: &Decisions<'_>,
    outlets: &mut Outlets,
) -> Option<Vec<u8>> {
    let mut damaged = frame.to_vec();
    match damage {
        Damage::Corrupt(draw) => {
            decisions.count(link, Count::Corrupted);
            decisions.note_vanished(link, Vanished::Corrupted, frame);
            outlets.remark(link, "corrupted");
            damage::corrupt(&mut damaged, draw).then_some(damaged)
        }
        Damage::Tamper(draw) => {
            if damage::tamper(&mut damaged, draw) {
                decisions.count(link, Count::Tampered);
                outlets.remark(link, "tampered with");
            }
            Some(damaged)
        }
    }
}
