//! A run that leaves no files.

use std::path::PathBuf;
use std::sync::Arc;

use checkers::History;
use machines::interrupt::Interrupt;
use serde_json::Value as Json;
use serving::simulator::Trace;

use super::steps::{Performed, perform};
use super::storage::{AnyError, Storage};
use crate::engine::backend::simulated::Simulation;
use crate::engine::check::{Detail, Options};
use crate::engine::plan::Plan;
use crate::engine::run::{Progress, Verbosity};
use crate::recorder::Recorder;

/// Performs a run silently and checks it, both on this thread. Only simulated nodes do without files.
pub(crate) fn perform_in_memory(plan: &Plan, interrupt: &Interrupt) -> Result<Performed, AnyError> {
    assert!(plan.backend.kind().has_virtual_time(), "real nodes need a directory and a process of their own");
    let mut memory = Memory { progress: Progress::start(Verbosity::Quiet), interrupt };
    perform(plan, plan.backend.prepare(&plan.out)?, &mut memory)
}

struct Memory<'a> {
    progress: Progress,
    interrupt: &'a Interrupt,
}

impl Storage for Memory<'_> {
    fn progress(&self) -> &Progress {
        &self.progress
    }

    fn interrupt(&self) -> &Interrupt {
        self.interrupt
    }

    fn start_recorder(&mut self, _: &Plan) -> Result<Arc<Recorder>, AnyError> {
        Ok(Arc::new(Recorder::in_memory()))
    }

    fn node_dir(&self, _: &str) -> Result<PathBuf, AnyError> {
        Ok(PathBuf::new())
    }

    fn describe(&self, plan: &Plan, _: &str, _: &Json) -> Json {
        plan.settings_record()
    }

    fn begin(&self, _: &Plan, _: &Json, _: Option<&Simulation>) -> Result<(), AnyError> {
        Ok(())
    }

    fn end(
        &mut self,
        _: &Plan,
        _: &mut Json,
        _: &Recorder,
        _: Option<(&Simulation, &Trace)>,
    ) -> Result<(), AnyError> {
        Ok(())
    }

    fn history(&self, recorder: &Recorder) -> Result<History, AnyError> {
        Ok(History::new(recorder.take_events())?)
    }

    fn check_options(&self) -> Options {
        Options { detail: Detail::Summary, is_inline: true, ..Options::default() }
    }
}
