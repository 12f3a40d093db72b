//! The case of a violation in scenarios. It needs no search, because the checker has named the requests.

use std::time::Duration;

use checkers::internal::scenarios::Case;
use workloads::internal::scenarios::{ONLY, TRIES};

use crate::drivers::failure_search::scenario::Scenario;

/// The share of such runs that show the violation, as a low estimate.
pub(crate) const RATE: f64 = 0.9;
/// A run expects to see a race this often, so that it still sees one which a change has made rarer.
const EXPECTED_FAILURES: u64 = 10;
const MIN_RACES: u64 = 100;
/// A fault at a call has the same effect each time, and one at a random moment has not.
const TRIES_AT_CALLS: u64 = 1;
/// The run ends after its tries.
const TIME_LIMIT: Duration = Duration::from_secs(30 * 60);

/// Returns the run with only the requests of the case.
pub(super) fn narrowed(mut run: Scenario, case: &Case) -> Scenario {
    let for_failures = EXPECTED_FAILURES * case.tried / case.failed.max(1);
    let tries = match case.pair.is_empty() {
        true if case.is_at_call => TRIES_AT_CALLS,
        true => for_failures,
        false => for_failures.max(MIN_RACES),
    };
    let options = &mut run.args.opt;
    options.retain(|option| !matches!(option.split('=').next(), Some(ONLY | TRIES)));
    options.extend([format!("{ONLY}={}", case.subject), format!("{TRIES}={tries}")]);
    // Drawn faults are spread over the whole time limit.
    if run.plan().is_ok_and(|plan| plan.schedule.steps.iter().all(|step| step.is_inside_request())) {
        run.args.time_limit = TIME_LIMIT;
    }
    run
}
