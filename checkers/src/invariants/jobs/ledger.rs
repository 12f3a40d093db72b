//! Collects the submissions and attempts of each job in one pass. It holds only positions, so that a job with one
//! attempt takes about 60 bytes.

use std::collections::HashMap;
use std::time::Duration;

use super::event::{JOB_EVENT, JobEvent, JobState};
use super::untimed::Untimed;
use super::{EFFECTS, PENDING, SUBMIT};
use crate::basics::hash::FastHash;
use crate::basics::meter::BudgetMeter;
use crate::checking::checker::Budget;
use crate::invariants::shape::{NONE, Numbering, Undecided, decode_error, elements, shape_error};
use crate::record::encoding::ValueRef;
use crate::record::event::{EventRef, EventType};
use crate::record::history::History;

const REPORT: &str = r#"{"job": integer, "attempt": integer, "node": name, "state": state}"#;

/// The positions of one job's events. Those that it lacks are [`NONE`].
#[derive(Clone, Copy)]
pub(super) struct Job {
    /// The invocation of the first submission that did not fail.
    pub(super) submitted: u32,
    /// The invocation of the first submission that failed.
    pub(super) refused: u32,
    /// The first `ok` of a submission.
    pub(super) acknowledged: u32,
    /// Whether the last `pending` lists it.
    pub(super) is_listed: bool,
    /// How often the last `effects` lists it, and how often one before the first submission does.
    effects: u32,
    earlier_effects: u32,
    /// The ends of its list in [`Ledger::attempts`].
    first_attempt: u32,
    last_attempt: u32,
}

impl Job {
    const NEW: Job = Job {
        submitted: NONE,
        refused: NONE,
        acknowledged: NONE,
        is_listed: false,
        effects: 0,
        earlier_effects: 0,
        first_attempt: NONE,
        last_attempt: NONE,
    };
}

#[derive(Clone, Copy)]
pub(super) struct Attempt {
    pub(super) start: u32,
    /// [`NONE`] as long as the state is `Started`.
    pub(super) end: u32,
    pub(super) state: JobState,
    /// The job's next attempt.
    next: u32,
}

impl Attempt {
    /// Returns whether it ended without saying whether it had its effect.
    pub(super) fn is_in_doubt(&self) -> bool {
        matches!(self.state, JobState::Failed | JobState::Died)
    }

    pub(super) fn is_interrupted(&self) -> bool {
        self.is_in_doubt() || self.state == JobState::Aborted
    }
}

/// What the last list of effects says about a job.
#[derive(Clone, Copy)]
pub(super) struct Effects {
    /// The position of the list's invocation.
    pub(super) asked_at: u32,
    /// The number of its effects in this run.
    pub(super) count: u32,
    /// Whether an earlier run has left an effect under the same id.
    pub(super) had_one_before: bool,
}

pub(super) struct Ledger<'h> {
    history: &'h History,
    ids: Numbering<'h>,
    jobs: Vec<Job>,
    attempts: Vec<Attempt>,
    /// The index and the job of each attempt that has not ended, by its number in the history.
    open: HashMap<u64, (usize, i64), FastHash>,
    /// The invocation of the last `pending` that was answered.
    pub(super) listing: Option<usize>,
    /// The same for `effects`, after the first submission and before it.
    pub(super) effect_list: Option<usize>,
    earlier_effect_list: Option<usize>,
    /// Whether a client was asked for `effects` after the first submission.
    has_asked_for_effects: bool,
    untimed: Untimed,
}

impl<'h> Ledger<'h> {
    pub(super) fn of(history: &'h History, budget: &Budget<'_>) -> Result<Self, Undecided> {
        let mut ledger = Ledger {
            history,
            ids: Numbering::of(history),
            jobs: Vec::new(),
            attempts: Vec::new(),
            open: HashMap::default(),
            listing: None,
            effect_list: None,
            earlier_effect_list: None,
            has_asked_for_effects: false,
            untimed: Untimed::default(),
        };
        let mut meter = BudgetMeter::for_scan(budget);
        let [submit, pending, effects, report] =
            [SUBMIT, PENDING, EFFECTS, JOB_EVENT].map(|f| history.f_number(f));
        for (position, event) in history.events().enumerate() {
            meter.scanned(1)?;
            let f = Some(event.f_number);
            if event.process.is_nemesis() {
                if f == report {
                    ledger.add_report(position, &event)?;
                } else {
                    ledger.untimed.note(&event);
                }
            } else if event.is_invoke() && f == submit {
                ledger.add_submission(position, event.value)?;
            } else if event.is_invoke() && f == effects {
                ledger.has_asked_for_effects = !ledger.jobs.is_empty();
            } else if event.event_type == EventType::Ok && f == pending {
                ledger.listing = ledger.listing.max(history.partner(position));
            } else if event.event_type == EventType::Ok && f == effects && ledger.jobs.is_empty() {
                ledger.earlier_effect_list = history.partner(position);
            } else if event.event_type == EventType::Ok && f == effects {
                ledger.effect_list = ledger.effect_list.max(history.partner(position));
            }
        }
        ledger.mark_each(ledger.listing, |job| job.is_listed = true)?;
        ledger.mark_each(ledger.effect_list, |job| job.effects += 1)?;
        ledger.mark_each(ledger.earlier_effect_list, |job| job.earlier_effects += 1)?;
        Ok(ledger)
    }

