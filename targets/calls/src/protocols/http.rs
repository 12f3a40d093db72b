//! Follows HTTP/1.0 and 1.1. A call is named by its method and route.

use std::collections::VecDeque;
use std::time::Duration;

use httparse::{EMPTY_HEADER, Header, Request, Response, Status};

use super::call::{Call, Due, Meaning, Piece, STREAM_PATIENCE, Text, Turns};
use super::errors::ErrorAnswer;
use super::input::Input;
use super::{Family, MAX_UNANSWERED, Protocol, route};

const METHODS: [&str; 7] = ["GET ", "HEAD ", "POST ", "PUT ", "PATCH ", "DELETE ", "OPTIONS "];
/// A connection beyond one of these limits gets the numbers of its exchanges.
const MAX_HEAD_BYTES: usize = 64 << 10;
const MAX_HEADERS: usize = 128;
const SWITCHING_PROTOCOLS: u16 = 101;
/// These redirects repeat the request. After the others, the server has acted.
const SEND_AGAIN: [u16; 2] = [307, 308];
const STATUS_DIGITS: std::ops::Range<usize> = 9..12;
/// A server that knows the length of its body has usually finished, but may send it only once its head has arrived.
const BODY_PATIENCE: Duration = Duration::from_millis(500);

pub(super) fn begins(bytes: &[u8]) -> bool {
    let has_target = |rest: &[u8]| rest.starts_with(b"/") || rest.starts_with(b"http://");
    METHODS.iter().any(|method| bytes.strip_prefix(method.as_bytes()).is_some_and(has_target))
}

/// What comes next in one direction of the stream.
#[derive(Clone, Copy, Default, PartialEq)]
enum Part {
    #[default]
    Head,
    Body(usize),
    ChunkSize,
    Chunk(usize),
    Trailer,
}

/// A body without a length ends with its connection.
const UNTIL_CLOSED: Part = Part::Body(usize::MAX);

#[derive(Default)]
struct Messages {
    part: Part,
    /// The head or the line so far.
    text: Vec<u8>,
}

enum Progress {
    Partial,
    /// The caller must set the next part.
    Head(Vec<u8>),
    End,
}

impl Messages {
    fn advance(&mut self, input: &mut Input<'_>) -> Option<Progress> {
        self.part = match self.part {
            Part::Body(left) => body_of(left - input.take(left).len()),
            Part::Chunk(left) => match left - input.take(left).len() {
                0 => Part::ChunkSize,
                left => Part::Chunk(left),
            },
            Part::Head | Part::ChunkSize | Part::Trailer => return self.read_line(input),
        };
        Some(if self.part == Part::Head { Progress::End } else { Progress::Partial })
    }

    fn read_line(&mut self, input: &mut Input<'_>) -> Option<Progress> {
        self.text.extend_from_slice(input.take_line());
        if self.text.len() > MAX_HEAD_BYTES {
            return None;
        }
        let is_complete = match self.part {
            Part::Head => self.text.ends_with(b"\n\r\n") || self.text.ends_with(b"\n\n"),
            _ => self.text.ends_with(b"\n"),
        };
        if !is_complete {
            return Some(Progress::Partial);
        }
        let text = std::mem::take(&mut self.text);
        match self.part {
            Part::Head => return Some(Progress::Head(text)),
            Part::ChunkSize => self.part = chunk_of(&text)?,
            _ if text.trim_ascii().is_empty() => {
                self.part = Part::Head;
                return Some(Progress::End);
            }
            _ => {}
        }
        Some(Progress::Partial)
    }
}

fn body_of(length: usize) -> Part {
    if length == 0 { Part::Head } else { Part::Body(length) }
}

fn chunk_of(line: &[u8]) -> Option<Part> {
    match httparse::parse_chunk_size(line).ok()? {
        Status::Complete((_, 0)) => Some(Part::Trailer),
        Status::Complete((_, size)) => Some(Part::Chunk(usize::try_from(size).ok()?.checked_add(2)?)),
        Status::Partial => None,
    }
}

fn header<'a>(headers: &[Header<'a>], name: &str) -> Option<&'a str> {
    str::from_utf8(headers.iter().find(|header| header.name.eq_ignore_ascii_case(name))?.value).ok()
}

