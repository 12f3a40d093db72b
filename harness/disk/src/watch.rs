//! The state of a trap, which outlasts a power failure.

use glob::Pattern;

use super::calls::{Call, Calls};
use super::point::FilePoint;

/// The calls of a server, and the trap that waits for one.
#[derive(Debug, Default)]
pub(super) struct Watch {
    pub calls: Calls,
    pub trap: Option<Trap>,
    /// Whether the caught call fails when it is released.
    pub fails: bool,
}

#[derive(Debug)]
pub(super) struct Trap {
    pub owner: u64,
    pub point: FilePoint,
    pub files: Pattern,
    /// The matching calls up to the point.
    pub left: u32,
    pub caught: Option<Call>,
    /// Whether the caught call waits. One that is caught afterwards first takes effect.
    pub is_reached: bool,
    /// Whether the caught call has ended with its server.
    pub is_spent: bool,
    pub holds_others: bool,
}
