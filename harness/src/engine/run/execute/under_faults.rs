//! The load phase, with the schedule of faults beside it.

use std::sync::Arc;

use futures_util::future::OptionFuture;
use results::nemesis::HarnessCpu;
use results::nemesis::events::Payload;
use tokio::sync::watch;
use tokio::task::JoinSet;
use workloads::Generator;

use super::{ExecuteError, Phases};
use crate::engine::load::backlog::HeldBack;
use crate::engine::load::releases::{SharedLoad, UntilReleased};
use crate::engine::load::{Load, Ramp, Renewal};
use crate::engine::plan::{Plan, driven};
use crate::engine::run::cpu_usage::Stopwatch;
use crate::engine::run::pacing::{self, UnderFaults};
use crate::engine::run::shared::Fitted;
use crate::faults::runner::{self, LoadStatus, MAX_EXTENSION};

impl Phases<'_> {
    pub(super) async fn load_under_faults(
        &self,
        load: &mut Load,
        generator: impl Generator,
        blocking: Option<SharedLoad>,
        fault_runtime: &tokio::runtime::Handle,
    ) -> Result<(), ExecuteError> {
        let stopwatch = (!self.plan.backend.kind().has_virtual_time()).then(Stopwatch::start);
        let began = self.recorder.now();
        let status = Arc::new(LoadStatus::new(pacing::of(self.plan, &self.runner.parts), began));
        let Plan { first_clients, concurrency, op_timeout, time_limit, .. } = *self.plan;
        if first_clients < concurrency {
            load.grow(Ramp::new(first_clients, concurrency, op_timeout, time_limit, began), &status);
        }
        let withholds = self.plan.schedule.steps.iter().any(|step| step.withholds_writes);
        load.withhold_changes_for((withholds && self.plan.may_withhold_writes()).then_some(&status));
        let (stop, stopped) = watch::channel(false);
        let (runner, schedule) = (Arc::clone(self.runner), self.plan.schedule.clone());
        let faults = fault_runtime.spawn(runner.run_schedule(schedule, stopped, Some(Arc::clone(&status))));
        let limit = self.plan.driven.as_ref().map_or(self.plan.time_limit, |_| driven::LONGEST);
        let end = began + limit.as_nanos() as u64;
        let parts = Arc::clone(&self.runner.parts);
        let generator = HeldBack::new(generator, self.plan, &parts, end);
        let generator = Fitted::new(generator, self.shared, end);
        let mut generator =
            UnderFaults::new(generator, Arc::clone(&status), end, self.plan, parts, self.patience);
        let mut until_released = UntilReleased::new(&mut generator, &*self.plan.workload, blocking);
        let mut resharding = JoinSet::new();
        if let Some(spread) = self.spread.get().cloned() {
            resharding
                .spawn_on(spread.follow(Arc::clone(self.cluster), Arc::clone(self.recorder)), fault_runtime);
        }
        load.renewal = Renewal::of(self.plan);
        let mut bursts = load.bursts.take();
        let serving =
            bursts.as_mut().map(|bursts| bursts.serve(&self.runner.parts, &status, self.plan.recovery_limit));
        let latest_end = end + (MAX_EXTENSION + self.plan.time_for_slow_recoveries()).as_nanos() as u64;
        let loaded = tokio::select! {
            biased;
            loaded = load.run(&mut until_released, Some(latest_end), self.interrupt) => loaded,
            Some(()) = OptionFuture::from(serving) => Ok(()),
        };
        load.bursts = bursts;
        load.remove_steady_client();
        load.end_growth();
        load.withhold_changes_for(None);
        resharding.shutdown().await;
        if let Some(stopwatch) = stopwatch {
            runner::record(self.recorder, HarnessCpu::NAME, stopwatch.stop(), None, None);
        }
        let _ = stop.send(true);
        let delays = faults.await??;
        if let Some(event) = generator.provocation.shortfall() {
            runner::record_event(self.recorder, &event);
        }
        let fixed = self.plan.fault_timing.interval.filter(|_| !self.plan.fault_timing.adapts);
        let mut notes = pacing::notes(&delays, generator.extension(), generator.awaited, fixed);
        // Such steps have no planned times.
        notes.retain(|_| !self.plan.schedule.steps.iter().any(|step| step.is_inside_request()));
        notes.iter().for_each(|note| self.progress.println(note));
        pacing::record(self.recorder, delays, generator.extension(), &notes);
        Ok(loaded?)
    }
}
