//! What a call does, as far as the first word of its name shows. It only orders the points of a request.

use crate::protocols::EXCHANGE;
use crate::trace::Caught;

const READS: [&str; 17] = [
    "SELECT", "GET", "HEAD", "MGET", "HGET", "HMGET", "HGETALL", "EXISTS", "LRANGE", "SMEMBERS", "ZRANGE",
    "WATCH", "find", "getMore", "count", "distinct", "FETCH",
];

/// What a call does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Nature {
    /// It prepares a connection or the next call.
    Preparation,
    /// It usually changes nothing.
    Read,
    /// Any other call with a name.
    Write,
    /// Its bytes cannot be read.
    Unnamed,
}

impl Caught {
    /// Returns what the call does.
    pub fn nature(&self) -> Nature {
        let verb = self.call.split(' ').next().unwrap_or_default();
        let is_among = |verbs: &[&str]| verbs.iter().any(|known| known.eq_ignore_ascii_case(verb));
        let calls_function = || self.call.contains('(') && !self.call.to_ascii_uppercase().contains(" FROM ");
        match verb {
            _ if self.is_preparation || self.was_sent_back => Nature::Preparation,
            EXCHANGE => Nature::Unnamed,
            _ if is_among(&["SELECT"]) && calls_function() => Nature::Write,
            _ if is_among(&READS) => Nature::Read,
            _ => Nature::Write,
        }
    }

    /// Returns the part of its name that does not depend on the age of its connection.
    pub fn lasting_name(&self) -> &str {
        if self.nature() == Nature::Unnamed { EXCHANGE } else { &self.call }
    }
}
