//! Reports answers that do not fit their requests. The client or the server may be at fault, so they prove no
//! violation, but they may hide one.

use std::collections::BTreeMap;

use checkers::{CheckResult, EventType, History};

use crate::judgement::failure::Failure;
use crate::judgement::kind::FailureKind;

/// The name of this check in the results.
pub(crate) const NAME: &str = "clients";

/// Returns `unknown` with the first mismatched answer and the total count, or `None` if there is none.
pub(crate) fn check(history: &History) -> Option<CheckResult> {
    let mut first = None;
    let mut count = 0;
    let mut by_operation = BTreeMap::new();
    for event in history.events().filter(|event| event.event_type == EventType::Info) {
        let Some(mistake) = event.error().and_then(|error| model::answer::mistake(error.as_str()?)) else {
            continue;
        };
        first.get_or_insert(mistake);
        count += 1;
        // Damaged data differs in every run, so only the operation is in the fingerprint.
        let operation = event.f.as_str();
        by_operation.entry(operation).or_insert_with(|| {
            let sentence = format!("an answer to `{operation}` was corrupt or malformed: {mistake}");
            let mut failure = Failure::new(FailureKind::CorruptAnswer, operation, sentence);
            failure.nodes.extend(event.node.map(|node| node.as_str().to_owned()));
            failure.time = Some(event.time);
            failure
        });
    }
    let reason = format!("{} (answers that do not match their request count as `info`: {count})", first?);
    let result = CheckResult::unknown("answers", &reason).with("mistake_count", count).with("note", reason);
    Some(Failure::attach(&Vec::from_iter(by_operation.into_values()), result))
}
