//! Lets the holders of a lock finish at the end of a phase, while other clients wait for them in a blocking acquire.
//!
//! Otherwise the waiters would time out, which looks like an outage.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use checkers::Event;
use workloads::{Context, Generator, Next, Thread, Workload};

use crate::engine::load::holders::Holders;

/// The workload's generator, which the wrappers of a phase and [`UntilReleased`] both use.
#[derive(Clone)]
pub(in crate::engine) struct SharedLoad(Arc<Mutex<State>>);

struct State {
    load: Box<dyn Generator>,
    holders: Holders,
    /// The threads that are inside an acquire.
    waiting: BTreeSet<Thread>,
}

impl SharedLoad {
    pub(in crate::engine) fn new(load: Box<dyn Generator>) -> Self {
        SharedLoad(Arc::new(Mutex::new(State {
            load,
            holders: Holders::default(),
            waiting: BTreeSet::new(),
        })))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Continues the work of the holders only.
    fn next_of_holders(&self, ctx: &mut Context<'_>) -> Next {
        let State { load, holders, waiting } = &mut *self.state();
        if waiting.is_empty() {
            return Next::Done;
        }
        let free: Vec<Thread> = holders.threads().filter(|thread| ctx.free.contains(thread)).collect();
        let threads = ctx.threads;
        load.next(&mut ctx.among(&free, threads))
    }
}

impl Generator for SharedLoad {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        self.state().load.next(ctx)
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        let mut state = self.state();
        state.load.update(thread, event);
        state.holders.update(thread, event);
        if event.is_invoke() && event.f == *"acquire" {
            state.waiting.insert(thread);
        } else {
            state.waiting.remove(&thread);
        }
    }
}

/// Passes a phase through. After its end, holders go on for as long as a client waits.
pub(in crate::engine) struct UntilReleased<'a, G> {
    phase: G,
    workload: &'a dyn Workload,
    /// The load that `phase` wraps. `None` if no acquire can block.
    load: Option<SharedLoad>,
    is_over: bool,
}

impl<'a, G> UntilReleased<'a, G> {
    pub(in crate::engine) fn new(phase: G, workload: &'a dyn Workload, load: Option<SharedLoad>) -> Self {
        UntilReleased { phase, workload, load, is_over: false }
    }
}

impl<G: Generator> Generator for UntilReleased<'_, G> {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        if !self.is_over {
            match self.phase.next(ctx) {
                Next::Done => self.workload.end_load(),
                next => return next,
            }
        }
        let Some(load) = &self.load else { return Next::Done };
        self.is_over = true;
        load.next_of_holders(ctx)
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        self.phase.update(thread, event);
    }
}
