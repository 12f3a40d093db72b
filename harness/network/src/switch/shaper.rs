//! Applies link conditions: drops, damages, duplicates, delays and holds frames.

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
use crate::datagram;

/// The state of all links that have conditions.
pub(super) struct Shaper {
    seed: u64,
    /// Indexed by link, and created when the link first needs it.
    samplers: Vec<Option<Box<LinkSampler>>>,
    delay_queue: DelayQueue,
    /// The frames of held links. They are never due, and leave only when their link is released.
    held: DelayQueue,
    timer: Timer,
    /// The last generation of conditions that was applied.
    generation: u64,
}

/// The random state of one link.
struct LinkSampler {
    /// A separate stream, so that outcomes do not depend on the traffic of other links.
    rng: ChaCha8Rng,
    model: LinkModel,
    generation: u64,
}

impl Shaper {
    /// Creates a shaper for `links` links. `seed` determines all random choices.
    pub(crate) fn new(links: usize, seed: u64) -> io::Result<Self> {
        Ok(Self {
            seed,
            samplers: std::iter::repeat_with(|| None).take(links).collect(),
            delay_queue: DelayQueue::default(),
            held: DelayQueue::default(),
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
        // Frames that are already due must be delivered before this one.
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

    /// Queues a frame on a held link.
    pub(super) fn hold(&mut self, link: Link, frame: &[u8], decisions: &Decisions<'_>, ports: &mut PortSet) {
        let (count, comment) = match self.held.push(Nanos::MAX, link, 0, frame) {
            true if datagram::is_probe_traffic(frame) => (Count::ProbesHeld, "held"),
            true => (Count::Held, "held"),
            false => (Count::Overflowed, "dropped for lack of memory"),
        };
        decisions.count(link, count);
        ports.comment(link, comment);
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
                // Only the frame check sequence covers this frame, so a network card would have dropped
                // it.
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

    /// Applies new conditions. Frames delayed by the previous ones, and those of released links, are delivered, so
    /// that healing takes effect immediately.
    pub(crate) fn change(&mut self, decisions: &Decisions<'_>, ports: &mut PortSet) {
        if self.generation == decisions.generation() {
            return;
        }
        self.generation = decisions.generation();
        set_realtime(!decisions.all_normal());
        let released =
            self.delay_queue.release(|delayed| delayed.generation != decisions.generation_of(delayed.link));
        for delayed in released.into_iter().chain(self.held.release(|held| !decisions.is_held(held.link))) {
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

    /// Makes [`Shaper::as_fd`] readable when the next frame is due.
    pub(super) fn arm_timer(&mut self) {
        self.timer.set(self.delay_queue.next_due());
    }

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
            // The queue was flushed when the conditions changed. The random stream continues.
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

/// Delivers a delayed frame unless its link has been cut since.
fn deliver_late(link: Link, frame: &[u8], decisions: &Decisions<'_>, ports: &mut PortSet) {
    if decisions.decide(link, frame) != Decision::Drop {
        ports.deliver(link, frame, decisions);
    }
}

/// Returns the frame with one bit flipped, or `None` if only a network card could detect the damage.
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
