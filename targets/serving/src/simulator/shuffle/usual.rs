//! The delays and losses that all messages, fsyncs and requests of a shuffle get, besides its moves.

use super::settings::{Deed, Shuffle};
use crate::simulator::heap::Micros;
use crate::simulator::stream::Stream;

/// The longest usual delays, in thousandths of a failover. Long ones are rare, because little then gets done.
const LATENCIES: [u64; 6] = [0, 3, 10, 30, 30, 100];
const FSYNCS: [u64; 7] = [0, 10, 10, 30, 30, 100, 300];
const REQUESTS: [u64; 5] = [0, 0, 0, 0, 2000];
const LOSS_PERCENTS: [u8; 7] = [0, 0, 0, 0, 0, 10, 25];
/// The slowest link takes this many doublings longer than the fastest.
const SPREAD: u64 = 4;
/// Where links reorder, one message in this many takes up to this many times the usual delay.
const STRAGGLER: u64 = 16;
/// The chance that a waiting request follows a step of its server.
const ADMISSION: f64 = 0.3;

impl Shuffle {
    /// Draws the usual delays and losses.
    pub fn draw_usual(&mut self, stream: &mut Stream) {
        let mut delay = |delays: &[u64], deed| {
            let thousandths = stream.pick(delays).filter(|_| self.may.contains(&deed));
            thousandths.unwrap_or(0).saturating_mul(self.failover_ms)
        };
        self.latency_us = delay(&LATENCIES, Deed::Hold);
        self.fsync_us = delay(&FSYNCS, Deed::SlowFsync);
        self.request_us = delay(&REQUESTS, Deed::Hold);
        self.loss_percent =
            stream.pick(&LOSS_PERCENTS).filter(|_| self.may.contains(&Deed::Lose)).unwrap_or(0);
    }
}

struct Link {
    stream: Stream,
    /// Like a priority, it stays the same for the whole run, so one peer is always the last to learn something.
    latency: Micros,
    last_arrival: Micros,
}

/// Each link and server has its own streams, so that the removal of a move changes little elsewhere.
pub(super) struct Usual {
    pub(super) reorders: bool,
    loss_percent: u64,
    fsync_us: Micros,
    request_us: Micros,
    links: Vec<Link>,
    fsyncs: Vec<Stream>,
    requests: Vec<Stream>,
}

impl Usual {
    pub(super) fn new(settings: &Shuffle, seed: u64, servers: usize) -> Self {
        let link = |number| {
            let mut stream = Stream::new(seed, ("shuffled link", number / servers, number % servers));
            let latency = settings.latency_us >> stream.within(0..SPREAD);
            Link { stream, latency, last_arrival: 0 }
        };
        let streams = |name: &str| (0..servers).map(|server| Stream::new(seed, (name, server))).collect();
        Usual {
            reorders: settings.may.contains(&Deed::Reorder),
            loss_percent: settings.loss_percent.into(),
            fsync_us: settings.fsync_us,
            request_us: settings.request_us,
            links: (0..servers * servers).map(link).collect(),
            fsyncs: streams("shuffled fsyncs"),
            requests: streams("shuffled requests"),
        }
    }

    /// Returns when a message arrives that would have arrived `at` a time, unless it is lost.
    pub(super) fn arrival(&mut self, from: usize, to: usize, at: Micros) -> Option<Micros> {
        let link = &mut self.links[from * self.fsyncs.len() + to];
        let straggles = link.stream.within(0..STRAGGLER) == 0 && self.reorders;
        let longest = link.latency.saturating_mul(if straggles { STRAGGLER } else { 1 });
        let at = at.saturating_add(link.stream.within(0..longest));
        link.last_arrival = link.last_arrival.max(at);
        let is_lost = link.stream.within(0..100) < self.loss_percent;
        (!is_lost).then_some(if self.reorders { at } else { link.last_arrival })
    }

    pub(super) fn fsync_delay(&mut self, server: usize) -> Micros {
        self.fsyncs[server].within(0..self.fsync_us)
    }

    pub(super) fn request_delay(&mut self, server: usize) -> Micros {
        self.requests[server].within(0..self.request_us)
    }

    /// Decides whether a waiting request follows a step. Most of the time passes in timeouts, so requests at even
    /// intervals would miss the short moments in which a protocol does its work.
    pub(super) fn admits_request(&mut self, server: usize) -> bool {
        self.request_us > 0 && self.requests[server].chance(ADMISSION)
    }
}
