//! A system must serve again once all faults are healed.
//!
//! The engine records what it awaited, for how long, and what it saw. `evidence/claims/` says what each wait shows.

use std::collections::BTreeMap;

use checkers::History;

use crate::evidence::claims::calls;
use crate::evidence::claims::parts::{self, Standing};
use crate::evidence::service::entrances;
use crate::evidence::stalls::Stalls;
use crate::evidence::thresholds::stalls::EXPLAINED_SHARE;
use crate::judgement::failure::Failure;
use crate::judgement::kind::FailureKind;
use crate::record::check_results::Recovery;
use crate::record::final_wait::FinalWaitEvent;
use crate::record::nemesis::events::phase;
use crate::record::nemesis::{Mark, NemesisLog, Outcome};
use crate::record::parts::{StuckPart, StuckPartEvent};
use crate::record::recovery_wait::{ClientsSeen, OpenCall, PartSeen, RecoveryWait, Sought};
use crate::record::run_results::RunResults;
use crate::text::stable::stable;

/// Part of a fingerprint, like the other texts of [`beside_clients`].
pub(crate) const FAILING_LOGIN: &str = "the login fails";

/// Concludes from the waits of a run. A later wait was for a further part, and cannot undo a failure.
pub fn recorded(log: &NemesisLog) -> Recovery {
    let conclude = |mark: &Mark| match RecoveryWait::of(mark) {
        Some(wait) => unless_stalled(wait.conclusion(log), mark.time, failed_share(&wait), log),
        // Version 0.5 and earlier recorded only their conclusion.
        None => serde_json::to_value(&mark.value).and_then(serde_json::from_value).unwrap_or_else(|_| {
            Recovery { reason: "the recovery event is unreadable".to_owned(), ..Recovery::default() }
        }),
    };
    // The clients have seen more than a sample of connections or slots, so that counts only if they have not failed.
    let is_sample = |mark: &&Mark| {
        RecoveryWait::of(mark).is_some_and(|it| matches!(it.awaited, Sought::Address(_) | Sought::Slots(_)))
    };
    let (samples, others): (Vec<&Mark>, Vec<&Mark>) = log.marks_of::<Recovery>().partition(is_sample);
    let all = samples.into_iter().chain(others).map(conclude);
    let recovery = all.max_by_key(|recovery| recovery.recovered == Some(false)).unwrap_or_default();
    if recovery.recovered == Some(true) && entrances::closures(log).iter().any(|it| it.to.is_none()) {
        return Recovery { recovered: None, reason: format!("at the end, {}", entrances::DOUBT), ..recovery };
    }
    recovery
}

/// Returns the share of failures in the worst part, or 1 if more than a part is broken.
fn failed_share(wait: &RecoveryWait) -> f64 {
    let Sought::Clients(seen) = &wait.awaited else { return 1.0 };
    let part = seen.worst_part();
    let broken = part.filter(|part| seen.are_served() && part.standing() == Standing::Broken);
    broken.map_or(1.0, |part| part.lately.failures() as f64 / part.lately.total().max(1) as f64)
}

/// Requests time out while the harness does not run, so stalls that explain most failures accuse nobody.
fn unless_stalled(recovery: Recovery, end: u64, failed_share: f64, log: &NemesisLog) -> Recovery {
    let waited = (recovery.seconds.unwrap_or(0.0) * 1e9) as u64;
    let start = end.saturating_sub(waited);
    let stalled = end - start - Stalls::of(log, waited).remainder(start, end);
    if recovery.recovered != Some(false)
        || stalled as f64 <= EXPLAINED_SHARE * failed_share * (end - start) as f64
    {
        return recovery;
    }
    let reason = format!("{}. The harness itself was stalled, which can explain that", recovery.reason);
    Recovery { recovered: None, reason, ..recovery }
}

/// What alone has not recovered, although every client gets answers.
pub(crate) enum Unrecovered {
    Part(Box<PartSeen>),
    Call(OpenCall),
}

impl Unrecovered {
    pub(crate) fn of(log: &NemesisLog) -> Option<Self> {
        let seen = ClientsSeen::of(log).filter(ClientsSeen::are_served)?;
        let part = seen.worst_part();
        match part.filter(|part| part.standing() == Standing::Broken) {
            Some(part) => Some(Unrecovered::Part(Box::new(part.clone()))),
            None => {
                calls::forgotten(&seen.open_calls, log).first().map(|call| Unrecovered::Call((*call).clone()))
            }
        }
    }
}

