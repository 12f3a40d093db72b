//! Mistakes of clients. They prove nothing against the system, but they may hide a violation.

use checkers::{CheckResult, EventType, History};
use workloads::client::MISTAKE;

/// The name of this judgement in the results.
pub(super) const NAME: &str = "clients";

/// `unknown` with the first mistake and their number; `None` if there is none.
pub(super) fn check(history: &History) -> Option<CheckResult> {
    let mut mistakes = history
        .events()
        .filter(|event| event.event_type == EventType::Info)
        .filter_map(|event| event.error()?.as_str()?.strip_prefix(MISTAKE));
    let first = mistakes.next()?;
    let count = 1 + mistakes.count();
    let reason = format!("{first} (answers that do not match their request count as `info`: {count})");
    Some(CheckResult::unknown("answers", &reason).with("mistake_count", count).with("note", reason))
}
