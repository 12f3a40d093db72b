//! The points at network calls that runs have shown, and what each has had.

use std::collections::BTreeMap;

use calls::{CallPoint, Prelude, Stage};
use network::CLIENTS;
use results::internal::{CaughtCall, Hunt, Purpose};

use crate::drivers::failure_search::sample::Sample;
use crate::engine::plan::Plan;
use crate::faults::kinds::network::LATE;
use crate::faults::{Fault, Step};

const MAX_POINTS: usize = 2000;
/// A caller that makes a call on this many new connections a second has one for each request.
const CONNECTIONS_PER_SECOND: f64 = 10.0;
/// In calls per second. A busy run does not wait for a rarer call.
const RARE: f64 = 0.5;

/// What a trial does at a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Action {
    /// Before the call, this loses the request, and after it only the answer.
    Cut,
    KillCaller,
    /// At a call that follows a restart, this fails a dependency while its caller recovers.
    KillCallee,
    Hold,
}

impl Action {
    pub(super) const ALL: [Action; 4] = [Action::Cut, Action::KillCaller, Action::KillCallee, Action::Hold];

    fn of(step: &Step, point: &CallPoint) -> Self {
        match &step.fault {
            Fault::Network { kind, .. } if kind == LATE => Action::Hold,
            Fault::Network { .. } => Action::Cut,
            Fault::KillClient(_) => Action::KillCaller,
            _ if step.place_name() == Some(&point.caller) => Action::KillCaller,
            _ => Action::KillCallee,
        }
    }
}

/// Returns the name of a point, which has no occurrence.
pub(super) fn name(point: &CallPoint) -> String {
    CallPoint { occurrence: 1, ..point.clone() }.to_string()
}

/// Says in plain words which moment a point is.
fn meaning(point: &CallPoint) -> String {
    let caller = if point.caller == CLIENTS { "a client" } else { point.caller.as_str() };
    let callee = if point.callee.is_empty() { "the server" } else { point.callee.as_str() };
    // The calls of an unknown protocol are numbered.
    let call = match point.name.strip_prefix("exchange ") {
        Some(number) => format!("request {number} of a connection"),
        None => point.name.clone(),
    };
    let moment = match point.stage {
        Stage::Before => format!("{caller} has sent {call}, and {callee} has not received it"),
        Stage::After => format!("{callee} has answered {call}, and {caller} has not received the answer"),
        Stage::During => format!("{caller} has received only a part of the answer to {call}"),
    };
    match point.prelude {
        Prelude::None => moment,
        Prelude::Reconnect => format!("after a forced reconnection, {moment}"),
        Prelude::Restart => format!("after a restart of {caller}, {moment}"),
    }
}

pub(super) struct Seen {
    pub(super) point: CallPoint,
    /// The highest rate in a run, or 0 if only a prelude brings the call about.
    pub(super) per_second: f64,
    /// The steps that have begun or are under way, by [`Action`].
    pub(super) tries: [u32; Action::ALL.len()],
    /// The latest steps in a row that have waited in vain.
    pub(super) misses: u32,
}

impl Seen {
    pub(super) fn is_rare(&self) -> bool {
        self.point.prelude == Prelude::None && (self.per_second < RARE || self.misses > 1)
    }
}

/// By workload and name.
#[derive(Default)]
pub(super) struct CallPoints(BTreeMap<String, BTreeMap<String, Seen>>);

/// The calls with one name between two roles, in one run.
struct Total {
    point: CallPoint,
    calls: u64,
    connections: u64,
    /// Whether the run has stopped a caller that has a restart policy.
    follows_restart: bool,
}

impl CallPoints {
    pub(super) fn of_workload(&mut self, workload: &str) -> Vec<&mut Seen> {
        self.0.get_mut(workload).into_iter().flat_map(BTreeMap::values_mut).collect()
    }

    pub(super) fn has_watched(&self, workload: &str) -> bool {
        self.0.contains_key(workload)
    }

    pub(super) fn is_called(&self, role: &str) -> bool {
        self.0.values().flat_map(BTreeMap::values).any(|seen| seen.point.callee == role)
    }

