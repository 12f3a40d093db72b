//! The trials at network calls. Every point gets about the same time, as in Filibuster (Meiklejohn et al., 2021).

use calls::{CallPoint, Prelude, Stage};
use network::CLIENTS;
use rand::Rng;
use rand::seq::{IndexedRandom, SliceRandom};

use super::layout::Layout;
use super::parts::Part;
use super::points::{Action, CallPoints, Seen};
use crate::faults::kinds::client::ClientFault;
use crate::faults::kinds::network::{CLOSE, LATE, RESET};
use crate::faults::{Fault, FaultClass, NodeSelector, Step, Trigger};

/// In seconds: the time of a trial whose call comes at once, after a reconnect, and after a restart.
const TRIAL: f64 = 0.15;
const RECONNECT: f64 = 0.5;
const RESTART: f64 = 1.0;
/// A step waits this many times as long as its call usually takes to come, within these limits in seconds.
const PATIENCE: f64 = 5.0;
const MIN_WAIT: f64 = 1.0;
const MAX_WAIT: f64 = 35.0;
/// A later occurrence is chosen if it comes within this many seconds.
const OCCURRENCE_WAIT: f64 = 0.2;
const MAX_OCCURRENCE: u32 = 8;
/// Every third run cuts each point this often in a row, which empties a pool of the usual ten if that leaks.
const LEAK_TRIALS: usize = 12;
/// In ms: a hold outlasts `--op-timeout` by this much. Later rounds outlast common timeouts of libraries.
const PAST_TIMEOUT: [u64; 4] = [500, 4000, 500, 10_000];
/// In ms: how long a killed process stays down.
const DOWN: u64 = 50;

/// The points that a run tries.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Reach {
    Frequent,
    Rare,
}

/// Returns the seconds that one try takes at least.
fn cost(seen: &Seen) -> f64 {
    match seen.point.prelude {
        Prelude::None => TRIAL + 1.0 / seen.per_second,
        Prelude::Reconnect => RECONNECT,
        Prelude::Restart => RESTART,
    }
}

/// Returns the seconds after which a step gives up. A library may pause before it reconnects, so a miss adds time.
fn longest_wait(seen: &Seen) -> f64 {
    (PATIENCE * cost(seen) * f64::from(seen.misses + 1)).clamp(MIN_WAIT, MAX_WAIT)
}

/// Returns the seconds that the point has had, with a part of its next try.
fn used(seen: &Seen, action: Action) -> f64 {
    let tries = f64::from(seen.tries[action as usize]);
    (tries + 0.25) * cost(seen) + f64::from(seen.misses) * longest_wait(seen)
}

fn ms(seconds: f64) -> u64 {
    (seconds * 100.0).round() as u64 * 10
}

pub(super) fn lay_out(
    layout: &mut Layout<'_>,
    parts: &[Part],
    points: &mut CallPoints,
    action: Action,
    reach: Reach,
) {
    if reach == Reach::Frequent && !points.has_watched(layout.workload()) {
        return at_any_call(layout, parts, action);
    }
    let mut open = points.of_workload(layout.workload());
    open.retain(|seen| seen.is_rare() == (reach == Reach::Rare));
    // To a kill, a part of an answer is the same as none.
    open.retain(|seen| seen.point.stage != Stage::During || matches!(action, Action::Cut | Action::Hold));
    let is_for_leaks = action == Action::Cut && reach == Reach::Frequent && layout.round % 3 == 2;
    let in_a_row = if is_for_leaks { LEAK_TRIALS } else { 1 };
    if is_for_leaks {
        open.retain(|seen| seen.point.prelude != Prelude::Restart);
        layout.use_clients(1);
    }
    open.shuffle(&mut layout.random);
    while !layout.is_full()
        && let Some(at) =
            (0..open.len()).min_by(|a, b| used(open[*a], action).total_cmp(&used(open[*b], action)))
    {
        let seen = &mut *open[at];
        // One name can stand for several calls of an operation.
        let reachable = ((seen.per_second * OCCURRENCE_WAIT) as u32).clamp(1, MAX_OCCURRENCE);
        let point = CallPoint { occurrence: layout.random.random_range(1..=reachable), ..seen.point.clone() };
        let step = step_at(layout, parts, point, action, longest_wait(seen));
        let copies = step.into_iter().flat_map(|step| std::iter::repeat_n(step, in_a_row));
        let added = copies.take_while(|step| layout.add(step.clone(), ms(cost(seen)))).count();
        seen.tries[action as usize] += added as u32;
        if added == 0 {
            open.swap_remove(at);
        }
    }
}

