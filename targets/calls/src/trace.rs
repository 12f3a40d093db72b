//! The calls of one request or test, in their order.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::counts::Ends;

/// Further calls are only counted, until the trace is taken.
const MAX_CALLS: usize = 2000;

/// A call that is held or listed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Caught {
    /// Who made it, and to whom.
    pub ends: Ends,
    /// Its name.
    pub call: String,
    /// Whether it is a handshake, a preparation or a heartbeat.
    pub is_preparation: bool,
    /// Whether it seems to change nothing.
    pub is_read: bool,
    /// Whether it commits a transaction that seems to have changed nothing.
    pub is_empty_commit: bool,
    /// For a call of a script, a name that does not depend on how the script is sent.
    pub script_name: Option<String>,
    /// Whether its protocol has no answer for it.
    pub is_one_way: bool,
    /// Whether it can get [`Fate::Error`](crate::Fate::Error).
    pub has_error_answer: bool,
    /// Whether it is a request of HTTP/1.
    pub is_http: bool,
    /// Whether the callee has only asked for it again, as with `NOSCRIPT`.
    pub was_sent_back: bool,
    /// Whether it belongs to a transaction that is older than the trace.
    pub is_in_older_transaction: bool,
    /// Whether the callee may not have finished it, or it may be no request at all.
    pub is_uncertain: bool,
    /// The step that has held it.
    pub held_for: Option<u64>,
}

/// Lists nothing until it is first taken.
#[derive(Default)]
pub(crate) struct Trace {
    /// How often it has been taken.
    pub(crate) round: u64,
    pub(crate) calls: Vec<Caught>,
    pub(crate) omitted: u64,
    /// The links that have had a new connection or any bytes.
    pub(crate) used: BTreeSet<Ends>,
}

/// Where a call is listed.
#[derive(Clone, Copy)]
pub(crate) struct Place {
    round: u64,
    index: usize,
}

impl Trace {
    pub(crate) fn take(&mut self) -> Self {
        let next = Trace { round: self.round + 1, ..Trace::default() };
        std::mem::replace(self, next)
    }

    pub(crate) fn add(&mut self, call: impl FnOnce() -> Caught) -> Option<Place> {
        if self.round == 0 || self.calls.len() >= MAX_CALLS {
            self.omitted += u64::from(self.round > 0);
            return None;
        }
        self.calls.push(call());
        Some(Place { round: self.round, index: self.calls.len() - 1 })
    }

    pub(crate) fn at(&mut self, place: Option<Place>) -> Option<&mut Caught> {
        self.calls.get_mut(place.filter(|place| place.round == self.round)?.index)
    }

    pub(crate) fn note_use(&mut self, ends: &Ends) {
        if !self.used.contains(ends) {
            self.used.insert(ends.clone());
        }
    }
}
