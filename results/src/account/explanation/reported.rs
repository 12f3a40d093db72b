//! Explains what the servers themselves reported: broken invariants, failed assertions and errors in logs.

use checkers::Verdict;

use super::faults::Faults;
use super::record::Record;
use super::{Explanation, Outcome};
use crate::account::log_step::LogStep;
use crate::judgement::failure::Failure;
use crate::judgement::failures;
use crate::judgement::kind::FailureKind;
use crate::judgement::rules::log_errors;
use crate::text::words::{capitalized, clean, counted, distinct, list, sentence};

/// `results.json` has all failures.
const MAX_NOTES: usize = 3;
const MAX_SUBJECT_BYTES: usize = 100;

/// Explains a run whose history has no anomaly, by the failure that makes it invalid.
pub(super) fn explain(record: &Record<'_>, failure: &Failure) -> Explanation {
    let faults = failure.time.map(|time| Faults::around(record, time, time, time)).unwrap_or_default();
    let cause = faults.phrase(record).map(|phrase| format!(", {phrase}")).unwrap_or_default();
    Explanation {
        outcome: Outcome::Violation,
        title: title(failure) + &cause,
        sentence: sentence(&failure.sentence),
        fault_sentence: failure.time.and_then(|time| faults.sentence(record, Some(time))),
        anomaly: Some(clean(&failure.name, 60)),
        node: failure.nodes.last().map(|node| record.shown(node)),
        time: failure.time,
        faults: faults.listed(record),
        ..Explanation::default()
    }
    .reading(next_step(failure))
}

/// Adds the failures that the explanation does not have yet. `shown` is the one that it describes.
pub(super) fn add_others(record: &Record<'_>, shown: Option<&Failure>, explanation: &mut Explanation) {
    let mut others = failures::attached(record.results);
    if explanation.outcome == Outcome::Unknown
        && let Some(first) = others.iter().min_by_key(|failure| failure.kind)
    {
        name_reason(first, explanation);
    }
    others.retain(|failure| Some(failure) != shown && needs_note(failure, explanation));
    checkers::internal::cold::sort_by_key(&mut others, |failure| failure.kind);
    let Some(first) = others.first() else { return };
    let doubt = record.results.checkers.0.iter().find(|(_, result)| result.verdict == Verdict::Unknown);
    let is_doubted_for_log = doubt.is_some_and(|(name, _)| name == log_errors::NAME);
    if explanation.outcome == Outcome::Valid {
        explanation.title += &format!(", but {} logged an error", nodes(first));
        explanation.advise_reading(next_step(first));
    } else if explanation.outcome == Outcome::Unknown && is_doubted_for_log {
        explanation.title = format!("No verdict: {} logged an error", nodes(first));
        explanation.sentence = sentence(log_errors::DOUBT);
        let then = "check what caused the error. If it is harmless, put a part of its text into `log_ignore`, in the \
                    table `[hunt]` of the target file";
        explanation.advise_reading(LogStep { then: Some(then.to_owned()), ..next_step(first) });
    } else if shown.is_none() && first.kind.is_violation() {
        // The servers' own check is closer to the cause than what the clients saw.
        explanation.title = format!("{}. {}", title(first), explanation.title);
        explanation.has_two_failures = true;
        explanation.advise_reading(next_step(first));
        if first.kind == FailureKind::BrokenInvariant {
            explanation.invariant = Some(sentence(&others.remove(0).sentence));
        }
    }
    // Each kind gets its first note, however many the others have.
    let is_listed = |at: &usize| *at < MAX_NOTES || others[*at].kind != others[at - 1].kind;
    let mut notes: Vec<String> =
        (0..others.len()).filter(is_listed).map(|at| sentence(&others[at].sentence)).collect();
    if let omitted @ 1.. = others.len() - notes.len() {
        notes.push(format!("The file results.json lists {}.", counted(omitted as u64, "more failure")));
    }
    explanation.notes.splice(..0, notes);
}

/// Puts the failure that has left a run without a verdict into the title.
fn name_reason(failure: &Failure, explanation: &mut Explanation) {
    if failure.kind == FailureKind::SeveralPrimaries {
        explanation.title = format!("No verdict: {} each claim to be primary", nodes(failure));
        explanation.advise_reading(next_step(failure));
    }
}

/// The other kinds have explanations and notes of their own.
fn needs_note(failure: &Failure, explanation: &Explanation) -> bool {
    match failure.kind {
        FailureKind::BrokenInvariant | FailureKind::Assertion | FailureKind::LogError => true,
        FailureKind::SeveralPrimaries | FailureKind::CorruptAnswer => {
            explanation.outcome == Outcome::Violation
        }
        _ => false,
    }
}

