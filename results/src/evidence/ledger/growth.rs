//! Notices a list that the load has filled until reading it takes longer than the timeout. No fault is to blame for that.

use std::collections::VecDeque;

use crate::evidence::thresholds::ledger::{LISTINGS, SLOW_LIST_PART};

/// A successful read without a fault in force.
#[derive(Clone, Copy)]
struct Listing {
    latency: u64,
    /// The number of successful changes before it was answered.
    changes: u64,
}

/// The latest reads that returned a list.
#[derive(Default)]
pub(super) struct Growth(VecDeque<Listing>);

impl Growth {
    pub(super) fn note(&mut self, latency: u64, changes: u64) {
        self.0.push_back(Listing { latency, changes });
        self.0.drain(..self.0.len().saturating_sub(LISTINGS));
    }

    /// Returns whether they were slow already, and by their trend a read after so many `changes` would time out.
    pub(super) fn explains_timeouts(&self, changes: u64, timeout: u64) -> bool {
        let Some((first, last)) = self.0.front().zip(self.0.back()) else { return false };
        // One alone may have been slow by chance.
        let are_slow = self.0.iter().rev().take(2).all(|it| it.latency >= timeout / SLOW_LIST_PART);
        let per_change = last.latency.saturating_sub(first.latency) / (last.changes - first.changes).max(1);
        let expected = last.latency.saturating_add(per_change.saturating_mul(changes - last.changes));
        // The trend of a few reads is not exact.
        are_slow && expected >= timeout / 4 * 3
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_list_that_was_getting_slower_explains_timeouts() {
        for (latencies, changes, explains) in [
            ([100, 200, 300, 400], 200, true),
            ([100, 200, 300, 400], 50, false),
            ([460, 465, 455, 462], 900, false),
            ([10, 20, 30, 40], 90_000, false),
            ([2, 3, 2, 900], 500, false),
        ] {
            let mut growth = Growth::default();
            latencies.into_iter().zip(1..).for_each(|(latency, tens)| growth.note(latency, 10 * tens));
            assert_eq!(growth.explains_timeouts(changes, 2000), explains, "{latencies:?} {changes}");
        }
    }
}
