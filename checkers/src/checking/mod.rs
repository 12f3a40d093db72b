//! What all checkers share: the traits, the initial state, the match of answers to requests, and statistics.

pub mod answers;
pub mod availability;
pub mod checker;
pub(crate) mod contradiction;
pub mod initial;
pub(crate) mod likely_cause;
pub(crate) mod mismatch;
pub mod model;
pub mod stats;
