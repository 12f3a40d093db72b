//! Estimates how long the system needs to serve again, and from that how long a fault is worth keeping.

use std::time::Duration;

/// An outage that lasts this many failovers will not end before its fault does.
const FAILOVERS_TO_WAIT: u32 = 2;
pub(super) const MIN_PATIENCE: Duration = Duration::from_secs(1);
/// The faults of a slow system last at most this many times as long as planned.
const MAX_STRETCH: f64 = 4.0;

#[derive(Debug, Default)]
pub(super) struct Failover {
    /// When the current outage began, or a fault was last healed during it.
    since: Option<Duration>,
    was_helped: bool,
    /// The longest time from then until the system served again.
    longest: Duration,
    /// Whether an outage has ended without a heal. Only that includes the time to notice a fault.
    is_seen: bool,
}

impl Failover {
    /// `outage` is the length of the current one.
    pub(super) fn observe(&mut self, now: Duration, outage: Option<Duration>) {
        if let Some(outage) = outage {
            self.since.get_or_insert(now.saturating_sub(outage));
        } else if let Some(since) = self.since.take() {
            self.longest = self.longest.max(now.saturating_sub(since));
            self.is_seen |= !std::mem::take(&mut self.was_helped);
        }
    }

    pub(super) fn note_healing(&mut self, now: Duration) {
        (self.was_helped, self.since) = (self.since.is_some(), self.since.map(|_| now));
    }

    /// Returns the length of an outage after which its faults are healed, once a failover has been seen.
    pub(super) fn patience(&self) -> Option<Duration> {
        self.is_seen.then(|| (self.longest * FAILOVERS_TO_WAIT).max(MIN_PATIENCE))
    }

    /// Returns the factor that makes a fault of this interval outlast a failover.
    pub(super) fn stretch(&self, interval: Duration) -> f64 {
        (self.longest * FAILOVERS_TO_WAIT).div_duration_f64(interval).clamp(1.0, MAX_STRETCH)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_failover_shortens_outages_and_a_slow_system_gets_long_faults() {
        let seconds = Duration::from_secs_f64;
        for (is_healed, needed, patience, stretch) in [
            (true, 0.25, None, 1.0),
            (false, 0.25, Some(1.0), 1.0),
            (false, 5.0, Some(10.0), 2.0),
            (true, 60.0, None, 4.0),
        ] {
            let mut failover = Failover::default();
            failover.observe(seconds(3.0), Some(Duration::ZERO));
            if is_healed {
                failover.note_healing(seconds(3.0));
            }
            failover.observe(seconds(3.0 + needed), None);
            assert_eq!(
                (failover.patience(), failover.stretch(seconds(5.0))),
                (patience.map(seconds), stretch)
            );
        }
    }
}