/// A broken invariant lists a node twice if it has contradicted itself, as after a loss of data.
fn is_one_node(failure: &Failure) -> bool {
    distinct(&failure.nodes).len() == 1
}

fn nodes(failure: &Failure) -> String {
    let nodes = distinct(failure.nodes.iter().cloned());
    if nodes.is_empty() { "the servers".to_owned() } else { clean(&list(&nodes), 100) }
}

/// Returns the message of an assertion, `verb` and its place: the source of a client or worker, or else the nodes.
fn which_assertion(failure: &Failure, verb: &str) -> String {
    let subject = failure.subject.as_deref().filter(|subject| !subject.is_empty());
    let quoted = subject.map(|subject| format!(" \"{}\"", clean(subject, MAX_SUBJECT_BYTES)));
    let place = match (failure.file.as_deref(), failure.line) {
        (None, _) => format!("on {}", nodes(failure)),
        (Some(""), _) => "in a client or worker".to_owned(),
        (Some(file), None) => format!("in {}", clean(file, MAX_SUBJECT_BYTES)),
        (Some(file), Some(line)) => format!("at {}:{line}", clean(file, MAX_SUBJECT_BYTES)),
    };
    format!("{}{verb} {place}", quoted.unwrap_or_default())
}

fn title(failure: &Failure) -> String {
    let subject = clean(failure.subject.as_deref().unwrap_or("a fact"), MAX_SUBJECT_BYTES);
    let nodes = nodes(failure);
    match failure.kind {
        FailureKind::BrokenInvariant if is_one_node(failure) => {
            format!("Broken invariant: {nodes} contradicted itself on {subject}")
        }
        FailureKind::BrokenInvariant => format!("Broken invariant: {nodes} disagree on {subject}"),
        FailureKind::Assertion => format!("Failed assertion{}", which_assertion(failure, "")),
        FailureKind::LogError => format!("Error in the log of {nodes}"),
        _ => capitalized(&statement(failure)),
    }
}

/// Says what went wrong, in a sentence without its capital and full stop.
pub(super) fn statement(failure: &Failure) -> String {
    let subject = clean(failure.subject.as_deref().unwrap_or("a fact"), MAX_SUBJECT_BYTES);
    let nodes = nodes(failure);
    match failure.kind {
        FailureKind::Anomaly => format!("a checker found the anomaly {}", clean(&failure.name, 60)),
        FailureKind::BrokenInvariant => format!("the servers gave {subject} two values"),
        FailureKind::Assertion => format!("the assertion{}", which_assertion(failure, " failed")),
        FailureKind::NoRestart => format!("the server on {nodes} could not restart"),
        FailureKind::ServerCrash if failure.nodes.is_empty() => "the client program crashed".to_owned(),
        FailureKind::ServerCrash => format!("the server on {nodes} crashed"),
        FailureKind::FailedStart => "a server did not start".to_owned(),
        FailureKind::CorruptAnswer => "an answer did not fit its request".to_owned(),
        FailureKind::SeveralPrimaries => format!("{nodes} each claimed to be primary"),
        FailureKind::NotRecovered => "the system did not recover".to_owned(),
        FailureKind::LogError => format!("the log of {nodes} has an error"),
        FailureKind::NotJudged => "a run could not be judged".to_owned(),
        FailureKind::HarnessFailure => "the harness failed".to_owned(),
    }
}

fn next_step(failure: &Failure) -> LogStep {
    let subject = clean(failure.subject.as_deref().unwrap_or("that fact"), MAX_SUBJECT_BYTES);
    let advice = match failure.kind {
        FailureKind::BrokenInvariant if is_one_node(failure) => {
            format!("how it came to two values of {subject}")
        }
        FailureKind::BrokenInvariant => format!("how each node came to its value of {subject}"),
        FailureKind::Assertion if failure.file.is_some() => {
            "how the system reached the state that the assertion forbids".to_owned()
        }
        FailureKind::Assertion => "how the program reached the state that the assertion forbids".to_owned(),
        FailureKind::SeveralPrimaries => "how a former or restarted primary learns of the new one".to_owned(),
        FailureKind::CorruptAnswer => "whether the data was damaged, or the client misreads it".to_owned(),
        FailureKind::NotJudged => "why the system was in that state".to_owned(),
        _ => "what caused the error".to_owned(),
    };
    LogStep {
        nodes: distinct(failure.nodes.iter().cloned()),
        part: String::new(),
        then: Some(format!("check {advice}")),
    }
}
