//! Says whether every part has worked since the last fault, and starts the test of a worker that has not.

use std::sync::Arc;
use std::time::Duration;

use results::internal::{Demands, Ledger};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::worker_test::{Subjects, TEST_OVERHEAD};
use super::{Delivery, Demand, LateParts, PartSettings, Since, nanoseconds};
use crate::faults::fault::Fault;
use crate::faults::kinds::rolling::Roll;
use crate::faults::runner::FaultRunner;
use crate::faults::runner::outcome::StepEnd;
use crate::faults::schedule::Step;
use results::internal::thresholds::bursts;
use results::internal::thresholds::workers::{PREFETCH_TIME, PREFETCHED_JOBS};

/// What the parts allow the next fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::faults::runner) enum Readiness {
    #[default]
    Working,
    /// A part has not worked since the last fault, and has time left.
    Awaited,
    /// A part is broken past that time, but the user has stated no limit, and it may only be slow.
    Late,
    /// That time is over. The end of the run judges the part, unless it comes back.
    Overdue,
    /// A test has stopped workers.
    Testing,
    /// A part has failed for good.
    Failed,
}

/// The check that follows the latest fault.
#[derive(Default)]
pub(in crate::faults::runner) struct BetweenFaults {
    /// When that fault ended, until every part has worked.
    healed_at: Option<u64>,
    /// The same time, which stays. A failure can open a claim again until the next fault.
    last_end: Option<u64>,
    /// The workers that are silent for longer than is usual.
    late_workers: Vec<String>,
    /// Whether the next step may restart or hide a process that only new connections would show to be broken.
    may_hide_damage: bool,
    test: JoinSet<()>,
}

impl BetweenFaults {
    pub(in crate::faults::runner) fn note_end(&mut self, runner: &FaultRunner, id: u64, end: StepEnd) {
        // In an upgrade of all workers, each has just shown its work.
        let workers = runner.parts.work().workers();
        let upgrades_workers = |step: &Step| match &step.fault {
            Fault::Rolling(roll) => {
                roll.kind == Roll::Upgrade && workers.iter().all(|it| roll.nodes.contains(it))
            }
            _ => false,
        };
        let is_proven = end == StepEnd::TookEffect
            && !workers.is_empty()
            && self.healed_at.is_none()
            && runner.begun().iter().rfind(|step| step.id == id).is_some_and(upgrades_workers);
        self.healed_at = (!is_proven).then(|| runner.recorder.now());
        self.last_end = Some(runner.recorder.now());
    }

    /// Returns `None` unless an operation or an address of the user's code still fails, or has no baseline yet.
    fn await_claims(&self, runner: &FaultRunner) -> Option<Readiness> {
        let settings = runner
            .parts
            .settings
            .as_ref()
            .filter(|settings| settings.has_own_code || self.may_hide_damage)?;
        let now = runner.recorder.now();
        let Some(last_end) = self.last_end else {
            let requests = runner.recorder.ledger(Ledger::baseline)??;
            let waited = Duration::from_nanos(now.saturating_sub(runner.recorder.ledger(Ledger::healed_at)?));
            return settings.baseline.needs_more(requests, waited).then_some(Readiness::Awaited);
        };
        let readiness = settings.of_failing_part(last_end, now);
        let is_late = readiness != Readiness::Awaited;
        if !runner.has_open_claim(is_late, now) {
            return None;
        }
        if is_late {
            let parts = runner.recorder.ledger(|ledger| ledger.parts(&[], now));
            *runner.parts.late() = parts.map(|parts| LateParts { at: now, parts });
        }
        Some(readiness)
    }

