//! The line with which a program answers a request.

use checkers::Value;
use serde::Deserialize;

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
        let has_word =
            || self.error.as_ref().and_then(Value::as_str).is_some_and(|it| it.contains("conflict"));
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
