//! Writes a script for each race of a run's scenarios.

use results::internal::{scenario_cases, script_name};
use results::run_results::RunResults;
use results::store::RunDir;

use crate::engine::plan::Plan;

pub(super) fn write(plan: &Plan, dir: &RunDir, results: &RunResults) {
    let Some(requests) = plan.target.capabilities().own_requests else { return };
    for case in scenario_cases(results) {
        let Some(script) = requests.script(&case, &plan.options) else { continue };
        // The verdict does not depend on this file.
        if let Err(error) = dir.write_file(&script_name(&case), plan.secrets().starred(&script).as_bytes()) {
            tracing::warn!(%error, "cannot write the script of a race");
        }
    }
}
