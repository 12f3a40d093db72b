//! Prints to standard output and standard error.
//!
//! Use these functions instead of `println!`, which panics if a reader such as `head` closes the pipe. A
//! closed pipe must neither abort a run nor change its exit code.

use std::fmt::Display;
use std::io::{ErrorKind, Write};

/// Prints a line to standard output.
pub fn out(line: impl Display) {
    match writeln!(std::io::stdout(), "{line}") {
        Err(error) if error.kind() != ErrorKind::BrokenPipe => {
            err(format_args!("error: cannot write to standard output: {error}"));
        }
        _ => {}
    }
}

/// Prints a line to standard error.
pub fn err(line: impl Display) {
    let _ = writeln!(std::io::stderr(), "{line}");
}
