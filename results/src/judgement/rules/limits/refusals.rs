//! Learns the errors with which an application refuses a change although it works, such as "sold out".
//!
//! A run without faults can have an outage too, so it is not enough that an error precedes the first fault.

use std::collections::HashSet;

use checkers::{EventRef, EventType, History};

use super::SECOND;
use crate::judgement::answers::{self, error, is_refused_connection};
use crate::judgement::rules::progress::ProgressRules;
use crate::record::nemesis::NemesisLog;

/// An application works if it accepts a change at most this long before an error, and another as soon after it.
const NEAR: u64 = SECOND;

/// An error without its numbers, which vary, except for its HTTP status.
#[derive(PartialEq, Eq, Hash)]
struct Wording {
    status: Option<u16>,
    words: String,
}

impl Wording {
    fn of(completion: &EventRef<'_>) -> Self {
        let text = error(completion);
        let status = text.split_once("HTTP ").and_then(|(_, rest)| rest.get(..3)?.parse().ok());
        Wording { status, words: text.replace(|c: char| c.is_ascii_digit(), "") }
    }
}

#[derive(Default)]
pub(super) struct Refusals(HashSet<Wording>);

impl Refusals {
    pub(super) fn of(history: &History, log: &NemesisLog, rules: &ProgressRules) -> Self {
        if !rules.declared.custom {
            return Refusals::default();
        }
        let first_fault = log.attempts.first().map_or(u64::MAX, |attempt| attempt.time);
        let early =
            || answers::completed(history, rules.measure).filter(|(_, _, end)| end.time < first_fault);
        let mut accepted = Vec::new();
        for (_, call, end) in early() {
            if end.event_type == EventType::Ok && rules.is_progress(call.f.as_str(), || end.value.to_value())
            {
                accepted.push(call.time);
            }
        }
        accepted.sort_unstable();
        let has_accepted = |from: u64, to: u64| {
            let next = accepted.partition_point(|time| *time < from);
            accepted.get(next).is_some_and(|time| *time <= to)
        };
        let mut usual = HashSet::new();
        for (_, call, end) in early().filter(|(_, _, end)| end.event_type == EventType::Fail) {
            let wording = Wording::of(&end);
            let is_usual = match wording.status {
                // One sick node gives these while the others accept changes.
                Some(408 | 429 | 500..) => false,
                // A shop that is sold out accepts no later change.
                Some(400..) => true,
                _ if is_refused_connection(&wording.words) => false,
                // The first and the last error of an outage also have a success on one side.
                _ => {
                    has_accepted(call.time.saturating_sub(NEAR), call.time)
                        && has_accepted(end.time, end.time.saturating_add(NEAR))
                }
            };
            if is_usual {
                usual.insert(wording);
            }
        }
        Refusals(usual)
    }

    pub(super) fn contains(&self, completion: &EventRef<'_>) -> bool {
        self.0.contains(&Wording::of(completion))
    }
}
