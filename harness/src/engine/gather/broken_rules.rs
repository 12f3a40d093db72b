//! Records the broken rules that client programs and workers report, and thins out a flood of them.
//!
//! A client's violation is recorded before its next answer is read, and a flood of reports hides none that would
//! count later.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use results::nemesis::events::BrokenRuleEvent;
use results::text::shorten;
use targets::internal::BrokenRule;

use crate::faults::runner::record_event;
use crate::recorder::Recorder;

const MAX_MESSAGE_CHARS: usize = 1_000;
const MAX_FILE_CHARS: usize = 200;
/// Further rules count as one.
const MAX_RULES: usize = 100;
/// This many reports of each rule are all recorded.
const FIRST_REPORTS: u64 = 20;
/// An assertion is judged by its time, so one is still recorded after each such interval.
const INTERVAL_NS: u64 = 250_000_000;

pub(in crate::engine) struct BrokenRules {
    recorder: Arc<Recorder>,
    thinning: Mutex<Thinning>,
}

impl BrokenRules {
    pub(in crate::engine) fn new(recorder: &Arc<Recorder>) -> Self {
        BrokenRules { recorder: Arc::clone(recorder), thinning: Mutex::default() }
    }

    pub(in crate::engine) fn record(&self, event: &BrokenRuleEvent) {
        let mut thinning = self.thinning.lock().unwrap_or_else(PoisonError::into_inner);
        if thinning.keeps(event, self.recorder.now()) {
            record_event(&self.recorder, event);
        }
    }
}

/// Returns the event for a report, with texts of a bounded length.
pub(crate) fn event_of(rule: &BrokenRule) -> BrokenRuleEvent {
    BrokenRuleEvent {
        is_assertion: rule.is_assertion,
        text: shorten(&rule.message, MAX_MESSAGE_CHARS),
        file: shorten(&rule.file, MAX_FILE_CHARS),
        line: rule.line,
        process: rule.process,
        is_late: rule.is_late,
        ..BrokenRuleEvent::default()
    }
}

/// Plain assertions and violations are counted apart, so that a flood of the former cannot hide the latter.
#[derive(Default)]
struct Thinning {
    assertions: BTreeMap<String, Recorded>,
    violations: BTreeMap<String, Recorded>,
}

#[derive(Default)]
struct Recorded {
    count: u64,
    last_time: u64,
}

impl Thinning {
    fn keeps(&mut self, event: &BrokenRuleEvent, now: u64) -> bool {
        let rules = if event.is_assertion { &mut self.assertions } else { &mut self.violations };
        let mut rule = event.rule();
        if rules.len() >= MAX_RULES && !rules.contains_key(&rule) {
            rule.clear();
        }
        let recorded = rules.entry(rule).or_default();
        let is_due = event.is_assertion && now >= recorded.last_time + INTERVAL_NS;
        let is_kept = recorded.count < FIRST_REPORTS || is_due;
        if is_kept {
            recorded.count += 1;
            recorded.last_time = now;
        }
        is_kept
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(is_assertion: bool, text: &str) -> BrokenRuleEvent {
        BrokenRuleEvent { is_assertion, text: text.to_owned(), ..BrokenRuleEvent::default() }
    }

    #[test]
    fn a_flood_is_bounded_and_hides_neither_a_later_assertion_nor_a_violation() {
        let mut thinning = Thinning::default();
        let words = |number: u64| number.to_string().bytes().map(|digit| char::from(digit + 49)).collect();
        let flood: Vec<String> = (0..5_000).map(words).collect();
        let kept = flood.iter().filter(|text| thinning.keeps(&event(true, text), 0)).count();
        assert_eq!(kept, MAX_RULES + FIRST_REPORTS as usize);
        assert!(thinning.keeps(&event(true, "later"), INTERVAL_NS));

        let numbered = |number: &u64| event(false, &format!("the stock is {number}"));
        let kept = (0..5_000).filter(|number| thinning.keeps(&numbered(number), number * INTERVAL_NS));
        assert_eq!(kept.count(), FIRST_REPORTS as usize);
    }
}