/// Returns the failure of a system that did not serve after healing. `has_crashed` says that an exit has no excuse.
pub(crate) fn failure(
    results: &RunResults,
    history: &History,
    log: &NemesisLog,
    has_crashed: bool,
) -> Option<Failure> {
    // A failure of the harness can take the servers with it.
    if results.recovery.recovered != Some(false) || results.harness_failure().is_some() {
        return None;
    }
    let stuck = log.first::<StuckPartEvent>().map(|event| event.part);
    let (detail, error) = match main_error(history, log) {
        _ if matches!(stuck, Some(StuckPart::Workers(_))) => {
            ("a worker takes no jobs".to_owned(), String::new())
        }
        _ if stuck.is_some() => ("a client stays broken".to_owned(), String::new()),
        _ if matches!(Unrecovered::of(log), Some(Unrecovered::Call(_))) => {
            ("a call never returns".to_owned(), String::new())
        }
        _ if let Some(symptom) = beside_clients(log) => (symptom.to_owned(), String::new()),
        _ if FinalWaitEvent::of(log).is_some_and(|wait| wait.delivery_stopped) => {
            ("delivery stopped".to_owned(), String::new())
        }
        Some(error) => (stable(&error), format!(" The most frequent error: {error}")),
        None => ("no answer".to_owned(), String::new()),
    };
    let reason = results.recovery.reason.trim_end_matches('.');
    let hangs_from_start = !results.stayed_down() && has_fault_at_start(log) && !has_crashed;
    let (kind, what) = match results.stayed_down() {
        true => (FailureKind::NotRecovered, "did not recover after all faults were healed"),
        false if hangs_from_start => {
            (FailureKind::NotRecovered, "did not recover from a fault at its first start")
        }
        false => (FailureKind::NotJudged, "served neither during the load nor after it"),
    };
    let sentence = format!("the system {what}: {reason}.{error}");
    // A server gives one error for many defects, so a known one must not stand for other requests.
    let of_extent = |extent| Failure::new(kind, &format!("{extent} fail with {detail}"), sentence.clone());
    let mut failure = match ClientsSeen::of(log).filter(|_| !error.is_empty()) {
        Some(ClientsSeen { parts: Some(parts), .. }) if Unrecovered::of(log).is_some() => {
            of_extent(parts::extent(&parts))
        }
        Some(seen) if seen.refuses_changes && kind == FailureKind::NotRecovered => {
            let mut failure = of_extent(parts::CHANGES);
            // Version 0.5 named only the error.
            failure.add_alias(kind.name(), &detail);
            failure
        }
        _ => Failure::new(kind, &detail, sentence),
    };
    if hangs_from_start {
        // Version 0.4 gave it this name.
        failure.add_alias(FailureKind::NotJudged.name(), &detail);
    }
    if let Some(StuckPart::Workers(nodes)) = stuck {
        failure.nodes = nodes;
    }
    Some(Failure { rests_on_wait: true, ..failure })
}

/// Returns what still fails, if only a request beside those of the clients has shown it.
pub(crate) fn beside_clients(log: &NemesisLog) -> Option<&'static str> {
    let waits = || log.marks_of::<Recovery>().filter_map(RecoveryWait::of);
    if waits().any(|wait| matches!(wait.awaited, Sought::Login(_))) {
        return Some(FAILING_LOGIN);
    }
    match waits().find(|wait| wait.conclusion(log).recovered == Some(false))?.awaited {
        Sought::Address(_) => Some("new connections keep failing"),
        Sought::Slots(_) => Some("slots have no owner"),
        _ => None,
    }
}

/// A system that never served may only be misconfigured, unless a fault struck before it could. If it then exited,
/// that exit is the failure.
fn has_fault_at_start(log: &NemesisLog) -> bool {
    let load = log.start_of(phase::LOAD).unwrap_or(0);
    log.attempts.iter().any(|it| it.outcome == Outcome::Installed && it.time < load)
}

/// Returns the clients' most frequent error after healing.
fn main_error(history: &History, log: &NemesisLog) -> Option<String> {
    let since = log.start_of(phase::RECOVERY)?;
    let mut counts = BTreeMap::<String, (usize, &str)>::new();
    for event in history.events().filter(|event| event.time >= since && !event.process.is_nemesis()) {
        if let Some(error) = event.error().and_then(|error| error.as_str()) {
            counts.entry(stable(error)).or_insert((0, error)).0 += 1;
        }
    }
    counts.into_values().max_by_key(|(count, _)| *count).map(|(_, error)| error.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::history;

    const PHASE: &str =
        r#"{"time":0,"process":"nemesis","type":"info","f":"phase","value":{"phase":"deploy"}}"#;

    #[test]
    fn only_a_stall_that_explains_most_failures_prevents_an_accusation() {
        for (began, share, expected) in
            [(6_000_000_000_u64, 1.0, None), (7_500_000_000, 1.0, Some(false)), (7_500_000_000, 0.3, None)]
        {
            let stall = format!(
                r#"{{"time":8000000000,"process":"nemesis","type":"info","f":"harness-stall","value":{{"began":{began}}}}}"#
            );
            let failed = Recovery { recovered: Some(false), seconds: Some(4.0), reason: String::new() };
            let log = NemesisLog::of(&history(&format!("{PHASE}\n{stall}")));
            assert_eq!(unless_stalled(failed, 10_000_000_000, share, &log).recovered, expected);
        }
    }
}
