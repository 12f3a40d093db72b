//! A system is not blamed for a missing recovery that its client program has hidden, by printing lines that are no
//! answers. Such lines that end by themselves only leave their operations open.

use checkers::{CheckResult, EventType, History};
use model::answer::{ErrorCause, code};

use super::recovery;
use crate::judgement::failure::Failure;
use crate::judgement::kind::FailureKind;
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::phase;

/// The code in the history of an operation whose program printed such a line.
const UNREADABLE: &str = "unreadable-line";
const ALGORITHM: &str = "lines";

/// Returns `unknown` if the run did not recover, and such lines were most of its errors since healing.
pub(crate) fn check(history: &History, log: &NemesisLog) -> Option<CheckResult> {
    if recovery::recorded(log).recovered != Some(false) {
        return None;
    }
    let healed = log.start_of(phase::RECOVERY)?;
    let ended = log.start_of(phase::FINAL_READS).unwrap_or(u64::MAX);
    let unserved = history.events().filter(|event| {
        let cause = event.extra.and_then(|extra| extra.outcome.as_deref());
        let is_error = matches!(event.event_type, EventType::Fail | EventType::Info);
        is_error && cause == Some(ErrorCause::Unserved.name()) && (healed..ended).contains(&event.time)
    });
    let (unreadable, others): (Vec<_>, Vec<_>) =
        unserved.partition(|event| event.extra.and_then(code) == Some(UNREADABLE));
    let last = unreadable.last().filter(|_| unreadable.len() > others.len())?;
    let reason = format!(
        "the client program kept printing lines that are no answers, so the run cannot tell whether the system \
         recovered: {}",
        last.error()?.as_str()?
    );
    let failure =
        Failure::new(FailureKind::NotJudged, "the client prints lines that are no answers", reason.clone());
    Some(Failure::attach(&[failure], CheckResult::unknown(ALGORITHM, reason)))
}