fn declared_body(headers: &[Header<'_>]) -> Option<Part> {
    match header(headers, "transfer-encoding") {
        Some(_) => Some(Part::ChunkSize),
        None => header(headers, "content-length")?.trim().parse().ok().map(body_of),
    }
}

pub(super) fn call(method: &str, target: &str, start: usize, due: Due) -> Call {
    let path = target.split('?').next().unwrap_or_default();
    let text = Text::Words(vec![format!("{method} {path}"), format!("{method} {target}"), path.to_owned()]);
    Call { text, ..Call::new(format!("{method:.16} {}", route::of_target(target)), start, due) }
}

#[derive(Default)]
pub(super) struct Http {
    requests: Messages,
    answers: Messages,
    turns: Turns,
    /// For each call under way, whether its answer has no body.
    only_heads: VecDeque<bool>,
    /// That of the latest complete head.
    status: u16,
}

fn is_final(status: u16) -> bool {
    status >= 200 && !SEND_AGAIN.contains(&status)
}

impl Http {
    fn read_request(&mut self, head: &[u8], start: usize) -> Option<Call> {
        let mut headers = [EMPTY_HEADER; MAX_HEADERS];
        let mut request = Request::new(&mut headers);
        request.parse(head).ok().filter(|_| self.only_heads.len() < MAX_UNANSWERED)?;
        let method = request.method?;
        self.requests.part = declared_body(request.headers).unwrap_or(Part::Head);
        self.only_heads.push_back(method == "HEAD");
        Some(call(method, request.path?, start, Due::Answer(self.turns.ask())))
    }

    fn read_response(&mut self, head: &[u8]) -> Option<()> {
        let mut headers = [EMPTY_HEADER; MAX_HEADERS];
        let mut response = Response::new(&mut headers);
        response.parse(head).ok()?;
        self.status = response.code.filter(|status| *status != SWITCHING_PROTOCOLS)?;
        if !matches!(self.status, ..200 | 204 | 304) && self.only_heads.front() != Some(&true) {
            self.answers.part = declared_body(response.headers).unwrap_or(UNTIL_CLOSED);
        }
        Some(())
    }

    fn meaning_of_head(&self) -> Option<Meaning> {
        match self.answers.part {
            _ if SEND_AGAIN.contains(&self.status) => Some(Meaning::Again),
            Part::Head => None,
            Part::ChunkSize | UNTIL_CLOSED => Some(Meaning::Promise(STREAM_PATIENCE)),
            _ => Some(Meaning::Promise(BODY_PATIENCE)),
        }
    }

    /// Some servers write their status line alone.
    fn status_of_partial_head(&self) -> Option<u16> {
        let digits = self.answers.text.get(STATUS_DIGITS).filter(|_| self.answers.part == Part::Head)?;
        str::from_utf8(digits).ok()?.parse().ok()
    }
}

impl Protocol for Http {
    fn error_answer(&self, call: &Call) -> Option<ErrorAnswer> {
        self.turns.is_next(call).then_some(ErrorAnswer::Http)
    }

    fn family(&self) -> Family {
        Family::Http
    }

    /// A client notices half a head, but may accept a body without its last byte.
    fn longest_tail(&self) -> usize {
        1 + "\r\n0\r\n\r\n".len()
    }

    fn requests(&mut self, bytes: &[u8]) -> Option<Vec<Call>> {
        let mut input = Input::new(bytes);
        let mut calls = Vec::new();
        while !input.is_empty() {
            if let Progress::Head(head) = self.requests.advance(&mut input)? {
                calls.push(self.read_request(&head, input.at.saturating_sub(head.len()))?);
            }
        }
        Some(calls)
    }

    fn answers(&mut self, bytes: &[u8]) -> Option<Vec<Piece>> {
        let mut input = Input::new(bytes);
        let mut pieces = Vec::new();
        let mut start = 0;
        while !input.is_empty() {
            match self.answers.advance(&mut input)? {
                Progress::Partial => continue,
                Progress::End => {}
                Progress::Head(head) => {
                    self.read_response(&head)?;
                    pieces.extend(
                        self.meaning_of_head().map(|it| Piece::new(self.turns.answered, start..input.at, it)),
                    );
                }
            }
            if self.answers.part != Part::Head {
                continue;
            }
            if self.status >= 200 {
                self.only_heads.pop_front();
                pieces
                    .extend(self.turns.answer().map(|turn| Piece::new(turn, start..input.at, Meaning::End)));
            }
            start = input.at;
        }
        if self.status_of_partial_head().is_some_and(is_final) {
            pieces.push(Piece::new(self.turns.answered, start..input.at, Meaning::Promise(BODY_PATIENCE)));
        }
        Some(pieces)
    }
}
