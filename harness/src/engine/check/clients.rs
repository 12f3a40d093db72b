//! Reports client errors. They prove nothing about the system, but they may hide a violation.

use checkers::{CheckResult, EventType, History};
use workloads::client::MISTAKE;

/// The name of this check in the results.
pub(super) const NAME: &str = "clients";

/// Returns `unknown` with the first mismatched answer and the total count, or `None` if there is none.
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
