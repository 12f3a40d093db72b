//! Finds the part of an interval that a stall of the harness can explain.

use checkers::internal::cold;

use crate::evidence::thresholds::stalls::{MAX_NEGLIGIBLE, NEGLIGIBLE_PART};
use crate::record::nemesis::NemesisLog;
use crate::record::stalls::StallEvent;

/// Disjoint intervals in order.
pub(crate) struct Stalls(Vec<(u64, u64)>);

impl Stalls {
    /// Returns the stalls that matter for a limit of this many ns.
    ///
    /// Each stall counts for twice its length. The harness also carries the packets of local servers, and TCP then
    /// waits up to as long again before it repeats one.
    pub(crate) fn of(log: &NemesisLog, limit: u64) -> Self {
        let negligible = MAX_NEGLIGIBLE.min(limit / NEGLIGIBLE_PART);
        let mut spans = Vec::from_iter(StallEvent::spans(log).filter(|(from, to)| to - from > negligible));
        cold::sort_by_key(&mut spans, |(from, _)| *from);
        let mut joined: Vec<(u64, u64)> = Vec::new();
        for (from, to) in spans {
            let end = to.saturating_add(to - from);
            match joined.last_mut() {
                Some((_, last)) if from <= *last => *last = end.max(*last),
                _ => joined.push((from, end)),
            }
        }
        Stalls(joined)
    }

    /// Returns the length of the interval without its stalls.
    pub(crate) fn remainder(&self, from: u64, to: u64) -> u64 {
        let later = &self.0[self.0.partition_point(|(_, end)| *end <= from)..];
        let overlapping = later.iter().take_while(|(start, _)| *start < to);
        let stalled: u64 = overlapping.map(|(start, end)| to.min(*end) - from.max(*start)).sum();
        to - from - stalled
    }
}
