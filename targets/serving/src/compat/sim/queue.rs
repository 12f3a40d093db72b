//! The event queue of a simulation.

use std::collections::BTreeMap;
use std::time::Duration;

/// Events ordered by virtual time. Simultaneous events keep their insertion order.
#[derive(Debug)]
pub struct EventQueue<E> {
    events: BTreeMap<(Duration, u64), E>,
    next_number: u64,
}

impl<E> Default for EventQueue<E> {
    fn default() -> Self {
        EventQueue { events: BTreeMap::new(), next_number: 1 }
    }
}

impl<E> EventQueue<E> {
    /// Schedules `event` for the time `at`.
    pub fn push(&mut self, at: Duration, event: E) {
        self.events.insert((at, self.next_number), event);
        self.next_number += 1;
    }

    /// Removes and returns the earliest event with its time, unless it is later than `until`.
    pub fn pop_due(&mut self, until: Duration) -> Option<(Duration, E)> {
        let entry = self.events.first_entry().filter(|entry| entry.key().0 <= until)?;
        let ((at, _), event) = entry.remove_entry();
        Some((at, event))
    }

    /// Returns the unique number that the next event will get.
    pub(super) fn next_number(&self) -> u64 {
        self.next_number
    }
}