/// Lays out trials for a workload whose calls no run has shown yet.
fn at_any_call(layout: &mut Layout<'_>, parts: &[Part], action: Action) {
    let has_callees = layout.plan.call_links().between_roles().first().is_some();
    let own = parts.iter().filter(|part| part.is_own && has_callees).map(|part| part.name.as_str());
    let mut callers = Vec::from_iter(own.chain(layout.plan.has_client_program().then_some(CLIENTS)));
    while !layout.is_full() && !callers.is_empty() {
        callers.retain(|caller| {
            let callees = Vec::from_iter(parts.iter().filter(|part| part.name != *caller && !part.is_own));
            let callee = callees.choose(&mut layout.random).filter(|_| action == Action::KillCallee);
            let point = CallPoint {
                stage: if layout.random.random() { Stage::Before } else { Stage::After },
                caller: (*caller).to_owned(),
                callee: callee.map(|part| part.name.clone()).unwrap_or_default(),
                occurrence: layout.random.random_range(1..=MAX_OCCURRENCE),
                ..CallPoint::any()
            };
            step_at(layout, parts, point, action, MIN_WAIT).is_some_and(|step| layout.add(step, ms(TRIAL)))
        });
    }
}

fn closing(mut reset: Step) -> Step {
    if let Fault::Network { kind, .. } = &mut reset.fault {
        CLOSE.clone_into(kind);
    }
    reset
}

/// Returns the step, if the target promises to survive its fault and its prelude.
fn step_at(
    layout: &mut Layout<'_>,
    parts: &[Part],
    point: CallPoint,
    action: Action,
    wait: f64,
) -> Option<Step> {
    let menu = layout.drawer.menu;
    let timeout_ms = layout.scenario.args.op_timeout.as_millis() as u64;
    let held_ms = timeout_ms + PAST_TIMEOUT[layout.round as usize % PAST_TIMEOUT.len()];
    // A client that only serves a test may take half an answer as a whole one, and the server would get the blame.
    let is_orderly = layout.random.random() && (point.stage != Stage::During || menu.aims_at_own_code);
    let part = |name: &str| parts.iter().find(|part| part.name == name);
    let caller = part(&point.caller);
    let serving = parts.iter().find(|part| part.nodes.contains(&layout.plan.nodes[0]));
    let callee = part(&point.callee).or(serving.filter(|_| point.callee.is_empty()));
    let mut fault = |part: Option<&Part>, class, variety| {
        part?.fault(menu, (class, variety), NodeSelector::One, &mut layout.random)
    };
    let reset = fault(caller.or(callee), FaultClass::Network, Some(RESET));
    let crash = fault(caller, FaultClass::Crash, None);
    let has_prelude = match point.prelude {
        Prelude::None => true,
        Prelude::Reconnect => reset.is_some(),
        Prelude::Restart => crash.is_some() && menu.settings.max_faults.is_none_or(|most| most > 1),
    };
    let step = match action {
        // A library gets an error from a reset, and none from an end in order.
        Action::Cut if is_orderly => closing(reset?),
        Action::Cut => reset?,
        Action::Hold => {
            Step { for_ms: held_ms, ..fault(caller.or(callee), FaultClass::Network, Some(LATE))? }
        }
        Action::KillCaller if point.caller == CLIENTS && menu.may_kill_clients() => {
            Step::new(0, 0, DOWN, Fault::KillClient(ClientFault::default()))
        }
        // A platform delays repeated restarts, and a kill waits until its process has run for a while.
        Action::KillCaller => {
            let is_local = layout.plan.backend.kind().capabilities().has_local_processes();
            Step {
                for_ms: DOWN,
                ..crash.filter(|_| is_local).or_else(|| fault(caller, FaultClass::Kill, None))?
            }
        }
        Action::KillCallee => Step { for_ms: DOWN, ..fault(callee, FaultClass::Kill, None)? },
    };
    let after = Some(Trigger::Call(point));
    has_prelude.then(|| Step { after, within_ms: Some(ms(wait)), optional: true, ..step })
}
