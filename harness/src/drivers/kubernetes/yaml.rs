//! Writes JSON values as YAML that people can read and edit.

use machines::output::runner_commands;
use serde_json::Value;

/// Returns `value` as a YAML document, without a final newline.
pub(super) fn document(value: &Value) -> String {
    node(value, 0).trim_start().to_owned()
}

/// Returns the text that follows a key's colon or a list's dash.
fn node(value: &Value, depth: usize) -> String {
    let line = format!("\n{}", "  ".repeat(depth));
    match value {
        Value::Object(map) if !map.is_empty() => {
            let mut entries: Vec<_> = map.iter().collect();
            let first = ["apiVersion", "kind", "metadata", "name", "image", "command"];
            entries.sort_by_key(|(key, _)| first.iter().position(|name| name == key).unwrap_or(first.len()));
            entries
                .iter()
                .flat_map(|(key, value)| [line.clone(), scalar(key) + ":", node(value, depth + 1)])
                .collect()
        }
        Value::Array(items) if !items.iter().all(Value::is_number) => {
            items.iter().map(|item| line.clone() + "- " + node(item, depth + 1).trim_start()).collect()
        }
        Value::String(text) if fits_block(text) => {
            let lines =
                text.lines().flat_map(|text| [if text.is_empty() { "\n" } else { line.as_str() }, text]);
            [" |"].into_iter().chain(lines).collect()
        }
        Value::String(text) => format!(" {}", scalar(text)),
        other => format!(" {other}"),
    }
}

pub(super) fn is_printable(c: char) -> bool {
    !c.is_control() && !matches!(c, '\u{2028}'..='\u{202e}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}

/// Returns whether a literal block without indicators preserves `text`.
fn fits_block(text: &str) -> bool {
    !text.starts_with(char::is_whitespace)
        && text.strip_suffix('\n') == Some(text.trim_end())
        && text.chars().all(|c| is_printable(c) || c == '\n' || c == '\t')
        // A block has no escapes.
        && runner_commands::escape(text) == text
}

fn scalar(text: &str) -> String {
    // Kubernetes reads YAML 1.1, in which these words are not strings.
    const KEYWORDS: [&str; 9] = ["y", "n", "yes", "no", "on", "off", "true", "false", "null"];
    if text.trim_start_matches("--").starts_with(|c: char| c.is_ascii_alphabetic() || c == '/')
        && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_./=".contains(c))
        && !KEYWORDS.iter().any(|word| word.eq_ignore_ascii_case(text))
    {
        return text.to_owned();
    }
    let escape = |c: char| if is_printable(c) { c.to_string() } else { format!("\\u{:04x}", u32::from(c)) };
    let quoted: String = Value::from(text).to_string().chars().map(escape).collect();
    runner_commands::escape_in_strings(&quoted).into_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn strings_stay_strings() {
        for (text, yaml) in [
            ("--jobs=2", "--jobs=2"),
            ("No", r#""No""#),
            ("1e3", r#""1e3""#),
            ("", r#""""#),
            ("##[a]\n", r#""\u0023#[a]\n""#),
            ("a: b #c", r#""a: b #c""#),
            ("a\r\n", r#""a\r\n""#),
            (" a\nb\n", r#"" a\nb\n""#),
            ("a\n\n", r#""a\n\n""#),
            ("a\u{85}b\u{2028}c\n", r#""a\u0085b\u2028c\n""#),
            ("a\n\n---\n", "|\n    a\n\n    ---"),
        ] {
            assert_eq!(document(&json!({"key": [text]})), format!("key:\n  - {yaml}"));
        }
    }
}
