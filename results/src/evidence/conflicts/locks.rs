//! Finds an acquire that has met a held lock.

use std::collections::BTreeMap;

use checkers::{Event, EventType, Process, Value};

use super::Ending;

const NS_PER_MS: f64 = 1e6;
/// A granted acquire has waited for a holder if it overlapped the hold for this many of the quickest answers.
const ROUND_TRIPS: u64 = 2;

/// Times are in ns.
#[derive(Clone, Copy)]
struct Hold {
    /// When the lease began at the earliest.
    from: u64,
    lease: Option<u64>,
    is_shared: bool,
    depth: u32,
}

impl Hold {
    fn until(&self) -> u64 {
        self.lease.map_or(u64::MAX, |lease| self.from.saturating_add(lease))
    }
}

/// An operation on a lock that has no answer yet.
struct Call {
    lock: Value,
    sent_at: u64,
    is_acquire: bool,
    is_shared: bool,
    /// For how long others held the lock meanwhile, if they did.
    blocked_for: Option<u64>,
}

pub(super) struct Locks {
    permits: usize,
    holds: BTreeMap<Value, BTreeMap<Process, Hold>>,
    calls: BTreeMap<Process, Call>,
    quickest_answer: u64,
    now: u64,
}

fn nanoseconds(grant: &Value, field: &str) -> Option<u64> {
    match grant.get(field)? {
        Value::Int(ms) => Some((*ms as f64 * NS_PER_MS) as u64),
        Value::Float(ms) => Some((ms.0 * NS_PER_MS) as u64),
        _ => None,
    }
}

impl Locks {
    pub(super) fn new(permits: usize) -> Self {
        Locks { permits, holds: BTreeMap::new(), calls: BTreeMap::new(), quickest_answer: u64::MAX, now: 0 }
    }

    /// Returns the start and the lease of each hold of a client.
    pub(super) fn leases_of(&self, process: Process) -> impl Iterator<Item = (u64, Option<u64>)> {
        self.holds.values().filter_map(move |holds| holds.get(&process)).map(|hold| (hold.from, hold.lease))
    }

    pub(super) fn invoke(&mut self, event: &Event) {
        self.advance(event.time);
        let (lock, request) = event.value.as_pair().unwrap_or((&Value::Nil, &event.value));
        if event.f == *"release"
            && let Some(holds) = self.holds.get_mut(lock)
            && let Some(hold) = holds.remove(&event.process).filter(|hold| hold.depth > 1)
        {
            holds.insert(event.process, Hold { depth: hold.depth - 1, ..hold });
        }
        let call = Call {
            lock: lock.clone(),
            sent_at: event.time,
            is_acquire: event.f == *"acquire",
            is_shared: matches!(request.get("mode").and_then(Value::as_str), Some("read" | "shared")),
            blocked_for: None,
        };
        self.calls.insert(event.process, call);
    }

    /// Returns whether this completes an acquire that has met a held lock.
    pub(super) fn complete(&mut self, event: &Event, ending: Ending) -> bool {
        self.advance(event.time);
        let call = self.calls.remove(&event.process);
        if event.event_type == EventType::Info {
            self.forget(event.process);
        }
        let Some(call) = call else { return false };
        let was_granted_before = !self.holds.is_empty();
        if event.event_type == EventType::Ok {
            self.note_success(event, &call);
        }
        let long_wait = self.quickest_answer.saturating_mul(ROUND_TRIPS);
        call.is_acquire
            && match ending {
                Ending::Contended => was_granted_before,
                Ending::Refused => call.blocked_for.is_some(),
                Ending::Succeeded => call.blocked_for.is_some_and(|time| time >= long_wait),
                Ending::Unproven => false,
            }
    }

    fn forget(&mut self, process: Process) {
        for holds in self.holds.values_mut() {
            holds.remove(&process);
        }
    }

    fn note_success(&mut self, event: &Event, call: &Call) {
        self.quickest_answer = self.quickest_answer.min(event.time.saturating_sub(call.sent_at));
        let grant = event.value.as_pair().map_or(&event.value, |(_, grant)| grant);
        let from = call.sent_at.saturating_add(nanoseconds(grant, "waited_ms").unwrap_or(0));
        let lease = nanoseconds(grant, "lease_ms");
        if call.is_acquire {
            let holds = self.holds.entry(call.lock.clone()).or_default();
            let depth = holds.get(&event.process).map_or(0, |hold| hold.depth) + 1;
            holds.insert(event.process, Hold { from, lease, is_shared: call.is_shared, depth });
        } else if event.f == *"renew"
            && let Some(hold) = self.holds.get_mut(&call.lock).and_then(|holds| holds.get_mut(&event.process))
        {
            hold.from = from;
            hold.lease = lease.or(hold.lease);
        }
    }

    /// Adds the time since the previous event to the acquires that could not be granted in it.
    fn advance(&mut self, now: u64) {
        let before = std::mem::replace(&mut self.now, now);
        for (process, call) in self.calls.iter_mut().filter(|(_, call)| call.is_acquire) {
            let Some(holds) = self.holds.get(&call.lock) else { continue };
            let others = || holds.iter().filter(|(holder, _)| *holder != process).map(|(_, hold)| hold);
            let of_other_mode =
                others().filter(|hold| hold.is_shared != call.is_shared).map(Hold::until).max();
            let mut exclusive: Vec<u64> = others().filter(|hold| !hold.is_shared).map(Hold::until).collect();
            exclusive.sort_unstable();
            let without_permit = exclusive.len().checked_sub(self.permits).map(|first| exclusive[first]);
            if let Some(until) = of_other_mode.max(without_permit).filter(|until| *until > before) {
                *call.blocked_for.get_or_insert(0) += until.min(now).saturating_sub(before);
            }
        }
    }
}
