//! What a protocol's reader finds in a stream.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::time::Duration;

use super::errors::ErrorAnswer;
use super::reading::names_read;

/// A call, at the moment when its name is known. That is before the callee has all of it.
#[derive(Clone)]
pub(crate) struct Call {
    /// It has no values, and so may be stored.
    pub(crate) name: String,
    pub(crate) text: Text,
    /// Where it begins in the latest bytes, or 0 if it began earlier.
    pub(crate) start: usize,
    pub(crate) due: Due,
    /// Whether it is a handshake, a preparation or a heartbeat.
    pub(crate) is_preparation: bool,
    /// Whether it seems to change nothing.
    pub(crate) is_read: bool,
    /// Whether it commits a transaction that seems to have changed nothing.
    pub(crate) is_empty_commit: bool,
    /// For a call of a script, a name that does not depend on how the script is sent.
    pub(crate) script_name: Option<String>,
    pub(crate) error: Option<ErrorAnswer>,
}

impl Call {
    pub(super) fn new(name: impl Into<String>, start: usize, due: Due) -> Self {
        let name = name.into();
        let is_read = names_read(&name);
        Call {
            name,
            text: Text::Words(Vec::new()),
            start,
            due,
            is_preparation: false,
            is_read,
            is_empty_commit: false,
            script_name: None,
            error: None,
        }
    }

    pub(super) fn preparation(name: impl Into<String>, start: usize, due: Due) -> Self {
        Call { is_preparation: true, ..Call::new(name, start, due) }
    }
}

/// A call with its values. Points are compared with it, and it is never stored.
#[derive(Clone)]
pub(crate) enum Text {
    /// The ways in which a user might write it.
    Words(Vec<String>),
    Sql(Arc<str>),
}

/// The answer that a call waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Due {
    Nothing,
    /// Whatever the callee sends next.
    NextBytes,
    /// The one with this number, which only its protocol gives a meaning.
    Answer(u64),
}

/// A part of the latest bytes that belongs to one answer, or that answers several calls at once.
pub(crate) struct Piece {
    pub(crate) answers: RangeInclusive<u64>,
    pub(crate) bytes: Range<usize>,
    pub(crate) meaning: Meaning,
}

impl Piece {
    pub(super) fn new(answer: u64, bytes: Range<usize>, meaning: Meaning) -> Self {
        Piece { answers: answer..=answer, bytes, meaning }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Meaning {
    /// A caller would take it for a success, but the callee may still work. Its end gets this long to come.
    Promise(Duration),
    /// The callee has finished.
    End,
    /// The callee has done nothing, and asks for the call again.
    Again,
}

/// How long the end of an answer is awaited once its beginning is held. It may be an endless stream, and a sender
/// whose packets are held stops sending.
pub(super) const STREAM_PATIENCE: Duration = Duration::from_secs(2);

/// Numbers the answers of a protocol that gives them in the order of the calls.
#[derive(Default)]
pub(super) struct Turns {
    pub(super) asked: u64,
    pub(super) answered: u64,
}

impl Turns {
    pub(super) fn ask(&mut self) -> u64 {
        self.asked += 1;
        self.asked - 1
    }

    /// Returns whether no earlier call waits for its answer.
    pub(super) fn is_next(&self, call: &Call) -> bool {
        call.due == Due::Answer(self.answered)
    }

    /// Returns `None` for an answer that nobody waits for.
    pub(super) fn answer(&mut self) -> Option<u64> {
        let number = Some(self.answered).filter(|number| *number < self.asked)?;
        self.answered += 1;
        Some(number)
    }
}
