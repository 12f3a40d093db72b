//! Reads the panic, uncaught exception or sanitizer report with which a process ended.
//!
//! Other threads, or the next start of a container, may write to the log after it. So a report that a runtime prints
//! only when it ends the process counts anywhere in the given lines, and any other stack trace only at their end.

use super::connection_errors::{
    RUST, has_type_of_connection_error, names_link_module, names_lost_connection, names_mistake,
};
use super::tracebacks::{CHAINED, PYTHON, names_exception};
use crate::record::crash_cause::CrashCause;
use crate::text::stack_trace::{
    frames, in_group, is_group_border, is_python_top_frame, python_frames, without_process_name,
};

/// These stand for a message that the stack trace has pushed out of the given lines.
const CUT_PANIC: &str = "a panic";
const CUT_SANITIZER: &str = "a report of a sanitizer";
const SANITIZER: &str = "Sanitizer: ";
/// The exit code of a Go program that panics.
const GO_PANIC_CODE: i32 = 2;
/// These follow the message of an uncaught exception in Java, .NET, PHP and C++, or are part of it.
const UNCAUGHT: [&str; 5] = [
    "Exception in thread \"main\"",
    "Unhandled exception. ",
    "Fatal error: Uncaught ",
    "Fatal error:  Uncaught ",
    "terminate called after throwing",
];

/// The report with which a process ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LastWords {
    /// The line that names the error.
    pub(crate) message: String,
    /// That line, its continuation and the errors that caused it, without frames.
    text: String,
    origin: Origin,
}

/// Where an error was raised, as far as its report says.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Origin {
    #[default]
    Unknown,
    /// A library has emitted it as the `error` event of a connection, and nothing listened.
    Connection,
    /// A statement failed while another exception was handled. That one is not its cause.
    Handler,
}

impl LastWords {
    /// Searches the lines that a process logged before it ended by `cause`. `process` is its name, unless it is the
    /// server.
    pub(crate) fn of(cause: &CrashCause, log: &str, process: Option<&str>) -> Option<Self> {
        let prefix = process.map(|name| format!("[{name}] "));
        let is_own = |line: &&str| prefix.as_ref().is_none_or(|prefix| line.starts_with(prefix));
        let lines: Vec<&str> = log.lines().filter(is_own).map(without_process_name).collect();
        let log = Lines::new(lines);
        let has_code = |code: i32| *cause == CrashCause::Exit { code };
        let has_aborted = cause.signal_name() == Some("SIGABRT");
        let of_runtime = if has_code(CrashCause::PANIC_CODE) {
            log.rust().or_else(|| Some(LastWords::of_line(CUT_PANIC)))
        } else if has_aborted {
            log.rust().or_else(|| log.go())
        } else if has_code(GO_PANIC_CODE) {
            log.go()
        } else {
            log.final_panic()
        };
        let of_marker = || log.uncaught().or_else(|| log.node());
        let of_python = || log.python_group().or_else(|| log.python());
        let of_trace = || of_python().or_else(|| log.final_trace()).filter(|_| has_code(1));
        log.sanitizer().or(of_runtime).or_else(of_marker).or_else(of_trace)
    }

    fn of_line(line: &str) -> Self {
        LastWords { message: line.trim().to_owned(), text: String::new(), origin: Origin::Unknown }
    }

    /// Returns the message, unless it is earlier in the log.
    pub(crate) fn whole_message(&self) -> Option<&str> {
        Some(&*self.message).filter(|message| ![CUT_PANIC, CUT_SANITIZER].contains(message))
    }

    /// Returns whether a line of the log can be the message that is missing here.
    pub(crate) fn may_begin_with(&self, line: &str) -> bool {
        line.contains(SANITIZER) == (self.message == CUT_SANITIZER)
    }

    /// Returns whether the error says that a peer was unavailable. Its type and its origin count before its words,
    /// and a mistake in handling such an error is none.
    pub(crate) fn is_connection_error(&self) -> bool {
        match self.origin {
            _ if names_mistake(&self.message) => false,
            _ if has_type_of_connection_error(&self.message) => true,
            Origin::Connection => true,
            Origin::Handler => names_lost_connection(&self.message),
            Origin::Unknown => names_lost_connection(&self.text),
        }
    }

    /// Returns the host names in the addresses to which a connection was refused.
    pub(crate) fn refusing_hosts(&self) -> Vec<&str> {
        if !self.text.to_lowercase().contains("refused") {
            return Vec::new();
        }
        let words = self.text.split(|c: char| !c.is_ascii_alphanumeric() && !"-_.:".contains(c));
        let addresses = words.filter_map(|word| word.trim_end_matches([':', '.']).split_once(':'));
        addresses.filter(|(_, port)| port.parse::<u16>().is_ok()).map(|(host, _)| host).collect()
    }
}

