//! Follows the protocol of MySQL and MariaDB. A call is named by the shape of its statement.
//!
//! The form of an answer is taken from its packets and not from the login, which a tap may have missed.

use std::collections::VecDeque;

use super::call::{Call, Due, Meaning, Piece, STREAM_PATIENCE, Turns};
use super::errors::ErrorAnswer;
use super::frames::{Frame, Frames, Layout, little_endian};
use super::input::Input;
use super::sql::{KEPT_BYTES, Statement, Statements};
use super::{MAX_UNANSWERED, Protocol, statement};

const PACKETS: Layout = Layout { header_bytes: 4, body_bytes: length };
/// A packet of this length goes on in the next.
const LONGEST: usize = 0xff_ffff;
const ANSWER_BYTES: usize = 32;
const VERSION: u8 = 10;
/// The capabilities of TLS, zlib and zstd, after which nothing can be read.
const UNREADABLE: u64 = 0x800 | 0x20 | 1 << 26;

const QUIT: u8 = 0x01;
const QUERY: u8 = 0x03;
const FIELD_LIST: u8 = 0x04;
const PING: u8 = 0x0e;
const CHANGE_USER: u8 = 0x11;
const PREPARE: u8 = 0x16;
const EXECUTE: u8 = 0x17;
const LONG_DATA: u8 = 0x18;
const CLOSE: u8 = 0x19;
const SET_OPTION: u8 = 0x1b;
const FETCH: u8 = 0x1c;
const BULK_EXECUTE: u8 = 0xfa;
/// With this id, MariaDB's drivers execute a statement before they know its real one.
const LAST_PREPARED: [u8; 4] = [0xff; 4];

const OK: u8 = 0x00;
const SEND_FILE: u8 = 0xfb;
const EOF: u8 = 0xfe;
const ERROR: u8 = 0xff;
/// A longer packet with that type is an `OK` at the end of some rows.
const EOF_BYTES: usize = 5;

const IN_TRANSACTION: u64 = 0x01;
const MORE_RESULTS: u64 = 0x08;
const HAS_CURSOR: u64 = 0x40;

fn length(header: &[u8]) -> Option<usize> {
    Some(little_endian(header, 0, 3)? as usize)
}

fn is_one_packet(bytes: &[u8]) -> bool {
    length(bytes).is_some_and(|length| length + PACKETS.header_bytes == bytes.len())
}

pub(super) fn is_greeting(bytes: &[u8]) -> bool {
    is_one_packet(bytes) && matches!(bytes[3..], [0, VERSION, b'1'..=b'9', ..])
}

pub(super) fn is_statement(bytes: &[u8]) -> bool {
    is_one_packet(bytes) && matches!(bytes[3..], [0, QUERY | PREPARE | EXECUTE, _, _, ..] | [0, PING])
}

/// What comes next in an answer.
enum Expected {
    Result,
    Columns,
    Rows,
    IdOf(Statement),
    OnePacket,
}

#[derive(Default, PartialEq)]
enum Phase {
    #[default]
    Greeted,
    Login,
    Commands,
    Upload,
}

#[derive(Default)]
pub(super) struct Mysql {
    requests: Frames,
    answers: Frames,
    session: Session,
}

#[derive(Default)]
struct Session {
    phase: Phase,
    turns: Turns,
    expected: VecDeque<Expected>,
    statements: Statements,
    /// The descriptions that follow the id of a prepared statement.
    descriptions_left: u64,
    continues_answer: bool,
    status: u64,
}

impl Mysql {
    pub(super) fn after_login() -> Self {
        Mysql { session: Session { phase: Phase::Commands, ..Session::default() }, ..Mysql::default() }
    }
}

fn read_statement(body: &[u8]) -> Statement {
    match body {
        // The number of attributes, which precede the text.
        [1..=8, 1, ..] => Statement::new("QUERY"),
        [0, 1, text @ ..] | text => Statement::new(&statement::from_mysql(&String::from_utf8_lossy(text))),
    }
}

/// Returns the status in an `OK` or an `EOF`.
fn status(body: &[u8]) -> Option<u64> {
    let after_number = |at: usize| match body.get(at)? {
        _ if body.len() == EOF_BYTES => Some(at + 1),
        0xfc => Some(at + 3),
        0xfd => Some(at + 4),
        0xfe => Some(at + 9),
        _ => Some(at + 1),
    };
    little_endian(body, after_number(after_number(1)?)?, 2)
}

impl Session {
    fn expect(&mut self, expected: Expected) -> Due {
        self.expected.push_back(expected);
        Due::Answer(self.turns.ask())
    }

