//! With `--fail-on-timeout`, an operation that got no answer is a violation. A client is replaced after a timeout,
//! which otherwise hides a call that hangs.

use checkers::evidence::Finding;
use checkers::{CheckResult, Evidence, History};
use serde_json::json;

use crate::evidence::service::{Request, ServiceRecord};
use crate::judgement::disturbances::Disturbances;
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::phase;
use crate::record::stored_plan::{StoredPlan, TimeoutScope};
use crate::text::words::{clean, counted, moment};

pub(crate) const NAME: &str = "timeouts";
const ANOMALY: &str = "hung-operation";
const ALGORITHM: &str = "counting";
/// Built-in clients give up at 75 % of `--op-timeout`, and their timers are not exact.
const TIMEOUT_PERCENT: u64 = 74;

/// The operations of a run that timed out.
pub(crate) struct Timeouts {
    /// The positions of their invocations.
    calls: Vec<usize>,
    /// Counts them and describes the first.
    pub(crate) sentence: String,
}

impl Timeouts {
    /// Returns `None` if no operation in `scope` timed out.
    pub(crate) fn among<'a, 'h: 'a>(
        failures: impl IntoIterator<Item = &'a Request<'h>>,
        log: &NemesisLog,
        plan: &StoredPlan,
        disturbances: &Disturbances,
        scope: TimeoutScope,
    ) -> Option<Self> {
        let nanoseconds = |ms: u64| ms.saturating_mul(1_000_000);
        let least = nanoseconds(plan.op_timeout_ms?) / 100 * TIMEOUT_PERCENT;
        let load = log.phases.iter().find(|it| it.name == phase::LOAD)?.time;
        let (is_excusable, condition) = match scope {
            TimeoutScope::WithoutFault => (true, " without a fault"),
            TimeoutScope::Any => (false, ""),
        };
        let is_disturbed = |it: &Request<'_>| {
            disturbances.has_fault(it.from, it.to) || disturbances.has_exit(it.from, it.to)
        };
        let hung: Vec<&Request<'_>> = failures
            .into_iter()
            .filter(|it| it.from >= load && it.latency() >= least && !it.is_blocking)
            .filter(|it| !(is_excusable && is_disturbed(it)))
            .collect();
        let first = hung.first()?;
        let sentence = format!(
            "{} timed out{condition}, the first being `{}` at {}",
            counted(hung.len() as u64, "operation"),
            clean(first.f.as_str(), 60),
            moment(first.from)
        );
        Some(Timeouts { calls: hung.iter().map(|it| it.call).collect(), sentence })
    }
}

pub(crate) fn check(history: &History, log: &NemesisLog, plan: &StoredPlan) -> Option<CheckResult> {
    let scope = plan.fail_on_timeout?;
    let record = ServiceRecord::of(history, log, plan);
    let disturbances = Disturbances::of(history, log, plan);
    let Some(Timeouts { calls, sentence }) =
        Timeouts::among(record.failures(), log, plan, &disturbances, scope)
    else {
        return Some(CheckResult::valid(ALGORITHM));
    };
    let finding = Finding::new(history, ANOMALY, sentence, &calls[..1]);
    let result = CheckResult::invalid(ALGORITHM, vec![Evidence::Finding(finding)]);
    Some(result.with("timeout_count", calls.len()).with("errors", json!({ANOMALY: calls.len()})))
}