/// Returns whether the line points into the source that the line above quotes.
fn is_caret(line: &str) -> bool {
    line.contains('^') && line.chars().all(|c| " \t^".contains(c))
}

struct Lines<'a> {
    lines: Vec<&'a str>,
    is_frame: Vec<bool>,
    is_python_frame: Vec<bool>,
}

impl<'a> Lines<'a> {
    fn new(lines: Vec<&'a str>) -> Self {
        Lines { is_frame: frames(&lines), is_python_frame: python_frames(&lines), lines }
    }

    fn last(&self, is_wanted: impl Fn(&str) -> bool) -> Option<usize> {
        self.lines.iter().rposition(|line| is_wanted(line))
    }

    /// Takes the message from one line, and the text from a range of lines.
    fn report(&self, message: usize, text: std::ops::Range<usize>) -> LastWords {
        // The causes of an error in Node.js stand among its frames.
        let is_cause = |at: usize| self.lines[at].trim_start().starts_with("[cause]");
        let is_text = |at: &usize| is_cause(*at) || !self.is_frame[*at] && !self.is_python_frame[*at];
        let text: Vec<&str> = text.filter(is_text).map(|at| self.lines[at]).collect();
        LastWords { text: text.join("\n"), ..LastWords::of_line(self.lines[message]) }
    }

    /// Returns the end of the report that begins at `start`: its further lines are indented or name a cause.
    fn end_of(&self, start: usize) -> usize {
        let goes_on = |line: &str| line.starts_with([' ', '\t']) || line.starts_with("Caused by: ");
        let further = self.lines[start + 1..].iter().take_while(|line| goes_on(line));
        start + 1 + further.count()
    }

    fn sanitizer(&self) -> Option<LastWords> {
        // The beginning of a long report may be missing.
        let is_end = |line: &str| line.ends_with("==ABORTING") || line.contains(SANITIZER);
        match self.last(|line| line.contains(SANITIZER) && !line.contains("SUMMARY: ")) {
            Some(at) => Some(LastWords::of_line(self.lines[at])),
            None => self.last(is_end).map(|_| LastWords::of_line(CUT_SANITIZER)),
        }
    }

    fn rust(&self) -> Option<LastWords> {
        // A thread that joins the one which failed panics too, and does not repeat the error.
        let first = self.lines.iter().position(|line| line.contains(RUST))?;
        let last = self.last(|line| line.contains(RUST))?;
        let has_own_line = self.lines[last].ends_with(':') && last + 1 < self.lines.len();
        let message = last + usize::from(has_own_line);
        let is_join = ["Any { .. }", "JoinError"].iter().any(|it| self.lines[message].contains(it));
        let start = if is_join { first } else { last };
        Some(self.report(message, start..self.end_of(message)))
    }

    fn go(&self) -> Option<LastWords> {
        match self.last(|line| line.starts_with("panic: ") || line.starts_with("fatal error: ")) {
            Some(at) => Some(self.report(at, at..self.end_of(at))),
            // The stacks of many goroutines have pushed the message out.
            None => self.is_frame.last()?.then(|| LastWords::of_line(CUT_PANIC)),
        }
    }

    /// `go run`, a shell script or a panic hook can turn the exit code of a panic into another.
    fn final_panic(&self) -> Option<LastWords> {
        let is_epilogue = |at: &usize| {
            let line = self.lines[*at];
            let starts = [" ", "\t", "note: ", "[signal ", "exit status "];
            self.is_frame[*at] || line.is_empty() || starts.iter().any(|start| line.starts_with(start))
        };
        let last = (0..self.lines.len()).rfind(|at| !is_epilogue(at))?;
        let follows_rust_heading =
            last > 0 && self.lines[last - 1].contains(RUST) && self.lines[last - 1].ends_with(':');
        if self.lines[last].contains(RUST) || follows_rust_heading {
            return self.rust();
        }
        let has_stack = self.is_frame[last..].contains(&true);
        self.go().filter(|words| has_stack && words.message == self.lines[last].trim())
    }

    fn uncaught(&self) -> Option<LastWords> {
        let at = self.last(|line| UNCAUGHT.iter().any(|text| line.contains(text)))?;
        Some(self.report(at, at..self.end_of(at)))
    }

    /// Node.js quotes the source with a caret, prints the error, and ends with its own version.
    fn node(&self) -> Option<LastWords> {
        let end = self.last(|line| line.starts_with("Node.js v"))?;
        let start = self.lines[..end].iter().rposition(|line| is_caret(line)).map_or(0, |caret| caret + 1);
        let message = (start..end).find(|at| !self.lines[*at].trim().is_empty())?;
        let report = &self.lines[message..end];
        let is_in_library = |frame: &&str| frame.contains("node_modules") || frame.contains("node:");
        let first_frame = report.iter().find(|line| line.trim_start().starts_with("at "));
        let is_emitted = report.iter().any(|line| line.starts_with("Emitted 'error' event"));
        let is_of_link = first_frame.is_some_and(|frame| is_in_library(frame) && names_link_module(frame));
        let origin = if is_emitted && is_of_link { Origin::Connection } else { Origin::Unknown };
        Some(LastWords { origin, ..self.report(message, message..end) })
    }

