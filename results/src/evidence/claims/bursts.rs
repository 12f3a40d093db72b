//! Compares bursts of new connections with the same bursts before the faults.
//!
//! Clients keep the connections that work, so they drift away from a broken process behind a balancer or a shared port.
//! Simultaneous connections reach it. One burst is no proof, so only failures that persist count.
//!
//! [`Ladder`] finds the bursts that a healthy address takes, and [`BurstTest`] repeats them. Both are pure state machines.

use std::time::Duration;

use checkers::Extra;

use crate::evidence::ledger::Ledger;
use crate::evidence::sample::Sample;
use crate::evidence::thresholds::bursts::{
    BASELINE, CLEAN, CLEAN_AFTER_FAILURE, FIRST_REST, FIRST_TRIES, MAX_REST, MIN_BURSTS, MIN_SIZE, SLOW,
    SPACING, TIME_AFTER_FAILURE, TIME_FOR_BASELINE, TIME_FOR_CLEAN, USUAL_REST,
};
use crate::evidence::thresholds::shares::{MIN_FAILURES, OFTEN, PROOF_OF_SHARE, SUSPICION};
use crate::evidence::thresholds::{DELAYED, NOTICEABLE};
use crate::evidence::wording::{self, Wording};
use crate::record::recovery_wait::FailingAddress;
use crate::text::shorten;

const SERVICE_UNAVAILABLE: u16 = 503;
const MAX_ERROR_CHARS: usize = 300;

/// What to send next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BurstStep {
    /// The time to wait first.
    pub rest: Duration,
    /// The number of connections, each with one read. They stay open until the burst ends.
    pub size: u32,
    /// The time between two of them.
    pub spacing: Duration,
}

/// What the connections of one burst got.
#[derive(Clone, Debug, Default)]
pub struct Burst {
    /// The latency of each answer.
    pub answers: Vec<Duration>,
    /// So many had got nothing when the burst ended.
    pub unanswered: u32,
    /// How long it lasted.
    pub took: Duration,
    throttled: u32,
    /// They were refused, closed or answered with 503. A limit does that, and so can a broken process.
    turned_away: u32,
    failed: u32,
    /// The longest time until an error.
    slowest_error: Duration,
    error: Option<String>,
}

impl Burst {
    /// Counts a connection by the fields that its completion would have.
    pub fn note_error(&mut self, fields: &Extra, latency: Duration) {
        let wording = Wording::of(Some(fields));
        if wording.is_rate_limit() {
            self.throttled += 1;
            return;
        }
        if model::answer::code(fields).is_none() || wording.status() == Some(SERVICE_UNAVAILABLE) {
            self.turned_away += 1;
        } else {
            self.failed += 1;
        }
        self.slowest_error = self.slowest_error.max(latency);
        self.error = Some(shorten(&wording::text(Some(fields)), MAX_ERROR_CHARS));
    }

    fn failures(&self) -> u32 {
        self.turned_away + self.failed + self.unanswered
    }

    /// Returns whether its failures are timeouts that the answers only just escaped. Beside a broken process, the
    /// others stay quick.
    fn was_too_much(&self) -> bool {
        let timeout = if self.unanswered > 0 { self.took } else { self.slowest_error };
        let slowest = self.answers.iter().copied().max().unwrap_or_default();
        timeout > self.median().max(Duration::from_nanos(NOTICEABLE)) && slowest * 4 >= timeout * 3
    }

    fn median(&self) -> Duration {
        let mut latencies = self.answers.clone();
        latencies.sort_unstable();
        latencies.get(latencies.len() / 2).copied().unwrap_or_default()
    }
}

/// Returns whether so many failures in a burst are more than steady errors.
fn are_many(failures: u32, size: u32) -> bool {
    failures >= 2 + size / 5
}

/// The bursts that an address took before the faults.
#[derive(Clone, Copy)]
pub struct BurstBaseline {
    /// It leaves room for the connections of the load.
    pub size: u32,
    /// Whether the address turned a burst away, as a limit on new connections does.
    pub is_limited: bool,
    spacing: Duration,
    usual: Sample,
    /// Without room for a burst beside the load, a connection that is turned away or hangs shows nothing.
    pub has_room: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Rung {
    /// A single connection, which has failed so often.
    First(u32),
    Climbing,
    /// Single connections, until the address has got over the burst that was too large.
    Resting,
    Over,
}

/// Doubles the bursts while an address takes them.
pub struct Ladder {
    rung: Rung,
    step: BurstStep,
    largest: u32,
    /// The most connections that the load has.
    of_load: u32,
    /// The answers in the largest burst that it has taken.
    reached: u32,
    baseline: BurstBaseline,
    took: Duration,
    /// For how much longer it may rest.
    patience: Duration,
}

impl Ladder {
    /// Later bursts have up to `size` connections, beside those `of_load`.
    pub fn new(size: u32, of_load: u32, patience: Duration) -> Self {
        Ladder {
            rung: Rung::First(0),
            step: BurstStep { rest: Duration::ZERO, size: 1, spacing: Duration::ZERO },
            largest: size + of_load,
            of_load,
            reached: 0,
            baseline: BurstBaseline {
                size: MIN_SIZE,
                is_limited: false,
                spacing: Duration::ZERO,
                usual: Sample { good: 0.0, bad: 0.0 },
                has_room: false,
            },
            took: Duration::ZERO,
            patience,
        }
    }

