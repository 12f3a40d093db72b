//! Finds the stall of a lock holder that outlasted its lease. The workload causes it, so it is not among the faults.

use checkers::encoding::View;
use checkers::{EventRef, EventType, History, ValueRef};

use super::wording::field;

/// The search for the grant goes back at most this many events.
const MAX_EVENTS: usize = 500_000;
const NS_PER_MS: u64 = 1_000_000;

/// The ends are positions in the history.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct HolderStall {
    pub(crate) process: u32,
    pub(crate) from: usize,
    pub(crate) to: usize,
    /// In ns.
    pub(crate) lease: u64,
}

impl HolderStall {
    /// Returns the longest stall of a client between its latest grant and the end of the operation invoked at `call`.
    pub(crate) fn leading_to(history: &History, call: usize) -> Option<Self> {
        let operation = history.get(call).filter(|it| it.f != "acquire")?;
        let lock = operation.value.as_pair().map(|(key, _)| key);
        let end = history.partner(call).unwrap_or(call);
        let earlier = (end.saturating_sub(MAX_EVENTS)..end).rev();
        let mut next = end;
        let mut longest = (0, end, end);
        for position in earlier.filter(|at| history.event(*at).process == operation.process) {
            let event = history.event(position);
            // Any other request that takes long is waiting for a server.
            let is_stopped = !event.is_invoke() || field(own_value(&event), "stall_ms").is_some();
            let length = history.event(next).time.saturating_sub(event.time);
            if is_stopped && length > longest.0 {
                longest = (length, position, next);
            }
            next = position;
            if event.event_type != EventType::Ok || event.f != "acquire" {
                continue;
            }
            let request = history.event(history.partner(position)?);
            if request.value.as_pair().map(|(key, _)| key) == lock {
                let lease = lease_of(&event).or_else(|| lease_of(&request))?;
                let (length, from, to) = longest;
                let process = operation.process.number()?;
                return (length > lease).then_some(HolderStall { process, from, to, lease });
            }
        }
        None
    }
}

/// Returns the value without the name of the lock.
fn own_value<'h>(event: &EventRef<'h>) -> ValueRef<'h> {
    event.value.as_pair().map_or(event.value, |(_, value)| value)
}

/// Returns `None` also for a lease that had expired when it was granted, which no stall is needed to outlast.
fn lease_of(event: &EventRef<'_>) -> Option<u64> {
    let lease = match field(own_value(event), "lease_ms")?.view() {
        View::Int(ms) => u64::try_from(ms).ok()?.saturating_mul(NS_PER_MS),
        View::Float(ms) => (ms * NS_PER_MS as f64) as u64,
        _ => return None,
    };
    (lease > 0).then_some(lease)
}
