//! Tracks which clients hold a lock, as far as they know.

use std::collections::BTreeMap;

use checkers::{Event, EventType};
use results::internal::lease;
use targets::clients::backoff::is_refusal;
use workloads::{Context, Generator, Next, Thread};

use super::changes::Changes;

/// The holders of each lock.
#[derive(Clone, Default)]
pub(in crate::engine) struct Holders {
    /// For each thread, how often it has acquired each lock without releasing it.
    held: BTreeMap<Thread, BTreeMap<String, u32>>,
    /// When the holds of each lock that no client has any more end.
    ended_at: BTreeMap<String, u64>,
    /// The lease of each lock's last grant, in nanoseconds.
    leases: BTreeMap<String, u64>,
}

/// Returns the lock that an event is about. A workload with one lock does not name it.
pub(in crate::engine) fn lock_name(event: &Event) -> String {
    event.value.as_pair().map(|(name, _)| name.to_string()).unwrap_or_default()
}

impl Holders {
    pub(in crate::engine) fn update(&mut self, thread: Thread, event: &Event) {
        match (event.event_type, event.f.as_str()) {
            (EventType::Ok, "acquire") => {
                *self.held.entry(thread).or_default().entry(lock_name(event)).or_default() += 1;
                self.leases.insert(lock_name(event), lease(&event.value));
            }
            (EventType::Invoke, "release") => self.give_up(thread, event, 1),
            // A renewal that did not reach the server leaves the hold as it was.
            (EventType::Fail, "renew") if !is_refusal(event) => self.give_up(thread, event, u32::MAX),
            (EventType::Info, _) => {
                // A crashed client cannot release its locks, so they stay held until their leases end.
                for lock in self.held.remove(&thread).unwrap_or_default().into_keys() {
                    let end = event.time.saturating_add(self.leases.get(&lock).copied().unwrap_or(0));
                    self.ended_at.insert(lock, end);
                }
            }
            _ => {}
        }
    }

    fn give_up(&mut self, thread: Thread, event: &Event, times: u32) {
        let (Some(locks), lock) = (self.held.get_mut(&thread), lock_name(event)) else { return };
        match locks.remove(&lock) {
            Some(depth) if depth > times => drop(locks.insert(lock, depth - times)),
            Some(_) => drop(self.ended_at.insert(lock, event.time)),
            None => {}
        }
    }

    pub(in crate::engine) fn was_held_since(&self, lock: &str, time: u64) -> bool {
        self.held.values().any(|locks| locks.contains_key(lock))
            || self.ended_at.get(lock).is_some_and(|ended| *ended >= time)
    }

    /// Returns the threads that hold a lock.
    pub(in crate::engine) fn threads(&self) -> impl Iterator<Item = Thread> {
        self.held.iter().filter(|(_, locks)| !locks.is_empty()).map(|(thread, _)| *thread)
    }
}

/// Passes a workload's operations through, so that the recovery knows the holds that began in the load, and
/// whether changes were refused at its end.
pub(in crate::engine) struct WithHolders {
    pub(in crate::engine) load: Box<dyn Generator>,
    pub(in crate::engine) holders: Holders,
    pub(in crate::engine) changes: Changes,
}

impl WithHolders {
    pub(in crate::engine) fn new(load: Box<dyn Generator>) -> Self {
        WithHolders { load, holders: Holders::default(), changes: Changes::default() }
    }
}

impl Generator for WithHolders {
    fn next(&mut self, ctx: &mut Context<'_>) -> Next {
        self.load.next(ctx)
    }

    fn update(&mut self, thread: Thread, event: &Event) {
        self.load.update(thread, event);
        self.holders.update(thread, event);
        self.changes.update(event);
    }
}
