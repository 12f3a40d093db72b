//! Command-line parsing and help.

// Releases split the flags of a command into two structs by their age, and the commands into two enums.
// `selection` gives these structs the program's definitions, and `functions` joins them again.

pub mod args;
pub(crate) mod functions;
mod line;
pub mod options;
mod selection;

pub use line::{CommandLine, Invocation};

#[doc(hidden)]
pub use crate::compat::commands::cli::*;
