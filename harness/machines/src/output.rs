//! Prints to standard output and standard error.
//!
//! Use these functions instead of `println!`, which panics if a reader such as `head` closes the pipe. A
//! closed pipe must neither abort a run nor change its exit code, whereas any other error [loses the
//! result](lose_result). They also escape the [commands of CI runners](runner_commands).

pub mod runner_commands;

use std::fmt::Display;
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::os::fd::AsRawFd;
use std::sync::Once;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};

pub use model::text::rough_time;
use model::text::visible_lines;

use crate::exit::Exit;

/// The largest width to which lists and tables are wrapped.
const COLUMNS: usize = 80;

type Mask = Box<dyn Fn(&str) -> String + Send + Sync>;

static MASK: OnceLock<Mask> = OnceLock::new();

/// Sets the function that removes the secrets of the process's run from standard error. What a run prints to standard
/// output comes from its masked record.
pub fn mask_with(mask: Mask) {
    let _ = MASK.set(mask);
}

static HAS_LOST_RESULT: AtomicBool = AtomicBool::new(false);

/// Prints a line to standard output.
pub fn out(line: impl Display) {
    note_printed(writeln!(io::stdout(), "{}", runner_commands::escape(&line.to_string())));
}

/// Takes the outcome of a write to standard output.
pub fn note_printed(printed: io::Result<()>) {
    static REPORTED: Once = Once::new();
    if let Err(error) = printed
        && error.kind() != ErrorKind::BrokenPipe
    {
        REPORTED.call_once(|| lose_result(&format_args!("cannot write to standard output: {error}")));
    }
}

/// Prints why a result was not written. The command may go on, but exits as a failure of the harness.
pub fn lose_result(error: &dyn Display) {
    HAS_LOST_RESULT.store(true, Ordering::Relaxed);
    print_error(Exit::HarnessFailure, error);
}

/// Returns whether [`lose_result`] was called.
pub fn has_lost_result() -> bool {
    HAS_LOST_RESULT.load(Ordering::Relaxed)
}

/// Prints a line to standard error.
pub fn err(line: impl Display) {
    let _ = Log.write_all(format!("{line}\n").as_bytes());
}

/// Escapes the messages of later panics, which can quote the text that caused them.
pub fn escape_panics() {
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        let message = panic.to_string();
        if runner_commands::escape(&message) == message { print(panic) } else { err(message) }
    }));
}

/// Standard error, for a logger that writes whole lines.
pub struct Log;

