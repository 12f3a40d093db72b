//! Which trial of a block comes next, and what the trials have shown.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use calls::CallPoint;
use results::internal::ListedCall;

use super::agenda::{Agenda, Strike, Tried};
use super::backoff::Backoff;
use super::kinds::{Attempt, Chosen, Kind, Selection};
use super::points::Found;
use crate::engine::test_link::protocol::Spelling;

/// A lasting fault adds so many of its bounds, because a driver that backs off may then sleep as long again.
const HANG_BOUNDS: u32 = 2;

#[derive(Clone, PartialEq)]
pub(super) enum Ending {
    Passed,
    Failed { message: String, line: Option<u64>, is_crash: bool },
    Hung(Duration),
}

#[derive(Clone)]
pub(super) struct Trial {
    pub(super) strike: Option<Strike>,
    /// When it began and ended, on the run's clock.
    pub(super) span: (u64, u64),
    pub(super) ending: Ending,
    /// The error that has left its block.
    pub(super) error: Option<String>,
    /// Whether it has failed before its block, or with such an error. It has then got no wrong result.
    pub(super) was_refused: bool,
    pub(super) calls: Vec<ListedCall>,
}

/// A trial that a fault has struck.
#[derive(Clone)]
pub(super) struct Struck {
    /// Among all trials, from 0.
    number: usize,
    /// Among those with a fault.
    pub(super) position: usize,
    pub(super) attempt: Attempt,
    pub(super) trial: Trial,
}

/// A later trial than the first that has failed, although no fault has struck it.
pub(super) struct Unprovoked {
    number: usize,
    pub(super) trial: Trial,
    /// The latest trial with a fault. Without one, the test cannot be repeated at all.
    pub(super) after: Option<Struck>,
}

#[derive(Default)]
enum Phase {
    #[default]
    First,
    /// Shows that the test can be repeated, and the calls that only later runs make, as with a warm cache.
    Second,
    AtPoint(Attempt),
    /// A trial without a fault shows whether the latest one has done lasting damage.
    Control,
    Done,
}

#[derive(Default)]
pub(in crate::engine::run::driven) struct Sweep {
    phase: Phase,
    pub(super) agenda: Agenda,
    /// What the first trial has found.
    pub(super) first: Found,
    /// The names that it lacked, each with the number of later trials that had it.
    pub(super) new_names: BTreeMap<String, usize>,
    /// The names of the writes that trials without a fault have made after their block.
    pub(super) later_writes: BTreeSet<String>,
    pub(super) spelling: Spelling,
    /// Whether it has gone on to faults that the test has not named.
    pub(super) is_widened: bool,
    trials: usize,
    latest: Option<Struck>,
    /// Whether that trial has failed, and no control has passed since.
    is_suspect: bool,
    /// Whether the latest trial with a point may have failed for the damage of an earlier one.
    is_in_doubt: bool,
    /// Whether the latest trial has passed without a fault.
    is_clean: bool,
    /// A failure without a fault that may still end by itself.
    damage: Option<Unprovoked>,
    pub(super) backoff: Backoff,
    /// The points of both trials before the first fault.
    steady: Vec<CallPoint>,
    /// The fault after which the block no longer reached one of them.
    pub(super) switched_off_by: Option<Attempt>,
    /// How long damage gets to end by itself.
    healing_limit: Duration,
    /// The damage that has ended by itself.
    pub(super) healed: Vec<Unprovoked>,
    pub(super) failures: Vec<Struck>,
    pub(super) unprovoked: Option<Unprovoked>,
    pub(super) has_failed_at_first: bool,
}

impl Sweep {
    pub(super) fn new(
        selection: Selection,
        chosen: Option<Chosen>,
        spelling: Spelling,
        healing_limit: Duration,
    ) -> Self {
        Sweep { agenda: Agenda::new(selection, chosen), spelling, healing_limit, ..Sweep::default() }
    }