    /// Returns `None` at the end.
    pub fn step(&self) -> Option<BurstStep> {
        (self.rung != Rung::Over).then_some(self.step)
    }

    /// Takes the outcome of that step.
    pub fn note(&mut self, burst: &Burst) {
        let is_served = !burst.answers.is_empty();
        match self.rung {
            Rung::First(_) if is_served => {
                self.reached = 1;
                self.baseline.usual.good = 1.0;
                self.step.rest = Duration::ZERO;
                self.step.size = self.largest.min(2 * MIN_SIZE);
                self.rung = Rung::Climbing;
            }
            // A proxy accepts connections before the application behind it answers. Waiting in vain counts twice.
            Rung::First(failures) if failures + burst.unanswered + 1 < FIRST_TRIES => {
                self.rung = Rung::First(failures + burst.unanswered + 1);
                self.rest(FIRST_REST.max(self.step.rest * 2));
            }
            Rung::Climbing => self.climb(burst),
            Rung::Resting if !is_served && !self.patience.is_zero() => self.rest(self.step.rest * 2),
            Rung::First(_) | Rung::Resting | Rung::Over => self.rung = Rung::Over,
        }
    }

    fn climb(&mut self, burst: &Burst) {
        let size = self.step.size;
        let is_refused = are_many(burst.turned_away + burst.throttled, size);
        let is_delayed = burst.answers.iter().any(|latency| *latency >= Duration::from_nanos(DELAYED));
        let is_failing = burst.unanswered > 0 || are_many(burst.failures() + burst.throttled, size);
        // A process may have been cold, or the queue of its port short.
        if (is_failing || is_delayed) && !is_refused && self.step.spacing.is_zero() {
            self.step.spacing = SPACING;
            return;
        }
        if is_failing || is_delayed {
            self.baseline.is_limited = are_many(burst.turned_away, size);
            self.baseline.has_room &= !is_refused;
            self.rung = if is_failing { Rung::Resting } else { Rung::Over };
            return self.rest(FIRST_REST);
        }
        // A few failures may be those beyond a limit on open connections.
        self.reached = burst.answers.len() as u32;
        self.took += burst.took;
        self.baseline.spacing = self.step.spacing;
        self.baseline.has_room = self.reached >= self.of_load + MIN_SIZE;
        self.baseline.usual.good += burst.answers.len() as f64;
        self.baseline.usual.bad += f64::from(burst.failures());
        let has_enough = self.baseline.usual.total() >= BASELINE || self.took >= TIME_FOR_BASELINE;
        if size == self.largest && has_enough || burst.median() >= SLOW {
            self.rung = Rung::Over;
        }
        self.step.size = self.largest.min(2 * size);
    }

    fn rest(&mut self, time: Duration) {
        self.step = BurstStep { rest: time.min(self.patience), size: 1, spacing: Duration::ZERO };
        self.patience -= self.step.rest;
    }

    /// Returns `None` if the address serves no reads, as a standby may not.
    pub fn baseline(&self) -> Option<BurstBaseline> {
        let size = self.reached.saturating_sub(self.of_load).max(MIN_SIZE);
        (self.reached > 0).then_some(BurstBaseline { size, ..self.baseline })
    }
}

/// The bursts at one address since one healing.
pub struct BurstTest {
    baseline: BurstBaseline,
    step: BurstStep,
    /// Every burst so far.
    samples: Vec<Sample>,
    /// For each burst that has failed, whether it may only have been too much for a busy machine.
    failures: Vec<bool>,
    /// The connections and the time of the bursts since the last one that failed.
    clean: u32,
    clean_for: Duration,
    /// Whether the last burst was turned away, and how often a rest has ended that.
    was_turned_away: bool,
    renewals: u32,
    /// So many requests of earlier bursts are still open.
    hanging: u32,
    error: Option<String>,
}

impl BurstTest {
    /// The ledger says how often the requests of the load failed before the faults.
    pub fn new(mut baseline: BurstBaseline, ledger: &Ledger) -> Self {
        if let Some(service) = ledger.parts(&[], 0).first() {
            let of_load = Sample::of_failed(service.before_faults);
            if of_load.share() > baseline.usual.share() {
                baseline.usual = of_load;
            }
            baseline.has_room &= of_load.share() < OFTEN;
        }
        Self::against(baseline)
    }

