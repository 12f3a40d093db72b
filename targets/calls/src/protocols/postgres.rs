//! Follows version 3 of PostgreSQL's protocol. A call is named by the shape of its statement.
//!
//! An answer ends with `ReadyForQuery`, so the statements before one `Sync` share their answer.

use std::collections::BTreeMap;

use super::input::{Input, keep};
use super::{Call, Opening, Protocol, statement};

/// A type and a length, which counts itself.
const HEADER_BYTES: usize = 5;
const LENGTH_BYTES: usize = 4;
/// The rest of a statement does not change its name.
const KEPT_BYTES: usize = 16 << 10;
/// Bounds the memory of a driver that never closes its statements.
const MAX_PREPARED: usize = 2000;
/// Stands for the type of the first messages, which have none.
const UNTYPED: u8 = 0;
const REQUEST_TYPES: &[u8] = b"BCDEFHPQSXcdfp";
/// The first two bytes after the length: the major version, or the mark of a request for TLS or to cancel.
const VERSION_3: [u8; 2] = [0, 3];
const SPECIAL: [u8; 2] = 1234_u16.to_be_bytes();

/// One direction of the stream.
#[derive(Default)]
struct Messages {
    /// The header, and the beginning of the body.
    kept: Vec<u8>,
    body_left: usize,
}

fn body_length(header: &[u8]) -> Option<usize> {
    let length = u32::from_be_bytes(*header.get(1..)?.first_chunk()?);
    (length as usize).checked_sub(LENGTH_BYTES)
}

impl Messages {
    /// Consumes a header or a body, and returns whether that ends a message.
    fn advance(&mut self, input: &mut Input<'_>, limit: usize) -> Option<bool> {
        if self.kept.len() < HEADER_BYTES {
            self.kept.extend_from_slice(input.take(HEADER_BYTES - self.kept.len()));
            if self.kept.len() < HEADER_BYTES {
                return Some(false);
            }
            self.body_left = body_length(&self.kept)?;
        } else {
            let piece = input.take(self.body_left);
            self.body_left -= piece.len();
            keep(&mut self.kept, piece, limit);
        }
        Some(self.body_left == 0)
    }

    /// TLS begins with a record that would be a first message of 350 MB.
    fn could_be_request(&self) -> bool {
        match self.kept.first() {
            Some(&UNTYPED) => self.body_left < KEPT_BYTES,
            Some(kind) => REQUEST_TYPES.contains(kind),
            None => true,
        }
    }
}

#[derive(Default)]
pub(super) struct Postgres {
    requests: Messages,
    answers: Messages,
    /// The answer to a request for TLS is one byte.
    awaits_tls_answer: bool,
    unanswered: usize,
    /// The type of the latest request.
    last_request: u8,
    prepared: BTreeMap<Vec<u8>, String>,
    /// A statement that was parsed, and not bound yet.
    unbound: Option<String>,
    /// The latest statement that ended no transaction.
    previous: String,
}

/// Returns whether the bytes are whole messages that begin with a statement.
fn are_requests(bytes: &[u8]) -> bool {
    let mut rest = bytes;
    while rest.first().is_some_and(|kind| REQUEST_TYPES.contains(kind))
        && let Some(later) = body_length(rest).and_then(|length| rest.get(HEADER_BYTES + length..))
    {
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
        if is_first_message(bytes) {
            postgres.requests.kept.push(UNTYPED);
            return Some(postgres);
        }
        (opening == Opening::Missed && are_requests(bytes)).then_some(postgres)
    }

    /// Returns the name of the call that a message makes, if it makes one.
    fn name(&mut self, kind: u8, body: &[u8]) -> Option<String> {
        let mut strings = body.split(|byte| *byte == 0);
        match kind {
            UNTYPED if body.starts_with(&VERSION_3) => Some("startup".to_owned()),
            UNTYPED => {
                self.awaits_tls_answer = true;
                self.requests.kept.push(UNTYPED);
                None
            }
            b'p' => Some("login".to_owned()),
            b'Q' => Some(self.in_context(statement::shape(strings.next()?))),
            b'P' => {
                let name = strings.next()?;
                self.prepare(name, statement::shape(strings.next()?));
                None
            }
            b'B' => {
                self.unbound = None;
                let shape = self.prepared.get(strings.nth(1)?).cloned();
                Some(self.in_context(shape.unwrap_or_else(|| "EXECUTE".to_owned())))
            }
            b'C' => {
                self.prepared.remove(strings.next()?.strip_prefix(b"S")?);
                None
            }
            b'S' | b'H' => self.unbound.take().map(|shape| format!("PREPARE {shape}")),
            _ => None,
        }
    }

    fn prepare(&mut self, name: &[u8], shape: String) {
        if self.prepared.len() >= MAX_PREPARED {
            self.prepared.pop_last();
        }
        self.prepared.insert(name.to_vec(), shape.clone());
        self.unbound = Some(shape);
    }

    /// Every transaction ends alike, so its last statement tells it from the others.
    fn in_context(&mut self, shape: String) -> String {
        if !shape.eq_ignore_ascii_case("COMMIT") {
            self.previous.clone_from(&shape);
        } else if !self.previous.is_empty() {
            return format!("{shape} after {}", std::mem::take(&mut self.previous));
        }
        shape
    }
}

impl Protocol for Postgres {
    fn requests(&mut self, bytes: &[u8]) -> Option<Vec<Call>> {
        let mut input = Input::new(bytes);
        let mut calls = Vec::new();
        let mut start = 0;
        while !input.is_empty() {
            let is_complete = self.requests.advance(&mut input, KEPT_BYTES)?;
            if !self.requests.could_be_request() {
                return None;
            }
            if !is_complete {
                continue;
            }
            let message = std::mem::take(&mut self.requests.kept);
            let kind = message[0];
            let name = self.name(kind, &message[HEADER_BYTES..]);
            calls.extend(name.map(|name| Call { name, start, answers_ahead: self.unanswered }));
            self.unanswered += usize::from(matches!(kind, b'Q' | b'S' | b'F'));
            // The server ignores a `Sync` between `COPY FROM` and its data.
            if self.last_request == b'S' && matches!(kind, b'd' | b'c' | b'f') {
                self.unanswered = self.unanswered.saturating_sub(1);
            }
            self.last_request = kind;
            // A statement that is bound at once begins where it is parsed.
            if self.unbound.is_none() {
                start = input.at;
            }
        }
        Some(calls)
    }

    fn answers(&mut self, bytes: &[u8]) -> Option<Vec<usize>> {
        let mut input = Input::new(bytes);
        if std::mem::take(&mut self.awaits_tls_answer) && input.take(1) != b"N" {
            return None;
        }
        let mut ends = Vec::new();
        while !input.is_empty() {
            if !self.answers.advance(&mut input, HEADER_BYTES)? {
                continue;
            }
            if self.answers.kept[0] == b'Z' {
                self.unanswered = self.unanswered.saturating_sub(1);
                ends.push(input.at);
            }
            self.answers.kept.clear();
        }
        Some(ends)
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
        assert_eq!(postgres.requests(b"Q\0\0\0\x05\0").unwrap()[0].answers_ahead, 0);
    }
}
