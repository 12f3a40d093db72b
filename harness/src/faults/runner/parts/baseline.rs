//! Holds the first fault back until the run knows how often requests usually fail.

use std::time::Duration;

use crate::faults::schedule::Step;
use results::internal::thresholds::baseline::{FEW, MANY, MAX_WAIT};

/// For how long the first fault may wait.
pub(crate) struct Baseline {
    for_few: Duration,
    for_many: Duration,
}

impl Baseline {
    pub(crate) fn of(steps: &[Step], time_limit: Duration) -> Self {
        // The trials of a hunt have many runs, in which faults matter more.
        let has_trials = steps.first().is_some_and(|step| step.awaits_recovery);
        let for_many = if has_trials { Duration::ZERO } else { MAX_WAIT.min(time_limit / 5) };
        Baseline { for_few: MAX_WAIT.min(time_limit / 3), for_many }
    }

    pub(super) fn needs_more(&self, requests: u64, waited: Duration) -> bool {
        requests < FEW && waited < self.for_few || requests < MANY && waited < self.for_many
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_slow_load_delays_the_first_fault_and_not_for_long() {
        let baseline = Baseline::of(&[], Duration::from_secs(10));
        for (requests, seconds, waits) in
            [(150, 0, false), (60, 1, true), (60, 2, false), (9, 3, true), (9, 4, false)]
        {
            assert_eq!(
                baseline.needs_more(requests, Duration::from_secs(seconds)),
                waits,
                "{requests} {seconds}"
            );
        }
    }
}
