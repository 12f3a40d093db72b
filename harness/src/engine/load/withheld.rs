//! Keeps changes away from a primary that a step cuts off, because one that waits there may block its reads.
//!
//! The clients of that node only read. All others wait, so that they are free when a successor appears, and those of
//! the successor then send the changes. An operation that no client may take is never sent, and is not in the history.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use checkers::{Event, Name};
use results::service::ProgressRules;
use workloads::{Generator, Next, Thread};

use super::{Load, LoadError};
use crate::faults::runner::{Handover, LoadStatus};

/// How often the load looks for news from the nemesis, in ns.
const POLL_INTERVAL: u64 = 5_000_000;
/// Without a rate limit, the load pauses after so many operations that it has left out.
const MOST_SKIPPED: usize = 64;

pub(super) struct Withheld {
    status: Arc<LoadStatus>,
    /// The threads that wait for the answer to a change.
    changing: BTreeSet<u32>,
    /// The node that answered each thread last.
    last_nodes: BTreeMap<u32, Name>,
    /// The threads that have been sent to the current successor.
    directed: BTreeSet<u32>,
}

fn is_change(f: &Name, request: &checkers::Value) -> bool {
    ProgressRules::default().is_attempt(f.as_str(), || request)
}

impl Withheld {
    fn has_directed(&self, thread: Thread) -> bool {
        matches!(thread, Thread::Client(number) if self.directed.contains(&number))
    }

    pub(super) fn note(&mut self, thread: u32, event: &Event) {
        if !event.is_invoke() {
            self.changing.remove(&thread);
            self.last_nodes.extend(event.node.clone().map(|node| (thread, node)));
        } else if is_change(&event.f, &event.value) {
            self.changing.insert(thread);
        }
        self.status.note_open_changes(!self.changing.is_empty());
    }
}

impl Load {
    /// Lets the steps of the next phase withhold changes, or with `None` ends that.
    pub(in crate::engine) fn withhold_changes_for(&mut self, status: Option<&Arc<LoadStatus>>) {
        self.withheld = status.map(|status| {
            status.allow_withholding();
            Withheld {
                status: Arc::clone(status),
                changing: BTreeSet::new(),
                last_nodes: BTreeMap::new(),
                directed: BTreeSet::new(),
            }
        });
    }

    /// Polls the generator for the next operation that may be sent.
    pub(super) fn poll_allowed(
        &mut self,
        generator: &mut dyn Generator,
        now: u64,
    ) -> Result<Next, LoadError> {
        let Some(withheld) = &mut self.withheld else { return Ok(self.poll_generator(generator, now, None)) };
        let Some(Handover { old, successor }) = withheld.status.handover() else {
            withheld.directed.clear();
            return Ok(self.poll_generator(generator, now, None));
        };
        let is_old =
            |thread: &Thread| self.home_of(*thread).is_some_and(|home| old.iter().any(|node| node == home));
        let is_new = |thread: &Thread| self.home_of(*thread) == successor.as_deref();
        // With few clients, the successor may be the home of none.
        let has_own_clients = self.threads.iter().any(is_new);
        let may_change = |thread: &Thread| if has_own_clients { is_new(thread) } else { !is_old(thread) };
        let reader = self.free.iter().copied().find(is_old);
        let writer = self.free.iter().copied().find(may_change).filter(|_| successor.is_some());
        let allowed: Vec<Thread> = reader.into_iter().chain(writer).collect();
        // The overlap of the two primaries may be short, so no read delays the first change of a client.
        let second_reader = writer
            .filter(|thread| self.withheld.as_ref().is_some_and(|withheld| withheld.has_directed(*thread)));
        let poll_at = now + POLL_INTERVAL;
        for _ in 0..MOST_SKIPPED {
            let op = match self.poll_generator(generator, now, Some(&allowed)) {
                Next::Invoke(_, op) => op,
                Next::Pending(until) => {
                    return Ok(Next::Pending(Some(until.map_or(poll_at, |until| until.min(poll_at)))));
                }
                Next::Done => return Ok(Next::Done),
            };
            let thread = if is_change(&op.f, &op.value) { writer } else { reader.or(second_reader) };
            let Some(thread) = thread else { continue };
            if let (Thread::Client(number), Some(successor)) = (thread, &successor)
                && Some(thread) == writer
            {
                self.direct(number, successor)?;
            }
            return Ok(Next::Invoke(thread, op));
        }
        Ok(Next::Pending(Some(poll_at)))
    }

    fn home_of(&self, thread: Thread) -> Option<&str> {
        let Thread::Client(number) = thread else { return None };
        self.options.nodes.get(*self.homes.get(number as usize)?).map(Name::as_str)
    }

    /// A client that follows the primary would stay with the old one. A new client begins at its home node.
    fn direct(&mut self, thread: u32, successor: &str) -> Result<(), LoadError> {
        let Some(withheld) = &mut self.withheld else { return Ok(()) };
        let is_there = withheld.last_nodes.get(&thread).is_none_or(|node| node.as_str() == successor);
        if !withheld.directed.insert(thread) || is_there {
            return Ok(());
        }
        self.generations[thread as usize] += 1;
        self.replace_process(thread)
    }
}
