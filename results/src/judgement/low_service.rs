//! Detects a valid run in which the system served almost nothing.
//!
//! The verdict stays, because a correct system is also unavailable while faults keep its servers down.

use serde::Serialize;

use crate::judgement::rules::progress::LOCK_SECONDS;
use crate::record::check_results::CONFLICTS;
use crate::record::check_results::SERVICE;
use crate::record::exit_code;
use crate::record::run_results::RunResults;

const TITLE: &str = "No violation found, but the system served almost nothing";
/// The share of operations, and of the time, below which a run is flagged.
const MIN_OPERATIONS: f64 = 0.1;
const MIN_TIME: f64 = 1.0 / 3.0;
/// Parts of the errors of lock requests that no server decided.
const UNANSWERED: [&str; 2] = ["connect", "no response"];

/// A warning that replaces the usual heading of a valid run.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct LowService {
    /// The heading.
    pub title: String,
    /// How little the system served.
    pub sentence: String,
}

impl LowService {
    /// Returns the warning if the run has exit code 0 and needs one.
    pub fn of(results: &RunResults) -> Option<Self> {
        if results.exit_code != exit_code::VALID {
            return None;
        }
        let sentence = few_operations(results).or_else(|| little_time(results))?;
        Some(LowService { title: TITLE.to_owned(), sentence })
    }
}

fn few_operations(results: &RunResults) -> Option<String> {
    let operations = &results.stats.operations;
    // A working system refuses most requests for a held lock, in words that depend on the client.
    let refused = operations.by_f.get("acquire").map_or(0, |outcomes| outcomes.fail.count);
    let is_unanswered = |error: &str| UNANSWERED.iter().any(|part| error.to_lowercase().contains(part));
    let unanswered = operations
        .errors
        .iter()
        .filter(|it| it.f == "acquire" && it.fate == "fail" && is_unanswered(&it.error));
    let refused = unanswered.fold(refused, |rest, it| rest.saturating_sub(it.count));
    // Only the clients of a run say which refusals are contention.
    let conflicts = results.checker(SERVICE).and_then(|it| it.details.get(CONFLICTS)?.as_u64()).unwrap_or(0);
    let (ok, all) = (operations.all.ok.count, operations.all.count);
    let served = ok as f64 + refused as f64 + conflicts as f64;
    (served < MIN_OPERATIONS * all as f64).then(|| {
        format!("Only {ok} of {all} operations succeeded ({:.1} %).", 100.0 * ok as f64 / all as f64)
    })
}

/// Clients that wait for a timeout send few requests, so a system that hangs has few failures.
fn little_time(results: &RunResults) -> Option<String> {
    // The whole run is no measure, because clients are idle while the system starts and settles.
    let plan = results.plan();
    // With `tries`, the load of scenarios ends before its time limit.
    let rate = plan.rate.filter(|_| plan.workload != checkers::internal::scenarios::NAME)?;
    let load = plan.time_limit_ms? as f64 / 1e3;
    let (served, what) = if results.stats.operations.by_f.contains_key("acquire") {
        (results.checker(SERVICE)?.details.get(LOCK_SECONDS)?.as_u64()?, "The lock was granted or held")
    } else {
        let seconds = results.stats.availability.seconds.iter().filter(|second| second.ok > 0);
        (seconds.count() as u64, "Operations succeeded")
    };
    // At a low rate, a healthy system also has seconds without a success.
    let is_busy = rate == 0.0 || rate >= 2.0;
    (is_busy && served > 0 && (served as f64) < MIN_TIME * load)
        .then(|| format!("{what} during at most {served} s of the {load} s of load."))
}
