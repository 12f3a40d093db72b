//! Withdraws the violations that a change of the data from outside the workload could explain.

use std::time::Duration;

use checkers::{CheckResult, Verdict};

use crate::record::check_results::{CheckerResult, CheckerResults};
use crate::record::late_steps::LateStepsEvent;
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::EvictionEvent;
use crate::record::room::RoomEvent;
use crate::record::stored_plan::StoredPlan;

pub(crate) const NAME: &str = "interference";

/// Turns `invalid` into `unknown` after such a change.
pub(crate) fn retract(log: &NemesisLog, plan: &StoredPlan, checker_results: &mut CheckerResults) {
    let eviction = eviction(log).filter(|_| !evicts_locks(log, plan));
    let Some(cause) = removal(log).or(eviction).or_else(|| late_step(log)) else { return };
    for (_, result) in checker_results.0.iter_mut().filter(|(_, result)| result.verdict == Verdict::Invalid) {
        let reason = format!("{cause}, which can explain this: {}", result.reason);
        *result =
            CheckerResult::new(CheckResult::unknown("none", reason), Duration::from_millis(result.millis));
    }
}

/// A run that has lost its keys or its primary has no verdict, also if no request has missed them.
pub(crate) fn check(log: &NemesisLog) -> Option<CheckResult> {
    let reason = match removal(log) {
        Some(cause) => format!("{cause}; repeat the run"),
        None if RoomEvent::all(log).any(|(_, event)| event == RoomEvent::PrimaryOutside) => {
            "a server outside the selection became primary, and clients may not follow it; select every replica".to_owned()
        }
        None => return None,
    };
    Some(CheckResult::unknown("none", reason))
}

/// Says that the run was taken for an aborted one.
pub(crate) fn removal(log: &NemesisLog) -> Option<String> {
    RoomEvent::all(log).find_map(|(_, event)| {
        let RoomEvent::KeysRemoved { has_notice } = event else { return None };
        let cause = if has_notice {
            "another run or `stormglass clean` took this run for an aborted one, and removed its keys"
        } else {
            "the run was out of contact with the servers for so long that another run may have removed its keys"
        };
        Some(cause.to_owned())
    })
}

/// Returns whether the run took locks on a cache that evicts in normal use. An application's locks go the same way.
pub(crate) fn evicts_locks(log: &NemesisLog, plan: &StoredPlan) -> bool {
    let is_usual = |(_, event): (u64, RoomEvent)| matches!(event, RoomEvent::Evicted { is_cache: true, .. });
    ["lock", "locks"].contains(&plan.workload.as_str()) && RoomEvent::all(log).any(is_usual)
}

/// Redis does not say which keys they were, and a cache that evicts keeps its promises.
fn eviction(log: &NemesisLog) -> Option<String> {
    let EvictionEvent { server, .. } = log.first()?;
    Some(format!("{server} evicted keys during the run"))
}

fn late_step(log: &NemesisLog) -> Option<String> {
    let LateStepsEvent { nodes } = LateStepsEvent::of(log)?;
    Some(format!("the setup step {} ran during the test", nodes.first()?))
}
