//! Says for how long the plain assertions of a run must hold before they count as having stopped failing.

use crate::evidence::thresholds::SECOND;
use crate::evidence::thresholds::ledger::INTERVALS;

/// The failures since the first fault. Times are in ns.
#[derive(Default)]
pub(super) struct Assertions {
    count: u64,
    first: u64,
    last: u64,
    /// The longest time without a fault after which one has failed again.
    longest_pause: u64,
}

impl Assertions {
    /// `calm_since` is `None` while a fault is in force.
    pub(super) fn note_failure(&mut self, time: u64, calm_since: Option<u64>) {
        let pause = calm_since.map_or(0, |since| time.saturating_sub(since.max(self.last)));
        self.longest_pause = self.longest_pause.max(pause);
        if self.count == 0 {
            self.first = time;
        }
        self.last = time;
        self.count += 1;
    }

    /// Returns the time from which they have stopped failing, unless another fails.
    pub(super) fn stopped_at(&self, healed_at: u64) -> u64 {
        let mut quiet = INTERVALS * self.longest_pause;
        if self.count > 0 && self.last >= healed_at {
            let usual = (self.last - self.first) / (self.count - 1).max(1);
            quiet = quiet.max(INTERVALS * usual).max(SECOND);
        }
        self.last.max(healed_at).saturating_add(quiet)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rare_failure_is_awaited_also_beside_a_flood_and_after_another_fault() {
        let mut assertions = Assertions::default();
        (0..100).for_each(|step| assertions.note_failure(step * SECOND / 100, None));
        assert_eq!(assertions.stopped_at(SECOND), SECOND);
        assertions.note_failure(3 * SECOND, Some(SECOND));
        assert_eq!(assertions.stopped_at(SECOND), 13 * SECOND);
        assert_eq!(assertions.stopped_at(20 * SECOND), 30 * SECOND);
    }
}
