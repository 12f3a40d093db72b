//! Splits commands, scripts and configuration files into words, without knowing their format.
//!
//! The result only suggests logins and settings, and the servers have the last word on those.

use std::iter::Peekable;
use std::str::Chars;

/// A script in a command can write a configuration with quoted values.
const MAX_DEPTH: usize = 3;
const SEPARATORS: &str = ",;{}[]";

/// Returns the words of a text. A word with spaces is followed by its own words.
pub(crate) fn of_text(text: &str) -> Vec<String> {
    nested(text.lines().flat_map(of_line), MAX_DEPTH)
}

/// The same for the arguments of a program.
pub(crate) fn of_arguments(arguments: &[String]) -> Vec<String> {
    nested(arguments.iter().cloned(), MAX_DEPTH)
}

fn nested(words: impl Iterator<Item = String>, depth: usize) -> Vec<String> {
    let mut all = Vec::new();
    for word in words {
        let is_text = depth > 0 && word.contains(char::is_whitespace);
        let parts = Vec::from_iter(word.lines().filter(|_| is_text).flat_map(of_line));
        let has_parts = parts.iter().any(|part| *part != word);
        all.push(word);
        if has_parts {
            all.extend(nested(parts.into_iter(), depth - 1));
        }
    }
    all
}

fn of_line(line: &str) -> Vec<String> {
    let mut words = Vec::new();
    let mut word: Option<String> = None;
    let mut quote = None;
    let mut chars = line.chars().peekable();
    while let Some(c) = chars.next() {
        match (c, quote) {
            (_, Some(open)) if c == open => quote = None,
            ('\\', _) => match chars.next() {
                Some('n') => word.get_or_insert_default().push('\n'),
                escaped => escaped.into_iter().for_each(|c| word.get_or_insert_default().push(c)),
            },
            ('$', _) => word.get_or_insert_default().push_str(&substitution(&mut chars)),
            ('"' | '\'', None) => {
                quote = Some(c);
                word.get_or_insert_default();
            }
            ('#', None) if word.is_none() => break,
            (_, None) if c.is_whitespace() || SEPARATORS.contains(c) => words.extend(word.take()),
            _ => word.get_or_insert_default().push(c),
        }
    }
    words.extend(word);
    words
}

/// Reads `${…}` or `$(…)` as one piece, after the `$`.
fn substitution(chars: &mut Peekable<Chars<'_>>) -> String {
    let close = match chars.peek() {
        Some('{') => '}',
        Some('(') => ')',
        _ => return "$".to_owned(),
    };
    let inside = String::from_iter(chars.take_while(|c| *c != close));
    format!("${inside}{close}")
}

/// What a `$` refers to.
pub(crate) enum Substitution<'a> {
    Variable { name: &'a str, default: Option<&'a str> },
    File(&'a str),
}

/// Replaces what a shell or Kubernetes would replace in a word. Returns `None` if a value is unknown.
pub(crate) fn expand(
    word: &str,
    mut value_of: impl FnMut(Substitution<'_>) -> Option<String>,
) -> Option<String> {
    let is_name = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let mut expanded = String::new();
    let mut rest = word;
    while let Some((before, after)) = rest.split_once('$') {
        let (inside, after) = match after.chars().next()? {
            '{' => after[1..].split_once('}')?,
            '(' => after[1..].split_once(')')?,
            _ => after.split_at(after.find(|c| !is_name(c)).unwrap_or(after.len())),
        };
        let (name, modifier) = inside.split_at(inside.find(|c| !is_name(c)).unwrap_or(inside.len()));
        let substitution = match inside.strip_prefix("cat ").or(inside.strip_prefix('<')) {
            Some(path) => Substitution::File(path.trim_matches([' ', '"', '\''])),
            None => {
                Substitution::Variable { name, default: modifier.trim_start_matches(':').strip_prefix('-') }
            }
        };
        expanded.push_str(before);
        expanded.push_str(&value_of(substitution)?);
        rest = after;
    }
    Some(expanded + rest)
}

/// Returns the value if `words` begin with a setting of this name, as in `--name value`, `name=value` or `name: value`.
pub(crate) fn value_at<'a>(words: &'a [String], name: &str) -> Option<&'a str> {
    let (first, others) = words.split_first()?;
    let (key, rest) = first.trim_start_matches('-').split_at_checked(name.len())?;
    if !key.eq_ignore_ascii_case(name) {
        return None;
    }
    match rest {
        "" | ":" | "=" => others.iter().map(String::as_str).find(|word| !matches!(*word, ":" | "=")),
        _ => rest.strip_prefix(['=', ':']),
    }
}
