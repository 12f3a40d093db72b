//! Data of a run, cut down to what a page can hold and a person can read.

use serde_json::{Map, Value};

use crate::text::{shorten, visible, visible_lines};

/// Up to here JavaScript knows every whole number.
const MAX_EXACT_INTEGER: u64 = 1 << 53;

/// How much is kept.
#[derive(Clone, Copy)]
pub(super) struct Limits {
    /// Characters of a text.
    pub(super) characters: usize,
    /// Elements of a list or fields of an object.
    pub(super) elements: usize,
}

/// A copy with long texts shortened, control characters made visible and long lists cut.
pub(super) fn trimmed(value: &Value, limits: Limits) -> Value {
    match value {
        Value::String(text) => Value::String(trimmed_text(text, limits.characters)),
        // A reader would round it, and two ids would look the same.
        Value::Number(number)
            if number.as_i64().is_some_and(|n| n.unsigned_abs() > MAX_EXACT_INTEGER)
                || number.as_u64().is_some_and(|n| n > MAX_EXACT_INTEGER) =>
        {
            Value::String(number.to_string())
        }
        Value::Array(items) => {
            let mut kept: Vec<Value> =
                items.iter().take(limits.elements).map(|item| trimmed(item, limits)).collect();
            if items.len() > limits.elements {
                kept.push(format!("… {} more", items.len() - limits.elements).into());
            }
            Value::Array(kept)
        }
        Value::Object(fields) => {
            let mut kept: Map<String, Value> = fields
                .iter()
                .take(limits.elements)
                .map(|(name, field)| (trimmed_text(name, limits.characters), trimmed(field, limits)))
                .collect();
            if fields.len() > limits.elements {
                kept.insert("…".to_owned(), format!("{} more", fields.len() - limits.elements).into());
            }
            Value::Object(kept)
        }
        other => other.clone(),
    }
}

/// The text on one line, shortened.
pub(super) fn trimmed_text(text: &str, characters: usize) -> String {
    // Shortened first: a text of many megabytes is not to be walked through twice.
    visible(&shorten(text, characters)).into_owned()
}

/// The last lines of a text, at most this many bytes of it.
pub(super) fn last_lines(text: &str, bytes: usize) -> String {
    let mut from = text.len().saturating_sub(bytes);
    while !text.is_char_boundary(from) {
        from += 1;
    }
    visible_lines(&text[from..])
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn truncation_reports_omitted_size() {
        let value = json!({"a": "x".repeat(1 << 20), "b": [1, 2, 3, 4], "c": "\u{1b}[31m\0", "d": 1});
        let trimmed = trimmed(&value, Limits { characters: 3, elements: 3 });
        assert_eq!(
            trimmed,
            json!({"a": "xxx… (1048576 characters)", "b": [1, 2, 3, "… 1 more"], "c": "\\x1b[3… (6 characters)", "…": "1 more"})
        );
    }
}
