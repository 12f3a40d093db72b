//! Measures for how long a lock service worked.
//!
//! Successes are no measure, because a working service refuses or delays requests while the lock is held.

use std::collections::HashMap;

use checkers::{History, OpStatus, Value};

use super::successes::Load;
use crate::evidence::thresholds::SECOND;
use crate::record::upgrade::contention::is_contention;

/// Returns the number of seconds of the load in which the lock was granted, renewed, refused as held, or
/// in use. Returns `None` if no client asked for a lock.
pub(super) fn served_seconds(history: &History, load: &Load) -> Option<u64> {
    history.f_number("acquire")?;
    // For each holder, the time of its last success and its lease, in ns.
    let mut holders: HashMap<Option<u32>, (u64, u64)> = HashMap::new();
    let mut spans = Vec::new();
    for operation in history.operations().filter(|it| load.positions.contains(&it.call)) {
        let (call, process) = (operation.invocation, operation.process().number());
        let (f, hold) = (call.f.as_str(), holders.remove(&process));
        // The lock of a crashed holder stays in use until its lease ends.
        let remaining = |lease| if f == "crash" { lease } else { 0 };
        spans.extend(hold.map(|(since, lease)| (since, call.time.saturating_add(remaining(lease)))));
        let Some(end) = operation.completion_event() else { continue };
        let is_ok = operation.status() == OpStatus::Ok;
        let is_refused = is_contention(end.event_type, end.extra);
        if is_ok && matches!(f, "acquire" | "renew") || is_refused && f == "acquire" {
            spans.push((end.time, end.time));
        }
        let lease = match f {
            "acquire" if is_ok => Some(lease(&end.value.to_value())),
            "release" | "crash" => None,
            _ => hold.filter(|_| is_ok || is_refused).map(|(_, lease)| lease),
        };
        holders.extend(lease.map(|lease| (process, (end.time, lease))));
    }
    spans.extend(holders.into_values().map(|(since, _)| (since, load.end)));
    spans.sort_unstable();
    let (mut seconds, mut next) = (0, 0);
    for (from, to) in spans {
        let end = to.min(load.end) / SECOND + 1;
        seconds += end.saturating_sub(next.max(from / SECOND));
        next = next.max(end);
    }
    Some(seconds)
}

/// Returns for how long the system keeps a grant that is not renewed, in ns.
pub fn lease(answer: &Value) -> u64 {
    let grant = answer.as_pair().map_or(answer, |(_, grant)| grant);
    let ms = ["kept_ms", "lease_ms"].iter().find_map(|name| grant.get(name)?.as_int());
    ms.and_then(|ms| u64::try_from(ms).ok()).unwrap_or(0).saturating_mul(1_000_000)
}
