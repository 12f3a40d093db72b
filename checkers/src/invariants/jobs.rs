//! Checks a job queue against its promise, from the submissions of clients and the reports of workers.
//!
//! `submit` takes the id of a job, which is also its idempotency key. `pending` returns the ids that the broker
//! still holds, and `effects` one id for each real effect. The reports are [`JobEvent`]s.
//!
//! | anomaly | meaning | promises |
//! |---|---|---|
//! | `lost-job` | acknowledged and unfinished, with no open attempt, and not in the last `pending` | not at-most-once |
//! | `stuck-job` | acknowledged and unfinished, with an open attempt or in the last `pending` | not at-most-once |
//! | `late-job` | finished later than the deadline after its first acknowledgement | all |
//! | `job-ran-twice` | two effects, or under at-most-once two starts | not at-least-once |
//! | `concurrent-job` | two attempts did their work at once | at-most-once, or if exclusive |
//! | `unexpected-job` | an attempt started before any submission that did not fail | all |
//!
//! At-most-once allows every unfinished job. Even one that is listed and never started may be in a dead-letter list,
//! because its worker died between fetching it and reporting the start.
//!
//! The last `effects` says whether a job is finished. Without it, a `done` does. A `skipped` alone finishes nothing.
//! After an attempt that failed or died, it leaves the job unproven, because that attempt may have stored only its
//! idempotency key.

pub(crate) mod event;
mod ledger;
mod life;
mod problem;
mod totals;
pub(crate) mod untimed;

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::findings::{Findings, valid_unless};
use super::shape::{NONE, Undecided, or_unknown, require_invocations, validate_operations};
use crate::basics::meter::BudgetMeter;
use crate::checking::answers::{Mismatch, repeated};
use crate::checking::checker::{Budget, Checker};
use crate::checking::model::DecodeError;
use crate::record::encoding::ValueRef;
use crate::record::history::History;
use crate::verdicts::verdict::CheckResult;
use event::JobState;
use ledger::{Attempt, Job, Ledger};
use life::{Fate, Life};
use problem::{Case, Problem};
use totals::Totals;

const NAME: &str = "jobs";
const SUBMIT: &str = "submit";
const PENDING: &str = "pending";
const EFFECTS: &str = "effects";

const NO_REPORTS: &str = "no worker reported a job; check that the workers start in time, and that the job \
                          function calls the helper, as in `with stormglass.job(id):`";

const NO_EFFECT_LIST: &str = "`effects` failed at the end of the run, so the effects of the jobs are unknown; look at \
                              its errors, and raise --op-timeout if the list is long";

/// What a job queue promises for each acknowledged job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum JobPromise {
    /// It finishes, and may run several times.
    #[default]
    AtLeastOnce,
    /// It starts once or never.
    AtMostOnce,
    /// It has its effect exactly once, however often it is submitted or started.
    OneEffect,
}

impl JobPromise {
    /// The entry in the details of a result that has the promise that was checked.
    pub const DETAIL: &str = "promise";
}

/// Checks that jobs run as often as promised.
#[derive(Clone, Copy, Debug, Default)]
pub struct Jobs {
    /// How often a job may run.
    pub promise: JobPromise,
    /// Whether two attempts at once are a violation. Under at-most-once they always are.
    pub exclusive: bool,
    /// The longest time from the acknowledgement of a job until it is finished.
    pub deadline: Option<Duration>,
}

impl Checker for Jobs {
    fn name(&self) -> &str {
        NAME
    }

    fn understands(&self, history: &History) -> Result<(), DecodeError> {
        validate_operations(self, history, "a job queue", &[SUBMIT, PENDING, EFFECTS])
    }

    fn compare_answer(&self, f: &str, request: ValueRef<'_>, answer: ValueRef<'_>) -> Result<(), Mismatch> {
        if f == PENDING || f == EFFECTS {
            super::answers::job_ids(f, answer)
        } else {
            repeated(f, request, answer)
        }
    }

    fn knows_processes(&self) -> bool {
        false
    }

    fn check(&self, history: &History, budget: &Budget<'_>) -> CheckResult {
        or_unknown(NAME, self.try_check(history, budget))
    }
}

