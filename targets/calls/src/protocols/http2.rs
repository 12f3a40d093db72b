//! Follows HTTP/2 without TLS. A call of gRPC is named by its path, and any other as in HTTP/1.
//!
//! An answer ends with its stream, where gRPC has its status. Headers refer to earlier ones, so a connection that is
//! older than its tap cannot be read.

use loona_hpack::Decoder;

use super::call::{Call, Due, Meaning, Piece, Text};
use super::frames::{Frame, Frames, Layout, big_endian};
use super::input::Input;
use super::{Protocol, http};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// A length, a type, flags and a stream.
const FRAMES: Layout =
    Layout { header_bytes: 9, body_bytes: |header| Some(big_endian(header, 0, 3)? as usize) };
/// Also bounds the table of earlier headers.
const MAX_HEAD_BYTES: usize = 64 << 10;
const MAX_PATH_BYTES: usize = 200;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RESET_STREAM: u8 = 3;
const CONTINUATION: u8 = 9;
const END_STREAM: u8 = 0x01;
const END_HEADERS: u8 = 0x04;
const PADDED: u8 = 0x08;
const PRIORITY: u8 = 0x20;
const PRIORITY_BYTES: usize = 5;
const REFUSED_STREAM: [u8; 4] = [0, 0, 0, 7];
const PREPARATIONS: [&str; 3] = ["/grpc.health.", "/grpc.reflection.", "/etcdserverpb.Auth/Authenticate"];

pub(super) fn begins(bytes: &[u8]) -> bool {
    bytes.starts_with(PREFACE)
}

#[derive(Default)]
pub(super) struct Http2 {
    has_begun: bool,
    requests: Frames,
    answers: Frames,
    decoder: Decoder<'static>,
    /// The encoded headers of the latest request, until they are complete.
    head: Vec<u8>,
}

#[derive(Default)]
struct Head {
    method: String,
    /// It is empty in trailers.
    path: String,
    is_grpc: bool,
}

impl Head {
    fn decode(encoded: &[u8], decoder: &mut Decoder<'_>) -> Option<Self> {
        let mut head = Head::default();
        let text =
            |value: &[u8]| String::from_utf8_lossy(value.get(..MAX_PATH_BYTES).unwrap_or(value)).into_owned();
        let decoded = decoder.decode_with_cb(encoded, |name, value| match &*name {
            b":method" => head.method = text(&value),
            b":path" => head.path = text(&value),
            b"content-type" => head.is_grpc = value.starts_with(b"application/grpc"),
            _ => {}
        });
        (decoded.is_ok() && head.method.bytes().all(|byte| byte.is_ascii_uppercase())).then_some(head)
    }

    fn call(self, start: usize, due: Due) -> Call {
        let Head { method, path, is_grpc } = self;
        if !is_grpc || !path.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"/._".contains(&byte)) {
            return http::call(&method, &path, start, due);
        }
        let endings = path.match_indices(['/', '.']).map(|(at, _)| path[at + 1..].to_owned());
        Call {
            text: Text::Words(endings.chain([format!("{method} {path}")]).collect()),
            is_preparation: PREPARATIONS.iter().any(|known| path.starts_with(known)),
            ..Call::new(path, start, due)
        }
    }
}

fn stream(frame: &Frame<'_>) -> Option<u64> {
    big_endian(frame.header, 5, 4)
}

fn without_padding<'a>(frame: &Frame<'a>) -> Option<&'a [u8]> {
    let flags = frame.header[4];
    let (padding, body) = if flags & PADDED != 0 { frame.body.split_first()? } else { (&0, frame.body) };
    let start = if flags & PRIORITY != 0 { PRIORITY_BYTES } else { 0 };
    body.get(start..body.len().checked_sub(usize::from(*padding))?)
}

impl Protocol for Http2 {
    fn requests(&mut self, bytes: &[u8]) -> Option<Vec<Call>> {
        let mut input = Input::new(bytes);
        if !std::mem::replace(&mut self.has_begun, true) {
            self.decoder.set_max_allowed_table_size(MAX_HEAD_BYTES);
            input.take(PREFACE.len());
        }
        let mut calls = Vec::new();
        self.requests.read(&FRAMES, input, MAX_HEAD_BYTES, |frame| {
            let fragment = match frame.header[3] {
                HEADERS => without_padding(&frame)?,
                CONTINUATION => frame.body,
                _ => return Some(()),
            };
            if self.head.len() + frame.body.len() >= MAX_HEAD_BYTES {
                return None;
            }
            self.head.extend_from_slice(fragment);
            if frame.header[4] & END_HEADERS != 0 {
                let head = Head::decode(&std::mem::take(&mut self.head), &mut self.decoder)?;
                let due = Due::Answer(stream(&frame)?);
                calls.extend((!head.path.is_empty()).then(|| head.call(frame.start, due)));
            }
            Some(())
        })?;
        Some(calls)
    }

    fn answers(&mut self, bytes: &[u8]) -> Option<Vec<Piece>> {
        let mut pieces = Vec::new();
        let mut latest_stream = 0;
        let mut start = 0;
        self.answers.read(&FRAMES, Input::new(bytes), REFUSED_STREAM.len(), |frame| {
            let stream = stream(&frame)?;
            if std::mem::replace(&mut latest_stream, stream) != stream {
                start = frame.start;
            }
            let meaning = match frame.header[3] {
                RESET_STREAM if frame.body == REFUSED_STREAM => Meaning::Again,
                RESET_STREAM => Meaning::End,
                DATA | HEADERS if frame.header[4] & END_STREAM != 0 => Meaning::End,
                _ => return Some(()),
            };
            pieces.push(Piece::new(stream, start..frame.end, meaning));
            Some(())
        })?;
        Some(pieces)
    }
}
