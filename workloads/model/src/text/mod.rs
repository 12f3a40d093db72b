//! Escapes, shortens and wraps untrusted text for display.

pub mod colors;
pub mod stack_trace;
mod wrap;

use std::borrow::Cow;

pub use wrap::{columns, fill, wrap, wrap_command};

/// The width of a summary if the terminal states none.
pub const WIDTH: usize = 100;

/// Returns whether `c` is a control, bidirectional or invisible character that could mislead a terminal
/// or a reader.
fn is_unsafe(c: char) -> bool {
    c.is_control()
        || matches!(c, '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{feff}')
        // XML forbids these two.
        || matches!(c, '\u{fffe}' | '\u{ffff}')
}

/// Escapes control and invisible characters as `\x1b`, `\n` or `\u{202e}`. The result is a single line.
pub fn visible(text: &str) -> Cow<'_, str> {
    if text.bytes().all(|byte| matches!(byte, b' '..=b'~')) || !text.contains(is_unsafe) {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len() + 8);
    for c in text.chars() {
        match c {
            c if !is_unsafe(c) => out.push(c),
            '\n' => out.push_str("\\n"),
            '\t' => out.push_str("\\t"),
            c if u32::from(c) < 0x100 => out.push_str(&format!("\\x{:02x}", u32::from(c))),
            c => out.push_str(&format!("\\u{{{:x}}}", u32::from(c))),
        }
    }
    Cow::Owned(out)
}

/// Like [`visible`], for a shell command whose words are in single quotes. The shell reads the same words
/// from the result, in which a line break is `$'\n'`.
pub fn visible_command(command: &str) -> String {
    let mut out = String::with_capacity(command.len());
    for c in command.chars() {
        match c {
            '\n' => out.push_str(r"'$'\n''"),
            c if is_unsafe(c) => {
                let bytes: String = c.to_string().bytes().map(|byte| format!("\\x{byte:02x}")).collect();
                out.push_str(&format!("'$'{bytes}''"));
            }
            c => out.push(c),
        }
    }
    out
}

/// Like [`visible`], but keeps line breaks and tabs.
pub fn visible_lines(text: &str) -> String {
    let line = |line: &str| line.split('\t').map(visible).collect::<Vec<_>>().join("\t");
    text.split('\n').map(|l| line(l.strip_suffix('\r').unwrap_or(l))).collect::<Vec<_>>().join("\n")
}

/// Truncates text that exceeds `length` characters and appends its original length.
pub fn shorten(text: &str, length: usize) -> String {
    if text.len() <= length {
        return text.to_owned();
    }
    match text.char_indices().nth(length) {
        None => text.to_owned(),
        Some((at, _)) => format!("{}… ({} characters)", &text[..at], text.chars().count()),
    }
}

/// Returns a sort key that puts `n2` before `n10`.
pub fn natural_key(name: &str) -> (&str, usize, &str) {
    (name.trim_end_matches(|c: char| c.is_ascii_digit()), name.len(), name)
}

/// Escapes the five special characters of HTML.
pub fn escape_html(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        match c {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&quot;"),
            '\'' => out.push_str("&#39;"),
            // HTML cannot represent NUL.
            '\0' => out.push('\u{fffd}'),
            c => out.push(c),
        }
    }
    out
}

/// Capitalizes the first letter of any text.
pub fn upper_first(text: &str) -> String {
    text.chars().take(1).flat_map(char::to_uppercase).chain(text.chars().skip(1)).collect()
}

/// Formats a long time, such as `4 min 10 s`.
pub fn rough_time(seconds: u64) -> String {
    match seconds {
        0..60 => format!("{seconds} s"),
        60..3600 => format!("{} min {} s", seconds / 60, seconds % 60),
        _ => format!("{} h {} min", seconds / 3600, seconds / 60 % 60),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_invisible_characters() {
        assert_eq!(visible("a\x1b[31mb\0c\nd\u{202e}e\u{9b}ü"), "a\\x1b[31mb\\x00c\\nd\\u{202e}e\\x9bü");
        assert_eq!(visible_lines("a\tb\x1b\r\nc\n"), "a\tb\\x1b\nc\n");
    }

    #[test]
    fn truncates_at_character_boundaries() {
        assert_eq!(shorten("äöü", 3), "äöü");
        assert_eq!(shorten(&"ä".repeat(1 << 20), 2), "ää… (1048576 characters)");
    }
}