    /// Returns each job with its id, in the order of first appearance.
    pub(super) fn jobs(&self) -> impl Iterator<Item = (ValueRef<'h>, &Job)> {
        self.jobs.iter().enumerate().map(|(number, job)| (self.ids.value(number), job))
    }

    /// Returns the attempts at a job in the order of their starts.
    pub(super) fn attempts_at(&self, job: &Job) -> impl Iterator<Item = Attempt> {
        let at = |index: u32| self.attempts.get(index as usize).copied();
        std::iter::successors(at(job.first_attempt), move |attempt| at(attempt.next))
    }

    /// Returns whether the client has a list of the effects, but never answered with it at the end.
    pub(super) fn lacks_effect_list(&self) -> bool {
        self.has_asked_for_effects && self.effect_list.is_none()
    }

    /// Returns `None` if no client has listed the effects.
    pub(super) fn effects_of(&self, job: &Job) -> Option<Effects> {
        Some(Effects {
            asked_at: self.effect_list? as u32,
            count: job.effects.saturating_sub(job.earlier_effects),
            had_one_before: job.earlier_effects > 0,
        })
    }

    /// Returns the time from the acknowledgement of a job until it was finished. A worker can be faster than the
    /// answer.
    pub(super) fn time_taken(&self, job: &Job, finish: Attempt) -> Option<Duration> {
        let acknowledged = self.history.get(job.acknowledged as usize)?.time;
        let finished = self.history.event(finish.end as usize).time;
        Some(Duration::from_nanos(self.untimed.timed_part(acknowledged..finished)))
    }

    pub(super) fn attempt_count(&self) -> usize {
        self.attempts.len()
    }

    fn job(&mut self, id: ValueRef<'h>) -> &mut Job {
        let number = self.ids.number(id);
        self.jobs.resize(self.ids.len(), Job::NEW);
        &mut self.jobs[number]
    }

    fn add_submission(&mut self, call: usize, id: ValueRef<'h>) -> Result<(), Undecided> {
        let history = self.history;
        if id.as_int().is_none() {
            return Err(shape_error(history, call, "an integer as the id of the job").into());
        }
        let job = self.job(id);
        let completion = history.partner(call).map(|at| (at, history.brief(at).event_type));
        if let Some((_, EventType::Fail)) = completion {
            job.refused = job.refused.min(call as u32);
            return Ok(());
        }
        job.submitted = job.submitted.min(call as u32);
        if let Some((at, EventType::Ok)) = completion {
            job.acknowledged = job.acknowledged.min(at as u32);
        }
        Ok(())
    }

    fn add_report(&mut self, position: usize, event: &EventRef<'h>) -> Result<(), Undecided> {
        let history = self.history;
        let (Some(report), Some(id)) = (JobEvent::read(event), event.value.get("job")) else {
            return Err(shape_error(history, position, REPORT).into());
        };
        let contradiction = |what: &str| {
            let problem = format!("attempt {} at job {} {what}", report.attempt, report.job);
            Undecided::from(decode_error(history, position, problem))
        };
        if report.state == JobState::Started {
            if self.open.insert(report.attempt, (self.attempts.len(), report.job)).is_some() {
                return Err(contradiction("has the number of an attempt that is still running"));
            }
            self.add_start(position, id);
            return Ok(());
        }
        let open = self.open.remove(&report.attempt).filter(|(_, job)| *job == report.job);
        let (index, _) = open.ok_or_else(|| contradiction("ends, but is not running"))?;
        self.attempts[index].end = position as u32;
        self.attempts[index].state = report.state;
        Ok(())
    }

    fn add_start(&mut self, position: usize, id: ValueRef<'h>) {
        let index = self.attempts.len() as u32;
        let job = self.job(id);
        job.first_attempt = job.first_attempt.min(index);
        let previous = std::mem::replace(&mut job.last_attempt, index);
        if previous != NONE {
            self.attempts[previous as usize].next = index;
        }
        self.attempts.push(Attempt {
            start: position as u32,
            end: NONE,
            state: JobState::Started,
            next: NONE,
        });
    }

    /// Calls `mark` for each entry in the answer to the operation at `call`.
    fn mark_each(&mut self, call: Option<usize>, mark: fn(&mut Job)) -> Result<(), Undecided> {
        let Some(answer) = call.and_then(|call| self.history.partner(call)) else { return Ok(()) };
        for id in elements(self.history, answer)? {
            if let Some(number) = self.ids.find(id) {
                mark(&mut self.jobs[number]);
            }
        }
        Ok(())
    }
}
