//! Frames on links with conditions: decided about, damaged, held back, let go.

use std::io;
use std::os::fd::{AsFd, BorrowedFd};

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::damage;
use super::delay_queue::DelayQueue;
use super::links::{Count, Decision, Decisions, DropReason, Link};
use super::outcome::{Arrival, Damage, FrameOutcome, LinkModel, Nanos};
use super::port_set::PortSet;
use super::scheduling::set_realtime;
use super::timer::{self, Timer};
use crate::conditions::Conditions;

/// What all links with conditions have in hand.
pub(super) struct Shaper {
    seed: u64,
    /// By link, for those that have had conditions.
    samplers: Vec<Option<Box<LinkSampler>>>,
    delay_queue: DelayQueue,
    timer: Timer,
    /// The edition of conditions that was last taken notice of.
    generation: u64,
}

/// What decides about frames on one link.
struct LinkSampler {
    /// A stream of its own, so that no link's luck depends on another's traffic.
    rng: ChaCha8Rng,
    model: LinkModel,
    generation: u64,
}

impl Shaper {
    /// For so many links; what happens by chance follows from `seed`.
    pub(crate) fn new(links: usize, seed: u64) -> io::Result<Self> {
        Ok(Self {
            seed,
            samplers: std::iter::repeat_with(|| None).take(links).collect(),
            delay_queue: DelayQueue::default(),
            timer: Timer::new()?,
            generation: 0,
        })
    }

    /// Sends a frame over a link with conditions.
    pub(crate) fn send(
        &mut self,
        link: Link,
        frame: &[u8],
        conditions: &Conditions,
        decisions: &Decisions<'_>,
        ports: &mut PortSet,
    ) {
        // What is due before this frame has to leave before it.
        self.deliver_due(decisions, ports);
        let now = timer::now();
        match self.sampler(link, decisions.generation_of(link)).decide(conditions, frame.len(), now) {
            FrameOutcome::Lost => {
                decisions.count(link, Count::Lost);
                decisions.record_drop(link, DropReason::Lost, frame);
                ports.comment(link, "lost");
            }
            FrameOutcome::QueueFull => {
                decisions.count(link, Count::Overflowed);
                decisions.record_drop(link, DropReason::Overflowed, frame);
                ports.comment(link, "dropped at a full queue");
            }
            FrameOutcome::Arrives(arrival) => self.forward(link, frame, now, arrival, decisions, ports),
        }
    }

    fn forward(
        &mut self,
        link: Link,
        frame: &[u8],
        now: Nanos,
        arrival: Arrival,
        decisions: &Decisions<'_>,
        ports: &mut PortSet,
    ) {
        let damaged;
        let frame = match arrival.damage {
            Some(damage) => {
                damaged = apply(damage, link, frame, decisions, ports);
                // No checksum covers any of it but the frame's own, by which a
                // network card would have dropped it.
                let Some(damaged) = &damaged else { return };
                damaged
            }
            None => frame,
        };
        if arrival.held_back {
            decisions.count(link, Count::Reordered);
            ports.comment(link, "held back");
        }
        if arrival.again.is_some() {
            decisions.count(link, Count::Duplicated);
            ports.comment(link, "duplicated");
        }
        for due in [Some(arrival.due), arrival.again].into_iter().flatten() {
            if due <= now {
                ports.deliver(link, frame, decisions);
            } else if self.delay_queue.push(due, link, decisions.generation_of(link), frame) {
                decisions.count(link, Count::Delayed);
            } else {
                decisions.count(link, Count::Overflowed);
                ports.comment(link, "dropped for lack of memory");
            }
        }
    }

    /// Takes notice of new conditions. Frames that former ones hold back are
    /// delivered: when a link is healed, it is.
    pub(crate) fn change(&mut self, decisions: &Decisions<'_>, ports: &mut PortSet) {
        if self.generation == decisions.generation() {
            return;
        }
        self.generation = decisions.generation();
        set_realtime(!decisions.all_normal());
        let released =
            self.delay_queue.release(|delayed| delayed.generation != decisions.generation_of(delayed.link));
        for delayed in released {
            deliver_late(delayed.link, &delayed.frame, decisions, ports);
        }
    }

    /// Delivers the frames that are due.
    pub(super) fn deliver_due(&mut self, decisions: &Decisions<'_>, ports: &mut PortSet) {
        if self.delay_queue.is_empty() {
            return;
        }
        let now = timer::now();
        while let Some(delayed) = self.delay_queue.pop_due(now) {
            deliver_late(delayed.link, &delayed.frame, decisions, ports);
        }
    }

    /// Sees to it that [`Shaper::as_fd`] is readable when the next frame is due.
    pub(super) fn arm_timer(&mut self) {
        self.timer.set(self.delay_queue.next_due());
    }

    /// Takes notice of the alarm.
    pub(super) fn acknowledge_timer(&mut self) {
        self.timer.acknowledge();
    }

    fn sampler(&mut self, link: Link, generation: u64) -> &mut LinkSampler {
        let seed = self.seed;
        let sampler = self.samplers[link.at].get_or_insert_with(|| {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            rng.set_stream(link.at as u64 + 1);
            Box::new(LinkSampler { rng, model: LinkModel::default(), generation })
        });
        if sampler.generation != generation {
            // Its queue was let go with the conditions that made it; its luck goes on.
            (sampler.model, sampler.generation) = (LinkModel::default(), generation);
        }
        sampler
    }
}

impl AsFd for Shaper {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.timer.as_fd()
    }
}

impl LinkSampler {
    fn decide(&mut self, conditions: &Conditions, bytes: usize, now: Nanos) -> FrameOutcome {
        self.model.decide(conditions, bytes, now, &mut self.rng)
    }
}

/// Delivers a frame that was in flight, unless its link was cut meanwhile.
fn deliver_late(link: Link, frame: &[u8], decisions: &Decisions<'_>, ports: &mut PortSet) {
    if decisions.decide(link, frame) != Decision::Drop {
        ports.deliver(link, frame, decisions);
    }
}

/// The frame with a bit flipped; `None` if only a network card could tell.
fn apply(
    damage: Damage,
    link: Link,
    frame: &[u8],
    decisions: &Decisions<'_>,
    ports: &mut PortSet,
) -> Option<Vec<u8>> {
    let mut damaged = frame.to_vec();
    match damage {
        Damage::Corrupt(draw) => {
            decisions.count(link, Count::Corrupted);
            decisions.record_drop(link, DropReason::Corrupted, frame);
            ports.comment(link, "corrupted");
            damage::corrupt(&mut damaged, draw).then_some(damaged)
        }
        Damage::Tamper(draw) => {
            if damage::tamper(&mut damaged, draw) {
                decisions.count(link, Count::Tampered);
                ports.comment(link, "tampered with");
            }
            Some(damaged)
        }
    }
}
