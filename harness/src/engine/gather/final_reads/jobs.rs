//! Waits for the jobs that are unfinished at the end, and tests that workers still get new ones.

use std::time::Duration;

use checkers::{Checker, EventType, History, Operation};
use results::internal::{Awaited, DeliverySeen, FinalWaitEvent, Sought};
use results::nemesis::NemesisLog;
use results::nemesis::events::phase;
use workloads::Op;
use workloads::generator::ops;

use super::{ANNOUNCE_AFTER, FinalPhase, PAUSE};
use crate::engine::gather::job_reports::JobReports;
use crate::engine::gather::listing::{EFFECTS, Listing, PENDING};
use crate::engine::gather::{Claim, Extension, Inquiry};
use crate::engine::load::{Load, LoadError};
use results::internal::thresholds::delivery::{IDLE_TIME, MAX_PROBES};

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

struct Jobs<'a> {
    phase: &'a FinalPhase<'a>,
    reports: &'a JobReports,
    checkers: &'a [Box<dyn Checker>],
    after: AfterHealing,
    began: u64,
    /// The wait ends after this long, or once the workers have reported nothing for the `quiet_limit`.
    bound: Duration,
    quiet_limit: Duration,
    /// When the workers were tested, or else when the wait began.
    tested_at: u64,
    has_untested_workers: bool,
    probes: usize,
    /// The time of the latest progress when the jobs were checked. Only further progress can change the result.
    checked_after: Option<u64>,
    has_all_jobs: bool,
    is_announced: bool,
}

enum Need {
    FreshJob,
    WorkerTest,
    /// To see whether a job is still missing.
    Check,
    Time,
}

impl Jobs<'_> {
    fn quiet(&self) -> Duration {
        self.phase.run.since(self.reports.progress_at().max(self.tested_at))
    }

    fn delivery(&self) -> DeliverySeen {
        DeliverySeen {
            is_overdue: self.phase.is_recovered && !self.after.is_delivered(self.reports),
            // Without any report, the job function lacks its call, which the checker says.
            has_worked: self.reports.has_any(),
            is_progressing: self.quiet() < self.quiet_limit,
        }
    }

    fn need(&self) -> Need {
        let run = self.phase.run;
        let progress_at = self.reports.progress_at();
        let has_rested = run.since(progress_at) >= IDLE_TIME && self.reports.is_idle();
        let may_check = has_rested && run.recorder.now() >= self.after.redeliveries_end;
        match self.after.is_delivered(self.reports) {
            false if self.quiet() >= IDLE_TIME && self.probes < MAX_PROBES => Need::FreshJob,
            true if self.has_untested_workers => Need::WorkerTest,
            true if may_check && self.checked_after != Some(progress_at) => Need::Check,
            _ => Need::Time,
        }
    }
}

impl Inquiry for Jobs<'_> {
    type Need = Need;

    const EXTENSIONS: &'static [Extension] = &[Extension::SlowSystem, Extension::IdleMachineAndTimeout];

    fn claim(&mut self) -> Claim<Need> {
        let run = self.phase.run;
        // A worker that is stuck may hold any missing job, so waiting for that job proves nothing.
        if run.runner.parts.failure().is_some() && self.after.is_delivered(self.reports) {
            self.quiet_limit = self.quiet_limit.min(2 * IDLE_TIME + self.reports.duration());
        }
        let delivery = self.delivery();
        if delivery.has_stopped() {
            Claim::Broken(Awaited::Delivery)
        } else if self.has_all_jobs || !delivery.is_progressing || run.since(self.began) >= self.bound {
            Claim::Settled
        } else {
            Claim::Open(self.need())
        }
    }

    async fn serve(&mut self, need: Need, load: &mut Load) -> Result<(), LoadError> {
        let run = self.phase.run;
        match need {
            Need::FreshJob => {
                self.probes += 1;
                self.phase.perform(load, ops([self.after.next_probe()])).await?;
            }
            Need::WorkerTest => {
                let test_began = run.recorder.now();
                self.has_untested_workers = false;
                self.phase.check_workers(load, &mut self.after.unused_id).await?;
                // The test may have stopped a worker that holds a job, so the wait for that job begins only now.
                self.bound = self.bound.saturating_add(run.since(test_began));
                self.tested_at = run.recorder.now();
            }
            Need::Check => {
                self.checked_after = Some(self.reports.progress_at());
                self.phase.list(load, EFFECTS).await?;
                self.has_all_jobs = self.phase.lag(self.checkers).is_none();
            }
            Need::Time => {}
        }
        if self.has_all_jobs {
            return Ok(());
        }
        if !self.is_announced && run.since(self.began) >= IDLE_TIME + ANNOUNCE_AFTER {
            self.is_announced = true;
            run.progress.println("waiting for unfinished jobs and for redeliveries (--recovery-limit)");
        }
        run.unless_interrupted(tokio::time::sleep(PAUSE)).await;
        Ok(())
    }

    fn extend(&mut self, more: Duration, _: Extension) {
        self.quiet_limit = self.quiet().saturating_add(more.max(2 * IDLE_TIME));
        self.bound = self.bound.saturating_add(self.quiet_limit);
        self.probes = 0;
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
        let plan = self.run.plan;
        let history = self.run.recorder.history();
        let Some(after) = history.and_then(|it| AfterHealing::of(&it, plan.redelivers_within)) else {
            return Ok(None);
        };
        let began = self.run.recorder.now();
        let quiet_limit = plan.quiet_limit().max(2 * IDLE_TIME).saturating_add(reports.duration());
        let mut jobs = Jobs {
            phase: self,
            reports,
            checkers,
            after,
            began,
            bound: plan.longest_final_wait().max(quiet_limit),
            quiet_limit,
            tested_at: began,
            has_untested_workers: self.is_recovered,
            probes: 0,
            checked_after: None,
            has_all_jobs: false,
            is_announced: false,
        };
        self.run.gather(&mut jobs, load).await?;
        if jobs.has_all_jobs || self.run.interrupt.is_raised() {
            return Ok(None);
        }
        let delivery = jobs.delivery();
        let has_fresh_job = jobs.after.fresh.iter().any(|job| reports.has_started(*job));
        let mut wait = FinalWaitEvent {
            seconds: self.run.since(began).as_secs_f64(),
            quiet_seconds: jobs.quiet().as_secs_f64(),
            still_progressing: delivery.is_progressing,
            lacks_delivery: self.first_delivery.is_some() && !has_fresh_job,
            ..FinalWaitEvent::default()
        };
        self.note_delivery(delivery, &mut wait, Sought::Job);
        self.list(load, PENDING).await?;
        self.list(load, EFFECTS).await?;
        Ok(Some(wait))
    }

    /// Asks for a list of jobs, if the client has it.
    async fn list(&self, load: &mut Load, f: &'static str) -> Result<(), LoadError> {
        if self.run.plan.has_client_program() && !self.run.programs.lists(f) {
            return Ok(());
        }
        self.perform(load, Listing::new(f)).await
    }
}