    /// Returns the fault of the current trial.
    pub(super) fn attempt(&self) -> Option<&Attempt> {
        if let Phase::AtPoint(attempt) = &self.phase { Some(attempt) } else { None }
    }

    /// Takes the points of any trial that no fault has struck, since the first one can differ, as by a cold cache.
    pub(super) fn learn(&mut self, found: Found) {
        if self.trials == 0 && self.agenda.chosen.is_none() {
            self.first = found.clone();
        }
        if matches!(self.phase, Phase::Second) {
            let is_steady = |point: &&CallPoint| {
                self.first.points.contains(point) && !self.first.of_sessions.contains(point)
            };
            self.steady = Vec::from_iter(found.points.iter().filter(is_steady).cloned());
        }
        for name in found.names.difference(&self.first.names) {
            *self.new_names.entry(name.clone()).or_default() += 1;
        }
        self.agenda.learn(found);
    }

    /// Returns how much longer than usual the current trial may take.
    pub(super) fn patience(&self) -> Duration {
        match &self.phase {
            Phase::AtPoint(attempt) => HANG_BOUNDS * attempt.bound.unwrap_or_default(),
            // It may block until a lease has expired.
            Phase::Control => self.healing_limit,
            Phase::First | Phase::Second | Phase::Done => Duration::ZERO,
        }
    }

    /// Returns how long to wait before the next trial.
    pub(super) fn pause(&self) -> Duration {
        self.backoff.pause
    }

    /// Notes how a trial has ended, and returns whether another one follows.
    pub(super) fn advance(&mut self, trial: Trial) -> bool {
        let number = self.trials;
        self.trials += 1;
        let has_passed = trial.ending == Ending::Passed;
        let is_clean_pass = has_passed && trial.strike.is_none();
        let follows_clean_pass = std::mem::replace(&mut self.is_clean, is_clean_pass);
        let phase = std::mem::replace(&mut self.phase, Phase::Done);
        let position = self.agenda.tried.len();
        if let Phase::AtPoint(attempt) = &phase {
            self.agenda.note(Tried { attempt: attempt.clone(), strike: trial.strike.clone() });
            self.is_in_doubt = trial.was_refused && (trial.strike.is_none() || !follows_clean_pass);
        }
        match phase {
            Phase::First if has_passed => self.phase = Phase::Second,
            Phase::First => self.has_failed_at_first = true,
            Phase::AtPoint(attempt) if trial.strike.is_some() => {
                self.follow_fault(Struck { number, position, attempt, trial });
            }
            Phase::AtPoint(attempt) if has_passed => self.follow_miss(&attempt),
            Phase::Second | Phase::Control if has_passed => self.follow_pass(),
            Phase::Second | Phase::AtPoint(_) | Phase::Control => {
                self.follow_failure(
                    Unprovoked { number, trial, after: self.latest.clone() },
                    follows_clean_pass,
                );
            }
            Phase::Done => {}
        }
        !matches!(self.phase, Phase::Done)
    }

    fn follow_fault(&mut self, struck: Struck) {
        self.backoff = Backoff::default();
        let is_bare = self.agenda.selection.is_bare;
        match struck.trial.ending {
            // Its code may still run, so no later trial could be trusted.
            Ending::Hung(_) => return self.failures.push(struck),
            Ending::Failed { .. } => self.phase = Phase::Control,
            // Under the next fault, an error that is due to this one would end the block unnoticed.
            Ending::Passed if struck.trial.error.is_some() && !is_bare => self.phase = Phase::Control,
            Ending::Passed => self.phase = self.next_point().unwrap_or(Phase::Control),
        }
        self.is_suspect = struck.trial.ending != Ending::Passed;
        self.latest = Some(struck);
    }

