//! The points that the calls of a block give.

use calls::{CallPoint, Caught, Stage};

use crate::faults::call_links::CallLinks;

/// Of the calls of a loop, these and the last one are tried.
const FIRST_OF_LOOP: usize = 5;

#[derive(Default)]
pub(super) struct Found {
    pub(super) points: Vec<CallPoint>,
    /// What they leave out.
    pub(super) warnings: Vec<String>,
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
        let name = call.lasting_name().to_owned();
        CallPoint { caller: caller.to_owned(), callee: callee.to_owned(), name, ..CallPoint::any() }
    };
    // The next trial finds the script loaded, and so lacks the call that was sent back.
    let calls = Vec::from_iter(calls.iter().filter(|call| !call.was_sent_back));
    let bare = Vec::from_iter(calls.iter().map(|call| point_at(call)));
    let mut found = Found::default();
    for (at, (call, point)) in
        calls.iter().zip(&bare).enumerate().filter(|(_, (call, _))| !call.is_preparation)
    {
        let earlier = bare[..at].iter().filter(|other| *other == point).count();
        if earlier >= FIRST_OF_LOOP && bare[at + 1..].contains(point) {
            continue;
        }
        if earlier > FIRST_OF_LOOP {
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
        found.points.push(before);
        found.points.extend((!call.is_one_way).then_some(after));
    }
    if omitted > 0 {
        found.warnings.push(format!("not tried: the last {omitted} calls of the block, which has too many"));
    }
    found
}
