//! Command-line parsing and help.

pub mod args;
mod line;
pub mod options;

pub use line::{CommandLine, Invocation};
