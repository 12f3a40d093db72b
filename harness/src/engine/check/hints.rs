//! Hints at two harmless causes of reading a value that was never written: a client that confuses
//! numbers and strings, and data that predates the history.

use std::collections::BTreeSet;

use checkers::encoding::View;
use checkers::evidence::QuotedOperation;
use checkers::history::OpStatus;
use checkers::initial::State;
use checkers::internal::{LikelyCause, not_yet_written};
use checkers::linearizability::never_written;
use checkers::{CheckResult, Checker, Evidence, History, Value, ValueRef};
use results::headline::{NOT_LINEARIZABLE, anomaly};

/// The anomaly names that checkers use for such a value.
const UNWRITTEN: [&str; 6] =
    ["unwritten-value", "made-up", "garbage-read", "never-added", "never-written", "unexpected"];

/// Adds the likely cause to the first piece of evidence, if that is about a value that was never written.
pub(super) fn add_hint(result: &mut CheckResult, checker: &dyn Checker, history: &History) {
    let Some(evidence) = result.evidence.first_mut() else { return };
    let before = evidence.sentence().to_owned();
    if hint(evidence, checker, history).or_else(|| counter_hint(evidence, checker, history)).is_some() {
        result.reason = result.reason.replacen(&before, evidence.sentence(), 1);
    }
}

fn hint(evidence: &mut Evidence, checker: &dyn Checker, history: &History) -> Option<()> {
    // Weaker guarantees may order a read after a write that began later.
    let respects_time = anomaly(evidence) == NOT_LINEARIZABLE;
    // A shorter sentence leaves room for the hint in the terminal.
    let restated = |call, key: Option<&Value>| {
        let (value, when) = match never_written(history, checker, call, key) {
            Some(value) => (value, "was never"),
            None if respects_time => (not_yet_written(history, checker, call, key)?, "had not been"),
            None => return None,
        };
        let QuotedOperation { process, f, .. } = QuotedOperation::at(history, call, false);
        let (of, event) = (key.map(|key| format!("key {key}: ")).unwrap_or_default(), history.origin(call));
        Some(format!("{of}process {process}'s {f} (event {event}) found {value}, which {when} written"))
    };
    let (sentence, key, call) = match evidence {
        Evidence::Linearizability(found) => {
            found.sentence = restated(found.blocked, found.key.as_ref())?;
            (&mut found.sentence, found.key.as_ref(), found.blocked)
        }
        Evidence::Finding(found) => {
            let call = found.operations.last()?.call;
            if !UNWRITTEN.contains(&found.problem.as_str()) {
                match (found.operations.len() == 1).then(|| restated(call, found.key.as_ref()))? {
                    Some(sentence) => found.sentence = sentence,
                    // A string built by appends has no single write to look for.
                    None if respects_time && checker.state().is_some_and(|state| holds_values(&state)) => {}
                    None => return None,
                }
            }
            (&mut found.sentence, found.key.as_ref(), call)
        }
        Evidence::SetElement(found) if UNWRITTEN.contains(&found.problem.as_str()) => {
            (&mut found.sentence, None, found.operations.last()?.call)
        }
        _ => return None,
    };
    let initial = checker.state().map(|_| LikelyCause::InitialValue);
    other_type(history, call, key).map(LikelyCause::Other).or(initial)?.end(sentence);
    Some(())
}

fn holds_values(state: &State) -> bool {
    match state {
        State::PerKey(inner) => holds_values(inner),
        _ => matches!(state, State::Register | State::VersionedKv),
    }
}

/// Suggests `--initial` if a counter's first read is wrong. Counter values are computed, so there is no
/// write to look for.
fn counter_hint(evidence: &mut Evidence, checker: &dyn Checker, history: &History) -> Option<()> {
    checker.state().filter(|state| [State::Counter, State::Counter.per_key()].contains(state))?;
    let (sentence, key, call) = match evidence {
        Evidence::Linearizability(found) => (&mut found.sentence, &found.key, found.blocked),
        Evidence::Finding(found) => (&mut found.sentence, &found.key, found.operations.last()?.call),
        _ => return None,
    };
    let first = history.operations().find(|operation| {
        let of = operation.invocation.value.as_pair().map(|(of, _)| of.to_value());
        operation.invocation.f == "read" && operation.status() == OpStatus::Ok && of == *key
    })?;
    (first.call == call).then(|| LikelyCause::InitialCount.end(sentence))
}

/// Returns a hint if the answer to `call` contains a number that was only written as a string, or the
/// reverse.
fn other_type(history: &History, call: usize, key: Option<&Value>) -> Option<String> {
    let mut read = BTreeSet::new();
    each_scalar(history.event(history.partner(call)?).value, &mut |value| _ = read.insert(value));
    let conversions: BTreeSet<Value> = read.iter().filter_map(with_other_type).collect();
    conversions.first()?;
    let mut written = BTreeSet::new();
    for operation in history.operations() {
        let (f, mut value) = (operation.invocation.f.as_str(), operation.invocation.value);
        match (key, value.as_pair()) {
            (Some(key), Some((of, inner))) if of == *key => value = inner,
            (Some(_), Some((of, _))) if of.as_list().is_none() => continue,
            _ => {}
        }
        // The expected value of a `cas` may come from a read, so it does not count as written.
        let value = value.as_pair().filter(|_| f == "cas").map_or(value, |(_, to)| to);
        each_scalar(value, &mut |value| {
            read.remove(&value);
            if conversions.contains(&value) {
                written.insert(value);
            }
        });
    }
    let mut conversions = read.iter().filter(|value| Some(*value) != key).filter_map(with_other_type);
    Some(match conversions.find(|value| written.contains(value))? {
        text @ Value::Str(_) => {
            format!("{text} was written as text and read as a number; make the client keep the type")
        }
        number => format!("{number} was written as a number and read as text; make the client keep the type"),
    })
}

/// Converts a number to a string, or a numeric string to a number.
fn with_other_type(value: &Value) -> Option<Value> {
    let is_number = |value: &Value| matches!(value, Value::Int(_) | Value::Float(_));
    match value {
        Value::Str(text) => serde_json::from_str(text).ok().filter(is_number),
        _ => is_number(value).then(|| Value::from(value.to_string())),
    }
}

fn each_scalar(value: ValueRef<'_>, visit: &mut dyn FnMut(Value)) {
    match value.view() {
        View::List(items) => items.for_each(|item| each_scalar(item, visit)),
        View::Map(entries) => entries.for_each(|(_, item)| each_scalar(item, visit)),
        _ => visit(value.to_value()),
    }
}
