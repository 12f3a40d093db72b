//! The parameters and varieties of the fault classes, with one class per file.
//!
//! A variety is one row in the file's `TABLE`: its name, description, amount and effect. The parser,
//! `stormglass list faults` and the schedule all read that row.

pub(crate) mod client;
pub mod clock;
pub mod disk;
pub mod limit;
pub mod membership;
pub(crate) mod named;
pub mod network;
pub(crate) mod network_fault;
pub(crate) mod process;
pub(crate) mod rolling;
pub(crate) mod shuffle;
pub(crate) mod variety;
