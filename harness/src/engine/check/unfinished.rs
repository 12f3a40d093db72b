//! Decides which violations remain proven when a run did not finish.

use std::time::Duration;

use checkers::internal::{Facts, Standing, UndoneBy};
use checkers::{CheckResult, History, Verdict};
use results::headline::anomaly;
use results::internal::CAUSE;
use results::nemesis::NemesisLog;
use results::nemesis::events::{HarnessFailureEvent, NodeLostEvent};
use results::run_results::{CheckerResult, CheckerResults};

/// Returns the harness failure recorded in the history, if any.
pub(super) fn recorded_failure(log: &NemesisLog) -> Option<String> {
    Some(log.first::<HarnessFailureEvent>()?.reason?.0)
}

/// Returns the result that keeps the cause of that failure.
pub(super) fn failure_result(log: &NemesisLog) -> Option<CheckResult> {
    let cause = &log.marks_of::<HarnessFailureEvent>().next()?.value[CAUSE];
    Some(CheckResult::unknown("none", recorded_failure(log)?).with(CAUSE, cause))
}

/// Returns the history up to the last contact with a lost node, or `None` if no node was lost.
///
/// Losing a node loses its server and data. That fault was not requested, so the system need not
/// tolerate it.
pub(super) fn before_loss(history: &History, log: &NemesisLog) -> Option<History> {
    let last_seen = log.first::<NodeLostEvent>()?.last_seen?;
    let events = history.events().take_while(|event| event.time <= last_seen);
    Some(History::new(events.map(|event| event.to_event())).unwrap_or_default())
}

/// Downgrades a violation to `unknown` if the missing final reads could have refuted it.
pub(super) fn retract_unproven(checker_results: &mut CheckerResults) {
    for (name, result) in &mut checker_results.0 {
        if result.verdict != Verdict::Invalid || Facts::by_name(name).undone_by != UndoneBy::FinalReads {
            continue;
        }
        let is_proven = |anomaly: &str| !Standing::of(anomaly).needs_final_reads;
        result.evidence.retain(|evidence| is_proven(anomaly(evidence)));
        if let Some(serde_json::Value::Object(totals)) = result.details.get_mut(checkers::violations::DETAIL)
        {
            totals.retain(|anomaly, _| is_proven(anomaly));
        }
        if let Some(proven) = result.evidence.first() {
            result.reason = proven.sentence().to_owned();
        } else {
            let reason = format!("the run ended before final reads could confirm this: {}", result.reason);
            *result = CheckerResult::new(
                CheckResult::unknown("none", reason),
                Duration::from_millis(result.millis),
            );
        }
    }
}
