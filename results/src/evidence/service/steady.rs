//! Says how a request that was due would have fared, from the requests of the steady client before and after it.
//!
//! One slow request may be slow by itself. So a request that was due counts as slow only if both of them were, or if
//! the earlier one was caught in the same freeze as the clients.

use std::ops::Range;

use super::Request;

/// The requests of the steady client to the service or to one node, in order. Times are in ns.
pub(super) struct Samples<'a>(Vec<&'a Request<'a>>);

impl<'a> Samples<'a> {
    pub(super) fn among(requests: impl Iterator<Item = &'a Request<'a>>) -> Self {
        // The first requests include the start of a connection or a program.
        Samples(requests.filter(|it| it.is_steady).skip_while(|it| !it.has_latency()).collect())
    }

    /// Returns whether the steady client has sent the request that was due in this time.
    pub(super) fn has_sent_in(&self, span: Range<u64>) -> bool {
        self.0
            .get(self.0.partition_point(|it| it.from < span.start))
            .is_some_and(|it| it.from < span.end && it.has_latency())
    }

    /// Returns whether the last request that was sent by `due` still had no answer just before `end`.
    pub(super) fn is_held(&self, due: u64, end: u64) -> bool {
        self.0[..self.0.partition_point(|it| it.from <= due)].last().is_some_and(|it| it.to >= end)
    }

    /// Returns the latency at `due`, a time of the `wait` in which no client of the load was free. The `longest`
    /// of their requests bounds it if no sample does. Returns `None` if no sample met that wait.
    pub(super) fn latency_at(&self, due: u64, wait: Range<u64>, longest: u64) -> Option<u64> {
        let (earlier, later) = self.0.split_at(self.0.partition_point(|it| it.from <= due));
        let before = earlier.last().filter(|it| it.to > wait.start);
        let known_until = before.map_or(wait.end, |it| it.to.max(wait.end));
        let Some(after) = later.first().filter(|it| it.from < known_until) else {
            return before.map(|it| it.to.saturating_sub(due));
        };
        // An earlier request has waited longer for the same thaw. A quick answer shows no thaw.
        let by_after = after.latency() + (after.from - due).min(after.latency());
        Some(by_after.min(before.map_or(longest, |it| it.latency())))
    }
}