    pub(super) fn note(&mut self, plan: &Plan, workload: &str, sample: Option<&Sample>, hunt: &mut Hunt) {
        if !plan.schedule.watches_calls() {
            return;
        }
        // A run that has failed early does not show that the workload makes no calls.
        let has_counted =
            sample.is_some_and(|it| !it.calls.network.is_empty() || it.tested.counts_for(Purpose::Verdict));
        if !has_counted && !self.has_watched(workload) {
            return;
        }
        let known = self.0.entry(workload.to_owned()).or_default();
        if let Some(sample) = sample {
            for total in totals(plan, sample) {
                note_calls(known, &total, sample.activity.load_seconds.max(1.0), hunt);
            }
        }
        for step in &plan.schedule.steps {
            let Some(point) = step.call_point() else { continue };
            let caught = sample.and_then(|sample| sample.calls.caught.get(&step.id));
            let point = &match caught.filter(|_| point.name.is_empty()) {
                Some(call) => point_of(plan, point, call),
                None => point.clone(),
            };
            let Some(seen) = known.get_mut(&name(point)) else { continue };
            let Some(is_reached) = sample.and_then(|sample| sample.calls.reached.get(&step.id)) else {
                let tries = &mut seen.tries[Action::of(step, point) as usize];
                *tries = tries.saturating_sub(1);
                continue;
            };
            seen.misses = if *is_reached { 0 } else { seen.misses + 1 };
            let counts = hunt.call_points.entry(name(point)).or_default();
            counts.tried += 1;
            counts.reached += u64::from(*is_reached);
        }
    }
}

/// Returns the point that a step at any call has reached.
fn point_of(plan: &Plan, any: &CallPoint, call: &CaughtCall) -> CallPoint {
    let links = plan.call_links();
    CallPoint {
        caller: links.role_of(&call.caller).to_owned(),
        callee: links.role_of(&call.callee).to_owned(),
        name: call.name.clone(),
        ..any.clone()
    }
}

/// Returns the calls of the user's code.
fn totals(plan: &Plan, sample: &Sample) -> Vec<Total> {
    let links = plan.call_links();
    let mut totals = BTreeMap::new();
    for count in &sample.calls.network {
        let caller = links.role_of(&count.ends.caller);
        let is_own_role = links.roles.iter().any(|role| role.name == caller && role.is_own);
        if !(is_own_role || caller == CLIENTS && plan.has_client_program()) {
            continue;
        }
        let point = CallPoint {
            caller: caller.to_owned(),
            callee: links.role_of(&count.ends.callee).to_owned(),
            name: count.call.clone(),
            ..CallPoint::any()
        };
        let restarts = |step: &Step| {
            let has_prelude = step.call_point().is_some_and(|point| point.prelude == Prelude::Restart);
            has_prelude || step.fault.brings_down() && step.place_name() == Some(caller)
        };
        let has_policy = is_own_role && !plan.target.restart_policies(&count.ends.caller).is_empty();
        let follows_restart = has_policy && plan.schedule.steps.iter().any(restarts);
        let total =
            totals.entry(name(&point)).or_insert(Total { point, calls: 0, connections: 0, follows_restart });
        total.calls += count.calls;
        total.connections += count.connections;
    }
    totals.into_values().collect()
}

fn note_calls(known: &mut BTreeMap<String, Seen>, total: &Total, seconds: f64, hunt: &mut Hunt) {
    let has_short_connections = total.connections as f64 >= CONNECTIONS_PER_SECOND * seconds;
    let repeats =
        if has_short_connections { total.calls } else { total.calls.saturating_sub(total.connections) };
    let with = |prelude| CallPoint { prelude, ..total.point.clone() };
    let mut preludes = Vec::from_iter((repeats > 0).then_some(Prelude::None));
    // A login or a subscription comes once or twice on each connection.
    if repeats <= total.connections && !has_short_connections {
        let is_known = known.contains_key(&name(&with(Prelude::Reconnect)));
        preludes.push(if total.follows_restart && !is_known { Prelude::Restart } else { Prelude::Reconnect });
    }
    for prelude in preludes {
        for stage in Stage::ALL.into_iter().filter(|it| *it != Stage::During || prelude == Prelude::None) {
            let point = CallPoint { stage, ..with(prelude) };
            let name = name(&point);
            if hunt.call_points.len() >= MAX_POINTS && !hunt.call_points.contains_key(&name) {
                continue;
            }
            hunt.call_points.entry(name.clone()).or_default().calls += total.calls;
            hunt.call_point_meanings.insert(name.clone(), meaning(&point));
            let seen = known.entry(name).or_insert(Seen {
                point,
                per_second: 0.0,
                tries: Default::default(),
                misses: 0,
            });
            if prelude == Prelude::None {
                seen.per_second = seen.per_second.max(repeats as f64 / seconds);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hunt_explains_a_point_that_it_has_not_tried() {
        let point = "before:call(clients->: exchange 10)".parse().unwrap();
        let total = Total { point, calls: 1, connections: 1, follows_restart: false };
        let mut hunt = Hunt::default();
        note_calls(&mut BTreeMap::new(), &total, 1.0, &mut hunt);
        let expected = "after:call(clients->: exchange 10)@reconnect (after a forced reconnection, the server has \
            answered request 10 of a connection, and a client has not received the answer)";
        assert!(hunt.gaps().iter().any(|(_, names)| names[0] == expected), "{:?}", hunt.gaps());
    }
}
