//! Finds what worked before the faults, and has since been seen neither to work nor to fail.
//!
//! A shop that is sold out looks like one whose orders are stuck, and a client that has moved to another node never
//! asks its own again. Neither accuses the system, but a valid run names them.

use std::collections::BTreeMap;

use checkers::{EventType, History};

use crate::evidence::answers::is_answered;
use crate::evidence::thresholds::shares::REFUSALS_OF_UNSEEN;
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::{OperationsEvent, phase};
use crate::record::recovery_wait::ClientsSeen;
use crate::record::stored_plan::StoredPlan;

/// A part, with why its recovery is not claimed.
pub(crate) struct Unseen {
    pub(crate) name: String,
    pub(crate) why: &'static str,
}

#[derive(Default)]
struct Tally {
    has_served_before: bool,
    has_served_since: bool,
    refusals_since: u64,
}

/// Returns when the last fault ended, or else the load.
pub(crate) fn last_healing(log: &NemesisLog) -> u64 {
    let healings = log.attempts.iter().filter_map(|attempt| Some(attempt.heal.as_ref()?.time));
    healings.max().or(log.start_of(phase::RECOVERY)).unwrap_or(0)
}

pub(crate) fn all(history: &History, log: &NemesisLog, plan: &StoredPlan) -> Vec<Unseen> {
    let parts = ClientsSeen::of(log).and_then(|seen| seen.parts).unwrap_or_default();
    let worse = parts.iter().find(|part| part.seems_worse());
    let why = "more fail than before the faults, but too few were sent to rule out chance";
    let mut all = Vec::from_iter(worse.map(|part| Unseen { name: part.name(), why }));
    all.extend(unserved(history, log, plan));
    all
}

/// Looks only at the user's own operations and nodes.
fn unserved(history: &History, log: &NemesisLog, plan: &StoredPlan) -> Vec<Unseen> {
    let own_nodes = plan.roles.first().filter(|role| role.is_own).map_or(&[][..], |role| &role.nodes);
    let is_custom = log.first::<OperationsEvent>().is_some_and(|event| event.custom);
    let Some(first_fault) = log.attempts.first().filter(|_| is_custom || own_nodes.len() > 1) else {
        return Vec::new();
    };
    let healed = last_healing(log);
    let mut operations = BTreeMap::<&str, Tally>::new();
    let mut nodes = BTreeMap::<&str, Tally>::new();
    for event in history.events().filter(|event| !event.process.is_nemesis() && is_answered(event)) {
        let is_success = event.event_type == EventType::Ok;
        let of_operation = is_custom.then(|| operations.entry(event.f.as_str()).or_default());
        let node =
            event.node.map(|node| node.as_str()).filter(|node| own_nodes.iter().any(|own| own == node));
        for tally in of_operation.into_iter().chain(node.map(|node| nodes.entry(node).or_default())) {
            tally.has_served_before |= is_success && event.time < first_fault.time;
            tally.has_served_since |= is_success && event.time > healed;
            tally.refusals_since += u64::from(!is_success && event.time > healed);
        }
    }
    let has_stopped = |tally: &Tally| tally.has_served_before && !tally.has_served_since;
    operations.retain(|_, tally| has_stopped(tally) && tally.refusals_since >= REFUSALS_OF_UNSEEN);
    nodes.retain(|_, tally| has_stopped(tally) && tally.refusals_since == 0);
    let refused =
        operations.keys().map(|f| Unseen { name: format!("`{f}`"), why: "only refused since healing" });
    let silent =
        nodes.keys().map(|node| Unseen { name: (*node).to_owned(), why: "served nothing since healing" });
    refused.chain(silent).collect()
}
