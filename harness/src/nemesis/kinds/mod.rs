//! The varieties of each fault class, with one class per file.
//!
//! A variety is one row in the file's `TABLE`: its name, description, amount and effect. The parser,
//! `stormglass list faults` and the schedule all read that row.

pub mod clock;
pub mod disk;
pub mod limit;
pub mod membership;
pub mod network;
pub(crate) mod variety;
