//! Decides the outcome of one frame on a link with conditions.
//!
//! Time and randomness are arguments, so tests can simulate many frames quickly and a seed reproduces
//! the same outcomes.

use rand::Rng;

use crate::conditions::{Conditions, Delay, Distribution, Loss};

/// Nanoseconds on a monotonic clock.
pub(crate) type Nanos = u64;

/// The token bucket size: the burst that an idle rate-limited link sends at once.
pub(crate) const BUCKET_BYTES: u64 = 4500;
/// The maximum queueing time on a rate-limited link. A frame that would wait longer is dropped.
pub(crate) const MAX_QUEUE_TIME: Nanos = 200 * MILLISECOND;
/// How long a reordered frame is held: long enough for the next frame to overtake it, but too short to
/// cause a timeout.
const HOLD: std::ops::RangeInclusive<Nanos> = MILLISECOND..=10 * MILLISECOND;

const MICROSECOND: Nanos = 1000;
const MILLISECOND: Nanos = 1_000_000;

/// The state that a link keeps between frames.
#[derive(Debug, Default)]
pub(crate) struct LinkModel {
    /// Whether a burst of losses is in progress.
    losing: bool,
    /// When the link will have sent all queued frames at its rate limit.
    idle_at: Nanos,
    /// When the last frame arrives.
    last_due: Nanos,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FrameOutcome {
    /// The frame is dropped at random.
    Lost,
    /// The frame is dropped because the rate limit's queue is full.
    QueueFull,
    Arrives(Arrival),
}

/// When and how a frame is delivered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Arrival {
    pub(crate) due: Nanos,
    /// The delivery time of the duplicate, if there is one.
    pub(crate) again: Option<Nanos>,
    /// Whether the frame was held back for reordering.
    pub(crate) held_back: bool,
    pub(crate) damage: Option<Damage>,
}

/// A change to a frame's content. The `damage` module uses the random number to select a bit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Damage {
    /// A bit flip that checksums detect.
    Corrupt(u64),
    /// A bit flip that checksums do not detect.
    Tamper(u64),
}

impl LinkModel {
    /// Decides the outcome of a frame of `bytes` bytes that is sent at `now`.
    pub(crate) fn decide(
        &mut self,
        conditions: &Conditions,
        bytes: usize,
        now: Nanos,
        rng: &mut impl Rng,
    ) -> FrameOutcome {
        if conditions.loss.is_some_and(|loss| self.loses(loss, rng)) {
            return FrameOutcome::Lost;
        }
        let Some(departure) = self.depart(conditions.rate_kbit, bytes, now) else {
            return FrameOutcome::QueueFull;
        };
        let damage = if happens(conditions.corrupt, rng) {
            Some(Damage::Corrupt(rng.random()))
        } else {
            happens(conditions.tamper, rng).then(|| Damage::Tamper(rng.random()))
        };
        let held_back = happens(conditions.reorder, rng);
        let due = if held_back {
            departure + delay(conditions.delay, rng) + rng.random_range(HOLD)
        } else {
            self.arrive(conditions, departure, rng)
        };
        let again =
            happens(conditions.duplicate, rng).then(|| self.arrive(conditions, departure, rng).max(due));
        FrameOutcome::Arrives(Arrival { due, again, held_back, damage })
    }

    /// Samples the Gilbert loss model, in which a link either delivers or drops every frame. It leaves
    /// each state with a constant probability, so burst lengths are geometric.
    ///
    /// E. N. Gilbert, "Capacity of a burst-noise channel", 1960; E. O. Elliott,
    /// "Estimates of error rates for codes on burst-noise channels", 1963, with
    /// the error rates 0 and 1.
    fn loses(&mut self, loss: Loss, rng: &mut impl Rng) -> bool {
        let independent = loss.burst <= 1.0 || loss.share <= 0.0 || loss.share >= 1.0;
        if independent {
            return happens(loss.share, rng);
        }
        // In the steady state, share × ending = (1 - share) × beginning. If that would make `beginning`
        // exceed 1, the bursts are lengthened instead.
        let ending = (1.0 / loss.burst).min((1.0 - loss.share) / loss.share);
        let beginning = ending * loss.share / (1.0 - loss.share);
        self.losing = if self.losing { !happens(ending, rng) } else { happens(beginning, rng) };
        self.losing
    }

    /// Returns when a frame leaves the rate limit's queue, or `None` if the queue is full.
    ///
    /// The token bucket is stored as the time at which it will be full again, so it needs no refilling.
    fn depart(&mut self, rate_kbit: Option<u32>, bytes: usize, now: Nanos) -> Option<Nanos> {
        let Some(rate_kbit) = rate_kbit else { return Some(now) };
        let takes = |bytes: u64| transmission_time(rate_kbit, bytes);
        let idle_at = self.idle_at.max(now);
        let departure = idle_at.saturating_sub(takes(BUCKET_BYTES)).max(now);
        if departure - now > MAX_QUEUE_TIME {
            return None;
        }
        self.idle_at = idle_at + takes(bytes as u64);
        Some(departure)
    }

