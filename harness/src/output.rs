//! Prints to standard output and standard error.
//!
//! Use these functions instead of `println!`, which panics if a reader such as `head` closes the pipe. A
//! closed pipe must neither abort a run nor change its exit code.

use std::fmt::Display;
use std::io::{ErrorKind, Write};
use std::os::fd::AsRawFd;

/// The width to which lists and tables are wrapped.
const COLUMNS: usize = 80;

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

/// Returns the width for a summary on `stream`: `COLUMNS`, else the terminal's width, else a default.
pub(crate) fn width(stream: &impl AsRawFd) -> usize {
    let mut size = libc::winsize { ws_row: 0, ws_col: 0, ws_xpixel: 0, ws_ypixel: 0 };
    // SAFETY: TIOCGWINSZ writes one `winsize` through the pointer, or fails and writes nothing.
    unsafe { libc::ioctl(stream.as_raw_fd(), libc::TIOCGWINSZ, &raw mut size) };
    let requested = std::env::var("COLUMNS").ok().and_then(|text| text.parse::<usize>().ok());
    let mut widths = requested.into_iter().chain([usize::from(size.ws_col)]);
    widths.find(|width| *width > 0).unwrap_or(results::summary::WIDTH)
}

/// Returns `prefix` followed by `text`, wrapped at spaces. Continuation lines are indented by `indent`,
/// and every line ends with a newline.
pub(crate) fn wrap(prefix: &str, indent: usize, text: &str) -> String {
    wrap_with(prefix, indent, text, "")
}

/// Like [`wrap`], but ends broken lines with a backslash so that a shell command can be pasted.
pub(crate) fn wrap_command(prefix: &str, indent: usize, command: &str) -> String {
    wrap_with(prefix, indent, command, " \\")
}

fn wrap_with(prefix: &str, indent: usize, text: &str, line_end: &str) -> String {
    let mut words = text.split_whitespace();
    let mut line = format!("{prefix}{}", words.next().unwrap_or_default());
    let mut wrapped = String::new();
    for word in words {
        if line.chars().count() + 1 + word.chars().count() + line_end.len() <= COLUMNS {
            line.push(' ');
        } else {
            wrapped.extend([&line, line_end, "\n"]);
            line = " ".repeat(indent);
        }
        line.push_str(word);
    }
    wrapped + &line + "\n"
}
