//! Keeps a line of JSON in one piece for its reader.

/// Returns the same JSON with U+2028 and U+2029 as escapes. JSON allows both in a string, but the `readline` of
/// Node.js ends a line at them.
pub fn escape_separators(json: &[u8]) -> Vec<u8> {
    let mut escaped = Vec::with_capacity(json.len());
    let mut copied = 0;
    for at in memchr::memchr_iter(0xe2, json) {
        let escape = match json[at..] {
            [_, 0x80, 0xa8, ..] => br"\u2028",
            [_, 0x80, 0xa9, ..] => br"\u2029",
            _ => continue,
        };
        escaped.extend_from_slice(&json[copied..at]);
        escaped.extend_from_slice(escape);
        copied = at + '\u{2028}'.len_utf8();
    }
    escaped.extend_from_slice(&json[copied..]);
    escaped
}
