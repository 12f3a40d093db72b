//! Snapshot isolation and serializability by bounded search.

mod cases;
mod dag;
mod groups;
mod polygraph;
mod refute;
mod search;
mod shape;
mod solve;

pub(crate) use dag::Dag;
pub(crate) use polygraph::{ExtraOrder, Kind};
pub(crate) use solve::{decide, is_trivially_serializable};

/// The first edge label for forced pairs. Smaller labels are literals of the search.
const FORCED: u32 = 1 << 31;
