//! Whether a point means a call: by its stored name, or by its text as the user knows it.

use squawk_lexer::{TokenKind, tokenize};

use crate::point::{CallPoint, Prelude};
use crate::protocols::EXCHANGE;
use crate::protocols::call::{Call, Text};

impl CallPoint {
    /// Returns whether a call's name begins with the words of this point, in any case.
    pub fn names(&self, call: &str) -> bool {
        let mut words = call.split_whitespace();
        self.name.split_whitespace().all(|wanted| words.next().is_some_and(|word| fits(wanted, word)))
    }

    /// Returns whether its author has counted the calls, so that every one must count as it did then.
    pub(crate) fn is_counted(&self) -> bool {
        self.has_number || self.occurrence > 1 || self.prelude != Prelude::None
    }

    /// Returns whether it counts exchanges in the protocols that version 0.5.0 could not read.
    pub(crate) fn counts_exchanges(&self) -> bool {
        self.name
            .split_whitespace()
            .next()
            .map_or(self.is_counted(), |word| word.eq_ignore_ascii_case(EXCHANGE))
    }

    pub(crate) fn means(&self, call: &Call) -> bool {
        if self.name.is_empty() {
            return !call.is_preparation || self.is_counted();
        }
        match &call.text {
            _ if self.names(&call.name) => true,
            _ if call.script_name.as_ref().is_some_and(|name| self.names(name)) => true,
            Text::Words(spellings) => spellings.iter().any(|spelling| self.names(spelling)),
            Text::Sql(_) if self.is_counted() && self.name.contains('?') => false,
            Text::Sql(text) => begins_statement(&self.name, text),
        }
    }
}

/// A star stands for one word, or for one segment of a route, as do the placeholders of web frameworks.
fn fits(wanted: &str, word: &str) -> bool {
    let is_any = |part: &str| part == "*" || wanted.starts_with('/') && part.starts_with(['{', '<', ':']);
    let mut segments = word.split('/');
    let is_next =
        |part: &str| segments.next().is_some_and(|it| is_any(part) || part.eq_ignore_ascii_case(it));
    wanted == "*" || wanted.split('/').all(is_next) && segments.next().is_none()
}

#[derive(Clone, Copy, PartialEq)]
enum Token<'a> {
    Word(&'a str),
    Value(&'a str),
    Placeholder,
}

fn tokens(statement: &str) -> impl Iterator<Item = Token<'_>> {
    let mut rest = statement;
    tokenize(statement).filter_map(move |token| {
        let (text, later) = rest.split_at_checked(token.len as usize)?;
        rest = later;
        match token.kind {
            TokenKind::Whitespace | TokenKind::LineComment | TokenKind::BlockComment { .. } => None,
            TokenKind::Literal { .. } => Some(Token::Value(text)),
            TokenKind::PositionalParam { .. } => Some(Token::Placeholder),
            _ if text == "?" => Some(Token::Placeholder),
            _ => Some(Token::Word(text.trim_matches('"'))),
        }
    })
}

/// Spacing, quotes and the schema of a table do not matter.
fn begins_statement(wanted: &str, statement: &str) -> bool {
    let wanted = wanted.trim_end_matches(';').replace('`', "\"").replace("%s", "?");
    let mut real = tokens(statement).peekable();
    tokens(&wanted).all(|wanted| {
        while let Some(token) = real.next() {
            if agree(wanted, token) {
                return true;
            }
            if real.next_if_eq(&Token::Word(".")).is_none() {
                break;
            }
        }
        false
    })
}

fn agree(wanted: Token<'_>, real: Token<'_>) -> bool {
    match (wanted, real) {
        (Token::Word(wanted), Token::Word(real)) => wanted.eq_ignore_ascii_case(real),
        (Token::Value(wanted), Token::Value(real)) => wanted == real,
        (Token::Word(_), _) | (_, Token::Word(_)) => false,
        (Token::Placeholder, _) | (_, Token::Placeholder) => true,
    }
}
