//! Starts and stops the client threads as the [`Ramp`] says.

use std::sync::Arc;

use checkers::Event;
use workloads::Thread;

use super::Load;
use super::crowding::Crowding;
use super::ramp::Ramp;
use crate::faults::runner::{LoadStatus, record_event};

/// A load that may get further clients.
pub(super) struct Growth {
    ramp: Ramp,
    status: Arc<LoadStatus>,
    /// The number in the latest event of the history.
    recorded: Option<u32>,
}

impl Load {
    /// Leaves only the first `count` threads to the phases that follow.
    pub(in crate::engine) fn use_clients(&mut self, count: u32) {
        self.clients = count;
        self.threads.truncate(count as usize);
        self.free.retain(|thread| self.threads.contains(thread));
        self.paused.retain(|(_, thread)| self.threads.contains(thread));
    }

    /// Returns whether the system refuses requests because of an overload that the added clients may have caused.
    pub(in crate::engine) fn may_have_overloaded(&self) -> bool {
        self.crowding.as_ref().is_some_and(Crowding::explains_refusals)
    }

    /// Returns the number of clients that take part.
    pub(in crate::engine) fn clients(&self) -> u32 {
        self.clients
    }

    /// Adds the other threads during the next phase, and holds the first fault back meanwhile.
    pub(in crate::engine) fn grow(&mut self, ramp: Ramp, status: &Arc<LoadStatus>) {
        // A generator may look at the threads only once.
        self.threads = (0..self.options.concurrency).map(Thread::Client).collect();
        self.crowding = Some(Crowding::new(ramp.count(), self.options.concurrency));
        status.await_clients(true);
        self.growth = Some(Growth { ramp, status: Arc::clone(status), recorded: None });
    }

    /// Ends the growth with its phase.
    pub(in crate::engine) fn end_growth(&mut self) {
        self.follow_ramp(u64::MAX);
        self.growth = None;
        let is_paused = |thread: &Thread| self.paused.iter().any(|(_, paused)| paused == thread);
        self.threads.retain(|thread| self.free.contains(thread) || is_paused(thread));
    }

    pub(super) fn growth_ends_at(&self) -> Option<u64> {
        self.growth.as_ref()?.ramp.ends_at()
    }

    pub(super) fn note_growth(&mut self, thread: u32, event: &Event) {
        if let Some(growth) = &mut self.growth {
            // After a fault, an error says nothing about the number of clients.
            if growth.status.has_fault_begun() {
                growth.ramp.end();
            }
            growth.ramp.note(thread, event);
        }
    }

    /// Returns whether a thread that has completed an operation gets no further one, and closes its client if so.
    pub(super) fn dismisses(&mut self, thread: u32) -> bool {
        if self.growth.as_ref().is_none_or(|growth| growth.ramp.keeps(thread)) {
            return false;
        }
        self.calls[thread as usize] = self.workers.spawn(thread);
        if let Some(parts) = &self.parts {
            parts.work().forget(thread);
        }
        true
    }

    /// Makes the free threads those that the ramp wants at `now`.
    pub(super) fn follow_ramp(&mut self, now: u64) {
        let Some(Growth { ramp, status, recorded }) = &mut self.growth else { return };
        if ramp.ends_at().is_some_and(|end| now >= end) {
            ramp.end();
        }
        let count = ramp.count();
        if ramp.is_settled() && recorded.replace(count) != Some(count) {
            record_event(&self.recorder, &ramp.outcome());
            status.await_clients(false);
        }
        let before = std::mem::replace(&mut self.clients, count);
        self.free.extend((before..count).map(Thread::Client));
        for thread in count..before {
            let id = Thread::Client(thread);
            let is_idle = self.free.contains(&id) || self.paused.iter().any(|(_, paused)| *paused == id);
            if is_idle && self.dismisses(thread) {
                self.free.retain(|free| *free != id);
                self.paused.retain(|(_, paused)| *paused != id);
            }
        }
    }
}
