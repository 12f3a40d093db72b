//! Faults on single TCP connections between nodes: resets, half-open connections and late requests.
//!
//! The switch acts on segments, so a server needs no other address, and every protocol is covered.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::segment::{End, Segment};

/// The most connections on which one fault holds a request.
const MAX_LATE: usize = 1024;
/// How long after its client gave up a late request arrives.
const PAST_CLOSE_MS: RangeInclusive<u64> = 10..=200;
/// The time between a late request and the end of its connection, in which the server executes it.
const LINGER: Duration = Duration::from_millis(100);
/// Further frames of a held connection are dropped, and TCP sends them again.
const MAX_HELD_FRAMES: usize = 1000;
/// Further connections are left alone.
const MAX_KNOWN_CONNECTIONS: usize = 10_000;

/// What happens to a connection.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ConnectionEffect {
    /// Nothing passes, and no end is told.
    Cut,
    /// A request or a reply is lost, and both ends see a reset.
    Reset,
    /// The server sees a reset, and the client nothing until the fault is healed.
    HalfOpen,
    /// One request at a time is held for this long, or else until its client has given up.
    Late(Option<Duration>),
    /// The same, on any number of connections at once.
    ManyLate(Option<Duration>),
}

/// A fault on the connections of some links.
#[derive(Clone, Debug)]
pub struct ConnectionFault {
    /// What it does.
    pub effect: ConnectionEffect,
    /// The share of the messages, or for [`ConnectionEffect::HalfOpen`] of the connections, that it affects.
    pub share: f64,
    /// The links, each `(from, to)`.
    pub links: BTreeSet<(usize, usize)>,
    /// Determines its choices.
    pub seed: u64,
}

/// How often a fault has had each effect, by names such as `connections_reset`.
pub type ConnectionCounts = BTreeMap<&'static str, u64>;

/// The nodes between which a frame travels.
#[derive(Clone, Copy)]
pub(super) struct Hop {
    pub(super) source: usize,
    pub(super) destination: usize,
}

impl Hop {
    pub(super) fn reversed(self) -> Self {
        Hop { source: self.destination, destination: self.source }
    }
}

/// A frame that the switch must send.
pub(super) struct Outgoing {
    pub(super) source: usize,
    pub(super) destination: usize,
    pub(super) frame: Vec<u8>,
}

impl Outgoing {
    pub(super) fn on(link: Hop, frame: Vec<u8>) -> Self {
        Outgoing { source: link.source, destination: link.destination, frame }
    }
}

/// The active faults of a switch.
#[derive(Default)]
pub(crate) struct ConnectionFaults {
    /// Keeps the lock off the path of frames while there is nothing to do.
    is_busy: AtomicBool,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    faults: BTreeMap<u64, Active>,
    /// Frames with the time at which they are due, in the order of their connection.
    queued: Vec<(Instant, Outgoing)>,
}

struct Active {
    fault: ConnectionFault,
    rng: ChaCha8Rng,
    counts: ConnectionCounts,
    /// Whether each connection that was seen is half-open.
    known: BTreeMap<(End, End), bool>,
    held: BTreeMap<(End, End), Held>,
}

/// What a client has sent since its late request.
struct Held {
    frames: Vec<Outgoing>,
    until: Option<Instant>,
}

impl std::fmt::Debug for ConnectionFaults {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ConnectionFaults").finish_non_exhaustive()
    }
}

impl ConnectionFaults {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn inject(&self, id: u64, fault: ConnectionFault) {
        let rng = ChaCha8Rng::seed_from_u64(fault.seed);
        let active =
            Active { fault, rng, counts: BTreeMap::new(), known: BTreeMap::new(), held: BTreeMap::new() };
        let mut state = self.state();
        state.faults.insert(id, active);
        self.is_busy.store(true, Relaxed);
    }

    pub(crate) fn counts(&self, id: u64) -> ConnectionCounts {
        self.state().faults.get(&id).map(|active| active.counts.clone()).unwrap_or_default()
    }

    /// Removes a fault, and releases what it holds.
    pub(crate) fn heal(&self, id: u64) -> ConnectionCounts {
        let mut state = self.state();
        let Some(active) = state.faults.remove(&id) else { return ConnectionCounts::new() };
        state.queued.extend(active.held.into_values().flat_map(Held::release));
        active.counts
    }

    /// Returns whether the switch must ask for due frames even if none arrives.
    pub(super) fn is_busy(&self) -> bool {
        self.is_busy.load(Relaxed)
    }