    fn against(baseline: BurstBaseline) -> Self {
        BurstTest {
            baseline,
            step: BurstStep { rest: Duration::ZERO, size: baseline.size, spacing: baseline.spacing },
            samples: Vec::new(),
            failures: Vec::new(),
            clean: 0,
            clean_for: Duration::ZERO,
            was_turned_away: false,
            renewals: 0,
            hanging: 0,
            error: None,
        }
    }

    /// Notes how many requests of earlier bursts are still open.
    pub fn note_hanging(&mut self, count: u32) {
        self.hanging = count;
    }

    /// A balancer avoids a process whose requests hang, so further bursts would clear it. Those requests are the evidence.
    fn hangs(&self) -> bool {
        let has_hung_before = !self.baseline.has_room || self.baseline.usual.bad > 0.0;
        u64::from(self.hanging) >= MIN_FAILURES && !has_hung_before
    }

    /// Returns `None` once the address takes the bursts as it did before the faults.
    pub fn step(&self) -> Option<BurstStep> {
        if self.hangs() {
            return Some(BurstStep { rest: USUAL_REST, size: 0, ..self.step });
        }
        let is_clean = if self.failures.is_empty() {
            self.clean >= CLEAN || self.clean_for >= TIME_FOR_CLEAN
        } else {
            self.clean >= CLEAN_AFTER_FAILURE || self.clean_for >= TIME_AFTER_FAILURE
        };
        // Each burst uses up what the load needs to connect again.
        let must_spare = self.baseline.is_limited && self.clean > 0 && self.failures.is_empty();
        // A rest renews a limit, and repairs no process.
        let has_met_limit = self.renewals > 1;
        (!is_clean && !must_spare && !has_met_limit).then_some(self.step)
    }

    /// Takes the outcome of a step that had connections.
    pub fn note(&mut self, burst: &Burst) {
        let BurstBaseline { usual, has_room, .. } = self.baseline;
        let size = self.step.size;
        let failures = if has_room { burst.failures() } else { burst.failed };
        let sample = Sample { good: burst.answers.len() as f64, bad: failures.into() };
        let is_worse = if usual.bad == 0.0 {
            failures > 0
        } else {
            sample.exceeds(usual) && sample.evidence_above(usual.share()) >= SUSPICION
        };
        self.samples.push(sample);
        if !is_worse {
            // Small bursts can miss a broken process.
            self.step.size = self.baseline.size.min(2 * size);
            self.clean += size;
            self.clean_for += burst.took;
            self.renewals += u32::from(std::mem::take(&mut self.was_turned_away));
            self.step.rest = Duration::ZERO;
            return;
        }
        self.failures.push(burst.was_too_much());
        self.clean = 0;
        self.clean_for = Duration::ZERO;
        self.error = burst.error.clone().or(self.error.take());
        let is_shut = burst.answers.is_empty() && burst.turned_away > 0;
        // A broken process can get one whole burst by chance.
        self.was_turned_away = is_shut && !self.step.rest.is_zero();
        let longest_rest = if is_shut { MAX_REST } else { USUAL_REST };
        self.step.rest = (self.step.rest * 2).clamp(FIRST_REST, longest_rest);
        if is_shut {
            self.step.size = (size / 2).max(MIN_SIZE);
        }
    }

    /// Returns whether most of its later failures may only show a busy machine.
    pub fn is_overloaded(&self) -> bool {
        let later = &self.failures[self.failures.len() / 2..];
        !self.hangs() && 2 * later.iter().filter(|was_too_much| **was_too_much).count() > later.len()
    }

    /// Returns whether it has sent enough to say that failures persist, or that they do not.
    pub fn has_repeated(&self) -> bool {
        self.samples.len() >= MIN_BURSTS || self.hangs()
    }

    /// Returns what the address would be accused of if the test ended now.
    pub fn failure(&self, address: &str) -> Option<FailingAddress> {
        self.step()?;
        let address = address.to_owned();
        if self.hangs() {
            let count = self.hanging as usize;
            let error = "they never got an answer".to_owned();
            return Some(FailingAddress { address, tried: count, failed: count, error, usual_percent: 0 });
        }
        let later = &self.samples[self.samples.len() / 2..];
        let lately = Sample {
            good: later.iter().map(|sample| sample.good).sum(),
            bad: later.iter().map(|sample| sample.bad).sum(),
        };
        let usual = self.baseline.usual;
        let persists = self.has_repeated() && later.iter().filter(|sample| sample.bad > 0.0).count() > 1;
        (persists && lately.exceeds(usual) && lately.evidence_against(usual) >= PROOF_OF_SHARE).then(|| {
            FailingAddress {
                address,
                tried: lately.total() as usize,
                failed: lately.bad as usize,
                error: self.error.clone().unwrap_or_else(|| "they got no answer in time".to_owned()),
                usual_percent: (100.0 * usual.share()).ceil() as u8,
            }
        })
    }
}

#[cfg(test)]
mod tests;
