//! The undelivered messages of one direction of a connection.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::{Buf, Bytes};
use tokio::time::Instant;

use super::rule::ActiveRule;

/// Beyond either limit the sender waits, as it does when TCP's buffers are full.
const MAX_BYTES: usize = 1 << 20;
const MAX_MESSAGES: usize = 4096;

#[derive(Clone, Copy)]
pub(super) enum Until {
    Time(Instant),
    AfterClose(Duration),
    Healed,
}

/// One rule's reason to keep a message back.
pub(super) struct Hold {
    pub(super) rule: Arc<ActiveRule>,
    until: Until,
}

impl Hold {
    pub(super) fn new(rule: &Arc<ActiveRule>, until: Until) -> Self {
        rule.delayed.fetch_add(1, Relaxed);
        Hold { rule: Arc::clone(rule), until }
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        self.rule.delayed.fetch_sub(1, Relaxed);
    }
}

/// The state of the oldest message.
pub(super) enum Front<'a> {
    Empty,
    Due(&'a [u8]),
    /// It is held, until this time if that is known yet.
    Held(Option<Instant>),
}

#[derive(Default)]
pub(super) struct Queue {
    messages: VecDeque<(Bytes, Vec<Hold>)>,
    length: usize,
    /// While a call is held, the number of bytes before it.
    before_call: Option<usize>,
}

impl Queue {
    pub(super) fn is_empty(&self) -> bool {
        self.messages.is_empty()
    }

    pub(super) fn is_full(&self) -> bool {
        self.length >= MAX_BYTES || self.messages.len() >= MAX_MESSAGES
    }

    pub(super) fn push(&mut self, bytes: &[u8], holds: Vec<Hold>) {
        self.length += bytes.len();
        self.messages.push_back((Bytes::copy_from_slice(bytes), holds));
    }

    /// Holds the last bytes, and all later ones.
    pub(super) fn hold_call(&mut self, bytes: usize) {
        self.before_call = Some(self.length - bytes);
    }

    /// Removes the held call, if it is the oldest message and has this length.
    pub(super) fn drop_call(&mut self, length: usize) -> bool {
        let is_call =
            |(bytes, _): &mut (Bytes, Vec<Hold>)| self.before_call == Some(0) && bytes.len() == length;
        let is_dropped = self.messages.pop_front_if(is_call).is_some();
        if is_dropped {
            self.length -= length;
        }
        is_dropped
    }

    pub(super) fn release_call(&mut self) {
        self.before_call = None;
    }

    /// `closed_at` is the time at which the client closed the connection.
    pub(super) fn front(&self, closed_at: Option<Instant>) -> Front<'_> {
        let Some((bytes, holds)) = self.messages.front() else { return Front::Empty };
        let bytes = match self.before_call {
            Some(0) => return Front::Held(None),
            Some(passing) => &bytes[..passing.min(bytes.len())],
            None => bytes,
        };
        let now = Instant::now();
        let due = holds.iter().try_fold(now, |latest, hold| match hold.until {
            Until::Time(time) => Some(latest.max(time)),
            Until::AfterClose(delay) => Some(latest.max(closed_at? + delay)),
            Until::Healed => None,
        });
        if due == Some(now) { Front::Due(bytes) } else { Front::Held(due) }
    }

    /// Removes the first bytes of the oldest message. Returns its holds if that was all of it.
    pub(super) fn advance(&mut self, length: usize) -> Vec<Hold> {
        self.length -= length;
        self.before_call = self.before_call.map(|passing| passing - length);
        let finished = self.messages.pop_front_if(|(bytes, _)| {
            bytes.advance(length);
            bytes.is_empty()
        });
        finished.map(|(_, holds)| holds).unwrap_or_default()
    }

    /// Ends the holds of a rule.
    pub(super) fn release(&mut self, id: u64) {
        let now = Instant::now();
        let holds = self.messages.iter_mut().flat_map(|(_, holds)| holds);
        holds.filter(|hold| hold.rule.id == id).for_each(|hold| hold.until = Until::Time(now));
    }
}
