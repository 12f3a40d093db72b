//! The commands, one per file. Each returns an exit code instead of exiting the process.
//!
//! `cli` defines the command line, and `dispatch` calls the commands. `trial` is `stormglass try`.

pub mod agent;
pub mod bench;
mod bench_network;
pub mod check;
pub mod clean;
pub(crate) mod cli;
pub mod confirm;
pub mod convert;
mod dispatch;
pub mod doctor;
mod drive;
pub mod explain;
pub mod explore;
mod hunt;
pub mod list;
mod maelstrom;
pub mod manual;
pub mod merge;
pub mod new;
pub mod node;
pub mod report;
pub mod run;
pub mod serve;
pub mod shrink;
pub mod suite;
pub mod trial;

pub use dispatch::main;
