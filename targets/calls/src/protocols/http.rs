//! Follows HTTP/1.0 and 1.1. A call is named by its method and route.

use std::collections::VecDeque;

use httparse::{EMPTY_HEADER, Header, Request, Response, Status};

use super::input::Input;
use super::{Call, Protocol, route};

const METHODS: [&str; 7] = ["GET ", "HEAD ", "POST ", "PUT ", "PATCH ", "DELETE ", "OPTIONS "];
/// A connection beyond one of these limits gets the numbers of its exchanges.
const MAX_HEAD_BYTES: usize = 64 << 10;
const MAX_HEADERS: usize = 128;
const MAX_UNANSWERED: usize = 10_000;
const CONTINUE: u16 = 100;
const SWITCHING_PROTOCOLS: u16 = 101;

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

/// An answer that is due.
#[derive(Clone, Copy, PartialEq)]
enum Due {
    Continue,
    OnlyHead,
    Whole,
}

#[derive(Default)]
pub(super) struct Http {
    requests: Messages,
    answers: Messages,
    unanswered: VecDeque<Due>,
}

impl Http {
    fn read_request(&mut self, head: &[u8], start: usize) -> Option<Call> {
        let mut headers = [EMPTY_HEADER; MAX_HEADERS];
        let mut request = Request::new(&mut headers);
        request.parse(head).ok().filter(|_| self.unanswered.len() < MAX_UNANSWERED)?;
        let method = request.method?;
        self.requests.part = declared_body(request.headers).unwrap_or(Part::Head);
        self.unanswered.extend(header(request.headers, "expect").map(|_| Due::Continue));
        let answers_ahead = self.unanswered.len();
        self.unanswered.push_back(if method == "HEAD" { Due::OnlyHead } else { Due::Whole });
        Some(Call { name: format!("{method:.16} {}", route::of_target(request.path?)), start, answers_ahead })
    }

    /// Returns the status.
    fn read_response(&mut self, head: &[u8]) -> Option<u16> {
        let mut headers = [EMPTY_HEADER; MAX_HEADERS];
        let mut response = Response::new(&mut headers);
        response.parse(head).ok()?;
        let status = response.code.filter(|status| *status != SWITCHING_PROTOCOLS)?;
        let has_body =
            !matches!(status, ..200 | 204 | 304) && self.unanswered.front() != Some(&Due::OnlyHead);
        if has_body {
            // Without a length, the body ends with the connection.
            self.answers.part = declared_body(response.headers).unwrap_or(Part::Body(usize::MAX));
        }
        Some(status)
    }
}

impl Protocol for Http {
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

    fn answers(&mut self, bytes: &[u8]) -> Option<Vec<usize>> {
        let mut input = Input::new(bytes);
        let mut ends = Vec::new();
        while !input.is_empty() {
            let has_ended = match self.answers.advance(&mut input)? {
                Progress::Partial => false,
                Progress::End => true,
                Progress::Head(head) => {
                    let status = self.read_response(&head)?;
                    // A server may answer at once instead of asking for the body.
                    if self.unanswered.pop_front_if(|due| *due == Due::Continue).is_some() {
                        ends.push(if status == CONTINUE {
                            input.at
                        } else {
                            input.at.saturating_sub(head.len())
                        });
                    }
                    status >= 200 && self.answers.part == Part::Head
                }
            };
            if has_ended {
                self.unanswered.pop_front();
                ends.push(input.at);
            }
        }
        Some(ends)
    }
}
