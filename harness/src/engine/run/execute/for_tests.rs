//! The phases of a run that the user's own tests drive.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use results::nemesis::events::phase;
use tokio::runtime::Handle;

use super::{ExecuteError, Phases};
use crate::engine::gather::waits;
use crate::engine::run::driven::Session;
use crate::engine::run::settle::Settled;

/// A workload has this many successes before the first test, so that a fault finds data, and again after the last.
const MARGIN_OPERATIONS: u64 = 20;
const POLL_INTERVAL: Duration = Duration::from_millis(10);

impl Phases<'_> {
    pub(super) fn session<'a>(
        &'a self,
        settled: &'a Settled<'a>,
        fault_runtime: &'a Handle,
    ) -> Option<Session<'a>> {
        Some(Session {
            plan: self.plan,
            driven: self.plan.driven.as_ref()?,
            cluster: self.cluster,
            links: self.links.as_ref(),
            expected_crashes: self.expected_crashes,
            runner: self.runner,
            proxy: self.proxy,
            recorder: self.recorder,
            progress: self.progress,
            settled,
            fault_runtime,
            state: Default::default(),
        })
    }

    /// Takes the place of the phases after the deployment, if there is no workload.
    pub(super) async fn serve_only_tests(&self, fault_runtime: &Handle) -> Result<(), ExecuteError> {
        let settled = Settled::from_healthy(self.cluster).await;
        let Some(session) = self.session(&settled, fault_runtime) else { return Ok(()) };
        session.open_given().await?;
        crate::engine::run::inventory::record(self.plan, self.cluster, self.recorder).await;
        self.phase(phase::LOAD);
        session.serve(self.interrupt).await;
        self.runner.store_network_calls().await;
        self.heal(fault_runtime).await?;
        self.phase(phase::RECOVERY);
        tokio::select! {
            biased;
            () = self.interrupt.raised() => {}
            wait = session.restore() => {
                let wait = wait?;
                waits::record(self.recorder, wait.seconds, wait.awaited);
                self.phase(phase::DONE);
            }
        }
        Ok(())
    }

    /// Performs the load. If tests drive the run, it goes on beside them, and ends after them.
    pub(super) async fn load_beside(
        &self,
        session: Option<Session<'_>>,
        load: impl Future<Output = Result<(), ExecuteError>>,
    ) -> Result<(), ExecuteError> {
        let Some(session) = session else { return load.await };
        let tests = async {
            self.await_successes().await;
            session.serve(self.interrupt).await;
            self.await_successes().await;
            self.patience.load_end.raise();
        };
        tokio::join!(load, tests).0
    }

    /// The verdict says so if they do not come.
    async fn await_successes(&self) {
        let successes = || self.recorder.counts().ok.load(Relaxed);
        let wanted = successes() + MARGIN_OPERATIONS;
        let reached = async {
            while successes() < wanted && !self.interrupt.is_raised() {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        let _ = tokio::time::timeout(self.plan.recovery_limit, reached).await;
    }
}
