//! A call of a kept library object must return once its connection has been reset or closed.
//!
//! On a connection that a fault has left silent, it only lacks a timeout.

use crate::evidence::measure::ProgressRules;
use crate::evidence::thresholds::clients::IDLE_CONNECTION;
use crate::record::nemesis::{Attempt, NemesisLog, Outcome};
use crate::record::recovery_wait::{ClientsSeen, OpenCall};
use crate::text::words::{clean, counted, moment};

const MAX_NAME_BYTES: usize = 100;

/// Returns whether both ends of each connection learn what the fault has done to it.
fn is_loud(attempt: &Attempt) -> bool {
    match attempt.class.as_str() {
        "network" => matches!(attempt.kind.as_deref(), Some("reset" | "close")),
        class => matches!(
            class,
            "kill" | "crash" | "terminate" | "restart" | "rolling" | "pause" | "clock" | "disk"
        ),
    }
}

fn faults_of<'a>(call: &OpenCall, log: &'a NemesisLog) -> impl Iterator<Item = &'a Attempt> {
    let (sent, timed_out) = call.span;
    log.attempts.iter().filter(move |attempt| {
        let healed = attempt.heal.as_ref().map_or(u64::MAX, |heal| heal.time);
        attempt.outcome != Outcome::Skipped
            && attempt.time <= timed_out
            && sent <= healed.saturating_add(IDLE_CONNECTION)
    })
}

/// An operation may wait for other clients by design. One that the user has not listed can show that by waiting
/// before any fault.
fn may_block(f: &str, calls: &[OpenCall], log: &NemesisLog) -> bool {
    let first_fault = log.attempts.first().map_or(u64::MAX, |attempt| attempt.time);
    let rules = ProgressRules::new(log.first().unwrap_or_default());
    rules.is_blocking(f) || f == "dequeue" || calls.iter().any(|it| it.f == f && it.span.1 < first_fault)
}

/// Returns the open calls that have no reason to wait.
pub fn forgotten<'a>(calls: &'a [OpenCall], log: &NemesisLog) -> Vec<&'a OpenCall> {
    let is_forgotten =
        |call: &&OpenCall| faults_of(call, log).all(is_loud) && !may_block(&call.f, calls, log);
    calls.iter().filter(is_forgotten).collect()
}

fn describe(calls: &[&OpenCall]) -> Option<String> {
    let first = calls.iter().min_by_key(|call| call.span)?;
    Some(format!(
        "{} of the client library never returned, the first being `{}` at {}",
        counted(calls.len() as u64, "call"),
        clean(&first.f, MAX_NAME_BYTES),
        moment(first.span.0)
    ))
}

/// Says why the library has not recovered, if it has forgotten a call.
pub(super) fn reason(calls: &[OpenCall], log: &NemesisLog) -> Option<String> {
    describe(&forgotten(calls, log))
}

/// Names the missing timeout of the calls that wait on a silent connection.
pub(crate) fn warning(log: &NemesisLog) -> Option<String> {
    let calls = ClientsSeen::of(log)?.open_calls;
    let is_silenced =
        |call: &&OpenCall| !faults_of(call, log).all(is_loud) && !may_block(&call.f, &calls, log);
    let described = describe(&Vec::from_iter(calls.iter().filter(is_silenced)))?;
    Some(format!(
        "{described}. A fault may have left its connection silent; give the library a timeout for each call"
    ))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::evidence::thresholds::SECOND;

    #[test]
    fn only_a_call_whose_connection_was_not_left_silent_is_forgotten() {
        for (class, kind, f, second, expected) in [
            ("network", "reset", "write", 11, true),
            ("kill", "one", "write", 11, true),
            ("network", "half-open", "write", 11, false),
            ("partition", "one", "write", 15, false),
            ("network", "reset", "dequeue", 11, false),
            ("network", "reset", "take", 2, false),
        ] {
            let event = |second: u64, action, outcome| {
                let value = json!({"id": 0, "action": action, "kind": kind});
                json!({"time": second * SECOND, "process": "nemesis", "type": "info", "f": class, "value": value, "outcome": outcome})
            };
            let lines = format!("{}\n{}", event(10, "install", "installed"), event(12, "heal", "healed"));
            let log = NemesisLog::of(&crate::testing::history(&lines));
            let calls = [OpenCall { f: f.to_owned(), span: (second * SECOND, (second + 2) * SECOND) }];
            assert_eq!(!forgotten(&calls, &log).is_empty(), expected, "{class} {kind} {f}");
        }
    }
}
