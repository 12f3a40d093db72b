//! The points that the calls of a block give.

use std::collections::BTreeSet;

use calls::{CallPoint, Caught, Nature, Stage};

use crate::faults::call_links::CallLinks;

pub(super) const MAX_POINTS: usize = 200;
/// In a block with more calls, equal ones count as a loop.
const FEW_CALLS: usize = 50;
/// Of the calls of a loop, these and the last one come first, in case the limit of points is reached.
const FIRST_OF_LOOP: usize = 5;
/// Drivers send these statements by themselves, but the later ones of an application can depend on them, and a query of
/// the catalog can call a function that writes.
const SESSION_VERBS: [&str; 5] = ["BEGIN", "START", "SET", "USE", "SELECT"];
/// These reads move a cursor, so a lost answer skips its rows.
const CURSOR_VERBS: [&str; 2] = ["GETMORE", "FETCH"];

#[derive(Clone, Default)]
pub(super) struct Found {
    pub(super) points: Vec<CallPoint>,
    /// Those of them at calls that seem to write.
    pub(super) writes: Vec<CallPoint>,
    /// The whole names of the calls.
    pub(super) names: BTreeSet<String>,
    /// The points that only a new connection may have.
    pub(super) of_sessions: Vec<CallPoint>,
    /// The points after calls that change nothing, where a lost answer is the same as a lost request.
    pub(super) after_reads: Vec<CallPoint>,
    /// The points at which the caller can get an error of its protocol.
    pub(super) with_errors: Vec<CallPoint>,
    /// What they leave out.
    pub(super) warnings: Vec<String>,
}

impl Found {
    /// Adds the points of a later trial.
    pub(super) fn extend(&mut self, later: Found) {
        for (known, found) in [
            (&mut self.points, later.points),
            (&mut self.of_sessions, later.of_sessions),
            (&mut self.after_reads, later.after_reads),
            (&mut self.with_errors, later.with_errors),
        ] {
            let new = Vec::from_iter(found.into_iter().filter(|point| !known.contains(point)));
            known.extend(new);
        }
    }

    fn note_faults(&mut self, call: &Caught, before: &CallPoint, after: &CallPoint) {
        if !matches!(call.nature(), Nature::Read | Nature::Preparation | Nature::Unnamed) {
            self.writes.push(before.clone());
        }
        // A server may act on any request of HTTP.
        let leaves_no_trace =
            call.is_read && !call.is_http && !CURSOR_VERBS.contains(&verb_of(&call.call).as_str());
        if leaves_no_trace && !call.is_preparation {
            self.after_reads.push(after.clone());
        }
        if call.has_error_answer {
            self.with_errors.push(before.clone());
        }
        // A gateway can fail after its server has acted. The error of a database says that it has not.
        if call.has_error_answer && call.is_http {
            self.with_errors.push(after.clone());
        }
    }
}

/// What the points depend on, besides the calls.
pub(super) struct Setting<'a> {
    pub(super) links: &'a CallLinks,
    /// Whether nodes without a role are different services, and no cluster.
    pub(super) are_apart: bool,
    /// Whether the test has chosen no faults. It then gets no points at handshakes.
    pub(super) is_bare: bool,
    /// The points of earlier trials.
    pub(super) known: &'a [CallPoint],
}

pub(super) fn verb_of(name: &str) -> String {
    name.split([' ', ';']).next().unwrap_or_default().to_ascii_uppercase()
}

pub(super) fn of(calls: &[Caught], omitted: u64, setting: &Setting<'_>) -> Found {
    let Setting { links, are_apart, is_bare, known } = *setting;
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
    let mut in_loops = Vec::new();
    for (at, (call, point)) in calls.iter().zip(&bare).enumerate() {
        let verb = verb_of(&point.name);
        let earlier = bare[..at].iter().filter(|other| *other == point).count();
        let is_of_session = SESSION_VERBS.contains(&verb.as_str()) || !is_bare && earlier == 0;
        if call.is_preparation && !(known.is_empty() && is_of_session) {
            continue;
        }
        let is_in_loop = is_long && earlier >= FIRST_OF_LOOP && bare[at + 1..].contains(point);
        if is_in_loop && in_loops.len() > MAX_POINTS {
            continue;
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
        found.note_faults(call, &before, &after);
        let group = if call.is_preparation {
            &mut found.of_sessions
        } else if is_in_loop {
            &mut in_loops
        } else {
            &mut found.points
        };
        group.push(before);
        group.extend((!call.is_one_way).then_some(after));
    }
    // The limit of points takes these first.
    found.points.extend(in_loops);
    found.points.extend(found.of_sessions.iter().cloned());
    if omitted > 0 {
        found.warnings.push(format!("not tried: the last {omitted} calls of the block, which has too many"));
    }
    found
}
