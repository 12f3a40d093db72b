//! The lines of a model program.

use results::text::shorten;
use serde::{Deserialize, Deserializer};
use serde_json::Value as Json;

/// Every integer up to this has an exact float.
const MAX_EXACT: f64 = 9_007_199_254_740_992.0;
/// Every integer with fewer digits fits into 64 bits.
const WIDE_DIGITS: usize = 19;
const MAX_NAME_CHARS: usize = 60;

/// The answer to the greeting.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Declaration {
    pub(super) initial: Json,
    #[serde(default)]
    reads: Vec<String>,
    #[serde(default)]
    changes: Vec<String>,
    /// Whether each value is `[key, value]`, and no operation depends on another key.
    #[serde(default)]
    pub(super) independent_keys: bool,
    /// The operations whose recorded result the program judges itself.
    #[serde(default)]
    pub(super) with_result: Vec<String>,
    #[serde(default)]
    pub(super) with_process: bool,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Kind {
    Read,
    Change,
}

impl Declaration {
    /// Returns the model's own spelling, because the readers of histories put names such as `Put` in lower case.
    pub(super) fn spelling<'a>(&'a self, f: &'a str) -> &'a str {
        let names = || self.reads.iter().chain(&self.changes).map(String::as_str);
        names()
            .find(|name| *name == f)
            .or_else(|| names().find(|name| name.eq_ignore_ascii_case(f)))
            .unwrap_or(f)
    }

    /// Returns whether the program judges the recorded result of this change.
    pub(super) fn judges_change(&self, f: &str) -> bool {
        let f = self.spelling(f);
        self.with_result.iter().any(|name| name == f) && self.kind_of(f) == Ok(Kind::Change)
    }

    /// Returns a name in `with_result` that is no operation.
    pub(super) fn stray_name(&self) -> Option<String> {
        let is_declared = |name: &&String| self.reads.contains(name) || self.changes.contains(name);
        self.with_result.iter().find(|name| !is_declared(name)).map(|name| shorten(name, MAX_NAME_CHARS))
    }

    /// An operation that the model does not know would have no outcome, and so look like a violation.
    pub(super) fn kind_of(&self, f: &str) -> Result<Kind, String> {
        let has = |names: &[String]| names.iter().any(|name| name == self.spelling(f));
        let shown = || shorten(f, MAX_NAME_CHARS);
        match (has(&self.reads), has(&self.changes)) {
            (true, false) => Ok(Kind::Read),
            (false, true) => Ok(Kind::Change),
            (true, true) => {
                Err(format!("the model has `{}` in both `reads` and `changes`; keep one", shown()))
            }
            (false, false) => {
                Err(format!("the model does not declare `{}`; add it to `reads` or `changes`", shown()))
            }
        }
    }
}

/// The answer to a state and some operations.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Answer {
    /// A list for each operation.
    pub(super) outcomes: Vec<Vec<Outcome>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Outcome {
    #[serde(deserialize_with = "Json::deserialize")]
    pub(super) state: Json,
    /// Without the field, any result fits. `null` is a result.
    #[serde(default, deserialize_with = "present")]
    pub(super) result: Option<Json>,
}

fn present<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Json>, D::Error> {
    Json::deserialize(deserializer).map(Some)
}

/// Returns one text for all equal values. Languages differ in the order of keys, and in whether they write `1.0`.
pub(super) fn canonical(mut value: Json) -> String {
    normalize(&mut value);
    value.to_string()
}

/// Like [`canonical`], for a result. A history has an integer as text if it does not fit into 63 bits.
pub(super) fn canonical_result(mut value: Json) -> String {
    fn quote(value: &mut Json) {
        match value {
            Json::Number(number) if number.is_u64() && !number.is_i64() => *value = number.to_string().into(),
            Json::Array(items) => items.iter_mut().for_each(quote),
            Json::Object(fields) => fields.values_mut().for_each(quote),
            _ => {}
        }
    }
    quote(&mut value);
    canonical(value)
}

/// Returns whether the line has an integer beyond 64 bits, which the parser would round.
pub(super) fn has_wide_integer(line: &[u8]) -> bool {
    fn is_rounded(value: &Json) -> bool {
        match value {
            Json::Number(number) => {
                number.is_f64() && number.as_f64().is_some_and(|it| it.abs() >= i64::MAX as f64)
            }
            Json::Array(items) => items.iter().any(is_rounded),
            Json::Object(fields) => fields.values().any(is_rounded),
            _ => false,
        }
    }
    // A float of that size is written with an exponent.
    let has_digits = line.split(|byte| !byte.is_ascii_digit()).any(|digits| digits.len() >= WIDE_DIGITS);
    has_digits && serde_json::from_slice(line).is_ok_and(|value| is_rounded(&value))
}

/// Returns the same value with the keys of each object in reverse order.
pub(super) fn reordered(text: &str) -> String {
    // A `Json` object sorts its keys, so only a text can have another order.
    fn write(value: &Json) -> String {
        match value {
            Json::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(write)).join(",")),
            Json::Object(fields) => {
                let field =
                    |(key, it): (&String, &Json)| format!("{}:{}", Json::from(key.as_str()), write(it));
                format!("{{{}}}", Vec::from_iter(fields.iter().rev().map(field)).join(","))
            }
            other => other.to_string(),
        }
    }
    serde_json::from_str(text).map_or_else(|_| text.to_owned(), |value| write(&value))
}

fn normalize(value: &mut Json) {
    match value {
        Json::Number(number) if number.is_f64() => {
            if let Some(whole) = number.as_f64().filter(|it| it.fract() == 0.0 && it.abs() <= MAX_EXACT) {
                *value = Json::from(whole as i64);
            }
        }
        Json::Array(items) => items.iter_mut().for_each(normalize),
        Json::Object(fields) => {
            fields.sort_keys();
            fields.values_mut().for_each(normalize);
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_values_have_one_text() {
        let text = |json: &str| canonical(serde_json::from_str(json).unwrap());
        assert_eq!(text(r#"{"b": [1.0, 0.5], "a": -0.0}"#), r#"{"a":0,"b":[1,0.5]}"#);
        assert_eq!(text("18446744073709551615"), "18446744073709551615");
    }

    #[test]
    fn a_reordered_value_is_equal() {
        let text = r#"[{"a":{"c":1,"d":2},"b":[3,4]}]"#;
        assert_eq!(reordered(text), r#"[{"b":[3,4],"a":{"d":2,"c":1}}]"#);
    }

    #[test]
    fn null_is_a_result_and_a_state_is_required() {
        let result = |json: &str| serde_json::from_str::<Outcome>(json).map(|it| it.result).ok();
        assert_eq!(result(r#"{"state": null, "result": null}"#), Some(Some(Json::Null)));
        assert_eq!(result(r#"{"state": 1}"#), Some(None));
        assert_eq!(result(r#"{"result": 1}"#), None);
    }
}