    fn python(&self) -> Option<LastWords> {
        let last_frame = self.is_python_frame.iter().rposition(|is_frame| *is_frame)?;
        let message = (last_frame + 1..self.lines.len()).find(|at| names_exception(self.lines[*at]))?;
        let heading = self.lines[..last_frame].iter().rposition(|line| line.contains(PYTHON));
        let first_frame = heading.map(|at| self.lines[at + 1]).unwrap_or_default();
        let is_from_top = is_python_top_frame(first_frame);
        let end = self.end_of(message);
        let is_last = self.lines[end..].iter().all(|line| line.trim().is_empty());
        let before = self.lines[..heading.unwrap_or(0)].iter().rfind(|line| !line.trim().is_empty());
        let is_in_handler = before.is_some_and(|line| line.starts_with("During handling of"));
        let is_mistake =
            is_in_handler && heading.is_some_and(|at| !self.is_raised_by_handler(at, last_frame));
        let origin = if is_mistake { Origin::Handler } else { Origin::Unknown };
        let report = || LastWords { origin, ..self.report(message, self.start_of_chain(heading)..end) };
        (is_from_top || is_last).then(report)
    }

    /// Returns whether the function that caught an exception has raised the next one itself, and so passes it on.
    fn is_raised_by_handler(&self, heading: usize, last_frame: usize) -> bool {
        let is_place = |line: &&str| line.starts_with("  File \"");
        let Some(place) = self.lines[..=last_frame].iter().rposition(is_place) else { return true };
        let earlier = self.lines[..heading].iter().rposition(|line| line.contains(PYTHON)).unwrap_or(heading);
        let handler = self.lines[earlier..heading].iter().copied().find(is_place);
        let function = |line: &'a str| (line.split(", line ").next(), line.rsplit(", in ").next());
        let source = &self.lines[place + 1..=last_frame];
        // A log may lack the first traceback or the source.
        handler.is_none_or(|handler| function(handler) == function(self.lines[place]))
            && (source.is_empty() || source.iter().any(|line| line.trim_start().starts_with("raise")))
    }

    /// Reads an `ExceptionGroup` at the end of the log. One mistake among its exceptions outweighs lost connections.
    fn python_group(&self) -> Option<LastWords> {
        let last = self.last(|line| !line.trim().is_empty())?;
        if !is_group_border(self.lines[last]) {
            return None;
        }
        let is_part = |line: &&&str| is_group_border(line) || in_group(line).is_some();
        let length = self.lines[..=last].iter().rev().take_while(is_part).count();
        let sections = self.lines[last + 1 - length..].split(|line| is_group_border(line));
        let read = |section: &[&'a str]| {
            let lines = Lines::new(section.iter().filter_map(|line| in_group(line)).collect());
            lines.python()
        };
        let all: Vec<LastWords> = sections.filter_map(read).collect();
        let members = || all.iter().filter(|words| !words.message.contains("ExceptionGroup"));
        let telling = members().find(|words| !words.is_connection_error()).or_else(|| members().next());
        telling.or(all.first()).cloned()
    }

    /// Returns the first line of the tracebacks that led to the one at `heading`.
    fn start_of_chain(&self, mut heading: Option<usize>) -> usize {
        while let Some(at) = heading {
            let before = self.lines[..at].iter().rfind(|line| !line.trim().is_empty());
            if !before.is_some_and(|line| line.contains(CHAINED)) {
                return at;
            }
            heading = self.lines[..at].iter().rposition(|line| line.contains(PYTHON));
        }
        0
    }

    /// Ruby has no marker, and frameworks for Java and Node.js print an uncaught exception themselves.
    fn final_trace(&self) -> Option<LastWords> {
        let last = self.last(|line| !line.trim().is_empty())?;
        // Go's loggers add a stack to a deliberate exit.
        if !self.is_frame[last] || self.lines[last].contains(".go:") || self.lines[last].contains(".s:") {
            return None;
        }
        let is_heading = |at: &usize| {
            let line = self.lines[*at];
            // Ruby quotes the source between the message and the frames.
            let is_quote = line.is_empty() || is_caret(self.lines[at + 1]);
            !self.is_frame[*at]
                && !is_quote
                && !line.starts_with([' ', '\t'])
                && !line.starts_with("Caused by: ")
        };
        let mut message = (0..last).rfind(is_heading)?;
        // Ruby prints each cause below the error, in the same form.
        while message > 0 && self.lines[message - 1].starts_with("\tfrom ") {
            message = (0..message).rfind(is_heading)?;
        }
        Some(self.report(message, message..last + 1))
    }
}

#[cfg(test)]
mod tests;
