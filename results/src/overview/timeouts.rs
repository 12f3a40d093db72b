//! Finds the operations that got no answer. A client is replaced after a timeout, which hides a call that hangs.

use std::ops::RangeInclusive;

use checkers::History;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::answers::{Answers, Problem};
use crate::nemesis::events::phase;
use crate::nemesis::{NemesisLog, Outcome};
use crate::words::{clean, counted, moment};

/// Built-in clients give up at 75 % of `--op-timeout`, and their timers are not exact.
const TIMEOUT_PERCENT: u64 = 74;
/// These operations wait for other clients by design.
const BLOCKING: [&str; 3] = ["acquire", "watch", "leader"];

/// Which timeouts count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TimeoutScope {
    /// Those that no fault or crash explains.
    WithoutFault,
    /// Also those during a fault.
    Any,
}

impl TimeoutScope {
    /// Returns the value of `--fail-on-timeout`.
    pub fn name(self) -> &'static str {
        match self {
            TimeoutScope::WithoutFault => "without-fault",
            TimeoutScope::Any => "any",
        }
    }
}

/// The operations of a run that timed out.
pub struct Timeouts {
    /// The positions of their invocations.
    pub calls: Vec<usize>,
    /// Counts them and describes the first.
    pub sentence: String,
}

impl Timeouts {
    /// The field of `plan.json` with the [`TimeoutScope`] that fails the run.
    pub const PLAN_FIELD: &str = "fail_on_timeout";

    /// Returns `None` if no operation in `scope` timed out.
    pub fn of(history: &History, log: &NemesisLog, plan: &Json, scope: TimeoutScope) -> Option<Self> {
        Self::among(&Answers::of(history, log).problems, log, plan, scope)
    }

    fn among(problems: &[Problem<'_>], log: &NemesisLog, plan: &Json, scope: TimeoutScope) -> Option<Self> {
        let nanoseconds = |field: &str| Some(plan[field].as_u64()?.saturating_mul(1_000_000));
        let least = nanoseconds("op_timeout_ms")? / 100 * TIMEOUT_PERCENT;
        let load = log.phases.iter().find(|it| it.name == phase::LOAD)?.time;
        let (excused, condition) = match scope {
            TimeoutScope::WithoutFault => {
                (disturbed(log, nanoseconds("recovery_limit_ms")?), " without a fault")
            }
            TimeoutScope::Any => (Vec::new(), ""),
        };
        let hung: Vec<&Problem<'_>> = problems
            .iter()
            .filter(|it| it.error.is_some() && it.from >= load && it.to - it.from >= least)
            .filter(|it| !BLOCKING.contains(&it.request.f.as_str()))
            .filter(|it| !excused.iter().any(|time| it.from <= *time.end() && it.to >= *time.start()))
            .collect();
        let first = hung.first()?;
        let sentence = format!(
            "{} timed out{condition}, the first being `{}` at {}",
            counted(hung.len() as u64, "operation"),
            clean(first.request.f.as_str(), 60),
            moment(first.from)
        );
        Some(Timeouts { calls: hung.iter().map(|it| it.call).collect(), sentence })
    }
}

/// Returns the times in which the system had a fault or was allowed to recover from it.
fn disturbed(log: &NemesisLog, recovery_limit: u64) -> Vec<RangeInclusive<u64>> {
    let faults = log.attempts.iter().map(|attempt| {
        let end = match &attempt.heal {
            Some(heal) if heal.healed => heal.time,
            // A wipe that found nothing to delete has still restarted its server.
            _ if attempt.outcome == Outcome::Skipped => attempt.time,
            _ => u64::MAX,
        };
        attempt.time..=end.saturating_add(recovery_limit)
    });
    faults.chain(log.crashes.first().map(|crash| crash.time..=u64::MAX)).collect()
}

/// Warns of timeouts without a fault, unless they fail the run.
pub(super) fn warning(answers: &Answers<'_>, log: &NemesisLog, plan: &Json) -> Option<String> {
    if !plan[Timeouts::PLAN_FIELD].is_null() {
        return None;
    }
    let Timeouts { sentence, .. } =
        Timeouts::among(&answers.problems, log, plan, TimeoutScope::WithoutFault)?;
    // `maelstrom test` has neither flag.
    if plan["target"] == "maelstrom" {
        return Some(sentence);
    }
    Some(format!(
        "{sentence}; raise --op-timeout if the system is only slow, or make this a failure with \
         `--fail-on-timeout without-fault`"
    ))
}
