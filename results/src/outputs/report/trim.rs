//! Truncates run data to a size that a page can display.

use serde_json::{Map, Value};

use crate::text::colors::without_colors;
use crate::text::{shorten, visible, visible_lines};

/// JavaScript represents integers exactly up to this value.
const MAX_EXACT_INTEGER: u64 = 1 << 53;

#[derive(Clone, Copy)]
pub(super) struct Limits {
    /// The maximum length of a string.
    pub(super) characters: usize,
    /// The maximum number of array elements or object fields.
    pub(super) elements: usize,
}

/// Returns a copy with long strings and collections truncated and control characters escaped.
pub(super) fn trimmed(value: &Value, limits: Limits) -> Value {
    match value {
        Value::String(text) => Value::String(trimmed_text(text, limits.characters)),
        // JavaScript would round the number, which could make two IDs look equal.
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

/// Shortens the text and escapes it to a single line.
pub(super) fn trimmed_text(text: &str, characters: usize) -> String {
    // Shorten first to avoid a second pass over megabytes of text.
    visible(&shorten(text, characters)).into_owned()
}

/// Returns at most the last `bytes` bytes of the text, escaped for display.
pub(super) fn last_lines(text: &str, bytes: usize) -> String {
    let mut from = text.len().saturating_sub(bytes);
    while !text.is_char_boundary(from) {
        from += 1;
    }
    visible_lines(&without_colors(&text[from..]))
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
