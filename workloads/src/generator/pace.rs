//! Limits the overall rate of operations, regardless of the number of threads.
//!
//! The schedule starts at the first poll. Each operation is due one gap after the previous one **was
//! due**, not after it was emitted. Late polls therefore do not accumulate, and the rate holds over any
//! duration.
//!
//! The schedule falls behind if no thread is free or the inner generator is pending. It lags by at most
//! [`CATCH_UP`], and older operations are skipped. The burst after an outage is therefore limited to the
//! operations due in the last 100 ms.

use std::time::Duration;

use checkers::Event;
use rand::Rng;

use super::{Context, Generator, Next, Thread, earlier, nanoseconds};

/// How far the schedule may lag behind the clock.
pub const CATCH_UP: Duration = Duration::from_millis(100);

/// Converts a rate to the mean interval between operations, as in `.stagger(per_second(1_000.0))`.
///
/// A rate of zero or less gives [`Duration::MAX`], so the second operation is never due.
pub fn per_second(rate: f64) -> Duration {
    Duration::try_from_secs_f64(1.0 / rate).unwrap_or(Duration::MAX)
}

/// The interval between operations, in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(super) enum Gap {
    Fixed(u64),
    /// Uniform from 0 to twice this mean, as in Jepsen's `stagger`. That is irregular enough to trigger
    /// races, without the long pauses of an exponential distribution.
    UniformAround(u64),
}

/// See [`stagger`](super::GeneratorExt::stagger) and [`delay`](super::GeneratorExt::delay).
#[derive(Clone, Debug)]
pub struct Paced<G> {
    generator: G,
    gap: Gap,
    due: Option<u64>,
}

impl<G: Generator> Paced<G> {
    pub(super) fn stagger(generator: G, mean: Duration) -> Self {
        Paced { generator, gap: Gap::UniformAround(nanoseconds(mean)), due: None }
    }

    pub(super) fn delay(generator: G, interval: Duration) -> Self {
        Paced { generator, gap: Gap::Fixed(nanoseconds(interval)), due: None }
    }
}

impl<G: Generator> Generator for Paced<G> {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        let due = *self.due.get_or_insert(ctx.time);
        if ctx.time < due {
            // If the inner generator is done, end now instead of at the next due time.
            return match self.generator.next(&mut ctx.without_free_threads()) {
                Next::Done => Next::Done,
                Next::Pending(at) => Next::Pending(earlier(at, Some(due))),
                Next::Invoke(..) => unreachable!("a generator emitted although no thread is free"),
            };
        }
        let next = self.generator.next(ctx);
        if let Next::Invoke(..) = next {
            let gap = match self.gap {
                Gap::Fixed(interval) => interval,
                Gap::UniformAround(mean) => ctx.rng.random_range(0..=mean.saturating_mul(2)),
            };
            let oldest = ctx.time.saturating_sub(nanoseconds(CATCH_UP));
            self.due = Some(due.max(oldest).saturating_add(gap));
        }
        next
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        self.generator.update(thread, event);
    }
}

#[cfg(test)]
mod tests {
    use super::super::simulate::{Response, Simulation, Trace};
    use super::super::testing::{calls, count};
    use super::super::{GeneratorExt, ops, sleep};
    use super::*;

    const TEN_MINUTES: Duration = Duration::from_secs(600);

    /// Simulates a runner that wakes up to 2 ms late.
    fn ten_minutes(mut generator: impl Generator) -> Trace {
        let simulation = Simulation {
            max_operations: u64::MAX,
            wakes_late_by: Duration::from_millis(2),
            ..Simulation::with_clients(20)
        };
        simulation.run(&mut generator, |_, rng| Response::ok_after_ms(rng.random_range(1..=10)))
    }

    #[test]
    fn delay_spaces_evenly() {
        assert_eq!(
            calls(2, count("a").delay(Duration::from_millis(4)).limit(4)),
            ["0ms 0 a 1", "4ms 1 a 2", "10ms 0 a 3", "14ms 1 a 4"]
        );
    }

    #[test]
    fn delay_does_not_drift_with_late_polls() {
        let trace = ten_minutes(count("a").delay(per_second(1_000.0)).time_limit(TEN_MINUTES));
        assert_eq!(trace.invocations().count(), 600_000);
    }

    #[test]
    fn stagger_keeps_its_rate_with_late_polls() {
        let trace = ten_minutes(count("a").stagger(per_second(1_000.0)).time_limit(TEN_MINUTES));
        let operations = trace.invocations().count();
        // The sum of 600,000 uniform gaps has a standard deviation of 447 gaps.
        assert!((598_600..601_400).contains(&operations), "{operations} in ten minutes");
    }

    #[test]
    fn stagger_is_irregular_within_twice_the_mean() {
        let mut generator = count("a").stagger(Duration::from_millis(10)).limit(2_000);
        let trace = Simulation::with_clients(5).run(&mut generator, |_, _| Response::ok_after_ms(1));
        let times: Vec<u64> = trace.invocations().map(|event| event.time).collect();
        let gaps: Vec<u64> = times.windows(2).map(|pair| pair[1] - pair[0]).collect();
        let (least, most) = (gaps.iter().min().unwrap(), gaps.iter().max().unwrap());
        assert!(*least < 100_000 && *most > 19_900_000 && *most <= 20_000_000, "{least} to {most} ns");
    }

    #[test]
    fn burst_after_an_outage_is_limited() {
        let mut generator = count("a").delay(Duration::from_millis(10)).time_limit(Duration::from_secs(20));
        // All 50 threads hang from the fifth second to the tenth.
        let trace = Simulation::with_clients(50).run(&mut generator, |call, _| {
            let (from, to) = (5_000_000_000, 10_000_000_000);
            let hangs = (from..to).contains(&call.time);
            let latency = if hangs { to - call.time } else { 1_000_000 };
            Response::new(Duration::from_nanos(latency), crate::Outcome::Ok(checkers::Value::Nil))
        });
        let between = |from: u64, to: u64| {
            trace.invocations().filter(|e| (from..to).contains(&(e.time / 1_000_000))).count()
        };
        assert_eq!(between(0, 5_000), 500);
        assert_eq!(between(5_000, 10_000), 50, "one operation per thread");
        assert_eq!(between(10_000, 10_001), 11, "ten overdue operations and the current one");
        assert_eq!(between(10_001, 20_000), 999);
    }

    #[test]
    fn ends_without_waiting_for_the_next_due_time() {
        let generator = ops([crate::Op::new("a", 1)]).delay(Duration::from_secs(60)).then(count("b").once());
        assert_eq!(calls(2, generator), ["0ms 0 a 1", "0ms 1 b 1"]);
        let limited =
            sleep(Duration::from_millis(5)).stagger(Duration::from_secs(60)).then(count("b").once());
        assert_eq!(calls(1, limited), ["5ms 0 b 1"]);
    }

    #[test]
    fn zero_rate_emits_one_operation() {
        assert_eq!(per_second(0.0), Duration::MAX);
        assert_eq!(per_second(-1.0), Duration::MAX);
        let generator = count("a").delay(per_second(0.0)).time_limit(TEN_MINUTES);
        assert_eq!(calls(1, generator), ["0ms 0 a 1"]);
    }
}
