//! Withdraws the losses that the wait at the end of a run could not prove.

use std::time::Duration;

use checkers::{CheckResult, Verdict};
use results::headline::anomaly;
use results::internal::{FinalWaitEvent, Gap, Unproven};
use results::nemesis::NemesisLog;
use results::run_results::{CheckerResult, CheckerResults};
use serde_json::Value as Json;

use super::REPLICAS;

/// Removes the evidence that late data could refute. A result without other evidence becomes `unknown`.
pub(super) fn retract(log: &NemesisLog, checker_results: &mut CheckerResults) {
    let Some(wait) = FinalWaitEvent::of(log) else { return };
    let Some(why) = wait.unproven() else { return };
    for (name, result) in checker_results.0.iter_mut().filter(|(_, it)| it.verdict == Verdict::Invalid) {
        let before = result.evidence.len();
        let are_digests_changing = name == REPLICAS && wait.still_progressing;
        result.evidence.retain(|evidence| !are_digests_changing && !wait.could_refute(log, name, evidence));
        if result.evidence.len() == before {
            continue;
        }
        let Some(proven) = result.evidence.first() else {
            let unknown = CheckResult::unknown("none", wait.reason(why)).with(Unproven::DETAIL, why);
            let unknown =
                if why == Unproven::StillProgressing { Gap::Undecided.attach(unknown) } else { unknown };
            *result = CheckerResult::new(unknown, Duration::from_millis(result.millis));
            continue;
        };
        result.reason = proven.sentence().to_owned();
        if let Some(Json::Object(totals)) = result.details.get_mut(checkers::violations::DETAIL) {
            totals.retain(|name, _| result.evidence.iter().any(|evidence| anomaly(evidence) == name));
        }
    }
}
