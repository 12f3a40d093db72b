//! The command line: what was typed, and help with what was typed wrong.

pub mod args;
mod line;
pub mod nearest;
pub mod options;

pub use line::CommandLine;