impl Jobs {
    fn try_check(&self, history: &History, budget: &Budget<'_>) -> Result<CheckResult, Undecided> {
        self.understands(history)?;
        require_invocations(history)?;
        let ledger = Ledger::of(history, budget)?;
        let has_reports = ledger.attempt_count() > 0;
        let mut meter = BudgetMeter::for_scan(budget);
        let mut findings = Findings::new(history);
        let mut totals = Totals::default();
        let mut attempts = Vec::new();
        for (id, job) in ledger.jobs() {
            attempts.clear();
            attempts.extend(ledger.attempts_at(job));
            meter.scanned(attempts.len() + 1)?;
            let life = Life::of(&attempts, ledger.effects_of(job), self.promise);
            let finish = life.finish.filter(|_| life.fate != Fate::Unfinished);
            let taken = finish.and_then(|finish| ledger.time_taken(job, finish));
            totals.add(id, job, &life, taken);
            // Without any report, the likely cause is a job function that does not call the helper.
            if !has_reports {
                continue;
            }
            let case = Case { history, id, job, listing: ledger.listing, effects: ledger.effect_list };
            let problems = [
                unexpected(job, &life),
                self.repeated(&life),
                self.concurrent(&life),
                self.unfinished(job, &life, &attempts),
                self.late(&life, taken),
            ];
            let is_proven =
                |problem: &Problem| !ledger.lacks_effect_list() || !problem.needs_effects(&attempts);
            for problem in problems.into_iter().flatten().filter(is_proven) {
                case.report(problem, &mut findings);
            }
        }
        let result = findings.conclude(NAME, || {
            let reason = match has_reports {
                false => Some(NO_REPORTS.to_owned()),
                true if ledger.lacks_effect_list() => Some(NO_EFFECT_LIST.to_owned()),
                true => totals.doubt(self.promise),
            };
            valid_unless(NAME, reason)
        });
        let result = result.with(JobPromise::DETAIL, self.promise);
        Ok(totals.describe(result).with("attempt_count", ledger.attempt_count()))
    }

    fn repeated(&self, life: &Life) -> Option<Problem> {
        let listed =
            life.effects.filter(|it| it.count > 1).map(|it| Problem::ListedTwice(it.count, life.repeat));
        match self.promise {
            JobPromise::AtLeastOnce => None,
            // The overlap is the more exact name.
            JobPromise::AtMostOnce if life.overlap.is_some() => None,
            JobPromise::AtMostOnce => life.repeat.map(Problem::StartedTwice).or(listed),
            JobPromise::OneEffect => life.two_effects.map(Problem::TwoEffects).or(listed),
        }
    }

    fn concurrent(&self, life: &Life) -> Option<Problem> {
        let is_forbidden = self.exclusive || self.promise == JobPromise::AtMostOnce;
        life.overlap.filter(|_| is_forbidden).map(Problem::Concurrent)
    }

    fn unfinished(&self, job: &Job, life: &Life, attempts: &[Attempt]) -> Option<Problem> {
        if self.promise == JobPromise::AtMostOnce || job.acknowledged == NONE || life.fate != Fate::Unfinished
        {
            return None;
        }
        let is_only_skipped =
            attempts.iter().all(|it| matches!(it.state, JobState::Skipped | JobState::Aborted));
        Some(match (life.open, life.last) {
            (Some(open), _) => Problem::NeverEnded(open),
            (None, last) if job.is_listed => Problem::Held(last),
            (None, Some(last)) if is_only_skipped && last.state == JobState::Skipped => {
                Problem::OnlySkipped(last)
            }
            (None, last) => life.finish.map_or(Problem::Lost(last), Problem::WithoutEffect),
        })
    }

    fn late(&self, life: &Life, taken: Option<Duration>) -> Option<Problem> {
        let deadline = self.deadline?;
        let taken = taken.filter(|taken| *taken > deadline)?;
        Some(Problem::Late { finish: life.finish?, taken, deadline })
    }
}

fn unexpected(job: &Job, life: &Life) -> Option<Problem> {
    life.first.filter(|first| first.start < job.submitted).map(Problem::Unexpected)
}
