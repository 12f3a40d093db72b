//! What a call seems to do. That orders the points of a request, and tells which unreached points matter.

use crate::protocols::EXCHANGE;
use crate::protocols::reading::{is_among, verb_of};
use crate::trace::Caught;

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
        match verb_of(&self.call) {
            _ if self.is_preparation || self.was_sent_back => Nature::Preparation,
            EXCHANGE => Nature::Unnamed,
            _ if self.is_read => Nature::Read,
            _ => Nature::Write,
        }
    }

    /// Returns whether it ends a transaction, and makes its writes take effect.
    pub fn commits(&self) -> bool {
        is_among(verb_of(&self.call), "COMMIT EXEC commitTransaction")
    }

    /// Returns the part of its name that does not depend on the age of its connection.
    pub fn lasting_name(&self) -> &str {
        if self.nature() == Nature::Unnamed { EXCHANGE } else { &self.call }
    }
}
