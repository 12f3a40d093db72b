//! A run has tested a guarantee about a conflict only if its clients met that conflict.
//!
//! A run that needs one says so in its history. Any other history keeps its verdict, and claims less.

use checkers::History;

use super::recovery;
use crate::evidence::conflicts::Conflicts;
use crate::record::conflict::NoConflictEvent;
use crate::record::coverage::{Coverage, CoverageVerdict};
use crate::record::nemesis::NemesisLog;
use crate::record::stored_plan::StoredPlan;

pub(crate) fn refine(history: &History, log: &NemesisLog, plan: &StoredPlan, coverage: &mut Coverage) {
    let is_needed = log.marks_of::<NoConflictEvent>().next().is_some();
    // The operations of a user's workload may mean anything.
    let has_known_operations = is_needed || plan.workload_definition.is_none();
    if coverage.verdict != CoverageVerdict::Sufficient || !has_known_operations {
        return;
    }
    coverage.missing_conflict = Conflicts::missing_in(history, plan);
    // A system that stayed down has failed for that reason.
    let has_stayed_down = recovery::recorded(log).recovered == Some(false);
    if let Some(conflict) = coverage.missing_conflict.filter(|_| is_needed && !has_stayed_down) {
        let remedy = match plan.concurrency {
            Some(1) => "use --concurrency 2 or more",
            _ if plan.is_simulated() => "raise --rate or --time-limit",
            _ => "make sure that two clients get answers at the same time",
        };
        coverage.verdict = CoverageVerdict::Thin;
        coverage.reason = format!("{}; {remedy}.", conflict.absence());
    }
}
