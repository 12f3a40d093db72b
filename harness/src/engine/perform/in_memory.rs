//! A run that leaves no files.

use std::path::PathBuf;
use std::sync::Arc;

use checkers::History;
use machines::interrupt::Interrupt;
use results::internal::StoredPlan;
use serde_json::Value as Json;
use serving::simulator::Trace;

use super::steps::{Performed, perform};
use super::storage::{AnyError, Storage};
use crate::engine::backend::simulated::Simulation;
use crate::engine::check::server_output::ServerOutput;
use crate::engine::check::{Detail, Options};
use crate::engine::patience::Terms;
use crate::engine::plan::Plan;
use crate::engine::progress::{Progress, Verbosity};
use crate::engine::secrets::Secrets;
use crate::recorder::Recorder;

/// Performs a run silently and checks it, both on this thread. Only simulated nodes do without files.
pub(crate) fn perform_in_memory(plan: &Plan, interrupt: &Interrupt) -> Result<Performed, AnyError> {
    perform_with_terms(plan, None, interrupt)
}

/// Like [`perform_in_memory`]. With `terms`, the run waits longer where it misses a limit.
pub(crate) fn perform_with_terms(
    plan: &Plan,
    terms: Option<Terms>,
    interrupt: &Interrupt,
) -> Result<Performed, AnyError> {
    assert!(plan.backend.kind().has_virtual_time(), "real nodes need a directory and a process of their own");
    let mut memory =
        Memory { progress: Progress::start(Verbosity::Quiet), interrupt, terms, logs: Vec::new() };
    perform(plan, plan.backend.prepare(&plan.out)?, &mut memory)
}

struct Memory<'a> {
    progress: Progress,
    interrupt: &'a Interrupt,
    terms: Option<Terms>,
    /// The name and the log of each node.
    logs: Vec<(String, String)>,
}

impl Storage for Memory<'_> {
    fn progress(&self) -> &Progress {
        &self.progress
    }

    fn interrupt(&self) -> &Interrupt {
        self.interrupt
    }

    fn terms(&self) -> Option<Terms> {
        self.terms.clone()
    }

    fn start_recorder(&mut self, _: &Plan) -> Result<Arc<Recorder>, AnyError> {
        Ok(Arc::new(Recorder::in_memory()))
    }

    fn node_dir(&self, _: &str) -> Result<PathBuf, AnyError> {
        Ok(PathBuf::new())
    }

    fn describe(&self, plan: &Plan, _: &str, _: &Json) -> StoredPlan {
        plan.settings_record()
    }

    fn begin(&self, plan: &Plan, _: &StoredPlan, simulation: Option<&Simulation>) -> Result<(), AnyError> {
        // Logs cost time, and a server in this process cannot panic without crashing.
        let may_log_errors = plan.target.about().is_stepped || !plan.log_rules.errors.is_empty();
        if let Some(simulation) = simulation.filter(|_| may_log_errors) {
            simulation.keep_logs();
        }
        Ok(())
    }

    fn end(
        &mut self,
        _: &Plan,
        _: &mut StoredPlan,
        _: &Recorder,
        simulated: Option<(&Simulation, &Trace)>,
    ) -> Result<(), AnyError> {
        self.logs = simulated.map(|(simulation, _)| simulation.logs()).unwrap_or_default();
        Ok(())
    }

    fn mask(&mut self, secrets: &Secrets) -> Result<(), AnyError> {
        self.logs.iter_mut().for_each(|(_, log)| *log = secrets.starred(log));
        Ok(())
    }

    fn history(&self, recorder: &Recorder) -> Result<History, AnyError> {
        Ok(History::new(recorder.take_events())?)
    }

    fn check_options(&mut self, plan: &Plan) -> Options {
        let server_output = ServerOutput::of_logs(std::mem::take(&mut self.logs), plan.log_rules.clone());
        Options { detail: Detail::Summary, is_inline: true, server_output, ..Options::default() }
    }
}
