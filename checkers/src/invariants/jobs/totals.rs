//! Counts jobs for the details of the result, and words what they leave in doubt.

use std::time::Duration;

use super::JobPromise;
use super::ledger::Job;
use super::life::{Fate, Life};
use crate::invariants::shape::NONE;
use crate::record::encoding::ValueRef;
use crate::verdicts::verdict::CheckResult;

/// Faults do not repeat a finished job this often.
const ENDLESS_REPEATS: usize = 10;
const MAX_NAMED: usize = 5;

/// Numbers of jobs, whether or not the promise allows what they count.
#[derive(Default)]
pub(super) struct Totals {
    submitted: usize,
    acknowledged: usize,
    finished: usize,
    unfinished: usize,
    pending: usize,
    repeated: usize,
    repeated_effect: usize,
    overlapping: usize,
    interrupted: usize,
    slowest: Option<Duration>,
    /// The acknowledged jobs whose effect is in doubt.
    unproven: Vec<i64>,
    /// The highest number of attempts that ended one job, with that job.
    most_runs: Option<(usize, i64)>,
}

impl Totals {
    pub(super) fn add(&mut self, id: ValueRef<'_>, job: &Job, life: &Life, taken: Option<Duration>) {
        let id = id.as_int().unwrap_or_default();
        let is_acknowledged = job.acknowledged != NONE;
        let is_unfinished = is_acknowledged && life.fate == Fate::Unfinished;
        let is_listed_twice = life.effects.is_some_and(|effects| effects.count > 1);
        self.submitted += usize::from(job.submitted != NONE);
        self.acknowledged += usize::from(is_acknowledged);
        self.finished += usize::from(life.fate == Fate::Finished);
        self.unfinished += usize::from(is_unfinished);
        self.pending += usize::from(is_unfinished && job.is_listed);
        self.repeated += usize::from(life.repeat.is_some());
        self.repeated_effect += usize::from(life.two_effects.is_some() || is_listed_twice);
        self.overlapping += usize::from(life.overlap.is_some());
        self.interrupted += usize::from(life.interrupted.is_some());
        self.slowest = self.slowest.max(taken);
        self.most_runs = self.most_runs.max(Some((life.runs, id)));
        if is_acknowledged && life.fate == Fate::Unproven {
            self.unproven.push(id);
        }
    }

    /// Returns why jobs without a violation still do not show that the promise was kept.
    pub(super) fn doubt(&self, promise: JobPromise) -> Option<String> {
        if !self.unproven.is_empty() && promise != JobPromise::AtMostOnce {
            return Some(format!(
                "{} may have had no effect: an attempt was interrupted, and a later one only skipped the work; add \
                 the operation `effects` to the client, which lists the real effects",
                self.unproven_jobs()
            ));
        }
        let has_none = self.finished == 0 && self.unproven.is_empty();
        has_none.then(|| "no job finished, so there is nothing to check".to_owned())
    }

    fn unproven_jobs(&self) -> String {
        let named: Vec<String> = self.unproven.iter().take(MAX_NAMED).map(i64::to_string).collect();
        let named = named.join(", ");
        match self.unproven.len() {
            1 => format!("job {named}"),
            2..=MAX_NAMED => format!("the jobs {named}"),
            count => format!("the jobs {named} and {} more", count - MAX_NAMED),
        }
    }

    pub(super) fn describe(&self, result: CheckResult) -> CheckResult {
        let mut result = result
            .with("submitted_count", self.submitted)
            .with("acknowledged_count", self.acknowledged)
            .with("finished_count", self.finished)
            .with("unfinished_count", self.unfinished)
            .with("unproven_count", self.unproven.len())
            .with("pending_count", self.pending)
            .with("repeated_count", self.repeated)
            .with("repeated_effect_count", self.repeated_effect)
            .with("overlapping_count", self.overlapping)
            .with("interrupted_count", self.interrupted);
        if let Some(slowest) = self.slowest {
            result = result.with("slowest_ms", u64::try_from(slowest.as_millis()).unwrap_or(u64::MAX));
        }
        if let Some((runs, id)) = self.most_runs.filter(|(runs, _)| *runs >= ENDLESS_REPEATS) {
            let warning =
                format!("job {id} ran {runs} times; check that a finished job is removed from the broker");
            result = result.with("warning", warning);
        }
        result
    }
}
