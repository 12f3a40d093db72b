//! What a check judges, and by which demands.

use std::time::Duration;

use checkers::{Checker, History};
use results::compose::RunError;
use results::coverage::Requirements;
use results::internal::StoredPlan;
use serde_json::Value as Json;

/// The input to a check.
pub struct CheckInput<'a> {
    /// The history to check.
    pub history: &'a History,
    /// The checkers to run.
    pub checkers: Vec<Box<dyn Checker>>,
    /// The coverage required for a `valid` verdict.
    pub demands: Requirements,
    /// Whether the history is from a Stormglass run, which must have finished to be `valid`.
    pub is_run: bool,
    /// Whether the harness failed or was interrupted.
    pub trouble: RunError,
    /// The time limit for all checkers together.
    pub limit: Duration,
    /// The content of `plan.json`, or null.
    pub plan: Json,
    /// The seed of the run, if known.
    pub seed: Option<u64>,
}

impl<'a> CheckInput<'a> {
    /// For a history from any source. No fault has to take effect in it.
    pub(crate) fn of_history(history: &'a History, checkers: Vec<Box<dyn Checker>>, limit: Duration) -> Self {
        let (demands, trouble) = (Requirements::of_file(), RunError::None);
        CheckInput { history, checkers, demands, is_run: false, trouble, limit, plan: Json::Null, seed: None }
    }

    /// For a run with its `plan.json`, whose faults must all have taken effect.
    pub(crate) fn of_run(
        history: &'a History,
        checkers: Vec<Box<dyn Checker>>,
        limit: Duration,
        plan: Json,
        trouble: RunError,
    ) -> Self {
        let demands = Requirements::of_run(StoredPlan::read(&plan).faults);
        CheckInput {
            demands,
            is_run: true,
            trouble,
            ..Self::of_history(history, checkers, limit).with_plan(plan)
        }
    }

    /// Adds the settings that the results show, and takes the seed from them.
    pub(crate) fn with_plan(self, plan: Json) -> Self {
        CheckInput { seed: StoredPlan::read(&plan).seed, plan, ..self }
    }

    /// Says whether Stormglass recorded the history, which must then have all phases to be `valid`.
    pub(crate) fn recorded_by_run(self, is_run: bool) -> Self {
        CheckInput { is_run, ..self }
    }
}
