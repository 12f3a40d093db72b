//! Bounds the value of a register over time.
//!
//! A write is a candidate from its invocation until an operation that began after it had taken effect
//! shows another value. A correct register always holds one of the candidates. Unlike a search, this
//! takes one pass and continues past earlier violations.

use std::collections::HashMap;

use checkers::evidence::QuotedOperation;
use checkers::{OpStatus, ValueRef};
use serde_json::Value as Json;

use super::source::{Object, brief};
use super::states::{MAX_NAMED, Steps};
use crate::judgement::headline::roles::found;

/// Writes with an unknown outcome stay candidates. With more than this, the bound says nothing.
const MAX_CANDIDATES: usize = 200;

struct Candidate<'h> {
    /// `None` for the initial value.
    call: Option<usize>,
    /// `None` for an initial value that has not been read.
    value: Option<ValueRef<'h>>,
    /// The position by which the write had taken effect.
    confirmed: Option<usize>,
}

/// Returns the candidates from position `first` until just before the answer of `last`.
///
/// An answer that `is_inferred` to be wrong may lie within the bound. The bound would then contradict the sentence,
/// and is left out.
pub(super) fn values(
    object: &Object<'_>,
    first: usize,
    last: &QuotedOperation,
    is_inferred: bool,
) -> Option<Json> {
    let events = object.events_until(last);
    let mut steps = Steps::new(object.source, &events, first);
    let mut candidates = vec![Candidate { call: None, value: None, confirmed: Some(0) }];
    let mut writes: HashMap<ValueRef<'_>, usize> = HashMap::new();
    for (position, call) in events {
        let operation = object.operation(call);
        let argument = object.without_key(operation.invocation.value);
        let written = match operation.invocation.f.as_str() {
            _ if operation.status() == OpStatus::Fail => None,
            "write" => Some(argument),
            "cas" => Some(argument.as_pair()?.1),
            "read" | "final-read" => None,
            _ => return None,
        };
        let is_older = |it: &Candidate<'_>| it.confirmed.is_some_and(|at| at <= call);
        match written {
            Some(value) if position == call => {
                *writes.entry(value).or_default() += 1;
                candidates.push(Candidate { call: Some(call), value: Some(value), confirmed: None });
            }
            Some(_) => {
                if let Some(own) = candidates.iter_mut().find(|it| it.call == Some(call)) {
                    own.confirmed.get_or_insert(position);
                    candidates.retain(|it| !is_older(it));
                }
            }
            None if position > call && operation.status() == OpStatus::Ok => {
                let value = object.without_key(object.source.history.event(position).value);
                if let Some(initial) = candidates.first_mut().filter(|it| it.value.is_none())
                    && (value.is_nil() || !writes.contains_key(&value))
                {
                    initial.value = Some(value);
                    *writes.entry(value).or_default() += 1;
                }
                // An unknown initial value may equal that of a write in progress.
                if candidates.iter().all(|it| it.value.is_some())
                    && let Some(seen) = candidates.iter_mut().find(|it| it.value == Some(value))
                {
                    // With several writes of a value, a read does not say which one it saw.
                    if writes.get(&value) == Some(&1) {
                        seen.confirmed.get_or_insert(position);
                    }
                    candidates.retain(|it| it.value == Some(value) || !is_older(it));
                }
            }
            None => {}
        }
        if candidates.len() > MAX_CANDIDATES {
            return None;
        }
        steps.record(position, &|| names(&candidates));
    }
    let is_answer = |it: &Candidate<'_>| it.value.zip(found(last)).is_none_or(|(held, found)| held == *found);
    if is_inferred && candidates.iter().any(is_answer) {
        return None;
    }
    steps.finish(last)
}

/// Names the first distinct values, confirmed and recent ones first, and counts all.
fn names(candidates: &[Candidate<'_>]) -> (Vec<String>, usize) {
    let mut values = Vec::new();
    for confirmed in [true, false] {
        for candidate in candidates.iter().rev().filter(|it| it.confirmed.is_some() == confirmed) {
            if !values.contains(&candidate.value) {
                values.push(candidate.value);
            }
        }
    }
    let name = |value: &Option<ValueRef<'_>>| match value {
        None => "the initial value".to_owned(),
        Some(value) if value.is_nil() => "nothing".to_owned(),
        Some(value) => brief(value),
    };
    (values.iter().take(MAX_NAMED).map(name).collect(), values.len())
}
