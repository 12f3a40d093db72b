//! The changes of shared servers that no fault of the run explains. An operator or another tool may have caused them.

use checkers::internal::cold;
use checkers::{EventType, History};

use super::answers::is_served;
use super::disturbances::{recovery_limit, span_of};
use crate::record::nemesis::{Attempt, NemesisLog};
use crate::record::server_events::{Change, Observed};
use crate::record::stored_plan::StoredPlan;

/// One such change.
#[derive(Clone, Debug)]
pub(crate) struct OutsideEvent {
    pub(crate) observed: Observed,
    /// The best estimate of when it happened, in ns.
    pub(crate) from: u64,
    /// When it was over. A server that never answered again has none.
    pub(crate) to: Option<u64>,
}

impl OutsideEvent {
    /// Returns them in order of time.
    pub(crate) fn all(history: &History, log: &NemesisLog, plan: &StoredPlan) -> Vec<Self> {
        let observed = Observed::all(log, plan);
        let limit = recovery_limit(plan);
        let faults = log.attempts.iter().filter(|attempt| reaches_servers(attempt, plan));
        let spans = Vec::from_iter(faults.map(|attempt| span_of(attempt, limit)));
        let is_outside = |it: &&Observed| !spans.iter().any(|span| span.contains(&it.time));
        let dated = |it: &Observed| {
            let from = match it.change {
                Change::StoppedAnswering => first_failure(history, it).unwrap_or(it.time),
                Change::Restarted => it.after,
                _ => it.time,
            };
            OutsideEvent { observed: it.clone(), from, to: it.end(&observed) }
        };
        let mut all = Vec::from_iter(observed.iter().filter(is_outside).map(dated));
        cold::sort_by_key(&mut all, |event| event.from);
        all
    }

    /// Returns whether it may have been under way in the interval.
    pub(crate) fn overlaps(&self, from: u64, to: u64) -> bool {
        let is_harmless = self.observed.change == Change::AnsweredAgain;
        !is_harmless && self.observed.after <= to && self.to.is_none_or(|end| from <= end)
    }
}

/// The proxy in front of the clients, and a fault on a client, leave the servers alone.
fn reaches_servers(attempt: &Attempt, plan: &StoredPlan) -> bool {
    let is_in_proxy = !plan.endpoints.is_empty() && matches!(attempt.class.as_str(), "partition" | "network");
    !is_in_proxy && attempt.process().is_none()
}

/// Clients notice a silent server before the next poll does. Returns when its first unanswered request began.
fn first_failure(history: &History, silence: &Observed) -> Option<u64> {
    let mut first = None;
    for operation in history.operations().take_while(|it| it.invocation.time <= silence.time) {
        let Some(end) = operation.completion_event().filter(|end| end.time >= silence.after) else {
            continue;
        };
        if end.node.is_none_or(|node| node.as_str() != silence.node) {
            continue;
        }
        if is_served(&end) && end.time <= silence.time {
            first = None;
        } else if end.event_type != EventType::Ok {
            first = first.or(Some(operation.invocation.time.max(silence.after)));
        }
    }
    first
}
