//! What the checker of scenarios has stored in its result.

use checkers::internal::scenarios::{Case, Coverage, NAME};
use serde::Deserialize;

use crate::record::check_results::CheckerResult;
use crate::record::run_results::RunResults;

impl CheckerResult {
    /// Returns the case of a piece of evidence, if this is the result of scenarios.
    pub(crate) fn scenario_case(&self, index: usize) -> Option<Case> {
        let stored = self.details.get(Case::DETAIL).filter(|_| self.algorithm == NAME)?;
        Case::deserialize(stored.get(index)?).ok()
    }
}

/// Returns the violations in the scenarios of a run, in the order of their evidence.
pub fn scenario_cases(results: &RunResults) -> Vec<Case> {
    let all = |result: &CheckerResult| {
        (0..result.evidence.len()).map_while(|at| result.scenario_case(at)).collect()
    };
    results.checker(NAME).map(all).unwrap_or_default()
}

/// Returns what the scenarios of a run have tested.
pub fn scenario_coverage(results: &RunResults) -> Option<Coverage> {
    Coverage::deserialize(results.checker(NAME)?.details.get(Coverage::DETAIL)?).ok()
}

/// Returns the name of the file in a run that repeats a race without Stormglass.
pub fn script_name(case: &Case) -> String {
    format!(
        "repeat.{}.py",
        case.subject.replace(|c: char| !c.is_ascii_alphanumeric() && !"-_+".contains(c), ".")
    )
}
