//! Decides whether failures of one part prove an outage in a pause between them in which other requests succeeded.

use super::{Kind, Part, Request, ServiceRecord, success_times};

/// What happened beside the requests of one part, at its node. All times are in order.
pub(super) struct Pauses {
    /// When the other operations succeeded.
    successes: Vec<u64>,
    /// When those were sent that failed or had to wait.
    failures: Vec<u64>,
    healings: Vec<u64>,
    /// The other operations count as working if their successes are at most this far apart.
    short: u64,
    is_of_node: bool,
}

impl Pauses {
    pub(super) fn of(record: &ServiceRecord<'_>, part: Part<'_>, short: u64) -> Self {
        let mut others = record.of_part(Part { kind: Kind::Any, f: None, ..part });
        others.retain(|request| !part.contains(request));
        let failures = others.iter().filter(|it| !it.is_served() || it.latency() > short);
        let healings = record.log.attempts.iter().filter_map(|attempt| attempt.heal.as_ref());
        let mut healings = Vec::from_iter(healings.map(|heal| heal.time));
        healings.sort_unstable();
        let failures = failures.map(|request| request.from).collect();
        Pauses {
            successes: success_times(&others),
            failures,
            healings,
            short,
            is_of_node: part.node.is_some(),
        }
    }

    /// Returns whether the service may have worked between a failure that ended at `from` and one sent at `to`.
    pub(super) fn may_have_served(&self, from: u64, to: u64) -> bool {
        if !has_time_in(&self.successes, from, to) {
            // Clients that have moved to other nodes do not see that this one is back.
            return self.is_of_node && to > from + self.short && has_time_in(&self.healings, from, to);
        }
        let is_only_this_kind = self.have_others_worked_at(from) || self.have_others_worked_at(to);
        !is_only_this_kind || has_time_in(&self.healings, from, to)
    }

    /// Returns whether the other operations worked after a healing between these two times, but at neither of them.
    pub(super) fn lies_between_outages(&self, from: u64, to: u64) -> bool {
        let have_others_failed_at = |time: u64| {
            let (before, after) = self.successes_around(time);
            has_time_in(&self.failures, before, after)
        };
        let healed = self.healings.get(self.healings.partition_point(|it| *it < from)).copied().unwrap_or(to);
        has_time_in(&self.successes, healed, to) && have_others_failed_at(from) && have_others_failed_at(to)
    }

    /// Returns until when these requests show that a new one would not have been served either. One that has met a
    /// fault can fail long after its healing, and one that has started a client program has waited for that.
    pub(super) fn proven_until<'r>(&self, requests: impl Iterator<Item = &'r Request<'r>>) -> u64 {
        let end = |request: &Request<'_>| {
            let healed = self.healings[..self.healings.partition_point(|it| *it < request.to)].last();
            match healed.filter(|healed| **healed > request.from) {
                _ if request.is_served() => request.to,
                _ if !request.is_timed => request.from,
                healed => healed.copied().unwrap_or(request.to),
            }
        };
        requests.map(end).max().unwrap_or(0)
    }

    /// Returns when another operation first succeeded at this time or later.
    pub(super) fn next_success(&self, time: u64) -> u64 {
        self.successes.get(self.successes.partition_point(|it| *it < time)).copied().unwrap_or(u64::MAX)
    }

    fn successes_around(&self, time: u64) -> (u64, u64) {
        let (earlier, later) = self.successes.split_at(self.successes.partition_point(|it| *it < time));
        (earlier.last().copied().unwrap_or(0), later.first().copied().unwrap_or(u64::MAX))
    }

    fn have_others_worked_at(&self, time: u64) -> bool {
        let (before, after) = self.successes_around(time);
        after - before <= self.short || !has_time_in(&self.failures, before, after)
    }
}

fn has_time_in(times: &[u64], from: u64, to: u64) -> bool {
    times.get(times.partition_point(|time| *time < from)).is_some_and(|time| *time < to)
}