    fn call(&mut self, &Frame { header, body, start, .. }: &Frame<'_>) -> Option<Call> {
        let is_command = self.phase == Phase::Commands && header[3] == 0;
        if matches!(self.phase, Phase::Greeted | Phase::Login)
            || is_command && body.first() == Some(&CHANGE_USER)
        {
            self.phase = Phase::Login;
            return Some(Call::preparation("login", start, Due::NextBytes));
        }
        let (command, rest) = body.split_first().filter(|_| is_command)?;
        Some(match *command {
            QUERY => {
                let due = self.expect(Expected::Result);
                self.statements.query(read_statement(rest), start, due)
            }
            PREPARE => {
                let statement = read_statement(rest);
                self.statements.prepare(&LAST_PREPARED, statement.clone());
                statement.preparing(start, self.expect(Expected::IdOf(statement.clone())))
            }
            EXECUTE | BULK_EXECUTE => {
                let due = self.expect(Expected::Result);
                self.statements.execute(rest.get(..4)?, start, due)
            }
            CLOSE => {
                self.statements.close(rest);
                return None;
            }
            QUIT | LONG_DATA => return None,
            FETCH => Call::new("FETCH", start, self.expect(Expected::Rows)),
            FIELD_LIST | SET_OPTION => Call::preparation("session", start, self.expect(Expected::Rows)),
            PING => Call::preparation("PING", start, self.expect(Expected::OnePacket)),
            _ => Call::preparation("session", start, self.expect(Expected::OnePacket)),
        })
    }

    /// Returns what a packet means for the oldest call, if anything.
    fn meaning(&mut self, &Frame { header, body, .. }: &Frame<'_>) -> Option<Meaning> {
        let is_long = length(header) == Some(LONGEST);
        let is_progress = body.starts_with(&[ERROR; 3]);
        if std::mem::replace(&mut self.continues_answer, is_long) || is_long || is_progress {
            return None;
        }
        let kind = *body.first()?;
        let is_eof = kind == EOF && body.len() == EOF_BYTES;
        if self.phase == Phase::Upload || self.phase == Phase::Login && matches!(kind, OK | ERROR) {
            self.phase = Phase::Commands;
        }
        if self.descriptions_left > 0 {
            self.descriptions_left -= u64::from(!is_eof);
            return None;
        }
        let expected = self.expected.front_mut()?;
        match (&*expected, kind) {
            // It follows the last description of a prepared statement.
            (Expected::Result | Expected::IdOf(_) | Expected::OnePacket, _) if is_eof => {}
            (_, ERROR) | (Expected::OnePacket, _) => return Some(Meaning::End),
            (Expected::IdOf(statement), _) => {
                self.statements.prepare(body.get(1..5)?, statement.clone());
                self.descriptions_left = little_endian(body, 5, 2)? + little_endian(body, 7, 2)?;
                return Some(Meaning::End);
            }
            (Expected::Columns, EOF) if is_eof && status(body)? & HAS_CURSOR == 0 => {
                *expected = Expected::Rows
            }
            (Expected::Result, OK) | (Expected::Columns | Expected::Rows, EOF) => {
                self.status = status(body)?;
                *expected = Expected::Result;
                // Many drivers return after the first result of a procedure.
                let has_more = self.status & MORE_RESULTS != 0;
                return Some(if has_more { Meaning::Promise(STREAM_PATIENCE) } else { Meaning::End });
            }
            (Expected::Result, SEND_FILE) => self.phase = Phase::Upload,
            (Expected::Result, _) => *expected = Expected::Columns,
            (Expected::Columns | Expected::Rows, _) => {}
        }
        None
    }
}

impl Protocol for Mysql {
    fn error_answer(&self, call: &Call) -> Option<ErrorAnswer> {
        self.session.turns.is_next(call).then_some(ErrorAnswer::Mysql)
    }

    fn is_in_transaction(&self) -> bool {
        self.session.status & IN_TRANSACTION != 0
    }

    fn requests(&mut self, bytes: &[u8]) -> Option<Vec<Call>> {
        let mut calls = Vec::new();
        self.requests.read(&PACKETS, Input::new(bytes), KEPT_BYTES, |frame| {
            if self.session.phase == Phase::Greeted && little_endian(frame.body, 0, 4)? & UNREADABLE != 0 {
                return None;
            }
            calls.extend(self.session.call(&frame));
            (self.session.expected.len() < MAX_UNANSWERED).then_some(())
        })?;
        Some(calls)
    }

    fn answers(&mut self, bytes: &[u8]) -> Option<Vec<Piece>> {
        let mut pieces = Vec::new();
        let mut start = 0;
        self.answers.read(&PACKETS, Input::new(bytes), ANSWER_BYTES, |frame| {
            let Some(meaning) = self.session.meaning(&frame) else { return Some(()) };
            pieces.push(Piece::new(self.session.turns.answered, start..frame.end, meaning));
            if meaning == Meaning::End {
                self.session.expected.pop_front();
                self.session.turns.answer();
                start = frame.end;
            }
            Some(())
        })?;
        Some(pieces)
    }
}
