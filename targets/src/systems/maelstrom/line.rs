//! The syntax of a message. Bodies stay text, so that large numbers and the order of fields survive.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde_json::value::RawValue;
use serde_json::{Value as Json, json};

use super::mistake::Mistake;
use crate::clients::store::from_text;

/// How much of a line an error quotes, and how much of a body the journal keeps.
const QUOTED_BYTES: usize = 200;
const KEPT_BYTES: usize = 600;

/// The fields of an object, each as JSON text.
pub(super) type Fields<'a> = BTreeMap<String, &'a RawValue>;

/// A message that a node has written.
pub(super) struct Line<'a> {
    pub(super) src: String,
    pub(super) dest: String,
    pub(super) body: &'a str,
    pub(super) fields: Fields<'a>,
    /// A field beside the body that the protocol does not have.
    pub(super) extra: Option<String>,
}

/// Returns the number in a name such as `c7`.
pub(super) fn client_number(name: &str) -> Option<usize> {
    name.strip_prefix('c').filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()))?.parse().ok()
}

/// Returns the start of a text, on one line.
pub(super) fn quoted(text: &[u8]) -> String {
    let start = String::from_utf8_lossy(&text[..text.len().min(QUOTED_BYTES)]);
    let more = if text.len() > QUOTED_BYTES { "…" } else { "" };
    format!("`{}{more}`", start.trim_end().replace(char::is_control, "\u{fffd}"))
}

/// Returns the field as a `T`, if it is one.
pub(super) fn field<T: serde::de::DeserializeOwned>(fields: &Fields<'_>, name: &str) -> Option<T> {
    serde_json::from_str(fields.get(name)?.get()).ok()
}

/// Decodes a body. A field that a history cannot hold exactly, such as an id of 128 bits, becomes its JSON text.
pub(super) fn exact_body(body: &str) -> Json {
    let fields: Fields<'_> = serde_json::from_str(body).unwrap_or_default();
    fields.into_iter().map(|(name, value)| (name, json!(from_text(value.get())))).collect()
}

/// Returns the fields that say something, as in `key: 1, value: 2`.
pub(super) fn content(fields: &Fields<'_>) -> String {
    let mut text = String::new();
    for (name, value) in
        fields.iter().filter(|(name, _)| !["type", "msg_id", "in_reply_to"].contains(&name.as_str()))
    {
        let (separator, value) = (if text.is_empty() { "" } else { ", " }, value.get());
        let _ = write!(text, "{separator}{name}: {}", &value[..value.floor_char_boundary(KEPT_BYTES)]);
        if text.len() > KEPT_BYTES {
            text.truncate(text.floor_char_boundary(KEPT_BYTES));
            return text + "…";
        }
    }
    text
}

/// Returns whether the bytes begin with a whole JSON object.
pub(super) fn begins_with_object(bytes: &[u8]) -> bool {
    serde_json::Deserializer::from_slice(bytes).into_iter::<Fields<'_>>().next().is_some_and(|it| it.is_ok())
}

impl<'a> Line<'a> {
    pub(super) fn parse(bytes: &'a [u8]) -> Result<Self, Mistake> {
        let wrong = |problem: &str, remedy: &str| {
            Mistake::new(&format!("wrote {problem}"), remedy).showing(&quoted(bytes))
        };
        let outer: Fields<'a> = serde_json::from_slice(bytes).map_err(|error| match bytes.trim_ascii() {
            _ if begins_with_object(bytes) => wrong(
                "more than one message on a line",
                "end each message with a newline, and let one thread write at a time",
            ),
            b"{" => wrong(
                "JSON that continues on the next line",
                "write each message on one line, without indentation",
            ),
            [b'{', ..] => {
                let remedy = "encode messages with a JSON library, and let one thread write at a time";
                let mistake = Mistake::new("wrote a line that is not JSON", remedy);
                Mistake { text: format!("{} ({error}): {}", mistake.what, quoted(bytes)), ..mistake }
            }
            _ => wrong(
                "a line that is not a JSON object",
                "write logs to standard error, and only messages to standard output",
            ),
        })?;
        let name = |name: &str| {
            field(&outer, name).ok_or_else(|| {
                wrong(
                    &format!("a message without a string `{name}`"),
                    "give each message the fields `src`, `dest` and `body`, and take the node's name from `init`",
                )
            })
        };
        let (src, dest) = (name("src")?, name("dest")?);
        let body = outer.get("body").map_or("", |body| body.get());
        let fields = serde_json::from_str(body).map_err(|_| {
            wrong(
                "a message whose `body` is not an object",
                "put `type` and the other fields into an object `body`",
            )
        })?;
        let is_extra = |name: &&String| match name.as_str() {
            "src" | "dest" | "body" => false,
            "id" => field::<i128>(&outer, name).is_none(),
            _ => true,
        };
        Ok(Line { src, dest, body, fields, extra: outer.keys().find(is_extra).cloned() })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn ids_stay_distinct_whatever_their_form() {
        let large = "340282366920938463463374607431768211455";
        for id in [large, "[1,18446744073709551616]", r#""\ud83d1""#] {
            assert_eq!(exact_body(&format!(r#"{{"id":{id},"code":20}}"#)), json!({"id": id, "code": 20}));
        }
    }

    #[test]
    fn each_mistake_has_its_remedy() {
        for (line, remedy) in [
            ("starting up", "standard error"),
            ("{'src': 'n0'}", "JSON library"),
            ("{", "one line"),
            (r#"{"a":1}{"a":2}"#, "newline"),
            (r#"{"src":"n0","body":{}}"#, "string `dest`"),
            (r#"{"src":"n0","dest":"n1","body":"x"}"#, "an object `body`"),
        ] {
            let error = Line::parse(line.as_bytes()).err().unwrap();
            assert!(format!("{} {}", error.what, error.remedy).contains(remedy), "{error:?}");
            assert!(error.text.contains(line), "{error:?}");
        }
    }

    #[test]
    fn a_body_is_kept_byte_for_byte() {
        let body = r#"{"z": 123456789012345678901234567890, "a":1.50,"type":"t"}"#;
        let text = format!("{{\"body\":{body},\"id\":4,\"dest\":\"n1\",\"src\":\"n0\"}}\r");
        let line = Line::parse(text.as_bytes()).unwrap();
        assert_eq!(line.body, body);
        assert_eq!(content(&line.fields), "a: 1.50, z: 123456789012345678901234567890");
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]
        #[test]
        fn a_mangled_line_is_read_or_refused_briefly(at in 0..60_usize, noise in prop::collection::vec(any::<u8>(), 0..400)) {
            let mut bytes = r#"{"src":"n0","dest":"c1","body":{"type":"é","in_reply_to":1}}"#.as_bytes().to_vec();
            bytes.splice(at..=at, noise);
            match Line::parse(&bytes) {
                Ok(line) => prop_assert!(content(&line.fields).len() < 2 * KEPT_BYTES),
                Err(error) => prop_assert!(error.text.len() < 900 && !error.text.contains('\n')),
            }
        }
    }
}
