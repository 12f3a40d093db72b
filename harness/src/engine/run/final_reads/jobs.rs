//! Waits for the jobs that are unfinished at the end, and tests that workers still get new ones.

use std::cell::Cell;
use std::time::Duration;

use checkers::{Checker, EventType, History, Operation};
use results::internal::{Awaited, FinalWaitEvent, Sought, Undelivered};
use results::nemesis::NemesisLog;
use results::nemesis::events::phase;
use workloads::Op;
use workloads::generator::ops;

use super::{ANNOUNCE_AFTER, FIRST_PAUSE, FinalPhase};
use crate::engine::run::jobs::JobReports;
use crate::engine::run::jobs::listing::{EFFECTS, Listing, PENDING};
use crate::engine::run::load::{Load, LoadError};
use crate::engine::run::recovery::waits;

/// Workers that have been idle for this long have no backlog. It is longer than the polling interval of most.
const IDLE_TIME: Duration = Duration::from_millis(1500);
/// The most jobs that are added while no new one starts. A single one may be lost although delivery goes on.
const MAX_PROBES: usize = 8;
const SUBMIT: &str = "submit";

/// What the history says about the time after the faults.
struct AfterHealing {
    /// Until then, the broker may deliver a job again that a fault has interrupted.
    redeliveries_end: u64,
    /// The jobs that were submitted in that time, unless that failed.
    fresh: Vec<i64>,
    /// Whether any of those was acknowledged.
    has_acknowledged: bool,
    /// An id that is higher than all so far.
    unused_id: i64,
}

impl AfterHealing {
    fn of(history: &History, redelivers_within: Duration) -> Option<Self> {
        let log = NemesisLog::of(history);
        let healing = log.phases.iter().find(|it| it.name == phase::RECOVERY)?;
        let had_faults = !log.attempts.is_empty() || !log.crashes.is_empty();
        let allowance = if had_faults { redelivers_within.as_nanos() as u64 } else { 0 };
        let id = |operation: Operation<'_>| operation.invocation.value.to_value().as_int();
        let later = || history.operations().filter(|it| it.call > healing.position);
        Some(AfterHealing {
            redeliveries_end: healing.time.saturating_add(allowance),
            fresh: later().filter_map(id).collect(),
            has_acknowledged: later()
                .any(|it| it.completion.is_some_and(|(_, end)| end.event_type == EventType::Ok)),
            unused_id: history.operations().filter_map(id).max().unwrap_or(0).saturating_add(1),
        })
    }

    /// Without an acknowledged job, there is no delivery to wait for.
    fn is_delivered(&self, reports: &JobReports) -> bool {
        !self.has_acknowledged || self.fresh.iter().any(|job| reports.has_started(*job))
    }

    fn next_probe(&mut self) -> Op {
        let id = self.unused_id;
        self.unused_id = id.saturating_add(1);
        self.fresh.push(id);
        Op::new(SUBMIT, id)
    }
}

impl FinalPhase<'_> {
    /// Returns `None` if every job has ended.
    pub(super) async fn await_jobs(
        &self,
        load: &mut Load,
        reports: &JobReports,
        checkers: &[Box<dyn Checker>],
    ) -> Result<Option<FinalWaitEvent>, LoadError> {
        let history = self.recorder.history();
        let Some(mut after) = history.and_then(|it| AfterHealing::of(&it, self.plan.redelivers_within))
        else {
            return Ok(None);
        };
        let began = self.recorder.now();
        let since = |time: u64| Duration::from_nanos(self.recorder.now().saturating_sub(time));
        let checked_at = Cell::new(began);
        let quiet = || since(reports.progress_at().max(checked_at.get()));
        let mut quiet_limit = self.plan.quiet_limit().max(2 * IDLE_TIME).saturating_add(reports.duration());
        let mut probes = 0..MAX_PROBES;
        let mut is_announced = false;
        // The result of the last check, which only progress can change.
        let mut checked: Option<(u64, bool)> = None;
        let mut bound = self.plan.longest_final_wait().max(quiet_limit);
        let mut may_wait_longer = self.is_recovered;
        let mut has_unchecked_workers = self.is_recovered;
        loop {
            let has_stopped = quiet() >= quiet_limit && reports.has_any() && !after.is_delivered(reports);
            if has_stopped
                && std::mem::take(&mut may_wait_longer)
                && let Some(more) = load.longer_wait(self.patience, Awaited::Delivery, self.interrupt).await
            {
                quiet_limit = quiet().saturating_add(more.max(2 * IDLE_TIME));
                bound = bound.saturating_add(quiet_limit);
                probes = 0..MAX_PROBES;
            }
            // A worker that is stuck may hold any missing job, so waiting for that job proves nothing.
            if self.runner.parts.failure().is_some() && after.is_delivered(reports) {
                quiet_limit = quiet_limit.min(2 * IDLE_TIME + reports.duration());
            }
            if quiet() >= quiet_limit || since(began) >= bound {
                break;
            }
            let progress_at = reports.progress_at();
            let has_rested = since(progress_at) >= IDLE_TIME;
            if !after.is_delivered(reports) {
                if quiet() >= IDLE_TIME && probes.next().is_some() {
                    self.perform(load, ops([after.next_probe()])).await?;
                }
            } else if std::mem::take(&mut has_unchecked_workers) {
                let check_began = self.recorder.now();
                self.check_workers(load, &mut after.unused_id).await?;
                // The test may have stopped a worker that holds a job, so the wait for that job begins only now.
                bound = bound.saturating_add(since(check_began));
                checked_at.set(self.recorder.now());
            } else if has_rested && reports.is_idle() && self.recorder.now() >= after.redeliveries_end {
                checked.take_if(|(at, _)| *at != progress_at);
                if checked.is_none() {
                    self.list(load, EFFECTS).await?;
                }
                let (_, lags) = checked.get_or_insert_with(|| (progress_at, self.lag(checkers).is_some()));
                if !*lags {
                    return Ok(None);
                }
            }
            if !is_announced && since(began) >= IDLE_TIME + ANNOUNCE_AFTER {
                is_announced = true;
                self.progress.println("waiting for unfinished jobs and for redeliveries (--recovery-limit)");
            }
            tokio::select! {
                biased;
                () = self.interrupt.raised() => return Ok(None),
                () = tokio::time::sleep(FIRST_PAUSE) => {}
            }
        }
        let still_progressing = quiet() < quiet_limit;
        // Without any report, the job function lacks its call, which the checker says.
        let is_undelivered = self.is_recovered && reports.has_any() && !after.is_delivered(reports);
        let wait = FinalWaitEvent {
            seconds: since(began).as_secs_f64(),
            quiet_seconds: quiet().as_secs_f64(),
            still_progressing,
            delivery_stopped: is_undelivered && !still_progressing,
            lacks_delivery: self.first_delivery.is_some()
                && !after.fresh.iter().any(|job| reports.has_started(*job)),
            ..FinalWaitEvent::default()
        };
        if is_undelivered {
            waits::record(
                self.recorder,
                Some(wait.seconds),
                Sought::Job(Undelivered { has_backlog: still_progressing }),
            );
        }
        self.list(load, PENDING).await?;
        self.list(load, EFFECTS).await?;
        Ok(Some(wait))
    }

    /// Asks for a list of jobs, if the client has it.
    async fn list(&self, load: &mut Load, f: &'static str) -> Result<(), LoadError> {
        if self.plan.has_client_program() && !self.programs.lists(f) {
            return Ok(());
        }
        self.perform(load, Listing::new(f)).await
    }
}
