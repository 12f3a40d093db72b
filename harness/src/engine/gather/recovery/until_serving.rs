//! Detects whether the system serves requests again after the faults.

use std::collections::{BTreeMap, BTreeSet};

use checkers::{Event, EventType};
use targets::clients::backoff::is_refusal;
use workloads::{Context, Generator, Next, Thread};

use crate::engine::load::changes::Changes;
use crate::engine::load::holders::{Holders, lock_name};

/// Passes a workload's operations through until every client thread has had an `ok`.
///
/// Threads have different home nodes, and one working node does not mean that the system has recovered.
pub struct UntilServing<G> {
    load: G,
    waiting: BTreeSet<Thread>,
    asked: BTreeSet<Thread>,
    served_at: Option<u64>,
    /// The number of nodes, if a success counts for all clients of the same node.
    nodes: Option<u32>,
    /// When the first operation was invoked.
    began: Option<u64>,
    /// When each waiting thread last invoked an operation.
    invoked_at: BTreeMap<Thread, u64>,
    failed: BTreeSet<Thread>,
    unavailable_for: u64,
    holders: Holders,
    /// Without it, reads are enough.
    changes: Option<Changes>,
    /// For each waiting thread whose last answers said that a lock is held, that lock and the wait for the
    /// first of them.
    blocked: BTreeMap<Thread, (String, u64)>,
    /// Whether the next operation goes to a thread that was served. `None` if none ever does.
    is_turn_of_served: Option<bool>,
}

impl<G: Generator> UntilServing<G> {
    /// Wraps `load` and waits for the given client threads.
    pub fn new(load: G, threads: impl Iterator<Item = u32>) -> Self {
        UntilServing {
            load,
            waiting: threads.map(Thread::Client).collect(),
            asked: BTreeSet::new(),
            served_at: None,
            nodes: None,
            began: None,
            invoked_at: BTreeMap::new(),
            failed: BTreeSet::new(),
            unavailable_for: 0,
            holders: Holders::default(),
            changes: None,
            blocked: BTreeMap::new(),
            is_turn_of_served: None,
        }
    }

    /// Lets any client of a node succeed in place of its first one. Among clients that block each other,
    /// a particular one may wait long for its turn.
    pub(super) fn taking_turns(self, nodes: u32) -> Self {
        UntilServing { nodes: Some(nodes.max(1)), ..self }
    }

    /// Lets one success of any client count for all.
    pub(super) fn taking_one(self) -> Self {
        UntilServing { waiting: [Thread::Client(0)].into(), ..self.taking_turns(1) }
    }

    /// Gives every second operation to the threads that were served, while others fail. Otherwise one slow node would
    /// take all of them, and look like an outage of the whole service.
    pub(super) fn sharing_turns(self) -> Self {
        UntilServing { is_turn_of_served: Some(false), ..self }
    }

    /// Starts from the holds that the load left open.
    pub(super) fn with_holders(self, holders: Holders) -> Self {
        UntilServing { holders, ..self }
    }

    /// Also waits for a successful change, if the latest ones were refused.
    pub(super) fn with_changes(self, changes: Changes) -> Self {
        UntilServing { changes: Some(changes), ..self }
    }

    /// Waits no longer for the threads beyond the first `count`.
    pub(super) fn keep_first(&mut self, count: u32, now: u64) {
        self.waiting.retain(|thread| matches!(thread, Thread::Client(number) if *number < count));
        if self.waiting.is_empty() {
            self.served_at.get_or_insert(now);
        }
    }

    /// Returns whether the system refused changes at `time` or later, and has accepted none since.
    pub(super) fn is_read_only_since(&self, time: u64) -> bool {
        self.changes.is_some_and(|changes| changes.are_refused_since(time))
    }

    /// Ends the wait at `now`, and counts the clients as served that only wait for a lock that is in use.
    ///
    /// A lock that never comes back is refused in the same words. A refusal therefore counts only if a
    /// client held that lock in the second half of the wait.
    pub(super) fn accept_held_locks(&mut self, now: u64) {
        let Some(began) = self.began.filter(|_| self.served_at.is_none()) else { return };
        for (thread, (lock, waited)) in std::mem::take(&mut self.blocked) {
            if self.holders.was_held_since(&lock, began.midpoint(now)) {
                self.serve(thread, waited, now);
            }
        }
        // A holder need not send anything.
        let holding: Vec<Thread> = self.holders.threads().map(|thread| self.counted(thread)).collect();
        for thread in holding {
            if self.waiting.contains(&thread) && !self.asked.contains(&thread) {
                self.serve(thread, 0, now);
            }
        }
    }

