//! Crashes a server while it creates its files.
//!
//! This step runs before the deployment, which then finds the server running on the files that the crash has left.

use std::time::Duration;

use tokio::sync::watch;

use super::FaultRunner;
use super::outcome::StepEnd;
use crate::faults::schedule::Step;

/// The state in which the step has left the server.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum FirstStart {
    /// No fault has struck it.
    Untouched,
    Restarted,
    /// It has exited at two starts after the fault.
    Down,
}

impl FaultRunner {
    /// Runs a step at `@first-start`.
    pub(crate) async fn crash_first_start(&self, step: Step, stop: watch::Receiver<bool>) -> FirstStart {
        // The only server has no role before it has started.
        let fault = step.fault.clone().on(self.cluster.names().to_vec());
        let step = Step { at_ms: 0, optional: false, fault, ..step };
        self.begun().push(step.clone());
        if self.run_step(step, Duration::ZERO, stop).await != StepEnd::TookEffect {
            return FirstStart::Untouched;
        }
        if self.are_all_down().await {
            self.processes.start(self.cluster.names().iter()).await;
        }
        if self.are_all_down().await { FirstStart::Down } else { FirstStart::Restarted }
    }
}
