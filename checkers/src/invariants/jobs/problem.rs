//! The violations of one job, with their evidence and their sentences.

use std::time::Duration;

use super::event::{JobEvent, JobState};
use super::ledger::{Attempt, Job};
use super::life::Pair;
use crate::invariants::findings::Findings;
use crate::invariants::shape::NONE;
use crate::record::abbreviate::shorten;
use crate::record::encoding::ValueRef;
use crate::record::history::History;
use crate::verdicts::particulars::Particulars;

#[derive(Clone, Copy)]
pub(super) enum Problem {
    /// It has the last attempt, if there was one.
    Lost(Option<Attempt>),
    /// Every attempt skipped the job, or was aborted before its work. It has the last one.
    OnlySkipped(Attempt),
    /// The list of effects lacks the job, although this attempt has reported it as finished.
    WithoutEffect(Attempt),
    /// The broker still has the job. It has the last attempt, if there was one.
    Held(Option<Attempt>),
    NeverEnded(Attempt),
    Late {
        finish: Attempt,
        taken: Duration,
        deadline: Duration,
    },
    StartedTwice(Pair),
    TwoEffects(Pair),
    /// The list has this many effects, which the reports do not show. It has the first two attempts, if there were.
    ListedTwice(u32, Option<Pair>),
    Concurrent(Pair),
    Unexpected(Attempt),
}

impl Problem {
    fn name(self) -> &'static str {
        match self {
            Problem::Lost(_) | Problem::OnlySkipped(_) | Problem::WithoutEffect(_) => "lost-job",
            Problem::Held(_) | Problem::NeverEnded(_) => "stuck-job",
            Problem::Late { .. } => "late-job",
            Problem::StartedTwice(_) | Problem::TwoEffects(_) | Problem::ListedTwice(..) => "job-ran-twice",
            Problem::Concurrent(_) => "concurrent-job",
            Problem::Unexpected(_) => "unexpected-job",
        }
    }

    /// Returns whether a list of the effects could refute it.
    pub(super) fn needs_effects(self, attempts: &[Attempt]) -> bool {
        match self {
            Problem::TwoEffects(_) => true,
            Problem::Lost(_) | Problem::Held(_) => attempts.iter().any(Attempt::is_in_doubt),
            _ => false,
        }
    }

    /// Returns the positions of the reports that show it, in order.
    fn reports(self) -> Vec<usize> {
        let both = |attempt: Attempt| [attempt.start, attempt.end];
        let mut positions = match self {
            Problem::Lost(last) | Problem::Held(last) => last.into_iter().flat_map(both).collect(),
            Problem::OnlySkipped(attempt)
            | Problem::WithoutEffect(attempt)
            | Problem::Late { finish: attempt, .. } => both(attempt).to_vec(),
            Problem::NeverEnded(attempt) | Problem::Unexpected(attempt) => vec![attempt.start],
            Problem::StartedTwice([first, second]) => vec![first.start, second.start],
            Problem::Concurrent([first, second]) => vec![first.start, second.start, first.end],
            Problem::TwoEffects(pair) => pair.into_iter().flat_map(both).collect(),
            Problem::ListedTwice(_, pair) => pair.into_iter().flatten().flat_map(both).collect(),
        };
        positions.retain(|position| *position != NONE);
        positions.sort_unstable();
        positions.into_iter().map(|position| position as usize).collect()
    }
}

/// One job in its history.
pub(super) struct Case<'a> {
    pub(super) history: &'a History,
    pub(super) id: ValueRef<'a>,
    pub(super) job: &'a Job,
    /// The invocation of the last `pending` that was answered.
    pub(super) listing: Option<usize>,
    /// The same for `effects`.
    pub(super) effects: Option<usize>,
}

