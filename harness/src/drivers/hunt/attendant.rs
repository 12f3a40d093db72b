//! Looks after one real run of a hunt: grants its longer waits, and ends it when the budget does.

use std::path::Path;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use checkers::EventType;
use results::store::RunDir;
use results::store::file::LATEST;

use super::deadline::Deadline;
use super::machine::Share;
use super::second_look::SecondLook;
use crate::drivers::failure_search::sample::{Attendant, Stopping};
use crate::drivers::failure_search::scenario::Scenario;
use crate::engine::patience::{Mailbox, Terms};

/// The time that a run has to heal after a signal. A server that does not start can keep it waiting for minutes.
const LAST_HEALING: Duration = Duration::from_secs(20);

/// What a hunt learns from its first run while that lasts.
pub(super) struct FirstRun {
    began: Instant,
    /// The time until it served.
    pub(super) start: OnceLock<Duration>,
}

impl FirstRun {
    pub(super) fn new() -> Self {
        FirstRun { began: Instant::now(), start: OnceLock::new() }
    }

    /// Notes when the run under `root` begins to serve.
    fn watch(&self, root: &Path) {
        if self.start.get().is_none() && has_served(root) {
            self.start.get_or_init(|| self.began.elapsed());
        }
    }
}

/// Whether a run may wait past its limits.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum MayWait {
    /// Its faults are not promised, so an outage says nothing.
    No,
    /// It is the first. A system that cannot work at all must be reported at once.
    OnceServed,
    Yes,
}

pub(super) struct RunAttendant<'a> {
    pub(super) share: Share<'a>,
    second_look: &'a SecondLook,
    deadline: &'a Deadline<'a>,
    scenario: &'a Scenario,
    may_wait: MayWait,
    pub(super) first_run: Option<&'a FirstRun>,
    mailbox: Option<Mailbox>,
    /// Up to when its longer wait is counted, once it has one.
    counted_until: Option<Instant>,
    /// When the run must have ended, once it was asked to end its load.
    due: Option<Instant>,
    signalled_at: Option<Instant>,
    /// Whether the run did not end by `due`.
    pub(super) is_overdue: bool,
}

impl<'a> RunAttendant<'a> {
    /// Waits until the run may begin.
    pub(super) fn new(
        second_look: &'a SecondLook,
        deadline: &'a Deadline<'a>,
        scenario: &'a Scenario,
        may_wait: MayWait,
    ) -> Self {
        RunAttendant {
            share: second_look.machine.share(),
            second_look,
            deadline,
            scenario,
            may_wait,
            first_run: None,
            mailbox: None,
            counted_until: None,
            due: None,
            signalled_at: None,
            is_overdue: false,
        }
    }

    /// Returns whether the end of the search has shortened the run.
    pub(super) fn has_cut_short(&self) -> bool {
        self.due.is_some() || self.signalled_at.is_some()
    }

    /// Returns whether the run was killed, or its result comes too late.
    pub(super) fn has_given_up(&self) -> bool {
        let last_check = self.scenario.args.check_limit.saturating_add(LAST_HEALING);
        self.deadline.is_abandoned() || self.signalled_at.is_some_and(|at| at.elapsed() >= last_check)
    }

    fn answer(&mut self, root: &Path) {
        if let Some(until) = &mut self.counted_until {
            let before = std::mem::replace(until, Instant::now());
            return self.share.note_waiting(before.elapsed());
        }
        let Some(mailbox) = &self.mailbox else { return };
        let Some(awaited) = mailbox.request() else { return };
        if self.may_wait == MayWait::OnceServed && has_served(root) {
            self.may_wait = MayWait::Yes;
        }
        if self.may_wait != MayWait::Yes || self.second_look.has_outlasted(awaited) {
            mailbox.refuse();
        } else if self.share.try_alone() {
            mailbox.grant();
            self.deadline.note_wait(self.second_look.terms(self.scenario).wait);
            self.counted_until = Some(Instant::now());
        }
    }

    /// Returns whether a run may go on past the search, to show whether the system recovers from its last faults.
    fn lets_finish(&mut self) -> bool {
        // Without its final reads, a run would have tried all its points in vain.
        let has_points = self.scenario.steps().iter().any(|step| step.file_point().is_some());
        let is_awaited = self.deadline.awaits_recoveries() || has_points && self.deadline.has_budget_left();
        let Some(mailbox) = self.mailbox.as_ref().filter(|_| is_awaited) else { return false };
        let Some(due) = self.due else {
            self.due = Instant::now().checked_add(self.time_after_load());
            return mailbox.end_load().is_ok();
        };
        self.is_overdue = Instant::now() >= due;
        !self.is_overdue
    }

    /// Returns the sum of the waits after the load: for the clients and for the cluster to settle, each also longer,
    /// for the final reads, and for the check.
    fn time_after_load(&self) -> Duration {
        let args = &self.scenario.args;
        let wait = args.recovery_limit.saturating_add(self.second_look.terms(self.scenario).wait);
        let final_wait = self.scenario.plan().map(|plan| plan.longest_final_wait()).unwrap_or_default();
        let waits = [wait, wait, final_wait, args.check_limit, LAST_HEALING];
        waits.into_iter().fold(Duration::ZERO, Duration::saturating_add)
    }
}

impl Attendant for RunAttendant<'_> {
    fn terms(&mut self, root: &Path, run_limit: Duration) -> std::io::Result<Option<Terms>> {
        if self.may_wait == MayWait::No {
            return Ok(Some(Terms { wait: Duration::ZERO, ..self.second_look.terms(self.scenario) }));
        }
        self.mailbox = Some(Mailbox::new(root, run_limit)?);
        Ok(Some(Terms { mailbox: self.mailbox.clone(), ..self.second_look.terms(self.scenario) }))
    }

    fn attend(&mut self, root: &Path, is_search_over: bool) -> Option<Stopping> {
        if self.signalled_at.is_none() {
            self.answer(root);
            if let Some(first) = self.first_run {
                first.watch(root);
            }
            if !is_search_over || self.lets_finish() {
                return None;
            }
            self.signalled_at = Some(Instant::now());
        }
        Some(if self.has_given_up() { Stopping::AtOnce } else { Stopping::InOrder })
    }
}

/// Returns whether an operation of the run under `root` has succeeded.
fn has_served(root: &Path) -> bool {
    let read = RunDir::open(&root.join(LATEST)).and_then(|dir| dir.read_history());
    let (history, _) = read.ok().flatten().unwrap_or_default();
    history.events().any(|event| event.event_type == EventType::Ok && !event.process.is_nemesis())
}
