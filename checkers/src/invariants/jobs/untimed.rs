//! The times of a run that no deadline counts: its set-up, in which workers start, and the tests of a worker, in
//! which the run itself has stopped the others.

use std::ops::Range;

use crate::record::event::EventRef;

/// The `f` of the nemesis events that begin and end the test of a worker. Their `is_over` says which.
pub const WORKER_TEST: &str = "worker-test";

/// Disjoint intervals in order, in ns.
#[derive(Default)]
pub(super) struct Untimed(Vec<Range<u64>>);

impl Untimed {
    pub(super) fn note(&mut self, event: &EventRef<'_>) {
        let begins = match event.f.as_str() {
            "phase" => event.value.get("phase").and_then(|name| name.as_str()) == Some("setup"),
            WORKER_TEST => event.value.get("is_over").and_then(|it| it.as_bool()) == Some(false),
            _ => return,
        };
        if let Some(open) = self.0.last_mut().filter(|span| span.end == u64::MAX) {
            open.end = event.time;
        }
        if begins {
            self.0.push(event.time..u64::MAX);
        }
    }

    /// Returns how much of the interval counts.
    pub(super) fn timed_part(&self, interval: Range<u64>) -> u64 {
        let first = self.0.partition_point(|span| span.end <= interval.start);
        let overlapping = self.0[first..].iter().take_while(|span| span.start < interval.end);
        let overlap =
            |span: &Range<u64>| span.end.min(interval.end).saturating_sub(span.start.max(interval.start));
        let whole = interval.end.saturating_sub(interval.start);
        overlapping.map(overlap).fold(whole, u64::saturating_sub)
    }
}
