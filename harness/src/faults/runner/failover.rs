//! Estimates how long the system needs to serve again, and from that how long a fault is worth keeping.

use std::time::Duration;

/// An outage that lasts this many failovers will not end before its fault does.
const FAILOVERS_TO_WAIT: u32 = 2;
const MIN_PATIENCE: Duration = Duration::from_secs(1);
/// The faults of a slow system last at most this many times as long as planned.
const MAX_STRETCH: f64 = 4.0;

#[derive(Debug, Default)]
pub(super) struct Failover {
    /// When the current outage began, or a fault was last healed during it.
    since: Option<Duration>,
    /// The longest time from then until the system served again.
    longest: Option<Duration>,
}

impl Failover {
    /// `outage` is the length of the current one.
    pub(super) fn observe(&mut self, now: Duration, outage: Option<Duration>) {
        match outage {
            Some(outage) => _ = self.since.get_or_insert(now.saturating_sub(outage)),
            None => self.longest = self.longest.max(self.since.take().map(|since| now.saturating_sub(since))),
        }
    }

    pub(super) fn note_healing(&mut self, now: Duration) {
        self.since = self.since.map(|_| now);
    }

    /// Returns the length of an outage after which its faults are healed.
    pub(super) fn patience(&self, interval: Duration) -> Duration {
        // A system that recovers at once after a heal has not shown how long it needs to notice a fault.
        let shown = self.longest.filter(|longest| *longest * 10 >= MIN_PATIENCE);
        shown.map_or(interval / 2, |longest| longest * FAILOVERS_TO_WAIT).max(MIN_PATIENCE)
    }

    /// Returns the factor that makes a fault of this interval outlast a failover.
    pub(super) fn stretch(&self, interval: Duration) -> f64 {
        let wanted = self.longest.unwrap_or_default() * FAILOVERS_TO_WAIT;
        wanted.div_duration_f64(interval).clamp(1.0, MAX_STRETCH)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quick_system_gets_short_outages_and_a_slow_one_long_faults() {
        let seconds = Duration::from_secs_f64;
        for (needed, patience, stretch) in
            [(0.01, 2.5, 1.0), (0.3, 1.0, 1.0), (5.0, 10.0, 2.0), (60.0, 120.0, 4.0)]
        {
            let mut failover = Failover::default();
            failover.observe(seconds(1.0), Some(seconds(0.2)));
            failover.note_healing(seconds(3.0));
            failover.observe(seconds(3.0 + needed), None);
            assert_eq!(
                (failover.patience(seconds(5.0)), failover.stretch(seconds(5.0))),
                (seconds(patience), stretch)
            );
        }
    }
}
