//! The first phase of a run: the deployment, and a fault at a server's first start.

use std::sync::Arc;

use crate::engine::gather::waits;
use results::internal::{Awaited, Sought};
use results::nemesis::events::phase;
use tokio::runtime::Handle;
use tokio::sync::watch;

use super::{ExecuteError, Phases};
use crate::engine::gather::parts;
use crate::engine::run::deploy;
use crate::faults::runner::FirstStart;

impl Phases<'_> {
    /// Starts the cluster. Returns why clients cannot use it, if a fault at the first start is to blame.
    pub(super) async fn start_cluster(&self, fault_runtime: &Handle) -> Result<Option<String>, ExecuteError> {
        let first_start = self.crash_first_start(fault_runtime).await?;
        if first_start == FirstStart::Down {
            return Ok(Some("the server exits when it starts".to_owned()));
        }
        self.cluster.set_longer_wait(Some(parts::longer_wait(Awaited::Start, self.patience, self.recorder)));
        let deployed = self.deploy(fault_runtime).await;
        self.cluster.set_longer_wait(None);
        match deployed {
            Err(ExecuteError::Deploy { source, .. })
                if first_start == FirstStart::Restarted
                    && let Some(cause) = source.not_started() =>
            {
                return Ok(Some(cause.describe().line()));
            }
            deployed => deployed?,
        }
        if first_start == FirstStart::Untouched && self.runner.watches_files(&self.plan.schedule) {
            self.runner.count_first_calls().await;
        }
        Ok(None)
    }

    /// Returns whether a run that a hunt has no more time for can end at once. It cannot if it has an outage to watch.
    pub(super) fn has_nothing_to_recover(&self) -> bool {
        let has_early_fault = self.plan.schedule.steps.iter().any(|step| step.is_at_first_start());
        !self.clients_started.get() && !has_early_fault && !self.patience.has_asked()
    }

    /// Starts the servers that are not running, and sets the cluster up. An interrupt ends it early.
    async fn deploy(&self, fault_runtime: &Handle) -> Result<(), ExecuteError> {
        let cluster = Arc::clone(self.cluster);
        let options = deploy::options(self.plan, self.recorder, self.progress, self.expected_crashes);
        let mut deploy = fault_runtime.spawn(async move { cluster.deploy_with(&options).await });
        tokio::select! {
            biased;
            deployed = &mut deploy => deployed?.map_err(|source| ExecuteError::Deploy {
                target: self.plan.target.name().to_owned(),
                source: Box::new(source),
            }),
            () = self.interrupt.raised() => {
                // The task holds the nodes that it is starting, and teardown needs them.
                deploy.abort();
                let _ = deploy.await;
                Ok(())
            }
        }
    }

    async fn crash_first_start(&self, fault_runtime: &Handle) -> Result<FirstStart, ExecuteError> {
        let step = self.plan.schedule.steps.iter().find(|step| step.is_at_first_start());
        let Some(step) = step.cloned() else { return Ok(FirstStart::Untouched) };
        let runner = Arc::clone(self.runner);
        let (stop, stopped) = watch::channel(false);
        let mut crash = fault_runtime.spawn(async move { runner.crash_first_start(step, stopped).await });
        tokio::select! {
            biased;
            state = &mut crash => Ok(state?),
            () = self.interrupt.raised() => {
                stop.send_replace(true);
                crash.await?;
                Ok(FirstStart::Untouched)
            }
        }
    }

    /// Records a run whose server did not recover from a fault at its first start.
    pub(super) async fn end_without_load(
        &self,
        cause: String,
        fault_runtime: &Handle,
    ) -> Result<(), ExecuteError> {
        // The check takes an exit before the load for a mistake in the target.
        self.phase(phase::LOAD);
        self.phase(phase::HEAL);
        let runner = Arc::clone(self.runner);
        let unhealed = fault_runtime.spawn(async move { runner.heal_all().await }).await?;
        if !unhealed.ours.is_empty() {
            return Err(ExecuteError::Unhealed(unhealed.ours.join("; ")));
        }
        self.phase(phase::RECOVERY);
        waits::record(self.recorder, Some(0.0), Sought::FirstStart(cause));
        self.phase(phase::DONE);
        Ok(())
    }
}
