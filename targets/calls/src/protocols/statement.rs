//! The shape of an SQL statement: its first words, without comments and values.

use squawk_lexer::{TokenKind, tokenize};

const MAX_BYTES: usize = 120;
const VALUE: &str = "?";
/// A name with this many digits is generated, as those of savepoints and cursors are.
const GENERATED_DIGITS: usize = 3;
/// A longer list of columns would push the table out of the name.
const MAX_COLUMN_WORDS: usize = 6;
/// These statements take values without quotes. Each keeps this many words.
const WITH_BARE_VALUES: [(&str, usize); 13] = [
    ("SET", 2),
    ("ALTER", 2),
    ("SAVEPOINT", 1),
    ("RELEASE", 1),
    ("ROLLBACK", 2),
    ("DEALLOCATE", 1),
    ("CLOSE", 1),
    ("DECLARE", 1),
    ("FETCH", 1),
    ("LISTEN", 1),
    ("UNLISTEN", 1),
    ("NOTIFY", 1),
    ("CREATE", 2),
];

/// Rewrites MySQL's quotes, comments and placeholders, since the lexer knows only those of PostgreSQL.
pub(super) fn from_mysql(statement: &str) -> String {
    let mut text = String::new();
    let mut chars = statement.chars();
    let mut quote = None;
    while let Some(char) = chars.next() {
        let rest = chars.as_str();
        let after = |end: &str| rest.split_once(end).map_or("", |(_, later)| later).chars();
        match (quote, char) {
            (Some(open), _) if open == char => {
                quote = None;
                text.push(if open == '`' { '"' } else { '\'' });
            }
            (Some('`'), '"') => {}
            (Some('\'' | '"'), '\\') => text.push_str(if chars.next() == Some('\'') { "''" } else { " " }),
            (Some(_), '\'') => text.push_str("''"),
            (None, '\'' | '"' | '`') => {
                quote = Some(char);
                text.push(if char == '`' { '"' } else { '\'' });
            }
            (None, '?') => text.push_str("$1"),
            (None, '#' | '-') if char == '#' || rest.starts_with("- ") => {
                chars = after("\n");
                text.push(' ');
            }
            (None, '/') if rest.starts_with('*') => {
                chars = after("*/");
                text.push(' ');
            }
            _ => text.push(char),
        }
    }
    text
}

/// `text` has no values any more.
pub(super) fn shape(text: &str) -> String {
    let mut shape = String::new();
    for part in text.split_inclusive(';') {
        for word in telling_words(part) {
            if shape.len() + word.len() > MAX_BYTES {
                // A list of columns without spaces is one word with its table.
                let table = word.split_once('(').map(|(table, _)| table);
                let needs_table = shape.to_ascii_lowercase().ends_with("into ");
                shape.extend(table.filter(|table| needs_table && shape.len() + table.len() <= MAX_BYTES));
                return finished(&shape);
            }
            shape.push_str(word);
            shape.push(' ');
        }
    }
    finished(&shape)
}

fn finished(shape: &str) -> String {
    match shape.trim_end_matches([' ', ';']) {
        "" => "empty statement".to_owned(),
        shape => shape.to_owned(),
    }
}

fn telling_words(statement: &str) -> Vec<&str> {
    let mut words = Vec::from_iter(statement.split_whitespace());
    let verb = words.first().copied().unwrap_or_default();
    if let Some((_, kept)) = WITH_BARE_VALUES.iter().find(|(name, _)| verb.eq_ignore_ascii_case(name)) {
        words.truncate(*kept);
        return words.into_iter().filter_map(|word| word.split('=').next()).collect();
    }
    let from = words.iter().position(|word| word.eq_ignore_ascii_case("FROM")).unwrap_or(0);
    if verb.eq_ignore_ascii_case("SELECT") && from > MAX_COLUMN_WORDS {
        words.splice(1..from, ["..."]);
    }
    words
}

fn is_value(word: &str) -> bool {
    let is_constant = ["TRUE", "FALSE"].iter().any(|it| word.eq_ignore_ascii_case(it));
    let is_text = word.trim_matches('"').contains(|it: char| !it.is_alphanumeric() && !"_$".contains(it));
    is_constant || is_text || word.bytes().filter(u8::is_ascii_digit).count() >= GENERATED_DIGITS
}

pub(super) fn without_values(statement: &str) -> String {
    let mut shape = String::new();
    let mut rest = statement;
    for token in tokenize(statement) {
        let Some((text, later)) = rest.split_at_checked(token.len as usize) else { break };
        rest = later;
        match token.kind {
            TokenKind::Whitespace | TokenKind::LineComment | TokenKind::BlockComment { .. } => {
                shape.push(' ')
            }
            // A setting of the server decides whether this quote ends the string.
            TokenKind::Literal { .. } if text.contains("\\'") => return shape + VALUE,
            TokenKind::Literal { .. } | TokenKind::PositionalParam { .. } => push_value(&mut shape),
            TokenKind::Ident | TokenKind::QuotedIdent { .. } if is_value(text) => push_value(&mut shape),
            TokenKind::Ident
                if text.eq_ignore_ascii_case("NULL") && shape.trim_end().ends_with(['(', ',', '=']) =>
            {
                push_value(&mut shape);
            }
            TokenKind::CloseParen => close_list(&mut shape),
            TokenKind::Unknown => break,
            _ => shape.extend(text.chars().filter(|it| *it != '"' && !it.is_control())),
        }
    }
    shape
}

/// Returns the length of `shape` up to an `item` that only a comma follows.
fn after_item(shape: &str, item: &str) -> Option<usize> {
    let earlier = shape.trim_end().strip_suffix(',')?.trim_end();
    earlier.ends_with(item).then_some(earlier.len())
}

/// A list of values has one shape, whatever its length and its signs.
fn push_value(shape: &mut String) {
    if shape.ends_with(" -") || shape.ends_with("(-") || shape.ends_with(",-") {
        shape.pop();
    }
    match after_item(shape, VALUE) {
        Some(length) => shape.truncate(length),
        None => shape.push_str(VALUE),
    }
}

/// So has a list of rows.
fn close_list(shape: &mut String) {
    const ROW: &str = "(?)";
    shape.push(')');
    if let Some(length) = shape.strip_suffix(ROW).and_then(|earlier| after_item(earlier, ROW)) {
        shape.truncate(length);
    }
}
