//! The points that a run has shown.

use std::collections::BTreeMap;

use disk::internal::{CallCount, FilePoint, Since, TemporaryNames};

use crate::drivers::failure_search::sample::Sample;
use crate::engine::plan::Plan;

/// A call that follows a start at most this often is probably caused by it, such as by the first connection.
const MAX_CALLS_PER_START: u64 = 3;

pub(super) struct Sighting {
    pub(super) point: FilePoint,
    /// The path of one of its files.
    pub(super) example: String,
    /// The calls in the whole run.
    pub(super) total: u64,
    /// On one node: the calls in each second, or at each start.
    pub(super) calls: f64,
    /// Whether the calls follow a restart, but come only once the server is ready.
    pub(super) is_catch_up: bool,
}

/// Returns the name of a point, which has no occurrence.
pub(super) fn name(point: &FilePoint) -> String {
    FilePoint { occurrence: 1, ..point.clone() }.to_string()
}

/// Returns the points of a run by name.
pub(super) fn of_run(sample: &Sample, plan: &Plan, names: &TemporaryNames) -> BTreeMap<String, Sighting> {
    let is_alone = plan.nodes.len() == 1;
    let of_load = sample.calls.counts.iter().flat_map(|count| {
        let count = if is_alone { without_catching_up(count) } else { count.clone() };
        during_load(&count, sample.activity.load_seconds)
    });
    let formation = plan.target.capabilities().formation.filter(|_| is_alone);
    let has_first_start = formation.is_some_and(|it| it.server_creates_files(&plan.options));
    let first = sample.calls.first_start.iter().filter(|_| has_first_start);
    let of_first_start = first.flat_map(|count| around(count, Since::FirstStart, count.starting, 1.0));
    // Each of these costs a whole run, and a crash after a call is much like one before the next.
    let of_first_start = of_first_start.filter(|seen| !seen.point.is_after);
    let mut all = BTreeMap::<String, Sighting>::new();
    for mut seen in of_load.chain(of_first_start) {
        seen.point.files = names.glob(&seen.example, &seen.point.files);
        let total = seen.total;
        all.entry(name(&seen.point)).and_modify(|known| known.total += total).or_insert(seen);
    }
    all
}

/// A single node has no peer to catch up with, so what it keeps doing once it is ready belongs to the load.
fn without_catching_up(count: &CallCount) -> CallCount {
    if count.catching_up <= MAX_CALLS_PER_START * count.starts {
        return count.clone();
    }
    CallCount { catching_up: 0, serving: count.serving + count.catching_up, ..count.clone() }
}

fn during_load(count: &CallCount, load_seconds: f64) -> Vec<Sighting> {
    let CallCount { starting, catching_up, serving, starts, .. } = *count;
    // A call that only follows a restart would never come in a step without one, and would be tried first.
    let under_load = if serving > 0 { serving + catching_up } else { 0 };
    let mut all = around(count, Since::Now, under_load, load_seconds.max(1.0));
    let is_catch_up = starting == 0 && serving == 0;
    let at_restart =
        around(count, Since::Restart, if is_catch_up { catching_up } else { starting }, starts.max(1) as f64);
    all.extend(at_restart.into_iter().map(|seen| Sighting { is_catch_up, ..seen }));
    all
}

/// Returns the points after and before a call, which occurred `total` times in this many seconds or starts.
fn around(count: &CallCount, since: Since, total: u64, span: f64) -> Vec<Sighting> {
    let sighting = |is_after| Sighting {
        point: FilePoint {
            is_after,
            operation: count.operation,
            files: count.files.clone(),
            occurrence: 1,
            since,
        },
        example: count.example.clone(),
        total,
        calls: total as f64 / span,
        is_catch_up: false,
    };
    if total == 0 { Vec::new() } else { [true, false].map(sighting).into() }
}

#[cfg(test)]
mod tests {
    use disk::internal::Operation;

    use super::*;

    fn seen(starting: u64, catching_up: u64, serving: u64) -> Vec<Sighting> {
        let files = "lock".to_owned();
        let example = files.clone();
        let count = CallCount {
            operation: Operation::Create,
            files,
            example,
            starting,
            catching_up,
            serving,
            starts: 3,
        };
        during_load(&count, 5.0).into_iter().filter(|it| it.point.is_after).collect()
    }

    #[test]
    fn a_call_that_only_follows_restarts_is_tried_with_a_restart() {
        let names = |all: Vec<Sighting>| Vec::from_iter(all.iter().map(|it| name(&it.point)));
        assert_eq!(names(seen(3, 1, 0)), ["after:create(lock)@restart"]);
        assert_eq!(names(seen(0, 1, 0)), ["after:create(lock)@restart"]);
        assert_eq!(names(seen(0, 1, 4)), ["after:create(lock)"]);
    }

    #[test]
    fn the_calls_of_several_starts_are_not_expected_at_one() {
        assert_eq!(seen(6, 0, 0)[0].calls, 2.0);
    }
}
