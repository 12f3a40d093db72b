//! The harmless cause that ends a sentence about a value that no client wrote.

use super::initial::{COUNTER_HINT, HINT};

/// A sentence names at most one.
pub enum LikelyCause {
    /// The value predates the history.
    InitialValue,
    /// The counter did not start at zero.
    InitialCount,
    /// A cause that the caller has found.
    Other(String),
}

impl LikelyCause {
    /// Ends the sentence with this cause, in place of the checker's.
    pub fn end(&self, sentence: &mut String) {
        let stated = sentence.trim_end_matches(HINT).trim_end_matches(COUNTER_HINT).trim_end_matches('.');
        *sentence = match self {
            LikelyCause::InitialValue => format!("{stated}{HINT}"),
            LikelyCause::InitialCount => format!("{stated}{COUNTER_HINT}"),
            LikelyCause::Other(cause) => format!("{stated}; {cause}"),
        };
    }
}