    fn follow_pass(&mut self) {
        let has_healed = self.damage.is_some();
        self.healed.extend(self.damage.take());
        self.backoff = Backoff::default();
        let is_suspect = std::mem::take(&mut self.is_suspect);
        if std::mem::take(&mut self.is_in_doubt) && has_healed {
            self.agenda.repeat();
        } else if is_suspect {
            self.failures.extend(self.latest.clone());
        }
        self.phase = self.next_point().or_else(|| self.widen()).unwrap_or(Phase::Done);
    }

    /// A lease expires and a circuit breaker closes by itself, so the test gets further trials, with longer pauses.
    fn follow_failure(&mut self, failed: Unprovoked, follows_clean_pass: bool) {
        // A wrong result is harm that was done, even if no later trial repeats it.
        if !failed.trial.was_refused || failed.after.is_none() || follows_clean_pass {
            self.backoff = Backoff::default();
            self.unprovoked = Some(failed);
            return;
        }
        self.damage.get_or_insert(failed);
        if self.backoff.lengthen(self.healing_limit) {
            self.phase = Phase::Control;
        } else {
            self.unprovoked = self.damage.take();
        }
    }

    /// Code with a fallback makes no call while its circuit breaker is open, so that point gets further trials too.
    fn follow_miss(&mut self, attempt: &Attempt) {
        // An answer without a length is never cut.
        let was_steady = attempt.kind != Kind::Cut && self.steady.contains(&attempt.point);
        if let Some(latest) = self.latest.as_ref().filter(|_| was_steady && self.switched_off_by.is_none()) {
            if self.backoff.lengthen(self.healing_limit) {
                self.agenda.repeat();
                self.phase = self.next_point().unwrap_or(Phase::Done);
                return;
            }
            self.switched_off_by = Some(latest.attempt.clone());
        }
        self.follow_pass();
    }

    fn next_point(&mut self) -> Option<Phase> {
        let failed_kind = self.failures.first().map(|failure| failure.attempt.kind);
        self.agenda.next(failed_kind).map(Phase::AtPoint)
    }

    /// A driver that retries hides every reset from the code, which only the other faults then test.
    fn widen(&mut self) -> Option<Phase> {
        let is_bare = self.agenda.selection.is_bare && self.agenda.chosen.is_none();
        let has_struck = self.agenda.struck().next().is_some();
        let has_absorbed_all = has_struck && self.errors() == 0 && self.failures.is_empty();
        if !is_bare || !has_absorbed_all {
            return None;
        }
        self.agenda.selection = Selection::all();
        self.is_widened = true;
        self.next_point()
    }

    /// Returns the number of faults that have ended the block with an error.
    pub(super) fn errors(&self) -> usize {
        let strikes = self.agenda.tried.iter().filter_map(|tried| tried.strike.as_ref());
        strikes.filter(|strike| strike.has_error).count()
    }

    /// Returns the first trial whose fault has made the test fail, at once or later.
    pub(super) fn blamed(&self) -> Option<&Struck> {
        self.failures.first().or_else(|| self.unprovoked.as_ref()?.after.as_ref())
    }

    /// Returns the number of the trial whose error the framework shows.
    pub(super) fn shown_trial(&self) -> Option<usize> {
        let provoked = self.blamed().filter(|it| it.trial.ending != Ending::Passed).map(|it| it.number);
        let unprovoked = self.unprovoked.as_ref().map(|it| it.number);
        provoked.or(unprovoked).or(self.has_failed_at_first.then_some(0))
    }

    pub(in crate::engine::run::driven) fn shown_calls(&self) -> Option<Vec<ListedCall>> {
        let unprovoked = self.unprovoked.as_ref().map(|it| &it.trial);
        self.blamed().map(|it| &it.trial).or(unprovoked).map(|trial| trial.calls.clone())
    }

    /// Returns when the blamed trial began and ended, and its fault.
    pub(in crate::engine::run::driven) fn first_failure(&self) -> Option<((u64, u64), String)> {
        self.blamed().map(|struck| (struck.trial.span, struck.attempt.label()))
    }
}

#[cfg(test)]
mod tests;
