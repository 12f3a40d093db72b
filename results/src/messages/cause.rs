//! Finds the entries that led to a violation.
//!
//! Almost everything earlier happened before the violating answer, in Lamport's sense. So this follows only direct
//! causes: from each anchor back to the request or timer that began its exchange, and from there forwards, which adds
//! the other votes of a quorum and the messages that were dropped.

use std::collections::{BTreeSet, VecDeque};

use super::{CLIENT, Entry, Journal, Kind};
use crate::explanation::{Explanation, KeyOperation, Role};

/// An exchange under load never ends, as each acknowledgment causes the next message.
const MAX_BACK: usize = 24;
const MAX_DEPTH: usize = 8;
const MAX_FORWARD: usize = 120;
/// How many entries are searched for effects of an exchange.
const MAX_SCANNED: usize = 50_000;
/// How many changes of role, crashes and the like are added from the time between the anchors.
const MAX_TURNS: usize = 12;

/// The entries that led to a violation, by their positions.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cause {
    pub(crate) entries: BTreeSet<usize>,
    /// The entry at which the diagram opens: the broken invariant, the crash or the violating answer.
    pub(crate) focus: usize,
    /// The requests and answers of the operations in the evidence.
    pub(crate) anchors: BTreeSet<usize>,
    /// The answer that reveals the violation.
    pub(crate) answer: Option<usize>,
    /// The broken invariant that precedes it.
    pub(crate) conflict: Option<usize>,
}

impl Cause {
    /// `clients` is the number of clients, from which a process's client follows.
    pub(crate) fn of(journal: &Journal, explanation: &Explanation, clients: u32) -> Option<Self> {
        let entries = &journal.entries;
        let is_earlier = |entry: &&Entry| explanation.time.is_none_or(|time| entry.time <= time);
        let conflict = entries.iter().take_while(is_earlier).position(|entry| entry.event == Kind::Conflict);
        let mut cause = Cause { conflict, ..Cause::default() };
        let has_roles = explanation.operations.iter().any(|it| it.role == Role::Contradicts);
        let mut begin = None;
        for operation in explanation.operations.iter().filter(|it| !has_roles || it.role != Role::Context) {
            let own = messages_of(journal, operation, clients);
            let (Some(&first), Some(&last)) = (own.first(), own.last()) else { continue };
            if operation.role == Role::Reveals {
                cause.answer = Some(last);
            }
            begin = Some(first.min(begin.unwrap_or(first)));
            cause.anchors.extend([first, last]);
            let until = operation.to.unwrap_or(u64::MAX);
            cause.add_exchange(journal, &own, until, entries[first].client());
        }
        let crash = || {
            let is_it =
                |entry: &Entry| entry.event == Kind::Crash && explanation.node.as_ref() == Some(&entry.node);
            let end = journal.position_at(explanation.time?.saturating_add(1));
            entries[..end].iter().rposition(is_it).filter(|_| explanation.operations.is_empty())
        };
        cause.focus = conflict.or(cause.answer).or(cause.anchors.last().copied()).or_else(crash)?;
        if !cause.anchors.contains(&cause.focus) {
            cause.add_exchange(journal, &[cause.focus], entries[cause.focus].time, None);
        }
        let start = match conflict {
            Some(at) => entries[at].after.iter().map(|it| *it as usize).min(),
            None => begin,
        };
        cause.add_turns(journal, start.unwrap_or(cause.focus));
        Some(cause)
    }

