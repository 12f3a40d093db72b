//! Leads the explanation with the user's test, if tests drove the run.

use super::faults::Faults;
use super::record::Record;
use super::{Explanation, Outcome};
use crate::judgement::failures;
use crate::judgement::kind::Gap;
use crate::judgement::rules::user_tests::NAME;
use crate::record::user_tests::{TestEvent, TestFailure};
use crate::text::words::{clean, list, sentence};

const MAX_TITLE_BYTES: usize = 300;
const MAX_MESSAGE_BYTES: usize = 600;

pub(super) fn amend(record: &Record<'_>, explanation: &mut Explanation) {
    let tests = TestEvent::all(record.log);
    if let Some((name, failure)) = tests.iter().find_map(|test| Some((&test.name, test.failure.as_ref()?))) {
        describe_failure(name, failure, explanation);
        if let Some(since) = failure.since {
            let mut faults = Faults::around(record, since, failure.time, failure.time);
            faults.0.retain(|(attempt, _)| attempt.time >= since);
            // The history has only the fault that the trial builds on, such as a close for an error.
            explanation.fault_sentence = Some(clean(&list(&failure.faults), MAX_MESSAGE_BYTES));
            explanation.faults = faults.listed(record);
        }
        let others = record.results.evidence().filter(|(checker, _)| is_of_workload(record, checker));
        explanation.notes.extend(others.take(1).map(|(_, evidence)| sentence(evidence.sentence())));
        return;
    }
    let results = &record.results.checkers.0;
    let has_only_tests = results.iter().any(|(_, result)| Gap::attached(result) == Some(Gap::NoWorkload));
    let has_crash = record.log.crashes.iter().any(|crash| crash.excuse.is_none());
    if explanation.outcome == Outcome::Unknown && !has_crash {
        if record.results.checker(NAME).is_some() {
            "No verdict: a fault was not verified".clone_into(&mut explanation.title);
            explanation.advise("Let the test send requests that the fault affects.");
        } else if has_only_tests && failures::attached(record.results).is_empty() {
            "No test failed; consistency was not checked".clone_into(&mut explanation.title);
            explanation.advise("To check consistency too, give the test a workload.");
        }
    }
    if let [test] = tests.as_slice() {
        explanation.title = format!("{}: {}", clean(&test.name, MAX_TITLE_BYTES), explanation.title);
    }
}

/// The violations that rules find have notes of their own.
fn is_of_workload(record: &Record<'_>, checker: &str) -> bool {
    let result = record.results.checker(checker);
    result.is_some_and(|it| it.verdict == checkers::Verdict::Invalid && it.algorithm != "none")
}

fn describe_failure(name: &str, failure: &TestFailure, explanation: &mut Explanation) {
    explanation.title = clean(&format!("{name} failed{}", failure.place()), MAX_TITLE_BYTES);
    let message = Vec::from_iter(failure.message.split_whitespace()).join(" ");
    explanation.sentence = match message.is_empty() {
        true => "The output of the test has its message.".to_owned(),
        false => clean(&message, MAX_MESSAGE_BYTES),
    };
    explanation.source = failure.source.as_ref().map(|text| clean(text, MAX_TITLE_BYTES));
    if !failure.faults.is_empty() && failure.since.is_none() {
        explanation.notes.insert(0, sentence(&format!("Active at the failure: {}", list(&failure.faults))));
    }
}
