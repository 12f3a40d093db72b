//! Withdraws the violations after a power failure that lost data, if its disk could not observe `sync` and `syncfs`.
//! Such a call may have made that data durable.

use checkers::internal::Standing;
use checkers::{Evidence, History, Verdict};
use serde::Deserialize;
use serde_json::Value as Json;

use crate::judgement::failure::Failure;
use crate::record::check_results::{CheckerResults, FAILURES};
use crate::record::evidence::anomaly;
use crate::record::nemesis::{Attempt, NemesisLog};

const CAUSE: &str = "the simulated disk could not observe `sync` and `syncfs`, so a power failure may have \
     lost durable data";

/// What a power failure has recorded on one node.
#[derive(Deserialize)]
struct PowerFailure {
    lost: Lost,
    unobserved: Vec<Unobserved>,
}

#[derive(Deserialize)]
struct Lost {
    files: u64,
    names: u64,
}

#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "kebab-case")]
enum Unobserved {
    Syncfs,
    /// The disk then keeps more than a real one, which explains no loss.
    #[serde(other)]
    Other,
}

/// Turns `invalid` into `unknown`, unless the violation was complete before the first such power failure. A
/// failure without a time, such as a server's assertion, may have been.
pub(crate) fn retract(history: &History, log: &NemesisLog, checker_results: &mut CheckerResults) {
    let Some(attempt) = log.attempts.iter().find(|it| it.evidence.as_ref().is_some_and(has_doubtful_loss))
    else {
        return;
    };
    for (_, result) in checker_results.0.iter_mut().filter(|(_, result)| result.verdict == Verdict::Invalid) {
        if Failure::attached(result).iter().any(|it| it.time.is_none_or(|time| time < attempt.time)) {
            continue;
        }
        result.evidence.retain(|evidence| precedes(history, evidence, attempt));
        super::late_data::recount(result);
        if let Some(proven) = result.evidence.first() {
            result.reason = proven.sentence().to_owned();
            continue;
        }
        result.verdict = Verdict::Unknown;
        "none".clone_into(&mut result.algorithm);
        result.reason = format!("{CAUSE}, which can explain this: {}", result.reason);
        result.smallest = None;
        // Every command would still report these as violations.
        result.details.remove(FAILURES);
    }
}

/// Faults nest the evidence of their nodes in different ways.
fn has_doubtful_loss(evidence: &Json) -> bool {
    if let Ok(PowerFailure { lost, unobserved }) = PowerFailure::deserialize(evidence) {
        return (lost.files > 0 || lost.names > 0) && unobserved.contains(&Unobserved::Syncfs);
    }
    match evidence {
        Json::Array(parts) => parts.iter().any(has_doubtful_loss),
        Json::Object(parts) => parts.values().any(has_doubtful_loss),
        _ => false,
    }
}

fn precedes(history: &History, evidence: &Evidence, attempt: &Attempt) -> bool {
    let calls = evidence.positions();
    let has_ended = |call: &usize| history.partner(*call).is_some_and(|end| end < attempt.position);
    Standing::of(anomaly(evidence)).is_final && !calls.is_empty() && calls.iter().all(has_ended)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use checkers::CheckResult;
    use checkers::evidence::Finding;
    use serde_json::json;

    use super::*;
    use crate::judgement::kind::FailureKind;
    use crate::judgement::rules::violation;
    use crate::record::check_results::CheckerResult;

    /// Returns a history with one read before the power failure, and one after it.
    fn history_with(of_node: &Json) -> History {
        let operation = |kind| json!({"time": 0, "process": 0, "type": kind, "f": "read", "value": null});
        let failure = json!({"time": 0, "process": "nemesis", "type": "info", "f": "disk", "outcome": "installed",
                             "value": {"id": 0, "action": "install"}, "evidence": {"nodes": [of_node]}});
        let load = json!({"time": 0, "process": "nemesis", "type": "info", "f": "phase", "value": {"phase": "load"}});
        let events =
            [operation("invoke"), operation("ok"), failure, operation("invoke"), operation("ok"), load];
        crate::testing::history(&events.map(|event| format!("{event}\n")).concat())
    }

    fn retracted(history: &History, result: CheckResult) -> CheckerResult {
        let mut results =
            CheckerResults(vec![("set".to_owned(), CheckerResult::new(result, Duration::ZERO))]);
        retract(history, &NemesisLog::of(history), &mut results);
        results.0.remove(0).1
    }

    /// Returns the verdict on the read at this position.
    fn verdict(of_node: &Json, anomaly: &str, read: usize) -> Verdict {
        let history = history_with(of_node);
        let finding = Finding::new(&history, anomaly, "It is wrong.".to_owned(), &[read]);
        retracted(&history, CheckResult::invalid("none", vec![Evidence::Finding(finding)])).verdict
    }

    /// Returns the result of an assertion that has failed at this time.
    fn assertion(time: Option<u64>) -> CheckerResult {
        let failure =
            Failure { time, ..Failure::new(FailureKind::Assertion, "sum", "It is wrong.".to_owned()) };
        let result = violation(&failure).with("note", "kept".to_owned());
        retracted(&history_with(&loss(1, &["syncfs"])), Failure::attach(&[failure], result))
    }

    fn loss(files: u64, unobserved: &[&str]) -> Json {
        json!({"lost": {"files": files, "names": 0}, "unobserved": unobserved})
    }

    #[test]
    fn only_a_loss_with_unobserved_syncs_explains_a_violation() {
        assert_eq!(verdict(&loss(1, &["syncfs", "sync-range"]), "lost", 3), Verdict::Unknown);
        assert_eq!(verdict(&loss(0, &["syncfs"]), "lost", 3), Verdict::Invalid);
        assert_eq!(verdict(&loss(1, &["sync-range"]), "lost", 3), Verdict::Invalid);
        assert_eq!(verdict(&json!({"lost": {"files": 1, "names": 0}}), "lost", 3), Verdict::Invalid);
    }

    #[test]
    fn a_violation_before_the_power_failure_stays() {
        let doubtful = loss(1, &["syncfs"]);
        assert_eq!(verdict(&doubtful, "stale-read", 0), Verdict::Invalid);
        assert_eq!(verdict(&doubtful, "stale-read", 3), Verdict::Unknown);
        // This evidence quotes only the operation that was lost.
        assert_eq!(verdict(&doubtful, "lost", 0), Verdict::Unknown);
    }

    #[test]
    fn a_failure_without_a_time_stays() {
        let result = assertion(None);
        assert_eq!(result.verdict, Verdict::Invalid);
        assert_eq!(Failure::attached(&result).len(), 1);
    }

    #[test]
    fn a_withdrawn_result_keeps_its_details_but_not_its_failures() {
        let result = assertion(Some(60_000_000_000));
        assert_eq!(result.verdict, Verdict::Unknown);
        assert_eq!(result.details["note"], "kept");
        assert!(result.evidence.is_empty() && Failure::attached(&result).is_empty());
    }
}
