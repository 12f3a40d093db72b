//! The place that keeps the records of a run.

use std::path::PathBuf;
use std::sync::Arc;

use checkers::History;
use machines::interrupt::Interrupt;
use results::internal::StoredPlan;
use serde_json::Value as Json;
use serving::simulator::Trace;

use crate::engine::backend::simulated::Simulation;
use crate::engine::check::Options;
use crate::engine::patience::Terms;
use crate::engine::plan::Plan;
use crate::engine::progress::Progress;
use crate::engine::secrets::Secrets;
use crate::recorder::Recorder;

pub(super) type AnyError = Box<dyn std::error::Error>;

/// Where a run keeps its records: a directory or memory. `perform` calls `start_recorder` and the later methods in
/// this order.
pub(super) trait Storage {
    /// Returns where the run reports its progress.
    fn progress(&self) -> &Progress;

    /// Returns the signal that ends the run early.
    fn interrupt(&self) -> &Interrupt;

    /// Returns the longer waits that a hunt allows the run.
    fn terms(&self) -> Option<Terms> {
        Terms::from_environment()
    }

    /// Starts the history.
    fn start_recorder(&mut self, plan: &Plan) -> Result<Arc<Recorder>, AnyError>;

    /// Returns the absolute path of the directory for a node's data and log.
    fn node_dir(&self, node: &str) -> Result<PathBuf, AnyError>;

    /// Returns the content of `plan.json`.
    fn describe(&self, plan: &Plan, network: &str, sandbox: &Json) -> StoredPlan;

    /// Stores the plan and the schedule, before the first phase.
    fn begin(
        &self,
        plan: &Plan,
        record: &StoredPlan,
        simulation: Option<&Simulation>,
    ) -> Result<(), AnyError>;

    /// Keeps what is known after the last phase, and adds it to `record`.
    fn end(
        &mut self,
        plan: &Plan,
        record: &mut StoredPlan,
        recorder: &Recorder,
        simulated: Option<(&Simulation, &Trace)>,
    ) -> Result<(), AnyError>;

    /// Masks what the servers have written, so that no failure quotes a secret.
    fn mask(&mut self, secrets: &Secrets) -> Result<(), AnyError>;

    /// Returns the history of the closed recorder.
    fn history(&self, recorder: &Recorder) -> Result<History, AnyError>;

    /// Returns the servers' output, and how much detail and how many threads the check gets.
    fn check_options(&mut self, plan: &Plan) -> Options;
}
