//! Finds the part of an interval that a stall of the harness can explain.

use checkers::internal::cold;

use crate::record::nemesis::NemesisLog;
use crate::record::stalls::StallEvent;

/// Disjoint intervals in order.
pub(super) struct Stalls(Vec<(u64, u64)>);

impl Stalls {
    /// Each stall counts for twice its length. The harness also carries the packets of local servers, and TCP then
    /// waits up to as long again before it repeats one.
    pub(super) fn of(log: &NemesisLog) -> Self {
        let mut spans = Vec::from_iter(StallEvent::spans(log));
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
    pub(super) fn remainder(&self, from: u64, to: u64) -> u64 {
        let later = &self.0[self.0.partition_point(|(_, end)| *end <= from)..];
        let overlapping = later.iter().take_while(|(start, _)| *start < to);
        let stalled: u64 = overlapping.map(|(start, end)| to.min(*end) - from.max(*start)).sum();
        to - from - stalled
    }
}
