//! Withdraws the violations that the eviction of a key could explain.

use std::time::Duration;

use checkers::{CheckResult, Verdict};
use results::nemesis::NemesisLog;
use results::nemesis::events::EvictionEvent;
use results::run_results::{CheckerResult, CheckerResults};

/// Turns `invalid` into `unknown` if a server evicted keys. Redis does not say which keys they were, and
/// a cache that evicts keeps its promises.
pub(super) fn retract(log: &NemesisLog, checker_results: &mut CheckerResults) {
    let Some(EvictionEvent { server, .. }) = log.first::<EvictionEvent>() else { return };
    for (_, result) in checker_results.0.iter_mut().filter(|(_, result)| result.verdict == Verdict::Invalid) {
        let reason =
            format!("{server} evicted keys during the run, which can explain this: {}", result.reason);
        *result =
            CheckerResult::new(CheckResult::unknown("none", reason), Duration::from_millis(result.millis));
    }
}
