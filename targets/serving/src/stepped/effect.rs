//! The syntax of what a program answers: a list of effects, each an object whose field `do` names its kind.

use std::borrow::Cow;

use serde::Deserialize;
use serde_json::Value as Json;
use serde_json::value::RawValue;

use crate::simulator::Digest;

#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub(super) enum Kind {
    Send,
    Ok,
    Fail,
    Info,
    Redirect,
    Timer,
    Cancel,
    Put,
    Delete,
    Fsync,
    Status,
    State,
    Agree,
    Log,
    Crash,
}

/// Has the fields of all kinds, because a tagged enum could not keep values as text.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Effect<'a> {
    #[serde(rename = "do")]
    pub(super) kind: Kind,
    #[serde(default, borrow)]
    pub(super) to: Cow<'a, str>,
    #[serde(default, borrow)]
    pub(super) name: Cow<'a, str>,
    #[serde(default, borrow)]
    pub(super) text: Cow<'a, str>,
    /// A `null` is a value too.
    #[serde(default, borrow, deserialize_with = "present")]
    pub(super) value: Option<&'a RawValue>,
    #[serde(default)]
    pub(super) id: u64,
    #[serde(default)]
    pub(super) after: u64,
    #[serde(default)]
    pub(super) leader: bool,
    #[serde(default)]
    pub(super) contention: bool,
    #[serde(default, deserialize_with = "at_least_zero")]
    pub(super) term: u64,
    #[serde(default, deserialize_with = "at_least_zero")]
    pub(super) applied: u64,
}

fn present<'de, D: serde::Deserializer<'de>>(input: D) -> Result<Option<&'de RawValue>, D::Error> {
    <&RawValue>::deserialize(input).map(Some)
}

/// Many programs number an empty log as -1.
fn at_least_zero<'de, D: serde::Deserializer<'de>>(input: D) -> Result<u64, D::Error> {
    i128::deserialize(input).map(|number| u64::try_from(number.max(0)).unwrap_or(u64::MAX))
}

/// Writes each whole number as an integer.
fn drop_zero_fractions(value: &mut Json) {
    match value {
        Json::Array(items) => items.iter_mut().for_each(drop_zero_fractions),
        Json::Object(fields) => fields.values_mut().for_each(drop_zero_fractions),
        Json::Number(number) if number.is_f64() => {
            let whole = number.as_f64().filter(|it| it.fract() == 0.0 && it.abs() < 1e15);
            *value = whole.map_or_else(|| value.take(), |it| Json::from(it as i64));
        }
        _ => {}
    }
}

impl Effect<'_> {
    /// Hashes the value. Two nodes may write equal values with other orders of fields, or as `1` and `1.0`.
    pub(super) fn digest(&self) -> u64 {
        let text = self.value();
        let plain = text.contains(['{', '.', ' ']).then(|| serde_json::from_str(text).ok()).flatten();
        plain.map_or_else(
            || Digest::of(text),
            |mut value: Json| {
                drop_zero_fractions(&mut value);
                Digest::of(value.to_string().as_str())
            },
        )
    }

    pub(super) fn value(&self) -> &str {
        self.value.map_or("null", RawValue::get)
    }
}

/// The error completes the sentence "the program …".
pub(super) fn parse(line: &str) -> Result<Vec<Effect<'_>>, String> {
    serde_json::from_str(line).map_err(|error| {
        let start = line.trim_end();
        match start.starts_with("[{") {
            true => format!("answered `{start:.200}`, which is no list of effects ({error})"),
            false => format!(
                "printed `{start:.200}` into the protocol. The usual cause is a log on standard output; use standard error, as the helpers do"
            ),
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::simulator::Stream;

    const LINE: &str = r#"[{"do":"send","to":"n2","value":{"a": 100000000000000000001}},{"do":"ok","id":3,"value":null},{"do":"ok"}]"#;

    #[test]
    fn values_stay_text_and_null_differs_from_none() {
        let values: Vec<_> = parse(LINE).unwrap().iter().map(|it| it.value.map(RawValue::get)).collect();
        assert_eq!(values, [Some(r#"{"a": 100000000000000000001}"#), Some("null"), None]);
        assert!(parse("hello\n").unwrap_err().contains("printed `hello`"));
        assert!(parse(r#"[{"do":"timer","delay":1}]"#).unwrap_err().contains("unknown field `delay`"));
    }

    #[test]
    fn equal_values_agree_in_any_spelling() {
        let digest =
            |value: &str| parse(&format!(r#"[{{"do":"agree","value":{value}}}]"#)).unwrap()[0].digest();
        assert_eq!(digest(r#"{"a":1.0,"b":[2]}"#), digest(r#"{"b": [2.0], "a": 1}"#));
        assert_eq!(digest("[1, 2.0]"), digest("[1,2]"));
        assert_ne!(digest("1.5"), digest("1"));
    }

    #[test]
    fn a_negative_index_counts_as_none() {
        assert_eq!(parse(r#"[{"do":"status","term":7,"applied":-1}]"#).unwrap()[0].applied, 0);
    }

    #[test]
    fn a_mangled_answer_is_read_or_refused_briefly() {
        let mut stream = Stream::new(1, "effects");
        for _ in 0..5000 {
            let mut bytes = LINE.as_bytes().to_vec();
            let at = stream.within(0..bytes.len() as u64) as usize;
            bytes.splice(at..=at, (0..stream.within(0..4)).map(|_| stream.bits() as u8));
            assert!(parse(&String::from_utf8_lossy(&bytes)).err().is_none_or(|error| error.len() < 700));
        }
    }
}