    /// Takes the steps that would begin before the system is healed again.
    pub(in crate::faults::runner) fn expect<'s>(
        &mut self,
        runner: &FaultRunner,
        mut steps: impl Iterator<Item = &'s Step>,
    ) {
        let connections = runner.parts.connections();
        self.may_hide_damage =
            self.last_end.is_some() && steps.any(|step| connections.could_be_hidden_by(step));
    }

    /// `calm` is the time for which no fault will be in force, or `None` if one is.
    pub(in crate::faults::runner) async fn poll(
        &mut self,
        runner: &Arc<FaultRunner>,
        calm: Option<Duration>,
        stop: &watch::Receiver<bool>,
    ) -> Readiness {
        let readiness = self.poll_work(runner, calm, stop).await;
        // A burst holds the load back, so it must be over before a step that keeps its time.
        let has_time = calm.is_some_and(|calm| calm > bursts::MAX_WAIT);
        let is_due = readiness == Readiness::Working && self.may_hide_damage && has_time;
        let mut connections = runner.parts.connections();
        connections.want(self.last_end.filter(|_| is_due));
        match connections.wanted_since().zip(runner.parts.settings.as_ref()) {
            Some((since, settings)) if connections.is_failing => {
                settings.of_failing_part(since, runner.recorder.now())
            }
            Some(_) => Readiness::Awaited,
            None => readiness,
        }
    }

    async fn poll_work(
        &mut self,
        runner: &Arc<FaultRunner>,
        calm: Option<Duration>,
        stop: &watch::Receiver<bool>,
    ) -> Readiness {
        let parts = &runner.parts;
        self.late_workers.clear();
        if self.test.try_join_next().is_some() {
            self.healed_at = None;
        }
        if !self.test.is_empty() || parts.demand() != Demand::Usual {
            return Readiness::Testing;
        }
        if parts.failure().is_some() {
            return Readiness::Failed;
        }
        if let Some(readiness) = calm.and_then(|_| self.await_claims(runner)) {
            return readiness;
        }
        let Some((settings, healed_at)) = parts.settings.as_ref().zip(self.healed_at) else {
            return Readiness::Working;
        };
        let now = runner.recorder.now();
        let waited = Duration::from_nanos(now.saturating_sub(healed_at));
        let prefetch = PREFETCH_TIME + settings.job_time * PREFETCHED_JOBS;
        let since = Since { sent: healed_at, begun: healed_at.saturating_add(nanoseconds(prefetch)) };
        if runner.is_service_late(settings, since, now) {
            let is_overdue = calm.is_some() && waited >= settings.limit;
            return if is_overdue { Readiness::Overdue } else { Readiness::Awaited };
        }
        // Asking a node whether its worker has exited could delay the faults that are in force.
        let silent = match calm {
            Some(_) => runner.silent_workers(&Subjects::All, since).await,
            None => parts.work().silent_workers(since),
        };
        if silent.is_empty() {
            self.healed_at = None;
            return Readiness::Working;
        }
        let Some(calm) = calm.filter(|_| waited >= parts.grace(settings)) else { return Readiness::Awaited };
        if calm < settings.limit + TEST_OVERHEAD {
            self.late_workers = silent;
            return Readiness::Awaited;
        }
        let runner = Arc::clone(runner);
        let stop = stop.clone();
        self.test.spawn(async move {
            tokio::select! {
                biased;
                () = runner.frozen.raised() => {}
                () = runner.judge_workers(since, &stop) => {}
            }
        });
        Readiness::Testing
    }

    /// Warns if a step of an explicit schedule may restart a worker that there was no time to test.
    pub(in crate::faults::runner) fn note_start(&mut self, runner: &FaultRunner, step: &Step) {
        let late = std::mem::take(&mut self.late_workers);
        let Some(settings) = &runner.parts.settings else { return };
        let were_failing = std::mem::take(&mut runner.parts.connections().is_failing);
        if were_failing && step.fault.brings_down() {
            let warning = "new connections kept failing between two faults, and the schedule left no time to see \
                           whether that ends; set `awaits_recovery` on the step that restarts the service";
            runner.warn(warning.to_owned());
        }
        if !late.is_empty() && step.fault.brings_down() {
            let needed = runner.parts.grace(settings) + settings.limit + TEST_OVERHEAD;
            runner.warn(format!(
                "{} finished no job between two faults, and the schedule left no time to test whether that is a \
                 standby; make the gap at least {} s long",
                late.join(" and "),
                needed.as_secs() + 2
            ));
        }
    }

    /// Waits until a test has restarted its workers. It ends with the load.
    pub(in crate::faults::runner) async fn finish(&mut self) {
        self.test.join_next().await;
    }
}

impl PartSettings {
    fn of_failing_part(&self, healed_at: u64, now: u64) -> Readiness {
        match Duration::from_nanos(now.saturating_sub(healed_at)) {
            waited if waited < self.limit => Readiness::Awaited,
            waited if waited < self.slow_limit => Readiness::Late,
            _ => Readiness::Overdue,
        }
    }
}

impl FaultRunner {
    /// Returns whether an operation or an address still fails. Once its time is over, only a broken one counts.
    fn has_open_claim(&self, is_time_over: bool, now: u64) -> bool {
        let is_damaged = |node: &String| self.expected_crashes.damage_reason(node).is_some();
        let is_open = |ledger: &Ledger| match is_time_over {
            true => ledger.has_broken_part(now),
            false => ledger.is_open(Demands::NoSymptom, &[], now),
        };
        !self.cluster.names().iter().any(is_damaged) && self.recorder.ledger(is_open) == Some(true)
    }

    /// Returns whether a client that is kept has not been served, or the service as a whole has delivered nothing.
    fn is_service_late(&self, settings: &PartSettings, since: Since, now: u64) -> bool {
        let is_damaged = |node: &String| self.expected_crashes.damage_reason(node).is_some();
        let checks_clients = settings.needs_every_client
            && self.keeps_clients()
            && !self.cluster.names().iter().any(is_damaged);
        // The load keeps a queue filled, so a new element would take long to come out.
        let checks_delivery = matches!(settings.delivery, Some(Delivery::Jobs | Delivery::Set));
        let work = self.parts.work();
        checks_clients && work.has_unserved_client(since.sent, now)
            || checks_delivery && work.has_ever_delivered() && !work.has_delivered(since)
    }
}
