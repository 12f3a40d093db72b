//! What the successful answers to each request look like, so that an answer to another request can be recognized.
//!
//! An answer that does not fit its own rule may only leave out a field, or report an error with a status of success.
//! It counts as mixed up if it looks like the answers to another request, also in each value that never varies there.

use std::collections::BTreeMap;
use std::mem::discriminant;
use std::sync::{Mutex, PoisonError};

use serde_json::Value as Json;

use super::reply::Reply;

/// An answer whose keys are data has a new shape each time.
const MAX_SHAPES: usize = 16;

/// The shapes that all clients of a run have seen, by the name of the request.
#[derive(Debug, Default)]
pub(in crate::file) struct Shapes(Mutex<BTreeMap<&'static str, Vec<Shape>>>);

#[derive(Debug)]
struct Shape {
    status: u16,
    fields: BTreeMap<String, Field>,
}

#[derive(Debug)]
struct Field {
    first: Json,
    varies: bool,
}

/// What an answer that does not fit its own request looks like.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::file) enum Likeness {
    /// The answers to this request.
    Answer(&'static str),
    /// It only confirms something, as `{"stored": true}` does.
    Confirmation,
}

/// A body that is no object counts as one field without a name.
fn with_fields<T>(reply: &Reply, act: impl FnOnce(&BTreeMap<&str, &Json>) -> T) -> T {
    let text;
    let fields: BTreeMap<&str, &Json> = match &reply.json {
        Some(Json::Object(object)) => object.iter().map(|(name, value)| (name.as_str(), value)).collect(),
        Some(other) => BTreeMap::from([("", other)]),
        None => {
            text = Json::from(reply.text.trim());
            BTreeMap::from([("", &text)])
        }
    };
    act(&fields)
}

impl Shape {
    fn has_outline(&self, status: u16, fields: &BTreeMap<&str, &Json>) -> bool {
        self.status == status && self.fields.keys().map(String::as_str).eq(fields.keys().copied())
    }

    fn matches(&self, status: u16, fields: &BTreeMap<&str, &Json>) -> bool {
        let is_like = |(field, value): (&Field, &&Json)| {
            field.first == **value || field.varies && discriminant(&field.first) == discriminant(*value)
        };
        self.has_outline(status, fields) && self.fields.values().zip(fields.values()).all(is_like)
    }
}

impl Shapes {
    /// Notes an answer that fits the request of this name.
    pub(in crate::file) fn note(&self, name: &'static str, reply: &Reply) {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let shapes = all.entry(name).or_default();
        with_fields(reply, |fields| {
            if let Some(shape) = shapes.iter_mut().find(|shape| shape.has_outline(reply.status, fields)) {
                for (field, value) in shape.fields.values_mut().zip(fields.values()) {
                    field.varies = field.varies || field.first != **value;
                }
            } else if shapes.len() < MAX_SHAPES {
                let field = |value: &Json| Field { first: value.clone(), varies: false };
                let fields = fields.iter().map(|(name, value)| ((*name).to_owned(), field(value))).collect();
                shapes.push(Shape { status: reply.status, fields });
            }
        });
    }

    /// Takes an answer that does not fit the request of this name. Returns `None` unless it seems meant for another.
    pub(in crate::file) fn likeness(&self, name: &str, reply: &Reply) -> Option<Likeness> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let own = all.get(name).map_or(&[][..], Vec::as_slice);
        with_fields(reply, |fields| {
            let is_match = |shape: &Shape| shape.matches(reply.status, fields);
            if own.iter().any(is_match) {
                return None;
            }
            if let Some((other, _)) = all.iter().find(|(_, shapes)| shapes.iter().any(is_match)) {
                return Some(Likeness::Answer(other));
            }
            let confirms = |(field, value): (&&str, &&Json)| {
                let is_own = own.iter().any(|shape| shape.fields.contains_key(*field));
                value.as_bool() == Some(true) && !is_own && !field.to_lowercase().contains("error")
            };
            (!fields.is_empty() && fields.iter().all(confirms)).then_some(Likeness::Confirmation)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_answer_like_those_to_another_request_is_mixed_up() {
        let reply = |text: &str| Reply::new(200, text.to_owned());
        let shapes = Shapes::default();
        for (name, text) in [
            ("read", r#"{"ok": true, "code": 0, "value": 3}"#),
            ("write", r#"{"code": 0, "revision": 1}"#),
            ("write", r#"{"code": 0, "revision": 2}"#),
            ("cas", "swapped"),
        ] {
            shapes.note(name, &reply(text));
        }
        for (text, expected) in [
            (r#"{"revision": 9, "code": 0}"#, Some(Likeness::Answer("write"))),
            ("swapped\n", Some(Likeness::Answer("cas"))),
            (r#"{"stored": true}"#, Some(Likeness::Confirmation)),
            (r#"{"code": 500, "revision": 2}"#, None),
            (r#"{"code": 0, "revision": "unknown"}"#, None),
            (r#"{"ok": true}"#, None),
            (r#"{"error": true}"#, None),
            (r#"{"found": false}"#, None),
            ("{}", None),
            ("error: no leader", None),
        ] {
            assert_eq!(shapes.likeness("read", &reply(text)), expected, "{text}");
        }
    }
}
