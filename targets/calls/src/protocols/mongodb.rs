//! Follows MongoDB's wire protocol. A call is named by its command and its collection.

use super::Protocol;
use super::call::{Call, Due, Meaning, Piece, Text};
use super::errors::ErrorAnswer;
use super::frames::{Frame, Frames, Layout, little_endian};
use super::input::Input;

/// The length, the id, the id of the request that it answers, and the type.
const HEADER_BYTES: usize = 16;
const MESSAGES: Layout = Layout { header_bytes: HEADER_BYTES, body_bytes };
const MAX_MESSAGE_BYTES: u64 = 64 << 20;
const KEPT_BYTES: usize = 16 << 10;
const MAX_WORD_BYTES: usize = 64;

const REPLY: u64 = 1;
const QUERY: u64 = 2004;
const COMPRESSED: u64 = 2012;
const MESSAGE: u64 = 2013;
const WANTS_NO_ANSWER: u8 = 0x02;
const DOCUMENT_SEQUENCE: u8 = 1;
const STRING: u8 = 2;

const PREPARATIONS: [&str; 9] = [
    "hello",
    "isMaster",
    "ping",
    "buildInfo",
    "saslStart",
    "saslContinue",
    "authenticate",
    "endSessions",
    "killCursors",
];

fn body_bytes(header: &[u8]) -> Option<usize> {
    let is_known = [REPLY, QUERY, COMPRESSED, MESSAGE].contains(&little_endian(header, 12, 4)?);
    let length = little_endian(header, 0, 4).filter(|length| is_known && *length <= MAX_MESSAGE_BYTES)?;
    (length as usize).checked_sub(HEADER_BYTES)
}

pub(super) fn begins(bytes: &[u8]) -> bool {
    body_bytes(bytes).is_some() && little_endian(bytes, 12, 4) != Some(REPLY)
}

#[derive(Default)]
pub(super) struct Mongodb {
    requests: Frames,
    answers: Frames,
}

/// Splits the bytes after their first zero.
fn string(bytes: &[u8]) -> Option<(&str, &[u8])> {
    let length = bytes.iter().position(|byte| *byte == 0)?;
    Some((str::from_utf8(&bytes[..length]).ok()?, &bytes[length + 1..]))
}

fn command_document(kind: u64, body: &[u8]) -> Option<&[u8]> {
    let mut rest = body.get(4..)?;
    if kind == QUERY {
        return string(rest)?.1.get(8..);
    }
    while *rest.first()? == DOCUMENT_SEQUENCE {
        rest = rest.get(1 + little_endian(rest, 1, 4)? as usize..)?;
    }
    rest.get(1..).filter(|_| kind == MESSAGE)
}

/// The first field of the document has the command as its key, and often the collection as its value.
fn command_and_collection(document: &[u8]) -> Option<(&str, Option<&str>)> {
    let (command, value) = string(document.get(5..)?)?;
    let collection = value.get(4..).filter(|_| document[4] == STRING).and_then(string);
    is_plain(command).then_some((command, collection.map(|(name, _)| name)))
}

fn is_plain(word: &str) -> bool {
    let has_plain_bytes = word.bytes().all(|byte| byte.is_ascii_alphabetic() || b"._-".contains(&byte));
    has_plain_bytes && (1..=MAX_WORD_BYTES).contains(&word.len())
}

fn call(frame: &Frame<'_>) -> Option<Call> {
    let kind = little_endian(frame.header, 12, 4)?;
    let is_one_way = kind == MESSAGE && frame.body.first()? & WANTS_NO_ANSWER != 0;
    let due = if is_one_way { Due::Nothing } else { Due::Answer(little_endian(frame.header, 4, 4)?) };
    let (command, collection) =
        command_document(kind, frame.body).and_then(command_and_collection).unwrap_or(("command", None));
    let mut call = Call::new(command, frame.start, due);
    call.is_preparation = PREPARATIONS.iter().any(|known| known.eq_ignore_ascii_case(command));
    if let Some(collection) = collection {
        let is_value = !is_plain(collection) || command.contains("User") || command == "usersInfo";
        call.name = format!("{command} {}", if is_value { "*" } else { collection });
        call.text = Text::Words(vec![format!("{command} {collection}")]);
    }
    Some(call)
}

impl Protocol for Mongodb {
    fn is_between_requests(&self) -> bool {
        self.requests.is_between_messages()
    }

    fn error_answer(&self, call: &Call) -> Option<ErrorAnswer> {
        // A handshake may expect the older form of an answer.
        match call.due {
            Due::Answer(request) if !call.is_preparation => {
                Some(ErrorAnswer::Mongodb { request: request as u32 })
            }
            _ => None,
        }
    }

    fn requests(&mut self, bytes: &[u8]) -> Option<Vec<Call>> {
        let mut calls = Vec::new();
        self.requests.read(&MESSAGES, Input::new(bytes), KEPT_BYTES, |frame| {
            calls.push(call(&frame)?);
            Some(())
        })?;
        Some(calls)
    }

    fn answers(&mut self, bytes: &[u8]) -> Option<Vec<Piece>> {
        let mut pieces = Vec::new();
        self.answers.read(&MESSAGES, Input::new(bytes), 0, |frame| {
            pieces.push(Piece::new(little_endian(frame.header, 8, 4)?, frame.start..frame.end, Meaning::End));
            Some(())
        })?;
        Some(pieces)
    }
}
