//! Makes operations that hang a violation, if the run had `--fail-on-timeout`.

use checkers::evidence::Finding;
use checkers::{CheckResult, Evidence, History};
use results::internal::{StoredPlan, Timeouts};
use results::nemesis::NemesisLog;
use serde_json::json;

pub(super) const NAME: &str = "timeouts";
const ANOMALY: &str = "hung-operation";
const ALGORITHM: &str = "counting";

pub(super) fn check(history: &History, log: &NemesisLog, plan: &StoredPlan) -> Option<CheckResult> {
    let scope = plan.fail_on_timeout?;
    let Some(Timeouts { calls, sentence }) = Timeouts::of(history, log, plan, scope) else {
        return Some(CheckResult::valid(ALGORITHM));
    };
    let finding = Finding::new(history, ANOMALY, sentence, &calls[..1]);
    let result = CheckResult::invalid(ALGORITHM, vec![Evidence::Finding(finding)]);
    Some(result.with("timeout_count", calls.len()).with("errors", json!({ANOMALY: calls.len()})))
}
