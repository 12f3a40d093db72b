//! Follows AMQP 0-9-1. A call is named by its method.
//!
//! The answer to a publication is its confirmation, which has its number on the channel. So a connection that is older
//! than its tap cannot be read.

use std::collections::BTreeMap;

use super::Protocol;
use super::call::{Call, Due, Meaning, Piece};
use super::errors::ErrorAnswer;
use super::frames::{Frame, Frames, Layout, big_endian};
use super::input::Input;

const PREFACE: &[u8] = b"AMQP\0\0\x09\x01";
/// A type, a channel and a length. One more byte follows the body.
const FRAMES: Layout = Layout {
    header_bytes: 7,
    body_bytes: |header| {
        Some(big_endian(header, 3, 4).filter(|_| matches!(header[0], 1..=3 | 8))? as usize + 1)
    },
};
const METHOD_FRAME: u8 = 1;
const KEPT_BYTES: usize = 16;
/// The number of an answer has its channel above these bits. They hold the number of a publication, or else 0.
const CHANNEL_SHIFT: u32 = 48;
const LAST_PUBLICATION: u64 = (1 << CHANNEL_SHIFT) - 1;

/// A class and a method in it.
type Method = (u64, u64);

const OPEN_CHANNEL: Method = (20, 10);
const CLOSE_CHANNEL: Method = (20, 40);
const CANCEL: Method = (60, 30);
const PUBLISH: Method = (60, 40);
const RETURN: Method = (60, 50);
const DELIVER: Method = (60, 60);
const ACK: Method = (60, 80);
const REJECT: Method = (60, 90);
const NACK: Method = (60, 120);
const SELECT_CONFIRMS: Method = (85, 10);

/// Libraries repeat their declarations on each new channel.
const PREPARATIONS: [(Method, &str); 13] = [
    ((10, 11), "login"),
    ((10, 21), "login"),
    ((10, 40), "connection.open"),
    ((10, 50), "connection.close"),
    (OPEN_CHANNEL, "channel.open"),
    (CLOSE_CHANNEL, "channel.close"),
    ((40, 10), "exchange.declare"),
    ((40, 30), "exchange.bind"),
    ((50, 10), "queue.declare"),
    ((50, 20), "queue.bind"),
    ((60, 10), "basic.qos"),
    (SELECT_CONFIRMS, "confirm.select"),
    ((90, 10), "tx.select"),
];
const OTHERS: [(Method, &str); 15] = [
    ((40, 20), "exchange.delete"),
    ((40, 40), "exchange.unbind"),
    ((50, 30), "queue.purge"),
    ((50, 40), "queue.delete"),
    ((50, 50), "queue.unbind"),
    ((60, 20), "basic.consume"),
    (CANCEL, "basic.cancel"),
    (PUBLISH, "basic.publish"),
    ((60, 70), "basic.get"),
    (ACK, "basic.ack"),
    (REJECT, "basic.reject"),
    ((60, 110), "basic.recover"),
    (NACK, "basic.nack"),
    ((90, 20), "tx.commit"),
    ((90, 30), "tx.rollback"),
];

pub(super) fn begins(bytes: &[u8]) -> bool {
    bytes.starts_with(PREFACE)
}

#[derive(Default)]
pub(super) struct Amqp {
    has_begun: bool,
    requests: Frames,
    answers: Frames,
    /// The number of publications on each channel that confirms them.
    published: BTreeMap<u64, u64>,
}

/// Returns the shifted channel and the method. Contents and heartbeats have none.
fn method(frame: &Frame<'_>) -> Option<(u64, Method)> {
    let channel = big_endian(frame.header, 1, 2).filter(|_| frame.header[0] == METHOD_FRAME)?;
    Some((channel << CHANNEL_SHIFT, (big_endian(frame.body, 0, 2)?, big_endian(frame.body, 2, 2)?)))
}

fn call(frame: &Frame<'_>, published: &mut BTreeMap<u64, u64>) -> Option<Call> {
    let (channel, method) = method(frame)?;
    match method {
        OPEN_CHANNEL => _ = published.remove(&channel),
        SELECT_CONFIRMS => _ = published.entry(channel).or_default(),
        PUBLISH => _ = published.entry(channel).and_modify(|count| *count += 1),
        _ => {}
    }
    let due = match method {
        PUBLISH => published.get(&channel).map_or(Due::Nothing, |count| Due::Answer(channel | count)),
        ACK | REJECT | NACK => Due::Nothing,
        _ => Due::Answer(channel),
    };
    let name_in =
        |table: &[(Method, &'static str)]| Some(table.iter().find(|(known, _)| *known == method)?.1);
    match name_in(&PREPARATIONS) {
        Some(name) => Some(Call::preparation(name, frame.start, due)),
        None => Some(Call::new(name_in(&OTHERS)?, frame.start, due)),
    }
}

fn piece(frame: &Frame<'_>) -> Option<Piece> {
    let (channel, method) = method(frame)?;
    let answers = match method {
        DELIVER | RETURN | CANCEL => return None,
        CLOSE_CHANNEL => channel..=channel | LAST_PUBLICATION,
        ACK | NACK => {
            let last = channel | big_endian(frame.body, 4, 8)?.min(LAST_PUBLICATION);
            let includes_earlier = frame.body.get(12)? & 1 != 0;
            (if includes_earlier { channel + 1 } else { last })..=last
        }
        _ => channel..=channel,
    };
    Some(Piece { answers, bytes: frame.start..frame.end, meaning: Meaning::End })
}

impl Protocol for Amqp {
    fn error_answer(&self, call: &Call) -> Option<ErrorAnswer> {
        (!call.is_preparation).then_some(ErrorAnswer::Amqp)
    }

    fn requests(&mut self, bytes: &[u8]) -> Option<Vec<Call>> {
        let mut input = Input::new(bytes);
        if !std::mem::replace(&mut self.has_begun, true) {
            input.take(PREFACE.len());
        }
        let mut calls = Vec::new();
        self.requests.read(&FRAMES, input, KEPT_BYTES, |frame| {
            calls.extend(call(&frame, &mut self.published));
            Some(())
        })?;
        Some(calls)
    }

    fn answers(&mut self, bytes: &[u8]) -> Option<Vec<Piece>> {
        let mut pieces = Vec::new();
        self.answers.read(&FRAMES, Input::new(bytes), KEPT_BYTES, |frame| {
            pieces.extend(piece(&frame));
            Some(())
        })?;
        Some(pieces)
    }
}