    /// Returns whether a fault takes the frame, which is then not forwarded.
    pub(super) fn intercept(&self, link: Hop, frame: &[u8]) -> bool {
        if !self.is_busy() {
            return false;
        }
        let Some(segment) = Segment::parse(frame) else { return false };
        let State { faults, queued } = &mut *self.state();
        let mut applying =
            faults.values_mut().filter(|it| it.fault.links.contains(&(link.source, link.destination)));
        applying.any(|active| match active.fault.effect {
            ConnectionEffect::Cut => {
                active.count("segments_dropped");
                true
            }
            ConnectionEffect::Reset => active.reset(link, &segment, queued),
            ConnectionEffect::HalfOpen => active.leave_half_open(link, &segment, queued),
            ConnectionEffect::Late(delay) | ConnectionEffect::ManyLate(delay) => {
                active.hold(link, &segment, frame, delay)
            }
        })
    }

    /// Returns the forged and the released frames that are due.
    pub(super) fn take_due(&self) -> Vec<Outgoing> {
        if !self.is_busy() {
            return Vec::new();
        }
        let State { faults, queued } = &mut *self.state();
        for active in faults.values_mut() {
            let over =
                active.held.extract_if(.., |_, held| held.until.is_some_and(|until| until <= Instant::now()));
            queued.extend(over.flat_map(|(_, held)| held.release()));
        }
        let now = Instant::now();
        let due = queued.extract_if(.., |(at, _)| *at <= now).map(|(_, frame)| frame).collect();
        self.is_busy.store(!faults.is_empty() || !queued.is_empty(), Relaxed);
        due
    }
}

impl Active {
    fn count(&mut self, effect: &'static str) {
        *self.counts.entry(effect).or_default() += 1;
    }

    /// Always picks the first candidate, so that a small share has an effect at a low rate too.
    fn picks(&mut self) -> bool {
        self.counts.is_empty() || self.rng.random::<f64>() < self.fault.share
    }

    fn reset(&mut self, link: Hop, segment: &Segment, queued: &mut Vec<(Instant, Outgoing)>) -> bool {
        if !segment.has_payload || !self.picks() {
            return false;
        }
        self.count("connections_reset");
        self.count(if segment.is_from_client() { "requests_lost" } else { "replies_lost" });
        let back = Outgoing::on(link.reversed(), segment.reset_for_sender());
        queued.push((Instant::now(), Outgoing::on(link, segment.reset_for_receiver())));
        queued.push((Instant::now(), back));
        true
    }

    fn leave_half_open(
        &mut self,
        link: Hop,
        segment: &Segment,
        queued: &mut Vec<(Instant, Outgoing)>,
    ) -> bool {
        let connection = segment.connection();
        if let Some(is_half_open) = self.known.get(&connection) {
            return *is_half_open;
        }
        if self.known.len() >= MAX_KNOWN_CONNECTIONS {
            return false;
        }
        // A client that reconnects gets through, unless there is no older connection to break, or the fault is for all.
        if segment.opens() && !self.counts.is_empty() && self.fault.share < 1.0 {
            self.known.insert(connection, false);
        }
        if !segment.has_payload || !segment.is_from_client() {
            return false;
        }
        let is_picked = self.picks();
        self.known.insert(connection, is_picked);
        if is_picked {
            self.count("connections_left_half_open");
            queued.push((Instant::now(), Outgoing::on(link, segment.reset_for_receiver())));
        }
        is_picked
    }

    fn hold(&mut self, link: Hop, segment: &Segment, frame: &[u8], delay: Option<Duration>) -> bool {
        if !segment.is_from_client() {
            return false;
        }
        let connection = segment.connection();
        let most = if matches!(self.fault.effect, ConnectionEffect::ManyLate(_)) { MAX_LATE } else { 1 };
        let has_room = self.held.len() < most && !self.held.contains_key(&connection);
        if has_room && segment.has_payload && self.picks() {
            self.count("requests_delayed");
            let until = delay.map(|delay| Instant::now() + delay);
            self.held.insert(connection, Held { frames: Vec::new(), until });
        }
        let Some(held) = self.held.get_mut(&connection) else {
            return false;
        };
        if held.frames.len() < MAX_HELD_FRAMES {
            held.frames.push(Outgoing::on(link, frame.to_vec()));
        }
        if held.until.is_none() && segment.closes() {
            held.until = Some(Instant::now() + Duration::from_millis(self.rng.random_range(PAST_CLOSE_MS)));
            self.count("requests_delivered_after_close");
        }
        true
    }
}

impl Held {
    fn release(self) -> impl Iterator<Item = (Instant, Outgoing)> {
        let now = Instant::now();
        self.frames.into_iter().map(move |outgoing| {
            let only_closes =
                Segment::parse(&outgoing.frame).is_some_and(|it| it.closes() && !it.has_payload);
            (if only_closes { now + LINGER } else { now }, outgoing)
        })
    }
}
