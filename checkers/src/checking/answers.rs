//! Checks that a response matches its request.
//!
//! If a client asks to write 1 and reports that it wrote 2, the history does not show what the system
//! did. [`Checker::understands`] rejects such a history, and [`Checker::check`] returns `unknown`. A
//! recorder can call [`compare`] on each response and record a mismatch as `info`.

use crate::basics::words::canonical;
use crate::checking::checker::Checker;
use crate::checking::model::{DecodeError, Model, Recorded};
use crate::record::abbreviate::shorten;
use crate::record::encoding::{ValueRef, ValueWriter};
use crate::record::event::Process;
use crate::record::history::OpStatus;
use crate::record::value::Value;

pub use crate::checking::mismatch::Mismatch;

impl Mismatch {
    /// Reports a response that breaks `rule`, which completes the phrase "an `ok` must".
    #[cold]
    pub(crate) fn breaks(rule: &str, f: &str, request: ValueRef<'_>, answer: ValueRef<'_>) -> Self {
        let (request, answer) = (shorten(&request), shorten(&answer));
        Mismatch::new(format!(
            "`{f}` was invoked with {request}, and its `ok` has {answer}; an `ok` must {rule}"
        ))
    }
}

/// Compares the value of an `ok` with the value of its invocation, by the rules of all `checkers`.
///
/// ```
/// use checkers::{Value, answers, registry};
///
/// let checkers = [registry::checker_by_name("set-full").unwrap()];
/// assert!(answers::compare(&checkers, "add", &Value::Int(1), &Value::Int(1)).is_ok());
/// assert!(answers::compare(&checkers, "add", &Value::Int(1), &Value::Int(2)).is_err());
/// ```
///
/// # Errors
/// Returns the first mismatch that a checker finds.
pub fn compare(
    checkers: &[Box<dyn Checker>],
    f: &str,
    request: &Value,
    answer: &Value,
) -> Result<(), Mismatch> {
    let mut buffer = Vec::with_capacity(128);
    let mut encode = |value| match ValueWriter::new(&mut buffer).value(value) {
        Ok(()) => Ok(buffer.len()),
        Err(error) => Err(Mismatch::new(format!("the value of `{f}` cannot be recorded: {error}"))),
    };
    let middle = encode(request)?;
    encode(answer)?;
    let (request, answer) = (ValueRef::new(&buffer[..middle]), ValueRef::new(&buffer[middle..]));
    checkers.iter().try_for_each(|checker| checker.compare_answer(f, request, answer))
}

/// Accepts a response that repeats the request or only acknowledges it.
#[inline]
pub(crate) fn repeated(f: &str, request: ValueRef<'_>, answer: ValueRef<'_>) -> Result<(), Mismatch> {
    if answer == request || answer.is_nil() || matches!(answer.as_short_text(), Some(b"ok" | b"OK")) {
        return Ok(());
    }
    Err(Mismatch::breaks("repeat the value or have null", f, request, answer))
}

/// Compares a request with its response by decoding them with `model`.
pub(crate) fn by_model(
    model: &impl Model,
    f: &str,
    request: ValueRef<'_>,
    answer: ValueRef<'_>,
) -> Result<(), Mismatch> {
    let operation = Recorded {
        call: Recorded::UNRECORDED,
        completion: Some(1),
        process: Process::NEMESIS,
        f,
        argument: request,
        result: Some(answer),
        fate: OpStatus::Ok,
        key: None,
    };
    match model.decode(&operation) {
        Err(DecodeError { position: 1, problem }) => Err(Mismatch::new(problem)),
        _ => Ok(()),
    }
}

/// Accepts a response that repeats the request's micro-operations in order. It may fill in read results
/// and values that the request left null. A null request means that the steps were chosen while the
/// transaction ran.
#[inline]
pub(crate) fn transaction(f: &str, request: ValueRef<'_>, answer: ValueRef<'_>) -> Result<(), Mismatch> {
    if same_steps(request, answer) { Ok(()) } else { Err(other_steps(f, request, answer)) }
}

/// Like [`transaction`], but builds no message.
#[inline]
pub(crate) fn same_steps(request: ValueRef<'_>, answer: ValueRef<'_>) -> bool {
    match (request.as_list(), answer.as_list()) {
        (Some(requested), Some(returned)) => {
            requested.len() == returned.len()
                && requested
                    .zip(returned)
                    .all(|(requested, returned)| returned.fills(requested) || same_step(requested, returned))
        }
        (_, returned) => request.is_nil() && returned.is_some(),
    }
}

fn same_step(requested: ValueRef<'_>, returned: ValueRef<'_>) -> bool {
    let (Some(mut requested), Some(mut returned)) = (requested.as_list(), returned.as_list()) else {
        return requested == returned;
    };
    let f = requested.next();
    let reads = matches!(f.and_then(ValueRef::as_str).map(canonical), Some("r" | "rp"));
    f == returned.next()
        && requested.next() == returned.next()
        && (reads || requested.next().is_none_or(|value| value.is_nil() || Some(value) == returned.next()))
}

/// Names the first step that differs, which a shortened transaction might not show.
#[cold]
pub(crate) fn other_steps(f: &str, request: ValueRef<'_>, answer: ValueRef<'_>) -> Mismatch {
    const RULE: &str = "repeat the micro-operations in their order, with the values read";
    let (Some(mut requested), Some(mut returned)) = (request.as_list(), answer.as_list()) else {
        let other = if answer.as_list().is_none() { answer } else { request };
        return Mismatch::new(format!(
            "a transaction is a list of micro-operations, not {}",
            shorten(&other)
        ));
    };
    let difference = loop {
        break match (requested.next(), returned.next()) {
            (Some(one), Some(other)) if same_step(one, other) => continue,
            (Some(one), Some(other)) => {
                format!("has {} where the request has {}", shorten(&other), shorten(&one))
            }
            (Some(one), None) => format!("lacks the requested {}", shorten(&one)),
            (None, other) => {
                format!("has {}, which was not requested", shorten(&other.unwrap_or(ValueRef::NIL)))
            }
        };
    };
    Mismatch::new(format!("the answer to `{f}` {difference}; an `ok` must {RULE}"))
}
