//! Lets the runs of a hunt share the machine, and lets one of them have it alone.

use std::collections::VecDeque;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// Once a wait has met a full machine for this long, no further run starts.
const MAX_CROWDED: Duration = Duration::from_secs(15);
/// A wait counts if the machine was full for at most this many times as long as it was not.
const CROWDED_PER_QUIET: u32 = 2;

#[derive(Default)]
pub(super) struct Machine {
    users: Mutex<Users>,
    changed: Condvar,
}

#[derive(Default)]
struct Users {
    sharing: usize,
    /// The tickets of the runs that want the machine alone. They apply no load until it is their turn.
    queue: VecDeque<u64>,
    tickets: u64,
    /// Whether the machine has idle time, so that no run can be starved. That is as good as being alone for a wait.
    is_calm: bool,
    /// The runs in the queue for which idle time is not enough.
    holding: usize,
}

impl Users {
    fn admits_runs(&self) -> bool {
        self.queue.is_empty() || self.is_calm && self.holding == 0
    }

    fn is_turn_of(&self, ticket: u64) -> bool {
        self.sharing == 0 && self.queue.front() == Some(&ticket)
    }
}

/// One run's use of the machine, until it is dropped.
pub(super) struct Share<'a> {
    machine: &'a Machine,
    ticket: Option<u64>,
    holds_others: bool,
    /// How much of its longer wait had idle time or no other run, and how much had neither.
    quiet: Duration,
    crowded: Duration,
}

impl Machine {
    /// Waits until no run has or wants the machine alone.
    pub(super) fn share(&self) -> Share<'_> {
        let waited = self.changed.wait_while(self.users(), |users| !users.admits_runs());
        waited.unwrap_or_else(PoisonError::into_inner).sharing += 1;
        Share {
            machine: self,
            ticket: None,
            holds_others: false,
            quiet: Duration::ZERO,
            crowded: Duration::ZERO,
        }
    }

    pub(super) fn admits_runs(&self) -> bool {
        self.users().admits_runs()
    }

    pub(super) fn set_calm(&self, is_calm: bool) {
        self.users().is_calm = is_calm;
        self.changed.notify_all();
    }

    fn users(&self) -> MutexGuard<'_, Users> {
        self.users.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Share<'_> {
    /// Keeps further runs from starting, and returns whether those under way have ended or wait too.
    pub(super) fn try_alone(&mut self) -> bool {
        let ticket = self.join_queue();
        let users = self.machine.users();
        users.is_calm || users.is_turn_of(ticket)
    }

    /// Notes that a longer wait has gone on for this long since the last call.
    pub(super) fn note_waiting(&mut self, time: Duration) {
        if self.try_alone() {
            self.quiet += time;
        } else {
            self.crowded += time;
        }
        if self.crowded >= MAX_CROWDED {
            self.hold_others();
        }
    }

    /// Returns whether other runs may have starved this one in its longer wait.
    pub(super) fn was_crowded(&self) -> bool {
        self.crowded > self.quiet * CROWDED_PER_QUIET
    }

    fn hold_others(&mut self) {
        let held_already = std::mem::replace(&mut self.holds_others, true);
        self.machine.users().holding += usize::from(!held_already);
    }

    pub(super) fn await_alone(&mut self) {
        let ticket = self.join_queue();
        self.hold_others();
        drop(self.machine.changed.wait_while(self.machine.users(), |users| !users.is_turn_of(ticket)));
    }

    fn join_queue(&mut self) -> u64 {
        *self.ticket.get_or_insert_with(|| {
            let mut users = self.machine.users();
            users.sharing -= 1;
            users.tickets += 1;
            let ticket = users.tickets;
            users.queue.push_back(ticket);
            self.machine.changed.notify_all();
            ticket
        })
    }
}

impl Drop for Share<'_> {
    fn drop(&mut self) {
        let mut users = self.machine.users();
        users.holding -= usize::from(self.holds_others);
        match self.ticket {
            Some(own) => users.queue.retain(|ticket| *ticket != own),
            None => users.sharing -= 1,
        }
        self.machine.changed.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_holds_no_run_while_the_machine_has_idle_time() {
        let machine = Machine::default();
        let [mut waiting, _busy] = [(); 2].map(|()| machine.share());
        machine.set_calm(true);
        assert!(waiting.try_alone() && machine.admits_runs());
        machine.set_calm(false);
        assert!(!machine.admits_runs());
    }

    #[test]
    fn a_wait_on_a_machine_that_has_become_full_holds_further_runs_and_counts_only_after_a_quiet_time() {
        let machine = Machine::default();
        let [mut waiting, _busy] = [(); 2].map(|()| machine.share());
        machine.set_calm(true);
        waiting.note_waiting(Duration::from_secs(1));
        machine.set_calm(false);
        waiting.note_waiting(MAX_CROWDED);
        assert!(waiting.was_crowded());
        machine.set_calm(true);
        assert!(!machine.admits_runs());
        waiting.note_waiting(MAX_CROWDED);
        assert!(!waiting.was_crowded());
        drop(waiting);
        assert!(machine.admits_runs());
    }

    #[test]
    fn runs_that_want_the_machine_get_it_in_turn_once_the_others_have_ended() {
        let machine = Machine::default();
        let [mut first, mut second, busy] = [(); 3].map(|()| machine.share());
        assert!(!first.try_alone() && !second.try_alone());
        drop(busy);
        assert!(first.try_alone() && !second.try_alone());
        std::thread::scope(|scope| {
            let later = scope.spawn(|| machine.share().machine.users().queue.len());
            drop(first);
            second.await_alone();
            drop(second);
            assert_eq!(later.join().unwrap(), 0);
        });
    }
}
