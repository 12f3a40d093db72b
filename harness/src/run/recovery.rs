//! Detects whether the system serves requests again after the faults.

use std::collections::BTreeSet;

use checkers::{Event, EventType};
use workloads::{Context, Generator, Next, Thread};

/// Passes a workload's operations through until every client thread has had an `ok`.
///
/// Threads have different home nodes, and one working node does not mean that the system has recovered.
pub struct UntilServing<G> {
    load: G,
    waiting: BTreeSet<Thread>,
    asked: BTreeSet<Thread>,
    served_at: Option<u64>,
}

impl<G: Generator> UntilServing<G> {
    /// Wraps `load` and waits for the given client threads.
    pub fn new(load: G, threads: impl Iterator<Item = u32>) -> Self {
        UntilServing {
            load,
            waiting: threads.map(Thread::Client).collect(),
            asked: BTreeSet::new(),
            served_at: None,
        }
    }

    /// Returns the number of threads without a successful operation.
    pub fn waiting(&self) -> usize {
        self.waiting.len()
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
        if self.served_at.is_some() { Next::Done } else { self.load.next(ctx) }
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        self.load.update(thread, event);
        self.asked.insert(thread);
        if event.event_type == EventType::Ok && self.waiting.remove(&thread) && self.waiting.is_empty() {
            self.served_at = Some(event.time);
        }
    }
}
