//! One link under observation.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::symptoms::{LinkSymptoms, Symptom, median};
use crate::conditions::Conditions;
use crate::datagram::SAMPLE_FRAME_BYTES;
use crate::endpoint::Endpoint;
use crate::fabric::Fabric;
use crate::switch::links::LinkCounts;
use crate::switch::outcome::{BUCKET_BYTES, transmission_time};

/// Datagrams in a burst: enough to tell lateness from a hiccup.
const BURST: usize = 16;
/// The most in a burst that is to fill the queue of a link with a rate.
const MAX_BURST: usize = 128;
/// A rate shows when a datagram must wait that long for its turn.
const MIN_QUEUE_TIME: Duration = Duration::from_millis(1);
/// So many datagrams must have come late before a link is called slow.
const MIN_LATE_SAMPLES: usize = 8;
/// The least time between two bursts on a link: nodes have work to do meanwhile.
const PAUSE: Duration = Duration::from_millis(4);

/// One link under observation, and what it has shown so far.
pub(super) struct LinkMonitor {
    pub(super) source: usize,
    pub(super) destination: usize,
    pub(super) expected: Conditions,
    /// What the link, and the kernel at its end, had counted before.
    before: LinkCounts,
    pub(super) rejected_before: Option<u64>,
    pub(super) next_burst: Instant,
    sent: u64,
    latencies_us: Vec<u64>,
    /// How many of them were about as late as they should be.
    late: usize,
    /// The last sample that was sent of those that have arrived.
    last_arrived: Option<u32>,
    seen: BTreeMap<Symptom, u64>,
    /// Whether the link was cut meanwhile: it shows nothing then.
    pub(super) is_cut: bool,
}

impl LinkMonitor {
    /// Begins to watch a link that is to have these conditions.
    pub(super) fn begin(
        (source, destination): (usize, usize),
        expected: Conditions,
        before: LinkCounts,
        rejected_before: Option<u64>,
    ) -> Self {
        Self {
            source,
            destination,
            expected,
            before,
            rejected_before,
            next_burst: Instant::now(),
            sent: 0,
            latencies_us: Vec::new(),
            late: 0,
            last_arrived: None,
            seen: BTreeMap::new(),
            is_cut: false,
        }
    }

    /// How many datagrams one burst has.
    pub(super) fn burst(&self) -> usize {
        let Some(rate_kbit) = self.expected.rate_kbit else { return BURST };
        // The bucket must be empty before anybody waits.
        let queued_bytes = u128::from(rate_kbit) * MIN_QUEUE_TIME.as_micros() / 8000;
        let bytes = BUCKET_BYTES as usize + queued_bytes as usize;
        (bytes.div_ceil(SAMPLE_FRAME_BYTES) + 2).min(MAX_BURST)
    }

    /// Takes notice of a burst. The next has to wait until the link has carried
    /// this one, and longer on a slow link, lest samples pile up.
    pub(super) fn record_burst(&mut self, samples: usize) {
        self.sent += samples as u64;
        let bytes = (samples * SAMPLE_FRAME_BYTES) as u64;
        let transmission = self.expected.rate_kbit.map_or(0, |rate_kbit| transmission_time(rate_kbit, bytes));
        let pause = PAUSE.max(Duration::from_nanos(transmission)).max(longest_delay(&self.expected) / 4);
        self.next_burst = Instant::now() + pause;
    }

    /// Takes notice of a sample that came for the first time.
    pub(super) fn record_arrival(
        &mut self,
        number: u32,
        latency: Duration,
        bytes_before: u64,
        fabric: &Fabric,
    ) {
        // Where order is to be kept, the counters of the switch say whether it is: a
        // busy kernel sometimes changes it by itself.
        if self.expected.reorder > 0.0 && self.last_arrived.is_some_and(|last| last > number) {
            self.record(Symptom::Reorder);
        }
        self.last_arrived = self.last_arrived.max(Some(number));
        let latency_us = latency.as_micros() as u64;
        self.latencies_us.push(latency_us);
        let shows = |symptom: Symptom| symptom.is_caused_by(&self.expected);
        if !shows(Symptom::Delay) && !shows(Symptom::Rate) {
            return;
        }
        // Lateness alone may as well be the machine's.
        if fabric.counts(self.source, self.destination).delayed_frames == self.before.delayed_frames {
            return;
        }
        if let Some(rate_kbit) = self.expected.rate_kbit {
            let wait = transmission_time(rate_kbit, bytes_before.saturating_sub(BUCKET_BYTES));
            if Duration::from_nanos(wait) >= MIN_QUEUE_TIME && latency >= Duration::from_nanos(wait) {
                self.record(Symptom::Rate);
            }
        }
        if let Some(delay) = self.expected.delay.filter(|delay| delay.mean_us > 0) {
            self.late += usize::from(latency_us >= delay.mean_us / 2);
            // Of a distribution with a long tail most are early.
            if self.late >= MIN_LATE_SAMPLES && self.late * 4 >= self.latencies_us.len() {
                self.seen.insert(Symptom::Delay, self.late as u64);
            }
        }
    }

    /// Takes notice of what a datagram has shown.
    pub(super) fn record(&mut self, symptom: Symptom) {
        *self.seen.entry(symptom).or_default() += 1;
    }

    pub(super) fn has_seen(&self, symptom: Symptom) -> bool {
        self.seen.contains_key(&symptom)
    }

    /// Whether enough has arrived to call a link calm.
    pub(super) fn has_enough_samples(&self) -> bool {
        self.latencies_us.len() >= BURST
    }

    /// What the link has shown, with what the switch did to frames that it was to
    /// leave alone.
    pub(super) fn conclude(mut self, now: LinkCounts) -> LinkSymptoms {
        let (before, expected) = (self.before, self.expected);
        let waits = expected.delay.is_some() || expected.rate_kbit.is_some();
        for (symptom, is_expected, before, now) in [
            (Symptom::Delay, waits || expected.reorder > 0.0, before.delayed_frames, now.delayed_frames),
            (Symptom::Loss, expected.loss.is_some(), before.lost_frames, now.lost_frames),
            (Symptom::Duplicate, expected.duplicate > 0.0, before.duplicated_frames, now.duplicated_frames),
            (Symptom::Reorder, expected.reorder > 0.0, before.reordered_frames, now.reordered_frames),
            (Symptom::Corrupt, expected.corrupt > 0.0, before.corrupted_frames, now.corrupted_frames),
            (Symptom::Tamper, expected.tamper > 0.0, before.tampered_frames, now.tampered_frames),
            (Symptom::Rate, waits, before.overflowed_frames, now.overflowed_frames),
        ] {
            if !is_expected && now > before {
                *self.seen.entry(symptom).or_default() += now - before;
            }
        }
        LinkSymptoms {
            source: Endpoint::Node(self.source),
            destination: Endpoint::Node(self.destination),
            expected,
            sent: self.sent,
            arrived: self.latencies_us.len() as u64,
            median_us: median(self.latencies_us),
            seen: self.seen,
        }
    }
}

/// How long a link holds a datagram, but for a few.
pub(super) fn longest_delay(conditions: &Conditions) -> Duration {
    let delay = conditions.delay.map_or(0, |delay| delay.mean_us + 2 * delay.jitter_us);
    Duration::from_micros(delay)
}
