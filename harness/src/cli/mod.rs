//! The command line: what was typed, and help with what was typed wrong.

pub mod args;
mod line;
pub mod options;

pub use line::CommandLine;

#[doc(hidden)]
pub use crate::compat::commands::cli::*;
