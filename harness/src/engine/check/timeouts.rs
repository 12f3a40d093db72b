//! Makes operations that hang a violation, if the run had `--fail-on-timeout`.

use checkers::evidence::Finding;
use checkers::{CheckResult, Evidence, History};
use results::internal::{TimeoutScope, Timeouts};
use results::nemesis::NemesisLog;
use serde::Deserialize;
use serde_json::Value as Json;

pub(super) const NAME: &str = "timeouts";
const ALGORITHM: &str = "counting";

pub(super) fn check(history: &History, log: &NemesisLog, plan: &Json) -> Option<CheckResult> {
    let scope = TimeoutScope::deserialize(plan.get(Timeouts::PLAN_FIELD)?).ok()?;
    let Some(Timeouts { calls, sentence }) = Timeouts::of(history, log, plan, scope) else {
        return Some(CheckResult::valid(ALGORITHM));
    };
    let finding = Finding::new(history, "hung-operation", sentence, &calls[..1]);
    Some(CheckResult::invalid(ALGORITHM, vec![Evidence::Finding(finding)]).with("timeout_count", calls.len()))
}
