//! The changes of shared servers that no fault of the run explains. An operator or another tool may have caused them.

use std::cell::LazyCell;

use checkers::internal::cold;
use checkers::{EventRef, EventType, History};

use super::disturbances::{recovery_limit, span_of};
use crate::evidence::answers::is_served;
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
        let spans = Vec::from_iter(faults.map(|attempt| (attempt, span_of(attempt, limit))));
        let is_outside = |it: &&Observed| {
            let mut active = spans.iter().filter(|(_, span)| span.contains(&it.time));
            !active.any(|(attempt, _)| can_cause(attempt, it, &observed, plan))
        };
        let operations = LazyCell::new(|| Completed::all(history));
        let dated = |it: &Observed| {
            let from = match it.change {
                Change::StoppedAnswering => first_failure(&operations, it).unwrap_or(it.time),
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

/// Returns whether the fault can have caused the change, by the nodes and roles of both.
fn can_cause(attempt: &Attempt, event: &Observed, all: &[Observed], plan: &StoredPlan) -> bool {
    // The peers of a server may be other roles, as when each is a service of a Compose file.
    let is_failover = matches!(event.change, Change::ChangedRole { .. });
    if is_failover || attempt.nodes.is_empty() || attempt.nodes.contains(&event.node) {
        return true;
    }
    let role_of = |node: &String| plan.roles.iter().position(|role| role.nodes.contains(node));
    let role = role_of(&event.node);
    let uses_other_roles = role.is_some_and(|index| index == 0 || plan.roles[index].is_own);
    // A server may stay silent while it lacks its peers. It does not end for that reason.
    let has_ended = matches!(event.change, Change::Restarted | Change::Exited) || event.end(all).is_none();
    attempt.nodes.iter().any(|node| if role_of(node) == role { !has_ended } else { uses_other_roles })
}

/// An operation that has a completion.
struct Completed<'h> {
    invoked: u64,
    end: EventRef<'h>,
    /// The last end of this operation and all earlier ones, which is sorted and so can be searched.
    latest_end: u64,
}

impl<'h> Completed<'h> {
    /// Returns them in the order of their invocations.
    fn all(history: &'h History) -> Vec<Self> {
        let mut latest_end = 0;
        let mut all = Vec::new();
        for operation in history.operations() {
            let Some(end) = operation.completion_event() else { continue };
            latest_end = end.time.max(latest_end);
            all.push(Completed { invoked: operation.invocation.time, end, latest_end });
        }
        all
    }
}

/// Clients notice a silent server before the next poll does. Returns when its first unanswered request began.
fn first_failure(operations: &[Completed<'_>], silence: &Observed) -> Option<u64> {
    let mut first = None;
    let later = &operations[operations.partition_point(|it| it.latest_end < silence.after)..];
    for Completed { invoked, end, .. } in later.iter().take_while(|it| it.invoked <= silence.time) {
        if end.time < silence.after || end.node.is_none_or(|node| node.as_str() != silence.node) {
            continue;
        }
        if is_served(end) && end.time <= silence.time {
            first = None;
        } else if end.event_type != EventType::Ok {
            first = first.or(Some(silence.after.max(*invoked)));
        }
    }
    first
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::history;

    #[test]
    fn a_fault_hides_only_the_events_that_it_can_cause() {
        let roles = json!([
            {"name": "api", "nodes": ["api-1"]},
            {"name": "db", "nodes": ["db-1", "db-2"]},
            {"name": "cache", "nodes": ["cache-1"]},
        ]);
        let plan = StoredPlan::read(&json!({"backend": "containers", "roles": roles}));
        for (node, answers_again, is_outside) in [
            ("db-1", false, false),
            ("db-2", true, false),
            ("db-2", false, true),
            ("api-1", false, false),
            ("cache-1", true, true),
        ] {
            let mut events = vec![
                json!({"f": "phase", "value": {"phase": "load"}}),
                json!({"f": "kill", "outcome": "installed", "value": {"id": 0, "action": "install", "nodes": ["db-1"]}}),
                json!({"f": "server-reach", "value": {"node": node, "answers": false, "after": 1}}),
            ];
            if answers_again {
                events
                    .push(json!({"f": "server-reach", "value": {"node": node, "answers": true, "after": 2}}));
            }
            let mut lines = String::new();
            for (time, mut event) in (1..).zip(events) {
                event["time"] = json!(time);
                event["process"] = "nemesis".into();
                event["type"] = "info".into();
                lines += &format!("{event}\n");
            }
            let history = history(&lines);
            let outside = OutsideEvent::all(&history, &NemesisLog::of(&history), &plan);
            assert_eq!(!outside.is_empty(), is_outside, "{node} {answers_again}");
        }
    }
}