    /// Returns the thread for which the answers to `thread` count.
    fn counted(&self, thread: Thread) -> Thread {
        match (thread, self.nodes) {
            (Thread::Client(number), Some(nodes)) => Thread::Client(number % nodes),
            _ => thread,
        }
    }

    fn serve(&mut self, thread: Thread, waited: u64, now: u64) {
        self.unavailable_for = self.unavailable_for.max(waited);
        self.waiting.remove(&thread);
        self.blocked.remove(&thread);
        self.served_at = self.waiting.is_empty().then_some(now);
    }

    /// Returns the longest time that a client was seen to wait for the system, in nanoseconds. It
    /// excludes the time that a client waited only for `--rate`.
    pub(super) fn unavailable_for(&self) -> u64 {
        self.unavailable_for
    }

    /// Returns the number of threads without a successful operation.
    pub fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// Returns the numbers of those threads.
    pub(super) fn waiting_clients(&self) -> impl Iterator<Item = u32> {
        self.waiting.iter().filter_map(|thread| match thread {
            Thread::Client(number) => Some(*number),
            Thread::Nemesis => None,
        })
    }

    /// Returns when the last thread succeeded, in nanoseconds since the run started, or `None` if one is
    /// still waiting.
    pub fn served_at(&self) -> Option<u64> {
        self.served_at
    }

    /// Returns the number of threads that invoked operations without success.
    pub fn refused(&self) -> usize {
        self.waiting.intersection(&self.asked).count()
    }

    /// Returns the number of threads that got no operation to invoke, and whose recovery is therefore
    /// unknown.
    pub fn never_asked(&self) -> usize {
        self.waiting.difference(&self.asked).count()
    }
}

impl<G: Generator> Generator for UntilServing<G> {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        if self.served_at.is_some() && !self.is_read_only_since(0) {
            return Next::Done;
        }
        if self.nodes.is_some() {
            return self.load.next(ctx);
        }
        // The rate may allow few operations, so they go to the waiting threads first.
        let (mut free, threads) = (ctx.free.to_vec(), ctx.threads);
        let prefers_served = self.is_turn_of_served == Some(true) && !self.failed.is_empty();
        free.sort_by_key(|thread| self.waiting.contains(thread) == prefers_served);
        self.load.next(&mut ctx.among(&free, threads))
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        self.load.update(thread, event);
        let began = *self.began.get_or_insert(event.time);
        let counted = self.counted(thread);
        self.holders.update(thread, event);
        if let Some(changes) = &mut self.changes {
            changes.update(event);
        }
        self.asked.insert(counted);
        if let Some(is_turn_of_served) = self.is_turn_of_served.as_mut().filter(|_| event.is_invoke()) {
            *is_turn_of_served = self.waiting.contains(&counted);
        }
        let invoked = self.invoked_at.get(&thread).filter(|_| !self.failed.contains(&counted));
        let waited = event.time.saturating_sub(*invoked.unwrap_or(&began));
        match event.event_type {
            _ if !self.waiting.contains(&counted) => {}
            EventType::Invoke => drop(self.invoked_at.insert(thread, event.time)),
            EventType::Fail
                if matches!(event.f.as_str(), "cas" | "transfer" | "insert") && !is_refusal(event) => {}
            EventType::Fail if event.f == *"acquire" && !is_refusal(event) => {
                let waited = self.blocked.get(&counted).map_or(waited, |(_, first)| *first);
                self.blocked.insert(counted, (lock_name(event), waited));
            }
            EventType::Fail | EventType::Info => {
                self.failed.insert(counted);
                self.blocked.remove(&counted);
            }
            EventType::Ok => {
                let waited = self.blocked.get(&counted).map_or(waited, |(_, first)| *first);
                self.serve(counted, waited, event.time);
            }
        }
    }
}

#[cfg(test)]
mod tests;
