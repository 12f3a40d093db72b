//! Starts the steps of a schedule as the pacer allows, and reports how long they waited.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Duration;

use results::internal::SlowRecoveryEvent;
use results::nemesis::events::StepPanicEvent;
use tokio::sync::watch;
use tokio::task::{JoinError, JoinSet};

use super::FaultRunner;
use super::events::record_event;
use super::load::{Delays, LoadStatus};
use super::outcome::{Injection, StepEnd};
use super::pacer::Pacer;
use super::parts::BetweenFaults;
use crate::faults::schedule::Step;

/// How often the pacer is updated with the clients' progress.
const TICK: Duration = Duration::from_millis(10);

impl FaultRunner {
    /// Describes what the next fault is waiting for, for the status line.
    pub(crate) fn waiting_for(&self) -> Option<String> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner).map(|wait| wait.to_string())
    }

    /// Returns the steps that have begun, with their actual times.
    pub(crate) fn begun(&self) -> MutexGuard<'_, Vec<Step>> {
        self.begun.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) async fn dispatch(
        self: &Arc<Self>,
        steps: Vec<Step>,
        stop: &watch::Receiver<bool>,
        load: Option<&LoadStatus>,
    ) -> Result<Delays, JoinError> {
        let began = load.map_or_else(|| self.recorder.now(), |load| load.began);
        let elapsed = || Duration::from_nanos(self.recorder.now().saturating_sub(began));
        let mut delays = Delays { steps_planned: steps.len(), ..Delays::default() };
        let mut pacer = Pacer::new(steps, load.map(|load| load.pacing.clone()));
        let mut running = RunningSteps::default();
        let mut parts = BetweenFaults::default();
        while !*stop.borrow() && stop.has_changed().is_ok() {
            parts.expect(self, pacer.upcoming());
            pacer.observe_parts(parts.poll(self, pacer.calm(elapsed()), stop).await);
            let now = elapsed();
            pacer.observe(now, load.and_then(LoadStatus::served));
            // The changes that the load withholds are no outage.
            if load.is_some_and(|load| load.has_refused.swap(false, Relaxed) || load.handover().is_some()) {
                pacer.observe_refusal();
            }
            pacer.observe_clients(load.is_some_and(|load| load.awaits_clients.load(Relaxed)));
            let mut slow_recovery = pacer.slow_recovery(now);
            load.inspect(|load| _ = load.has_been_slow.fetch_or(slow_recovery.is_some(), Relaxed));
            while let Some((step, waited)) = pacer.start_next(now) {
                if let Some(time) = slow_recovery.take() {
                    record_event(&self.recorder, &SlowRecoveryEvent { seconds: time.as_secs_f64() });
                }
                load.inspect(|load| load.has_fault_begun.store(true, Relaxed));
                delays.steps_begun += 1;
                parts.note_start(self, &step);
                self.begun().push(Step { at_ms: now.as_millis() as u64, optional: false, ..step.clone() });
                running.start(self, step, waited);
            }
            for id in pacer.to_heal_early(now) {
                running.stop(|step| step == id);
                if let Some(step) = self.begun().iter_mut().rfind(|step| step.id == id) {
                    step.for_ms = step.for_ms.min(now.as_millis() as u64 - step.at_ms);
                }
            }
            *self.waiting.lock().unwrap_or_else(PoisonError::into_inner) = pacer.waiting();
            match load {
                Some(load) => {
                    load.needs_load.store(pacer.needs_load(now), Relaxed);
                    load.completes_first_round.store(pacer.completes_first_round(), Relaxed);
                    load.is_stuck.store(pacer.is_stuck(now), Relaxed);
                }
                None if running.tasks.is_empty() && pacer.next_due().is_none() => break,
                None => {}
            }
            // A step that is due now is waiting, and a sleep of no time would stop a virtual clock.
            let until_due = pacer.next_due().filter(|due| *due > now).map(|due| due - now);
            tokio::select! {
                biased;
                Some((id, end)) = running.next_ended(self) => {
                    pacer.ended(id, elapsed(), end);
                    parts.note_end(self, id, end);
                }
                () = tokio::time::sleep(until_due.map_or(TICK, |time| time.min(TICK))) => {}
            }
        }
        delays.waited_seconds = pacer.waited(elapsed()).as_secs_f64();
        delays.slowest_recovery_seconds = pacer.slowest_recovery().as_secs_f64();
        let waiting = self.waiting.lock().unwrap_or_else(PoisonError::into_inner).take();
        running.stop(|_| true);
        while let Some((id, end)) = running.next_ended(self).await {
            pacer.ended(id, elapsed(), end);
        }
        parts.finish().await;
        delays.steps_planned += pacer.redrawn();
        if let Some(wait) = waiting {
            for step in pacer.never_begun() {
                let reason = format!("the load ended while it waited for {wait}");
                self.report_install(step, &step.fault, Injection::Skipped(reason), None);
            }
        }
        running.panic.map_or(Ok(delays), Err)
    }
}

/// The tasks of the steps that have begun.
#[derive(Default)]
struct RunningSteps {
    tasks: JoinSet<StepEnd>,
    /// For each task, the id of its step and the signal to heal now.
    steps: Vec<(tokio::task::Id, u64, watch::Sender<bool>)>,
    panic: Option<JoinError>,
}

impl RunningSteps {
    fn start(&mut self, runner: &Arc<FaultRunner>, step: Step, waited: Duration) {
        let (stop, stopped) = watch::channel(false);
        let (runner, id) = (Arc::clone(runner), step.id);
        let task = self.tasks.spawn(async move {
            tokio::select! {
                biased;
                () = runner.frozen.raised() => StepEnd::WithoutEffect,
                end = runner.run_step(step, waited, stopped) => end,
            }
        });
        self.steps.push((task.id(), id, stop));
    }

    fn stop(&self, which: impl Fn(u64) -> bool) {
        for (.., stop) in self.steps.iter().filter(|(_, id, _)| which(*id)) {
            stop.send_replace(true);
        }
    }

    /// Waits for a step to end and returns its id and how it ended. Returns `None` if no step
    /// is running.
    async fn next_ended(&mut self, runner: &FaultRunner) -> Option<(u64, StepEnd)> {
        let (task, end) = self.tasks.join_next_with_id().await?.unwrap_or_else(|error| {
            tracing::error!(%error, "a step of the schedule failed");
            record_event(&runner.recorder, &StepPanicEvent { error: error.to_string() });
            let task = error.id();
            self.panic.get_or_insert(error);
            (task, StepEnd::WithoutEffect)
        });
        self.steps.extract_if(.., |(of, ..)| *of == task).next().map(|(_, id, _)| (id, end))
    }
}