impl Case<'_> {
    pub(super) fn report(&self, problem: Problem, findings: &mut Findings<'_>) {
        let reports = problem.reports();
        let submission = self.submission(problem);
        let listing = self.quoted_listing(problem);
        // The final `pending` would give all losses the same time.
        let revealed = reports.last().copied().or_else(|| self.history.partner(submission?));
        let time = revealed.map(|position| self.history.event(position).time);
        let calls: Vec<usize> = submission.into_iter().chain(listing).collect();
        findings.add_at(problem.name(), time, &calls, &[self.id], || {
            let particulars = Particulars { job: self.id.as_int(), reports, ..Particulars::default() };
            (self.sentence(problem), particulars)
        });
    }

    /// Returns the invocation of the submission to quote.
    fn submission(&self, problem: Problem) -> Option<usize> {
        let known = |position: u32| (position != NONE).then_some(position as usize);
        let acknowledged = known(self.job.acknowledged).and_then(|answer| self.history.partner(answer));
        match problem {
            Problem::Unexpected(_) => known(self.job.refused.min(self.job.submitted)),
            _ => acknowledged.or(known(self.job.submitted)).or(known(self.job.refused)),
        }
    }

    fn quoted_listing(&self, problem: Problem) -> Option<usize> {
        match problem {
            Problem::Held(_) => self.listing,
            Problem::WithoutEffect(_) | Problem::ListedTwice(..) => self.effects,
            // An earlier list says nothing about this job.
            Problem::Lost(_) => self.listing.filter(|call| *call > self.job.acknowledged as usize),
            _ => None,
        }
    }

    fn sentence(&self, problem: Problem) -> String {
        let job = format!("job {}", shorten(&self.id));
        let acknowledged = || format!("{job} was acknowledged at {}", self.moment(self.job.acknowledged));
        match problem {
            Problem::Lost(last) => {
                let is_absent = self.quoted_listing(problem).is_some();
                let broker = if is_absent { "; the broker no longer has it" } else { "" };
                format!("{}, but {}{broker}", acknowledged(), self.unfinished(last))
            }
            Problem::OnlySkipped(last) => format!(
                "{}, but never had its effect: every attempt that got to its work skipped it, the last on {} at {}",
                acknowledged(),
                self.worker(last),
                self.moment(last.end)
            ),
            Problem::WithoutEffect(finish) => format!(
                "{}, but `effects` does not list it, although an attempt started {} and {}",
                acknowledged(),
                self.start(finish),
                self.end(finish)
            ),
            Problem::ListedTwice(count, None) => format!("`effects` lists {job} {count} times"),
            Problem::ListedTwice(count, Some([first, second])) => format!(
                "`effects` lists {job} {count} times: it started {} and again {}; the first attempt {}",
                self.start(first),
                self.start(second),
                self.end(first)
            ),
            Problem::Held(last) => {
                format!("{}, but {}; the broker still has it", acknowledged(), self.unfinished(last))
            }
            Problem::NeverEnded(open) => {
                format!("{} and started {}, but that attempt never ended", acknowledged(), self.start(open))
            }
            Problem::Late { finish, taken, deadline } => format!(
                "{} and finished on {} at {}, which took {}; the deadline is {}",
                acknowledged(),
                self.worker(finish),
                self.moment(finish.end),
                seconds(taken),
                seconds(deadline)
            ),
            Problem::StartedTwice([first, second]) => format!(
                "{job} started {} and again {}; the first attempt {}",
                self.start(first),
                self.start(second),
                self.end(first)
            ),
            Problem::TwoEffects([first, second]) => format!(
                "{job} had its effect twice: on {} at {} and on {} at {}",
                self.worker(first),
                self.moment(first.end),
                self.worker(second),
                self.moment(second.end)
            ),
            Problem::Concurrent([first, second]) => format!(
                "{job} started {} while {} was running it, from {} to {}",
                self.start(second),
                self.worker(first),
                self.moment(first.start),
                self.moment(first.end)
            ),
            Problem::Unexpected(first) => {
                let why = if self.job.refused < first.start {
                    "its submission failed"
                } else {
                    "no client had submitted it"
                };
                format!("{job} started {}, although {why}", self.start(first))
            }
        }
    }

    fn unfinished(&self, last: Option<Attempt>) -> String {
        match last {
            Some(last) => format!(
                "never finished: its last attempt started {} and {}",
                self.start(last),
                self.end(last)
            ),
            None => "no worker started it".to_owned(),
        }
    }

    fn start(&self, attempt: Attempt) -> String {
        format!("on {} at {}", self.worker(attempt), self.moment(attempt.start))
    }

    fn end(&self, attempt: Attempt) -> String {
        let verb = match attempt.state {
            JobState::Started => return "never ended".to_owned(),
            JobState::Done => "finished at",
            JobState::Skipped => "skipped it at",
            JobState::Failed => "failed at",
            JobState::Died | JobState::Aborted => "had died by",
        };
        format!("{verb} {}", self.moment(attempt.end))
    }

    fn worker(&self, attempt: Attempt) -> &str {
        JobEvent::read(&self.history.event(attempt.start as usize)).map_or("a worker", |report| report.node)
    }

    fn moment(&self, position: u32) -> String {
        seconds(Duration::from_nanos(self.history.event(position as usize).time))
    }
}

fn seconds(time: Duration) -> String {
    format!("{:.3} s", time.as_secs_f64())
}