    /// Adds what led to the `anchors`, and what else followed from the same beginnings up to `until`.
    fn add_exchange(&mut self, journal: &Journal, anchors: &[usize], until: u64, client: Option<&str>) {
        let entries = &journal.entries;
        let is_foreign =
            |entry: &Entry| client.is_some() && entry.client().is_some_and(|it| Some(it) != client);
        let mut found: BTreeSet<usize> = anchors.iter().copied().collect();
        let mut queue: VecDeque<(usize, usize)> = anchors.iter().rev().map(|at| (*at, 0)).collect();
        // What an operation's answer depends on before its request belongs to other exchanges.
        let floor = if client.is_some() { anchors[0] } else { 0 };
        while let Some((at, depth)) = queue.pop_front() {
            for cause in entries[at].after.iter().rev().map(|it| *it as usize) {
                let has_room = depth < MAX_DEPTH && found.len() < anchors.len() + MAX_BACK;
                if has_room && cause >= floor && !is_foreign(&entries[cause]) && found.insert(cause) {
                    queue.push_back((cause, depth + 1));
                }
            }
        }
        // A server that acts on a timer has no cause, but what it logs and changes in that step belongs to it.
        let steps: Vec<&Entry> =
            found.iter().map(|at| &entries[*at]).filter(|it| it.client() != Some(&it.node)).collect();
        for step in steps {
            let same_time =
                entries[journal.position_at(step.time)..].iter().take_while(|it| it.time == step.time);
            let same_step = same_time.take(MAX_FORWARD).filter(|it| it.node == step.node && !is_foreign(it));
            found.extend(
                same_step.filter(|it| !it.is_message() || it.after == step.after).map(|it| it.id as usize),
            );
        }
        let mut depths: std::collections::BTreeMap<usize, usize> = std::collections::BTreeMap::new();
        depths.extend(found.iter().map(|at| (*at, 0)));
        let (first, limit) = (found.first().copied().unwrap_or_default(), found.len() + MAX_FORWARD);
        for entry in entries[first..].iter().take(MAX_SCANNED).take_while(|entry| entry.time <= until) {
            let depth =
                entry.after.iter().filter_map(|cause| depths.get(&(*cause as usize))).min().map(|it| it + 1);
            if let Some(depth) =
                depth.filter(|depth| *depth <= MAX_DEPTH / 2 && depths.len() < limit && !is_foreign(entry))
            {
                depths.entry(entry.id as usize).or_insert(depth);
            }
        }
        self.entries.extend(depths.into_keys());
    }

    /// Adds the last crashes, restarts and new leaders between `start` and the focus, and the last new leader before.
    fn add_turns(&mut self, journal: &Journal, start: usize) {
        let entries = &journal.entries[..=self.focus];
        let leads = |entry: &&Entry| {
            let role = entry.state.get("role").and_then(Option::as_deref);
            role.is_some_and(|role| ["leader", "primary"].iter().any(|word| role.starts_with(word)))
        };
        let is_turn = |entry: &&Entry| {
            matches!(entry.event, Kind::Crash | Kind::Start | Kind::Pause | Kind::Resume) || leads(entry)
        };
        let (before, between) = entries.split_at(start.min(self.focus));
        let turns = between.iter().rev().filter(is_turn).take(MAX_TURNS);
        let has_new_leader = between.iter().any(|entry| leads(&entry));
        let earlier = before.iter().rfind(leads).filter(|_| !has_new_leader);
        self.entries.extend(turns.chain(earlier).map(|entry| entry.id as usize));
    }
}

/// Returns the positions of the messages that an operation's client sent and received for it.
fn messages_of(journal: &Journal, operation: &KeyOperation, clients: u32) -> Vec<usize> {
    let Some(from) = operation.from else { return Vec::new() };
    let (client, to) =
        (format!("{CLIENT}{}", operation.process % clients.max(1)), operation.to.unwrap_or(u64::MAX));
    let during = journal.entries[journal.position_at(from)..].iter().take_while(|entry| entry.time <= to);
    // A request at the moment of the completion begins the next operation.
    let own = during.filter(|it| {
        (it.node == client && (it.time < to || from == to)) || (it.to == client && it.lost.is_empty())
    });
    let own = own.skip_while(|it| it.node != client);
    own.take(MAX_BACK).map(|entry| entry.id as usize).collect()
}
