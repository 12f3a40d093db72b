//! Accepts `"1"` and `1.0` for 1 in a schedule that a person or a script wrote.

use serde_json::Number;

/// Rewrites such numbers in JSON text. Spaces fill the gaps, so that errors keep their lines and columns.
pub(super) fn plain(json: &str) -> String {
    let (mut out, mut rest) = (String::with_capacity(json.len()), json);
    while let Some(start) = rest.find(|c: char| c == '"' || c == '-' || c.is_ascii_digit()) {
        let (before, after) = rest.split_at(start);
        let (token, after) = after.split_at(token_length(after));
        let is_key = after.trim_start().starts_with(':');
        let content = token.strip_prefix('"').and_then(|token| token.strip_suffix('"')).unwrap_or(token);
        let number = content.trim().parse::<Number>().ok().filter(|_| !is_key).map(|number| {
            let whole = number.as_f64().and_then(|x| checkers::Value::from(x).as_int());
            whole.filter(|_| number.is_f64()).map_or(number, Number::from).to_string()
        });
        let text = number.as_deref().unwrap_or(token);
        out.extend([before, text, &" ".repeat(token.len().saturating_sub(text.len()))]);
        rest = after;
    }
    out + rest
}

/// Returns the length of the string or the number at the start of `text`.
fn token_length(text: &str) -> usize {
    let mut is_escaped = false;
    let closes = |c: char| {
        let closes = c == '"' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        closes
    };
    match text.strip_prefix('"') {
        Some(content) => content.find(closes).map(|length| length + 2),
        None => text.find(|c: char| !c.is_ascii_digit() && !"+-.eE".contains(c)),
    }
    .unwrap_or(text.len())
}
