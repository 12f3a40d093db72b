//! Formats times, numbers and untrusted text for sentences.

use std::collections::HashSet;
use std::hash::Hash;

use checkers::Value;

pub use model::text::rough_time;
pub(crate) use model::text::upper_first;

use crate::text::{natural_key, visible};

/// Limits in bytes.
const MAX_VALUE: usize = 60;
const MAX_SENTENCE: usize = 600;

/// Formats a time of the run as `3.209 s`.
pub fn moment(ns: u64) -> String {
    // The times of a handwritten history would all be 0.000 s.
    if ns < 1_000_000 { duration(ns) } else { format!("{:.3} s", ns as f64 / 1e9) }
}

/// Formats a duration as `545 ms` or `10.7 s`.
pub(crate) fn duration(ns: u64) -> String {
    let ms = ns as f64 / 1e6;
    match ns {
        0..1_000 => format!("{ns} ns"),
        1_000..999_500 => format!("{:.0} µs", ms * 1e3),
        999_500..9_950_000 => format!("{ms:.1} ms"),
        9_950_000..999_500_000 => format!("{ms:.0} ms"),
        _ => format!("{:.1} s", ms / 1e3),
    }
}

/// Formats a number of bytes.
pub fn size(bytes: u64) -> String {
    match bytes >> 10 {
        kib @ 0..1024 => format!("{kib} KiB"),
        kib => format!("{:.1} MiB", kib as f64 / 1024.0),
    }
}

/// Formats a count as `1,370`.
pub(crate) fn number(count: u64) -> String {
    match count {
        0..1000 => count.to_string(),
        _ => format!("{},{:03}", number(count / 1000), count % 1000),
    }
}

/// Escapes `text` to one line, and shortens it to at most `bytes`.
pub(crate) fn clean(text: &str, bytes: usize) -> String {
    let text = visible(text);
    if text.len() <= bytes {
        return text.into_owned();
    }
    let end = (0..=bytes.saturating_sub('…'.len_utf8())).rfind(|at| text.is_char_boundary(*at));
    format!("{}…", &text[..end.unwrap_or(0)])
}

/// Formats a count with its noun, such as `1 key` or `1,370 keys`.
pub(crate) fn counted(count: u64, noun: &str) -> String {
    format!("{} {noun}{}", number(count), if count == 1 { "" } else { "s" })
}

/// Formats a count with its noun and without separators, such as `1370 runs`.
pub fn plain_count(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Formats a value as short JSON.
pub(crate) fn value(value: &Value) -> String {
    clean(&value.to_string(), MAX_VALUE)
}

/// Formats a key, which needs no quotes.
pub(crate) fn name(key: &Value) -> String {
    key.as_str().filter(|text| !text.is_empty()).map_or_else(|| value(key), |text| clean(text, MAX_VALUE))
}

/// Joins items as `a, b and c`.
pub(crate) fn list(items: &[String]) -> String {
    match items {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => items.concat(),
    }
}

/// Capitalizes the first word, unless it is a name such as `n1`.
pub(crate) fn capitalized(text: &str) -> String {
    let mut text = text.to_owned();
    let word = text.split(' ').next().unwrap_or_default().trim_end_matches([':', ',']);
    if !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_lowercase()) {
        text[..1].make_ascii_uppercase();
    }
    text
}

/// Turns untrusted text into a sentence.
pub(crate) fn sentence(text: &str) -> String {
    capitalized(&with_full_stop(text))
}

/// Ends untrusted text as a sentence, and changes none of its words.
pub(crate) fn with_full_stop(text: &str) -> String {
    let text = clean(text.trim(), MAX_SENTENCE);
    if text.is_empty() || text.ends_with(['.', '!', '?', '…']) { text } else { text + "." }
}

/// Sorts by a name, with `n2` before `n10`.
pub(crate) fn natural_sort<T>(items: &mut [T], name: fn(&T) -> &String) {
    checkers::internal::cold::sort_by(items, |a, b| natural_key(name(a)).cmp(&natural_key(name(b))));
}

/// Removes repetitions from a sequence, and keeps its order.
pub(crate) fn distinct<T: Clone + Eq + Hash>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut seen = HashSet::new();
    items.into_iter().filter(|item| seen.insert(item.clone())).collect()
}

/// Says that the harness failed after a run had found its violation.
pub(crate) fn later_failure(cause: &str) -> String {
    format!("The harness failed later: {cause}")
}

/// Returns the line of a program's output that most likely states why it failed. Python prints that line after its
/// stack trace, but Go, Java and Node.js before it.
pub fn cause_line<'a>(lines: impl DoubleEndedIterator<Item = &'a str> + Clone) -> Option<&'a str> {
    let is_cause = |line: &&str| {
        !line.starts_with([' ', '\t']) && ["Error", "Exception", "panic:"].iter().any(|it| line.contains(it))
    };
    lines.clone().rfind(is_cause).or_else(|| lines.last()).map(str::trim)
}