impl Write for Log {
    fn write(&mut self, lines: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(lines);
        let masked = MASK.get().map(|mask| mask(&text));
        io::stderr().write_all(runner_commands::escape(masked.as_deref().unwrap_or(&text)).as_bytes())?;
        Ok(lines.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Standard output, for JSON Lines or EDN. It holds back the last line until that is whole, or is flushed.
#[derive(Default)]
pub struct Data {
    pending: Vec<u8>,
}

impl Data {
    fn print(&mut self, length: usize) -> io::Result<()> {
        let lines = String::from_utf8_lossy(&self.pending[..length]);
        let printed = io::stdout().write_all(runner_commands::escape_in_strings(&lines).as_bytes());
        self.pending.drain(..length);
        printed
    }
}

impl Write for Data {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let held = self.pending.len();
        self.pending.extend_from_slice(bytes);
        if let Some(end) = bytes.iter().rposition(|byte| *byte == b'\n') {
            self.print(held + end + 1)?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.print(self.pending.len())?;
        io::stdout().flush()
    }
}

/// Prints a message to standard error. A terminal gets it wrapped, and a log gets whole lines to search.
pub fn note(message: &str) {
    err(fitted(message));
}

/// Wraps a message if standard error is a terminal. Paths and commands in backticks stay in one piece.
pub(crate) fn fitted(message: &str) -> String {
    if !std::io::stderr().is_terminal() {
        return message.to_owned();
    }
    let width = width(&std::io::stderr());
    let lines = message.lines().map(|line| {
        let mut is_code = false;
        let pieces = line.split(|c| {
            is_code ^= c == '`';
            c == ' ' && !is_code
        });
        model::text::fill(pieces, " ", width.saturating_sub(2)).join("\n  ")
    });
    lines.collect::<Vec<_>>().join("\n")
}

/// Returns whether `stream` is a terminal that understands escape sequences.
pub fn has_escapes(stream: &impl IsTerminal) -> bool {
    stream.is_terminal() && std::env::var("TERM").is_ok_and(|term| !["", "dumb"].contains(&term.as_str()))
}

/// Returns whether to use colors on `stream`.
pub fn has_color(stream: &impl IsTerminal) -> bool {
    has_escapes(stream) && std::env::var_os("NO_COLOR").is_none()
}

/// Returns the width for a summary on `stream`: `COLUMNS`, else the terminal's width, else a default.
pub fn width(stream: &impl AsRawFd) -> usize {
    let mut size = libc::winsize { ws_row: 0, ws_col: 0, ws_xpixel: 0, ws_ypixel: 0 };
    // SAFETY: TIOCGWINSZ writes one `winsize` through the pointer, or fails and writes nothing.
    unsafe { libc::ioctl(stream.as_raw_fd(), libc::TIOCGWINSZ, &raw mut size) };
    let requested = std::env::var("COLUMNS").ok().and_then(|text| text.parse::<usize>().ok());
    let mut widths = requested.into_iter().chain([usize::from(size.ws_col)]);
    widths.find(|width| *width > 0).unwrap_or(model::text::WIDTH)
}

/// Returns `prefix` followed by `text`, wrapped at spaces. Continuation lines are indented by `indent`,
/// and every line ends with a newline.
pub fn wrap(prefix: &str, indent: usize, text: &str) -> String {
    let mut words = text.split_whitespace();
    let mut line = format!("{prefix}{}", words.next().unwrap_or_default());
    let width = width(&std::io::stdout()).min(COLUMNS);
    let mut wrapped = String::new();
    for word in words {
        if line.chars().count() + 1 + word.chars().count() <= width {
            line.push(' ');
        } else {
            wrapped.extend([&line, "\n"]);
            line = " ".repeat(indent);
        }
        line.push_str(word);
    }
    wrapped + &line + "\n"
}

/// Like [`wrap`], but ends broken lines with a backslash so that a shell command can be pasted.
pub fn wrap_command(prefix: &str, indent: usize, command: &str) -> String {
    let room = width(&std::io::stdout()).min(COLUMNS).saturating_sub(prefix.chars().count().max(indent));
    let lines = model::text::wrap_command(command, room).join("\n");
    format!("{prefix}{}\n", lines.replace(" \\\n  ", &format!(" \\\n{:indent$}", "")))
}

/// Like [`wrap`], without the last newline.
pub fn wrapped(prefix: &str, indent: usize, text: &str) -> String {
    wrap(prefix, indent, text).trim_end().to_owned()
}

/// Like [`wrap_command`], without the last newline.
pub fn wrapped_command(prefix: &str, indent: usize, command: &str) -> String {
    wrap_command(prefix, indent, command).trim_end().to_owned()
}

/// Prints `error: …` to standard error and returns `exit`.
pub fn print_error(exit: Exit, error: &dyn std::fmt::Display) -> Exit {
    // The message may quote a server log, so escape control characters.
    note(&format!("error: {}", visible_lines(&error.to_string())));
    exit
}

/// Prints a JSON document on standard output.
pub fn print_json(value: &impl serde::Serialize) -> Exit {
    match serde_json::to_string_pretty(value) {
        Ok(text) => {
            out(runner_commands::escape_in_strings(&text));
            Exit::Valid
        }
        Err(error) => print_error(Exit::HarnessFailure, &format_args!("cannot write JSON: {error}")),
    }
}

/// Formats `path` relative to the working directory if it is inside that directory.
pub fn display_path(path: &std::path::Path) -> String {
    let here = std::env::current_dir().ok();
    let relative = here.as_deref().and_then(|here| path.strip_prefix(here).ok());
    relative.unwrap_or(path).display().to_string()
}

#[cfg(test)]
mod tests {
    #[test]
    #[should_panic = "##[error]a"]
    fn an_escaped_panic_keeps_its_payload() {
        super::escape_panics();
        panic!("cannot slice `##[error]a`");
    }

    #[test]
    fn a_panic_is_printed_without_its_commands() {
        let mut command = std::process::Command::new(std::env::current_exe().unwrap());
        let output = command.arg("an_escaped_panic_keeps_its_payload").output().unwrap();
        let printed = String::from_utf8_lossy(&output.stderr);
        assert!(printed.contains(r"cannot slice `\x23#[error]a`"), "{printed}");
    }
}