    /// Returns the arrival time of a frame. It is never before that of the previous frame unless
    /// reordering is enabled.
    fn arrive(&mut self, conditions: &Conditions, departure: Nanos, rng: &mut impl Rng) -> Nanos {
        let due = departure + delay(conditions.delay, rng);
        if conditions.reorder > 0.0 {
            return due;
        }
        self.last_due = due.max(self.last_due);
        self.last_due
    }
}

/// Returns the time needed to send `bytes` at the given rate.
pub(crate) fn transmission_time(rate_kbit: u32, bytes: u64) -> Nanos {
    bytes * 8 * MILLISECOND / u64::from(rate_kbit.max(1))
}

/// Returns `true` with the given probability.
fn happens(probability: f64, rng: &mut impl Rng) -> bool {
    probability > 0.0 && rng.random::<f64>() < probability
}

impl Delay {
    /// Draws the delay of one frame or message.
    pub fn draw(self, rng: &mut impl Rng) -> std::time::Duration {
        std::time::Duration::from_nanos(delay(Some(self), rng))
    }
}

fn delay(delay: Option<Delay>, rng: &mut impl Rng) -> Nanos {
    let Some(delay) = delay else { return 0 };
    if delay.jitter_us == 0 {
        return delay.mean_us * MICROSECOND;
    }
    let jitters = deviation(delay.distribution, rng);
    let us = delay.mean_us as f64 + delay.jitter_us as f64 * jitters;
    // The cast saturates, which clamps negative delays to zero.
    (us * MICROSECOND as f64) as Nanos
}

