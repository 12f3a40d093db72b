//! Measures the downtime that faults cause during the load.

use std::time::Duration;

/// A shorter time without a success is latency, not downtime.
const MIN_OUTAGE: Duration = Duration::from_millis(150);
/// At a low rate, an outage lasts at least as long as this many operations.
const OPERATIONS_PER_OUTAGE: f64 = 10.0;
/// New faults wait while downtime has a larger share. It is below one half because outages are detected late.
const MAX_DOWN_SHARE: f64 = 0.42;
/// Faults are healed at this share of the whole load, which leaves the rest for the last recovery.
const LAST_DOWN_SHARE: f64 = 0.38;

#[derive(Debug, Default)]
pub(super) struct Uptime {
    min_outage: Duration,
    now: Duration,
    /// When the latest successful operation started.
    served: Option<Duration>,
    last_success: Duration,
    /// The time since the last success during which a fault or its recovery went on.
    gap: Duration,
    /// The total duration of the finished outages.
    past_outages: Duration,
}

impl Uptime {
    /// Creates a tracker for a load of `rate` operations per second, or 0 for no limit.
    pub(super) fn at_rate(rate: f64) -> Self {
        let by_rate = Duration::try_from_secs_f64(OPERATIONS_PER_OUTAGE / rate).unwrap_or_default();
        Uptime { min_outage: by_rate.max(MIN_OUTAGE), ..Uptime::default() }
    }

    /// Advances to `now`. Time without faults never counts as downtime, since clients of a lock also
    /// wait for each other in a healthy system.
    pub(super) fn observe(&mut self, now: Duration, served: Option<Duration>, under_faults: bool) {
        if under_faults {
            self.gap += now.saturating_sub(self.now);
        }
        self.now = now;
        if served > self.served {
            (self.served, self.last_success) = (served, now);
            self.end_outage();
        }
    }

    pub(super) fn end_outage(&mut self) {
        (self.past_outages, self.gap) = (self.downtime(), Duration::ZERO);
    }

    /// Takes the finished outages out of the downtime.
    pub(super) fn forget_outages(&mut self) {
        self.past_outages = Duration::ZERO;
    }

    /// Returns whether an operation invoked at `time` or later has succeeded.
    pub(super) fn has_served_since(&self, time: Duration) -> bool {
        self.served >= Some(time)
    }

    pub(super) fn last_success(&self) -> Duration {
        self.last_success
    }

    /// Returns for how long the system has been unavailable, if it is.
    pub(super) fn outage(&self) -> Option<Duration> {
        self.is_down().then_some(self.gap)
    }

    fn is_down(&self) -> bool {
        self.gap >= self.min_outage
    }

    pub(super) fn is_mostly_up(&self) -> bool {
        self.downtime() <= self.now.mul_f64(MAX_DOWN_SHARE)
    }

    /// Returns whether a load of this length has no downtime budget left.
    pub(super) fn is_used_up(&self, load: Duration) -> bool {
        self.downtime() >= load.mul_f64(LAST_DOWN_SHARE)
    }

    fn downtime(&self) -> Duration {
        self.past_outages + if self.is_down() { self.gap } else { Duration::ZERO }
    }
}
