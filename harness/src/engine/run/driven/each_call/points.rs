//! The points that the calls of a block give.

use std::collections::BTreeSet;

use calls::{CallPoint, Caught, Nature, Stage};

use crate::faults::call_links::CallLinks;

/// In a block with more calls, equal ones count as a loop.
const FEW_CALLS: usize = 50;
/// Of the calls of a loop, these and the last one are tried.
const FIRST_OF_LOOP: usize = 5;
/// Drivers send these statements by themselves, but the later ones of an application can depend on them, and a query of
/// the catalog can call a function that writes.
const SESSION_VERBS: [&str; 5] = ["BEGIN", "START", "SET", "USE", "SELECT"];

#[derive(Clone, Default)]
pub(super) struct Found {
    pub(super) points: Vec<CallPoint>,
    /// Those of them at calls that seem to write.
    pub(super) writes: Vec<CallPoint>,
    /// The whole names of the calls.
    pub(super) names: BTreeSet<String>,
    /// The points that only a new connection may have.
    pub(super) of_sessions: Vec<CallPoint>,
    /// What they leave out.
    pub(super) warnings: Vec<String>,
}

pub(super) fn verb_of(name: &str) -> String {
    name.split([' ', ';']).next().unwrap_or_default().to_ascii_uppercase()
}

/// `are_apart` says that nodes without a role are different services, and no cluster. `known` has the points of
/// earlier trials.
pub(super) fn of(
    calls: &[Caught],
    omitted: u64,
    links: &CallLinks,
    are_apart: bool,
    known: &[CallPoint],
) -> Found {
    let point_at = |call: &Caught| {
        let (caller, callee) = match links.roles.len() {
            _ if are_apart && links.nodes.len() > 1 => ("", call.ends.callee.as_str()),
            0 | 1 => ("", ""),
            _ => (links.role_of(&call.ends.caller), links.role_of(&call.ends.callee)),
        };
        let name = call.script_name.as_deref().unwrap_or(call.lasting_name()).to_owned();
        CallPoint { caller: caller.to_owned(), callee: callee.to_owned(), name, ..CallPoint::any() }
    };
    // The second trial usually finds the script loaded, and so lacks the call that was sent back.
    let calls = Vec::from_iter(calls.iter().filter(|call| !call.was_sent_back || !known.is_empty()));
    let bare = Vec::from_iter(calls.iter().map(|call| point_at(call)));
    let mut found =
        Found { names: bare.iter().map(|point| point.name.clone()).collect(), ..Found::default() };
    let is_long = calls.iter().filter(|call| !call.is_preparation).count() > FEW_CALLS;
    for (at, (call, point)) in calls.iter().zip(&bare).enumerate() {
        let verb = verb_of(&point.name);
        if call.is_preparation && !(known.is_empty() && SESSION_VERBS.contains(&verb.as_str())) {
            continue;
        }
        let earlier = bare[..at].iter().filter(|other| *other == point).count();
        if is_long && earlier >= FIRST_OF_LOOP && bare[at + 1..].contains(point) {
            continue;
        }
        if is_long && earlier > FIRST_OF_LOOP {
            let name = &point.name;
            found.warnings.push(format!(
                "not tried: calls {} to {earlier} of the {} named `{name}`",
                FIRST_OF_LOOP + 1,
                earlier + 1
            ));
        }
        let mut point = point.clone();
        // A name that the first trial did not have may hold a value, and differ again in the next.
        if !known.is_empty() && !known.iter().any(|it| it.name == point.name) {
            point.name.truncate(point.name.find(' ').unwrap_or(point.name.len()));
        }
        let counts = |other: &&CallPoint| {
            other.caller == point.caller && other.callee == point.callee && point.names(&other.name)
        };
        let occurrence = bare[..=at].iter().filter(counts).count() as u32;
        let before = CallPoint { occurrence, has_number: occurrence == 1, ..point };
        let after = CallPoint { stage: Stage::After, ..before.clone() };
        if !matches!(call.nature(), Nature::Read | Nature::Preparation | Nature::Unnamed) {
            found.writes.push(before.clone());
        }
        let group = if call.is_preparation { &mut found.of_sessions } else { &mut found.points };
        group.push(before);
        group.extend((!call.is_one_way).then_some(after));
    }
    found.points.extend(found.of_sessions.iter().cloned());
    if omitted > 0 {
        found.warnings.push(format!("not tried: the last {omitted} calls of the block, which has too many"));
    }
    found
}