/// Draws a deviation from the mean delay, in multiples of the jitter.
fn deviation(distribution: Distribution, rng: &mut impl Rng) -> f64 {
    match distribution {
        Distribution::Uniform => rng.random_range(-1.0..=1.0),
        // Box and Muller, "A note on the generation of random normal deviates", 1958. Subtracting from 1
        // keeps the argument of the logarithm positive.
        Distribution::Normal => {
            let radius = (-2.0 * (1.0 - rng.random::<f64>()).ln()).sqrt();
            radius * (std::f64::consts::TAU * rng.random::<f64>()).cos()
        }
        // Shape 3 is the smallest integer shape with a finite variance. The result is normalized to mean
        // 0 and standard deviation 1. The tail is truncated at 1 in 16,384 to bound the delay.
        Distribution::Pareto => {
            let tail: f64 = rng.random_range(1.0 / 16_384.0..=1.0);
            (tail.powf(-1.0 / 3.0) - 1.5) / 0.75_f64.sqrt()
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;

    /// Sends 1000-byte frames, `gap` apart, and returns their outcomes.
    fn send(conditions: &Conditions, frames: usize, gap: Nanos) -> Vec<FrameOutcome> {
        let mut rng = ChaCha8Rng::seed_from_u64(7);
        let mut model = LinkModel::default();
        (0..frames).map(|n| model.decide(conditions, 1000, n as Nanos * gap, &mut rng)).collect()
    }

    fn arrivals(outcomes: &[FrameOutcome]) -> impl Iterator<Item = (usize, Arrival)> + '_ {
        outcomes.iter().enumerate().filter_map(|(n, outcome)| match outcome {
            FrameOutcome::Arrives(arrival) => Some((n, *arrival)),
            _ => None,
        })
    }

    fn near(found: f64, wanted: f64, tolerance: f64) {
        assert!((found - wanted).abs() <= tolerance, "{found} is not {wanted} ± {tolerance}");
    }

    /// Returns the mean, standard deviation and minimum of the delays, in milliseconds.
    fn delays(delay: Delay) -> (f64, f64, f64) {
        // Far enough apart that no frame waits for its predecessor.
        let gap = 1000 * MILLISECOND;
        let outcomes = send(&Conditions { delay: Some(delay), ..Conditions::default() }, 100_000, gap);
        let delays: Vec<f64> =
            arrivals(&outcomes).map(|(n, arrival)| (arrival.due - n as Nanos * gap) as f64 / 1e6).collect();
        let mean = delays.iter().sum::<f64>() / delays.len() as f64;
        let variance = delays.iter().map(|ms| (ms - mean).powi(2)).sum::<f64>() / delays.len() as f64;
        (mean, variance.sqrt(), delays.into_iter().fold(f64::MAX, f64::min))
    }

    #[test]
    fn delays_follow_the_distribution() {
        let ms = |jitter_us, distribution| delays(Delay { mean_us: 10_000, jitter_us, distribution });
        assert_eq!(ms(0, Distribution::Normal), (10.0, 0.0, 10.0));

        let (mean, deviation, least) = ms(5000, Distribution::Uniform);
        near(mean, 10.0, 0.05);
        near(deviation, 5.0 / 3_f64.sqrt(), 0.05);
        near(least, 5.0, 0.01);

        let (mean, deviation, _) = ms(2000, Distribution::Normal);
        near(mean, 10.0, 0.05);
        near(deviation, 2.0, 0.05);

        let (mean, deviation, least) = ms(2000, Distribution::Pareto);
        near(mean, 10.0, 0.1);
        near(deviation, 2.0, 0.3);
        near(least, 10.0 - 2.0 * 0.5 / 0.75_f64.sqrt(), 0.01);
    }

    #[test]
    fn delays_are_never_negative() {
        let (_, _, least) =
            delays(Delay { mean_us: 100, jitter_us: 5000, distribution: Distribution::Normal });
        near(least, 0.0, f64::EPSILON);
    }

    #[test]
    fn order_is_preserved_unless_reordering_is_enabled() {
        let jittery = Delay { mean_us: 5000, jitter_us: 5000, distribution: Distribution::Uniform };
        let overtaken = |conditions: &Conditions| {
            let outcomes = send(conditions, 10_000, 100 * MICROSECOND);
            let mut latest = 0;
            let late = arrivals(&outcomes).filter(|(_, arrival)| {
                latest = latest.max(arrival.due);
                arrival.due < latest
            });
            late.count()
        };
        let keeps = Conditions { delay: Some(jittery), duplicate: 0.1, ..Conditions::default() };
        assert_eq!(overtaken(&keeps), 0);
        assert!(overtaken(&Conditions { reorder: 0.01, ..keeps }) > 1000);
        // Without jitter, frames overtake only those that are held back.
        let steady = Conditions { reorder: 0.05, ..Conditions::default() };
        let outcomes = send(&steady, 10_000, 100 * MICROSECOND);
        near(arrivals(&outcomes).filter(|(_, arrival)| arrival.held_back).count() as f64, 500.0, 70.0);
        assert!(
            arrivals(&outcomes)
                .all(|(n, arrival)| { arrival.held_back == (arrival.due > n as Nanos * 100 * MICROSECOND) })
        );
    }

    /// Returns the fraction of lost frames and the mean burst length.
    fn losses(share: f64, burst: f64) -> (f64, f64) {
        let loss = Conditions { loss: Some(Loss { share, burst }), ..Conditions::default() };
        let outcomes = send(&loss, 400_000, MICROSECOND);
        let lost = outcomes.iter().filter(|outcome| **outcome == FrameOutcome::Lost).count() as f64;
        let ends = outcomes
            .windows(2)
            .filter(|pair| pair[0] == FrameOutcome::Lost && pair[1] != FrameOutcome::Lost)
            .count();
        (lost / outcomes.len() as f64, lost / ends.max(1) as f64)
    }

    #[test]
    fn loss_matches_rate_and_burst_length() {
        let (share, run) = losses(0.1, 1.0);
        near(share, 0.1, 0.003);
        near(run, 1.0 / 0.9, 0.02);
        let (share, run) = losses(0.1, 8.0);
        near(share, 0.1, 0.01);
        near(run, 8.0, 0.5);
        // This loss rate requires longer bursts than requested.
        let (share, run) = losses(0.9, 2.0);
        near(share, 0.9, 0.01);
        near(run, 9.0, 0.5);
        near(losses(1.0, 5.0).0, 1.0, 0.0);
        near(losses(0.0, 5.0).0, 0.0, 0.0);
    }

    #[test]
    fn rate_limit_holds_and_queue_is_bounded() {
        let slow = Conditions { rate_kbit: Some(8000), ..Conditions::default() };
        // 1000 bytes take a millisecond at that rate; twice as many are sent.
        let outcomes = send(&slow, 10_000, MILLISECOND / 2);
        let carried = arrivals(&outcomes).count();
        near(carried as f64, 5000.0 + 200.0, 10.0);
        assert!(outcomes.contains(&FrameOutcome::QueueFull));
        let waits = arrivals(&outcomes).map(|(n, arrival)| arrival.due - n as Nanos * MILLISECOND / 2);
        assert!(waits.max().is_some_and(|longest| longest <= MAX_QUEUE_TIME));

        // At half the rate limit, no frame is queued.
        let outcomes = send(&slow, 1000, 2 * MILLISECOND);
        assert!(arrivals(&outcomes).all(|(n, arrival)| arrival.due == n as Nanos * 2 * MILLISECOND));
    }

    #[test]
    fn duplication_and_damage_match_their_probabilities() {
        let all = Conditions { duplicate: 0.2, corrupt: 0.1, tamper: 0.3, ..Conditions::default() };
        let outcomes = send(&all, 100_000, MICROSECOND);
        let share = |is: fn(&Arrival) -> bool| {
            arrivals(&outcomes).filter(|(_, arrival)| is(arrival)).count() as f64 / 100_000.0
        };
        near(share(|arrival| arrival.again.is_some()), 0.2, 0.01);
        near(share(|arrival| matches!(arrival.damage, Some(Damage::Corrupt(_)))), 0.1, 0.01);
        // Corrupted frames are not also tampered with.
        near(share(|arrival| matches!(arrival.damage, Some(Damage::Tamper(_)))), 0.27, 0.01);
    }
}
