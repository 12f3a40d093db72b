//! The line with which a program answers a request.

use checkers::Value;
use model::error_code::{as_status, code_in};
use serde::Deserialize;

/// How the errors begin of a line that is no answer, and of an answer to no open request.
pub(super) const INVALID: &str = "the client sent an invalid answer";
pub(super) const MISPLACED: &str = "the client's answer";
/// The code that the history has for both. The judgement reads it.
const UNREADABLE: &str = "unreadable-line";

/// Returns the code for the reason why a conversation has ended.
pub(super) fn code_of(reason: &str) -> Option<String> {
    (reason.starts_with(INVALID) || reason.starts_with(MISPLACED)).then(|| UNREADABLE.to_owned())
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Answer {
    pub(super) id: u64,
    #[serde(rename = "type")]
    pub(super) kind: Kind,
    #[serde(default, deserialize_with = "present")]
    pub(super) value: Option<Value>,
    pub(super) error: Option<Value>,
    pub(super) node: Option<String>,
    pub(super) contention: Option<bool>,
}

impl Answer {
    /// Returns whether the program calls its `fail` contention. The protocol also has a word for that, which
    /// programs used before it had the field.
    pub(super) fn is_contention(&self) -> bool {
        let error = self.error.as_ref().and_then(Value::as_str).unwrap_or_default();
        let is_server_error = || code_in(error).and_then(as_status).is_some_and(|status| status >= 500);
        let has_word = || error.contains("conflict") && !is_server_error();
        self.contention.unwrap_or_else(has_word)
    }
}

/// Distinguishes `null` from a missing field.
fn present<'de, D: serde::Deserializer<'de>>(field: D) -> Result<Option<Value>, D::Error> {
    Value::deserialize(field).map(Some)
}

#[derive(Clone, Copy, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub(super) enum Kind {
    Ok,
    Fail,
    Info,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_word_for_contention_does_not_outweigh_a_server_error() {
        for (error, expected) in
            [("HTTP 409: conflict", true), ("HTTP 503: cannot check for a conflict", false)]
        {
            let answer = serde_json::json!({"id": 1, "type": "fail", "error": error});
            assert_eq!(Answer::deserialize(answer).unwrap().is_contention(), expected, "{error}");
        }
    }
}
