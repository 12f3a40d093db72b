//! Follows version 3 of PostgreSQL's protocol. A call is named by the shape of its statement.
//!
//! An answer ends with `ReadyForQuery`, so the statements before one `Sync` share their answer.

use super::call::{Call, Due, Meaning, Piece, Turns};
use super::errors::ErrorAnswer;
use super::frames::{Frames, Layout, big_endian};
use super::input::Input;
use super::sql::{KEPT_BYTES, Statement, Statements};
use super::{Family, Opening, Protocol};

/// A type and a length, which counts itself.
const HEADER_BYTES: usize = 5;
const LENGTH_BYTES: usize = 4;
const REQUEST_TYPES: &[u8] = b"BCDEFHPQSXcdfp";
/// The first two bytes after the length: the major version, or the mark of a request for TLS or to cancel.
const VERSION_3: [u8; 2] = [0, 3];
const SPECIAL: [u8; 2] = 1234_u16.to_be_bytes();

/// The first messages have no type. TLS begins with a record that would be one of 350 MB.
const FIRST: Layout = Layout {
    header_bytes: LENGTH_BYTES,
    body_bytes: |header| length_at(header, 0).filter(|it| *it < KEPT_BYTES),
};
const REQUESTS: Layout = Layout {
    header_bytes: HEADER_BYTES,
    body_bytes: |header| length_at(header, 1).filter(|_| REQUEST_TYPES.contains(&header[0])),
};
const ANSWERS: Layout = Layout { header_bytes: HEADER_BYTES, body_bytes: |header| length_at(header, 1) };

fn length_at(header: &[u8], at: usize) -> Option<usize> {
    (big_endian(header, at, LENGTH_BYTES)? as usize).checked_sub(LENGTH_BYTES)
}

#[derive(Default)]
pub(super) struct Postgres {
    requests: Frames,
    answers: Frames,
    session: Session,
}

#[derive(Default)]
struct Session {
    awaits_startup: bool,
    /// The answer to a request for TLS is one byte.
    awaits_tls_answer: bool,
    turns: Turns,
    /// The type of the latest request.
    last_request: u8,
    statements: Statements,
    /// A statement that was parsed, and not bound yet.
    unbound: Option<Statement>,
    is_in_transaction: bool,
}

/// Returns whether the bytes are whole messages that begin with a statement.
fn are_requests(bytes: &[u8]) -> bool {
    let mut rest = bytes;
    while let Some(later) = (REQUESTS.body_bytes)(rest).and_then(|length| rest.get(HEADER_BYTES + length..)) {
        rest = later;
    }
    rest.is_empty() && matches!(bytes, [b'Q' | b'P' | b'B', ..])
}

fn is_first_message(bytes: &[u8]) -> bool {
    let Some((length, body)) = bytes.split_first_chunk() else { return false };
    let is_whole = u32::from_be_bytes(*length) as usize == bytes.len();
    is_whole && (body.starts_with(&VERSION_3) || body.starts_with(&SPECIAL))
}

impl Postgres {
    pub(super) fn recognize(bytes: &[u8], opening: Opening) -> Option<Self> {
        let mut postgres = Postgres::default();
        postgres.session.awaits_startup = is_first_message(bytes);
        (postgres.session.awaits_startup || opening == Opening::Missed && are_requests(bytes))
            .then_some(postgres)
    }
}

impl Session {
    /// Returns the call that a message makes, if it makes one.
    fn call(&mut self, kind: u8, body: &[u8], start: usize) -> Option<Call> {
        let mut strings = body.split(|byte| *byte == 0);
        let statement = |text| Statement::new(&String::from_utf8_lossy(text));
        let due = Due::Answer(self.turns.asked);
        match kind {
            _ if self.awaits_startup => {
                self.awaits_tls_answer = !body.starts_with(&VERSION_3);
                self.awaits_startup = self.awaits_tls_answer;
                (!self.awaits_startup).then(|| Call::preparation("startup", start, Due::NextBytes))
            }
            b'p' => Some(Call::preparation("login", start, Due::NextBytes)),
            b'Q' => Some(self.statements.query(statement(strings.next()?), start, due)),
            b'P' => {
                let id = strings.next()?;
                let parsed = self.unbound.insert(statement(strings.next()?));
                self.statements.prepare(id, parsed.clone());
                None
            }
            b'B' => {
                self.unbound = None;
                Some(self.statements.execute(strings.nth(1)?, start, due))
            }
            b'C' => {
                self.statements.close(strings.next()?.strip_prefix(b"S")?);
                None
            }
            b'S' => Some(self.unbound.take()?.preparing(start, due)),
            b'H' => Some(self.unbound.take()?.preparing(start, Due::NextBytes)),
            _ => None,
        }
    }

    fn count(&mut self, kind: u8) {
        let Turns { asked, answered } = &mut self.turns;
        *asked += u64::from(matches!(kind, b'Q' | b'S' | b'F'));
        // The server ignores a `Sync` between `COPY FROM` and its data.
        if self.last_request == b'S' && matches!(kind, b'd' | b'c' | b'f') && asked > answered {
            *asked -= 1;
        }
        self.last_request = kind;
    }
}

impl Protocol for Postgres {
    fn error_answer(&self, call: &Call) -> Option<ErrorAnswer> {
        let is_next = call.due == Due::NextBytes || self.session.turns.is_next(call);
        is_next.then_some(ErrorAnswer::Postgres)
    }

    fn family(&self) -> Family {
        Family::Postgres
    }

    fn is_in_transaction(&self) -> bool {
        self.session.is_in_transaction
    }

    fn requests(&mut self, bytes: &[u8]) -> Option<Vec<Call>> {
        let mut input = Input::new(bytes);
        let mut calls = Vec::new();
        let mut start = 0;
        while !input.is_empty() {
            let layout = if self.session.awaits_startup { &FIRST } else { &REQUESTS };
            self.requests.read_one(layout, &mut input, KEPT_BYTES, &mut |frame| {
                calls.extend(self.session.call(frame.header[0], frame.body, start));
                self.session.count(frame.header[0]);
                // A statement that is bound at once begins where it is parsed.
                if self.session.unbound.is_none() {
                    start = frame.end;
                }
                Some(())
            })?;
        }
        Some(calls)
    }

    fn answers(&mut self, bytes: &[u8]) -> Option<Vec<Piece>> {
        let mut input = Input::new(bytes);
        if std::mem::take(&mut self.session.awaits_tls_answer) && input.take(1) != b"N" {
            return None;
        }
        let mut pieces = Vec::new();
        let mut start = 0;
        self.answers.read(&ANSWERS, input, 1, |frame| {
            if frame.header[0] == b'Z' {
                self.session.is_in_transaction = frame.body != b"I";
                pieces.extend(
                    self.session.turns.answer().map(|it| Piece::new(it, start..frame.end, Meaning::End)),
                );
                start = frame.end;
            }
            Some(())
        })?;
        Some(pieces)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_with_two_syncs_has_one_answer() {
        let mut postgres = Postgres::default();
        for kind in *b"ESdcS" {
            postgres.requests(&[kind, 0, 0, 0, 4]).unwrap();
        }
        postgres.answers(b"Z\0\0\0\x05I").unwrap();
        assert_eq!(postgres.requests(b"Q\0\0\0\x05\0").unwrap()[0].due, Due::Answer(1));
    }
}
