//! Decoding and formatting helpers for the models.

use crate::checking::model::{DecodeError, Decoded, Model, Recorded};
use crate::record::encoding::ValueRef;
use crate::record::history::OpStatus;

/// Wraps an operation on an object without a key.
pub(super) fn decoded<M: Model>(input: M::Input, output: Option<M::Output>) -> Option<Decoded<M>> {
    Some(Decoded { key: None, input, output })
}

/// Returns the required result of an `ok`, or `None` for another status. A keyed `ok` must include its
/// key.
pub(super) fn answer<'h>(operation: &Recorded<'h>) -> Result<Option<ValueRef<'h>>, DecodeError> {
    match (operation.fate, operation.result) {
        (OpStatus::Ok, None) => {
            let key = operation.key.unwrap_or(ValueRef::NIL);
            Err(operation
                .bad_result(format!("`{}` of key {key} must return [{key}, value], not null", operation.f)))
        }
        (OpStatus::Ok, some) => Ok(some),
        _ => Ok(None),
    }
}

pub(super) fn is_ok(operation: &Recorded<'_>) -> bool {
    operation.fate == OpStatus::Ok
}

/// Decodes an integer argument of at least `least`, using `default` for null.
pub(super) fn integer(
    operation: &Recorded<'_>,
    default: Option<i64>,
    least: i64,
) -> Result<i64, DecodeError> {
    let argument = operation.argument;
    let given = if argument.is_nil() { default } else { argument.as_int() };
    given.filter(|&n| n >= least).ok_or_else(|| {
        let bound = if least == i64::MIN { String::new() } else { format!(" of at least {least}") };
        operation.bad_call(format!(
            "`{}` needs an integer{bound}{}, not {argument}; correct the history",
            operation.f,
            if default.is_some() { " or null" } else { "" },
        ))
    })
}

/// Requires a null argument. Any other argument suggests a keyed history.
pub(super) fn no_argument(operation: &Recorded<'_>, model: &str) -> Result<(), DecodeError> {
    if operation.argument.is_nil() {
        return Ok(());
    }
    if let Some(key) = operation.key {
        return Err(operation.bad_call(format!(
            "a `{}` of key {key} has the value [{key}, null], not [{key}, {}]; correct the history",
            operation.f, operation.argument
        )));
    }
    Err(operation.bad_call(format!(
        "`{}` has the value null, not {}; with several objects, choose `per-key-{model}`",
        operation.f, operation.argument
    )))
}

pub(super) fn unknown_function(operation: &Recorded<'_>, model: &str, supported: &str) -> DecodeError {
    operation.bad_call(format!(
        "the model `{model}` supports {supported}, not `{}`; choose another model",
        operation.f
    ))
}

/// Reports a result of the wrong shape.
pub(super) fn bad_answer(operation: &Recorded<'_>, needs: &str) -> DecodeError {
    let answered = operation.result.unwrap_or(ValueRef::NIL);
    operation.bad_result(format!(
        "`{}` with {} must return {needs}, not {answered}",
        operation.f, operation.argument
    ))
}

/// Like [`answer`], but if `may_repeat` is set, treats null and the repeated argument as no result.
pub(super) fn answer_or_nothing<'h>(
    operation: &Recorded<'h>,
    may_repeat: bool,
) -> Result<Option<ValueRef<'h>>, DecodeError> {
    if !may_repeat {
        return answer(operation);
    }
    let result = operation.result.filter(|result| !result.is_nil() && *result != operation.argument);
    Ok(result.filter(|_| is_ok(operation)))
}

/// The maximum number of elements shown for a state.
const LISTED: usize = 16;

/// Formats elements as `{1 2 3}`, truncating long lists.
pub(super) fn braces(elements: impl Iterator<Item = String>) -> String {
    enclosed("{", elements, "}")
}

/// Formats elements as `[1 2 3]`, truncating long lists.
pub(super) fn brackets(elements: impl Iterator<Item = String>) -> String {
    enclosed("[", elements, "]")
}

fn enclosed(open: &str, mut elements: impl Iterator<Item = String>, close: &str) -> String {
    let mut words: Vec<String> = elements.by_ref().take(LISTED).collect();
    let more = elements.count();
    if more > 0 {
        words.push(format!("… {more} more"));
    }
    format!("{open}{}{close}", words.join(" "))
}
