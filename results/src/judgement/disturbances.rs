//! The times in which a system had a fault or lacked a process, or was allowed to recover from that.

use std::ops::RangeInclusive;

use checkers::{EventType, History};

use crate::record::nemesis::events::phase;
use crate::record::nemesis::{Attempt, Crash, NemesisLog, Outcome};
use crate::record::stored_plan::StoredPlan;

/// For a plan that does not state its recovery limit, in ms.
const USUAL_RECOVERY_LIMIT_MS: u64 = 30_000;

/// Returns the time in ns that the system has to recover.
pub(crate) fn recovery_limit(plan: &StoredPlan) -> u64 {
    plan.recovery_limit_ms.unwrap_or(USUAL_RECOVERY_LIMIT_MS).saturating_mul(1_000_000)
}

/// Returns the time of a fault, with the recovery from it.
pub(crate) fn span_of(attempt: &Attempt, recovery_limit: u64) -> RangeInclusive<u64> {
    let end = match &attempt.heal {
        Some(heal) if heal.healed => heal.time,
        // A wipe that found nothing to delete has still restarted its server.
        _ if attempt.outcome == Outcome::Skipped => attempt.time,
        _ => u64::MAX,
    };
    attempt.time..=end.saturating_add(recovery_limit)
}

/// Returns when a process that has exited was started again, as far as the record shows it.
fn end_of(crash: &Crash, history: &History, log: &NemesisLog) -> u64 {
    let circumstances = crash.circumstances(history);
    if circumstances.is_restarted {
        return crash.time;
    }
    if circumstances.exposures.is_empty() {
        return u64::MAX;
    }
    // The run starts a server that a fault has ended, at the latest when it heals all faults.
    let healed = log.start_of(phase::RECOVERY).filter(|healed| *healed > crash.time).unwrap_or(u64::MAX);
    let is_served = |at: &usize| {
        let event = history.event(*at);
        let is_from_node = event.node.is_some_and(|node| node.as_str() == crash.node);
        let is_new = history.partner(*at).is_some_and(|call| call > crash.position);
        event.event_type == EventType::Ok && is_from_node && is_new
    };
    let served = (crash.position..history.len()).find(is_served).map(|at| history.event(at).time);
    served.map_or(healed, |served| served.min(healed))
}

/// The disturbed times of a run.
pub(crate) struct Disturbances {
    faults: Spans,
    exits: Spans,
}

impl Disturbances {
    pub(crate) fn of(history: &History, log: &NemesisLog, plan: &StoredPlan) -> Self {
        let limit = recovery_limit(plan);
        let faults = log.attempts.iter().map(|attempt| span_of(attempt, limit));
        let of_servers = log.crashes.iter().filter(|crash| !crash.is_of_client());
        let exits = of_servers.map(|crash| crash.time..=end_of(crash, history, log).saturating_add(limit));
        Disturbances { faults: Spans::join(faults), exits: Spans::join(exits) }
    }

    /// Returns whether a fault, or the recovery from one, overlaps the interval.
    pub(crate) fn has_fault(&self, from: u64, to: u64) -> bool {
        self.faults.overlap(from, to)
    }

    /// Returns whether a process had exited in the interval, or was still recovering from that.
    pub(crate) fn has_exit(&self, from: u64, to: u64) -> bool {
        self.exits.overlap(from, to)
    }
}

/// Disjoint intervals in order.
struct Spans(Vec<RangeInclusive<u64>>);

impl Spans {
    fn join(spans: impl Iterator<Item = RangeInclusive<u64>>) -> Self {
        let mut spans: Vec<_> = spans.collect();
        checkers::internal::cold::sort_by_key(&mut spans, |span| *span.start());
        let mut joined: Vec<RangeInclusive<u64>> = Vec::new();
        for span in spans {
            match joined.last_mut() {
                Some(last) if span.start() <= last.end() => {
                    *last = *last.start()..=*last.end().max(span.end())
                }
                _ => joined.push(span),
            }
        }
        Spans(joined)
    }

    fn overlap(&self, from: u64, to: u64) -> bool {
        let next = self.0.partition_point(|span| *span.end() < from);
        self.0.get(next).is_some_and(|span| *span.start() <= to)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::history;

    const SECOND: u64 = 1_000_000_000;

    #[test]
    fn an_exit_by_a_fault_disturbs_the_run_only_until_its_node_has_recovered() {
        for (excuse, node, is_over) in [
            (Some("its disk was full"), "n1", true),
            (Some("its disk was full"), "n2", false),
            (None, "n1", false),
        ] {
            let crash = json!({"node": "n1", "status": "exit code 1", "excuse": excuse});
            let events = [
                json!({"time": 0, "process": "nemesis", "type": "info", "f": "phase", "value": {"phase": "load"}}),
                json!({"time": SECOND, "process": "nemesis", "type": "info", "f": "crash", "value": crash}),
                json!({"time": 2 * SECOND, "process": 0, "type": "invoke", "f": "add", "value": 1}),
                json!({"time": 3 * SECOND, "process": 0, "type": "ok", "f": "add", "value": 1, "node": node}),
            ];
            let history = history(&events.map(|event| format!("{event}\n")).concat());
            let plan = StoredPlan::read(&json!({"recovery_limit_ms": 5_000}));
            let disturbances = Disturbances::of(&history, &NemesisLog::of(&history), &plan);
            assert!(disturbances.has_exit(7 * SECOND, 8 * SECOND));
            assert_eq!(disturbances.has_exit(9 * SECOND, 10 * SECOND), !is_over, "{excuse:?} {node}");
        }
    }
}
