//! Finds panics, failed assertions, uncaught exceptions and sanitizer reports in a server's log.

use std::io::Read;

use memchr::{memmem, memrchr};

use super::child_crashes;
use super::connection_errors::{MISTAKES, RUST, is_lost_connection};
use super::simulated_line::SimulatedLine;
use super::tracebacks::{CHAINED, PYTHON, bare, names_exception};
use crate::record::stored_plan::LogRules;
use crate::text::shorten;
use crate::text::stable::{source_position, stable};

/// A log of any length is read in blocks of this size.
const BLOCK_BYTES: usize = 1 << 20;
/// A report that begins in a block may reach this far beyond it.
const REPORT_BYTES: usize = 64 << 10;
/// The distinct errors of one log. One more says that the list is incomplete.
const MAX_ERRORS: usize = 500;
const TOO_MANY: &str = "too many distinct errors to list them all";
/// The lines of a report, with its stack trace.
const REPORT_LINES: usize = 60;
/// Python names its exception after the frames.
const TRACEBACK_LINES: usize = 1000;
const MAX_LINE_CHARS: usize = 400;

/// Go writes these at the start of a line. Elsewhere they occur in ordinary messages.
const AT_START: [&str; 2] = ["panic: ", "fatal error: "];
const ANYWHERE: [&str; 9] = [
    RUST,
    PYTHON,
    "WARNING: DATA RACE",
    "Exception in thread \"",
    ": Assertion `",
    "Assertion failed: ",
    "ASSERTION FAILED",
    "Sanitizer: ",
    ": runtime error: ",
];
/// Servers often leave these uncaught in the thread of one connection, and faults cause them.
const CAUSED_BY_FAULTS: [&str; 15] = [
    // Each of its members is a report of its own.
    "ExceptionGroup",
    // A kill has cut the traceback off before its exception.
    PYTHON,
    "ConnectionError",
    "IncompleteRead",
    "socket.timeout",
    "ConnectionResetError",
    "ConnectionRefusedError",
    "ConnectionAbortedError",
    "BrokenPipeError",
    "TimeoutError",
    "OSError",
    "KeyboardInterrupt",
    "SystemExit",
    "java.net.",
    "java.io.",
];
/// Python prints the same traceback for an exception that a server catches and logs. These precede an uncaught one.
const UNCAUGHT: [&str; 7] = [
    "Exception in thread",
    "Exception in callback",
    "Exception occurred during",
    "exception was never retrieved",
    "Process Process-",
    "nhandled exception",
    "ncaught exception",
];
/// These show a mistake as often as a refusal. A refusal with a type of its own is never in doubt.
const GENERAL: [&str; 5] =
    ["NotImplementedError", "OverflowError", "RuntimeError", "StopIteration", "ValueError"];
/// The lines that may stand between such a text and its traceback.
const HEADING_LINES: usize = 3;
/// Frames that are not in the server's own code.
const RUNTIMES: [&str; 6] = ["/stormglass/job/", "/runtime/", "/rustc/", "sanitizer", "java.base/", "/asan/"];

#[derive(Clone)]
pub(crate) struct LogError {
    pub(crate) fingerprint: String,
    /// The fingerprint in version 0.3.
    pub(crate) alias: String,
    pub(crate) line: String,
    pub(crate) excerpt: String,
    /// Whether a server that goes on running may have caught it on purpose.
    pub(crate) may_be_handled: bool,
    /// How often the log has it.
    pub(crate) count: u64,
}

/// What sets a report apart from the others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Mitigation {
    /// It has a text of `log_ignore`.
    Ignored,
    /// It is an I/O error, or a kill has cut it off.
    Io,
    /// A server that goes on running may have caught it on purpose.
    MayBeHandled,
}

/// The distinct reports of a log, in order.
#[derive(Default)]
pub(crate) struct LogErrors {
    /// Those without a mitigation. The last may also be one that may be handled, because it can explain a crash.
    pub(crate) errors: Vec<LogError>,
    pub(crate) mitigated: Vec<(LogError, Mitigation)>,
    /// The mistakes that have ended a process of Node.js, which may be the server or its child.
    pub(crate) fatal: Vec<LogError>,
}

impl LogError {
    pub(crate) fn of_line(line: &str) -> Self {
        let fingerprint = stable(line);
        let alias = fingerprint.clone();
        LogError {
            fingerprint,
            alias,
            line: line.to_owned(),
            excerpt: String::new(),
            may_be_handled: false,
            count: 1,
        }
    }
}

/// Returns the distinct errors in order.
pub(crate) fn find(log: impl Read, rules: &LogRules) -> Vec<LogError> {
    scan(log, rules).errors
}

pub(super) fn scan(mut log: impl Read, rules: &LogRules) -> LogErrors {
    let mut scanner = Scanner {
        rules,
        found: LogErrors::default(),
        since_heading: usize::MAX,
        is_uncaught: false,
        python_signal: None,
    };
    let mut buffer = Vec::new();
    loop {
        let wanted = BLOCK_BYTES + REPORT_BYTES - buffer.len();
        let has_more =
            log.by_ref().take(wanted as u64).read_to_end(&mut buffer).is_ok_and(|got| got == wanted);
        let end = match has_more {
            true => memrchr(b'\n', &buffer[..BLOCK_BYTES]).map_or(BLOCK_BYTES, |at| at + 1),
            false => buffer.len(),
        };
        scanner.scan(&buffer, end);
        if !has_more || scanner.found.errors.len() > MAX_ERRORS {
            return scanner.found;
        }
        buffer.drain(..end);
    }
}

struct Scanner<'a> {
    rules: &'a LogRules,
    found: LogErrors,
    /// The lines since a text of [`UNCAUGHT`].
    since_heading: usize,
    /// Whether the last report had such a heading.
    is_uncaught: bool,
    /// The latest report of a fatal signal, until a supervisor says that it was a worker's.
    python_signal: Option<String>,
}

fn has_any(line: &str, texts: &[String]) -> bool {
    texts.iter().any(|text| line.contains(text))
}

impl Scanner<'_> {
    /// Finds the reports that begin before `end`.
    fn scan(&mut self, buffer: &[u8], end: usize) {
        // Every run reads its logs, and most have no report.
        let mut markers = AT_START
            .into_iter()
            .chain(ANYWHERE)
            .chain(child_crashes::REPORTS)
            .chain([child_crashes::NODE_EXIT, child_crashes::PYTHON_SIGNAL, child_crashes::UVICORN_EXIT])
            .chain(self.rules.errors.iter().map(String::as_str));
        if !markers.any(|marker| memmem::find(buffer, marker.as_bytes()).is_some()) {
            self.since_heading = usize::MAX;
            return;
        }
        let text = String::from_utf8_lossy(buffer);
        let printed = |line| SimulatedLine::read(line).and_then(|it| it.printed).unwrap_or(line);
        let lines: Vec<&str> = text.lines().map(printed).collect();
        let count = String::from_utf8_lossy(&buffer[..end]).lines().count();
        for (at, first) in lines.iter().enumerate().take(count) {
            let reach = if first.contains(PYTHON) { traceback_reach(&lines[at + 1..]) } else { REPORT_LINES };
            let rest = &lines[at + 1..lines.len().min(at + 1 + reach)];
            self.note_report(first, rest);
            self.note_fatal(&lines[at.saturating_sub(REPORT_LINES)..=at]);
        }
    }

    fn note_fatal(&mut self, lines: &[&str]) {
        let last = lines.last().copied().unwrap_or_default();
        if child_crashes::is_signal_of_python(last) {
            self.python_signal = Some(last.to_owned());
        }
        let of_python = self.python_signal.take_if(|_| last.contains(child_crashes::UVICORN_EXIT));
        let Some(message) = of_python.or_else(|| child_crashes::mistake_of_node(lines)) else { return };
        let error = LogError::of_line(&shorten(&message, MAX_LINE_CHARS));
        let all = &mut self.found.fatal;
        let is_new = all.len() < MAX_ERRORS && all.iter().all(|known| known.fingerprint != error.fingerprint);
        if is_new && !has_any(&message, &self.rules.ignore) {
            all.push(error);
        }
    }

    fn note_report(&mut self, first: &str, rest: &[&str]) {
        let LogRules { errors: wanted, ignore, .. } = self.rules;
        let is_heading =
            UNCAUGHT.iter().any(|text| first.contains(text)) || self.is_uncaught && first.contains(CHAINED);
        self.since_heading = if is_heading { 0 } else { self.since_heading.saturating_add(1) };
        let is_wanted = has_any(first, wanted);
        let is_known = AT_START.iter().any(|text| bare(first).starts_with(text))
            || ANYWHERE.iter().any(|text| first.contains(text)) && !first.contains("SUMMARY: ");
        if !is_wanted && !is_known && child_crashes::signal(first).is_none() {
            return;
        }
        let mut error = describe(first, rest, is_known);
        self.is_uncaught = self.since_heading <= HEADING_LINES;
        let is_caught = first.contains(PYTHON) && is_caught_lookup(rest);
        let is_mistake = !is_caught && MISTAKES.iter().any(|name| error.line.starts_with(name));
        let counts_anyway =
            self.rules.counts_caught && GENERAL.iter().any(|name| error.line.starts_with(name));
        error.may_be_handled = first.contains(PYTHON)
            && (!self.is_uncaught || is_caught)
            && !is_wanted
            && !has_any(&error.line, wanted)
            && !is_mistake
            && !counts_anyway;
        let is_exception = first.contains(PYTHON) || first.contains("Exception in thread \"");
        let is_lost_link = is_exception && is_lost_connection(&error.line);
        let is_io = is_lost_link || CAUSED_BY_FAULTS.iter().any(|text| error.line.contains(text));
        let is_harmless = !is_wanted && !is_mistake && is_io;
        let is_ignored = has_any(first, ignore) || has_any(&error.line, ignore);
        if is_ignored {
            return self.add_mitigated(error, Mitigation::Ignored);
        }
        if is_harmless {
            return self.add_mitigated(error, Mitigation::Io);
        }
        if error.may_be_handled {
            self.add_mitigated(error.clone(), Mitigation::MayBeHandled);
        }
        self.add(error);
    }

    fn add(&mut self, error: LogError) {
        let errors = &mut self.found.errors;
        // Only the last can explain a crash, and the others must not use up the limit.
        errors.pop_if(|last| last.may_be_handled);
        if let Some(known) = errors.iter_mut().find(|known| known.fingerprint == error.fingerprint) {
            known.count += 1;
            return;
        }
        match errors.len() {
            ..MAX_ERRORS => errors.push(error),
            MAX_ERRORS => errors.push(LogError::of_line(TOO_MANY)),
            _ => {}
        }
    }

    fn add_mitigated(&mut self, error: LogError, mitigation: Mitigation) {
        let all = &mut self.found.mitigated;
        let is_listed = |(known, _): &(LogError, Mitigation)| known.fingerprint == error.fingerprint;
        // The last entry of a full list counts all further reports.
        let place = all.iter().position(is_listed).or((all.len() > MAX_ERRORS).then_some(MAX_ERRORS));
        match place {
            Some(place) => all[place].0.count += 1,
            None if all.len() == MAX_ERRORS => all.push((LogError::of_line(TOO_MANY), mitigation)),
            None => all.push((error, mitigation)),
        }
    }
}

/// Returns how many of the lines after the start of a traceback may belong to it.
fn traceback_reach(rest: &[&str]) -> usize {
    REPORT_LINES + rest.iter().take(TRACEBACK_LINES).take_while(|line| bare(line).starts_with(' ')).count()
}

/// Recognizes the idiom that tries a lookup and falls back, as a pool does that connects if it is empty. Python
/// prints the lookup only because the fallback has failed, and that exception is a report of its own. With
/// asyncio, every timeout begins as a cancellation in the same way.
fn is_caught_lookup(traceback: &[&str]) -> bool {
    let mut lines = traceback.iter().skip_while(|line| !names_exception(line));
    let is_lookup = |line: &&str| {
        ["IndexError", "KeyError", "asyncio.exceptions.CancelledError"]
            .iter()
            .any(|name| bare(line).starts_with(name))
    };
    lines.next().is_some_and(is_lookup) && lines.take(2).any(|line| line.contains(CHAINED))
}

/// Returns `store.py:12` for a frame such as `File "/srv/store.py", line 12, in add`.
fn python_position(frame: &str) -> Option<String> {
    let (path, rest) = bare(frame).trim_start().strip_prefix("File \"")?.split_once("\", line ")?;
    Some(format!("{}:{}", path.rsplit('/').next()?, rest.split(',').next()?))
}

/// The Go helper for jobs recovers from a panic and repeats it, which the runtime notes after the message.
pub(crate) fn without_recovery(line: &str) -> &str {
    line.rsplit_once(" [recovered").map_or(line, |(message, _)| message)
}

fn describe(first: &str, rest: &[&str], has_trace: bool) -> LogError {
    let (line, length) = if first.contains(PYTHON) {
        let exception = rest.iter().position(|line| names_exception(line));
        exception.map_or((PYTHON.to_owned(), rest.len()), |at| (bare(rest[at]).to_owned(), at + 1))
    } else if let Some(at) = first.find(RUST) {
        // The name of the thread varies, and the message follows on the next line.
        let message = rest.first().filter(|_| first.ends_with(':')).unwrap_or(&"");
        (format!("{} {message}", &first[at + 1..]), rest.len() / 3)
    } else {
        (without_recovery(first).to_owned(), rest.len() / 3)
    };
    let line = shorten(line.trim(), MAX_LINE_CHARS);
    // Java quotes the name of the thread.
    let mut fingerprint = stable(
        line.strip_prefix("Exception in thread \"")
            .and_then(|it| it.split_once('"'))
            .map_or(&line, |it| it.1),
    );
    if has_trace && !first.contains(PYTHON) && source_position(&fingerprint).is_none() {
        let frames = rest
            .iter()
            .filter(|line| line.starts_with([' ', '\t']) && !RUNTIMES.iter().any(|it| line.contains(it)));
        let own = frames.flat_map(|line| line.split_whitespace()).find_map(source_position);
        fingerprint += &own.map(|position| format!(" at {position}")).unwrap_or_default();
    }
    let alias = fingerprint.clone();
    if first.contains(PYTHON)
        && let Some(position) = rest[..length].iter().rev().find_map(|frame| python_position(frame))
    {
        fingerprint += &format!(" at {position}");
    }
    let excerpt =
        [first].iter().chain(&rest[..length]).map(|line| shorten(line, MAX_LINE_CHARS) + "\n").collect();
    LogError { fingerprint, alias, line, excerpt, may_be_handled: false, count: 1 }
}

/// Returns whether a line of a log reports a problem.
pub fn is_complaint(line: &str) -> bool {
    let line = line.to_lowercase();
    ["error", "fatal", "panic", "failed", "cannot", "corrupt", "exception"]
        .iter()
        .any(|word| line.contains(word))
}

/// Returns the line that most likely says why a server has exited.
pub(crate) fn last_complaint(tail: &str) -> Option<LogError> {
    // Python reports its signal only in local runs, and a fingerprint must be the same in all.
    let tail = tail
        .rsplit_once(child_crashes::PYTHON_SIGNAL)
        .filter(|(_, rest)| child_crashes::is_report_of_handler(rest))
        .map_or(tail, |(before, _)| before);
    // An earlier complaint is more likely about a peer that a fault has stopped.
    tail.lines()
        .rev()
        .filter(|line| !line.trim().is_empty())
        .take(5)
        .find(|line| is_complaint(line))
        .map(|line| LogError::of_line(line.trim()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fingerprints(log: &str, rules: &LogRules) -> Vec<String> {
        find(log.as_bytes(), rules).into_iter().map(|error| error.fingerprint).collect()
    }

    #[test]
    fn a_python_mistake_counts_at_any_depth_and_with_any_message() {
        let frames = "  File \"a.py\", line 1, in f\n    f()\n".repeat(200);
        let log = format!("{PYTHON}\n{frames}AttributeError: 'OSError' has no text\n");
        assert_eq!(
            fingerprints(&log, &LogRules::default()),
            ["AttributeError: 'OSError' has no text at a.py:1"]
        );
    }

    #[test]
    fn a_caught_exception_of_a_general_type_counts_if_the_user_asks_for_logged_errors() {
        for (exception, counts_caught, is_error) in [
            ("ValueError: timeout must not be negative", true, true),
            ("ValueError: timeout must not be negative", false, false),
            ("RuntimeError: connection refused", true, false),
            ("shop.SoldOut: no more lamps", true, false),
        ] {
            let log = format!("{PYTHON}\n  File \"a.py\", line 1, in f\n{exception}\n");
            let errors = find(log.as_bytes(), &LogRules { counts_caught, ..LogRules::default() });
            assert_eq!(errors.iter().any(|error| !error.may_be_handled), is_error, "{exception}");
        }
    }

    #[test]
    fn a_report_is_found_whole_wherever_a_block_ends() {
        let report =
            format!("Exception in thread w:\n{PYTHON}\n  File \"/a/b.py\", line 7, in f\nstore.Gap: 1\n");
        let noise = |bytes: usize| "x".repeat(bytes) + "\n";
        for inside in [10, 30, 70, 95] {
            let log = noise(BLOCK_BYTES - inside) + &report + &noise(2 * REPORT_BYTES);
            let found = find(log.as_bytes(), &LogRules::default());
            assert_eq!((&*found[0].fingerprint, found[0].may_be_handled), ("store.Gap: # at b.py:7", false));
        }
        let late = std::io::repeat(b'x').take(65 << 20).chain(&b"\npanic: late\n"[..]);
        assert_eq!(find(late, &LogRules::default())[0].line, "panic: late");
    }

    #[test]
    fn recognizes_the_reports_of_each_runtime() {
        for (log, expected) in [
            (
                "panic: nil map [recovered]\n\tpanic: nil map\n\ngoroutine 7:\n\t/s/stormglass/job/job.go:6 +0x1\n\t/s/raft.go:44 +0x2\n",
                "panic: nil map at raft.go:44",
            ),
            (
                "    | Traceback (most recent call last):\n    |   File \"w.py\", line 2, in a\n    | KeyError: 1\n",
                "KeyError: # at w.py:2",
            ),
            (
                "thread 'w-3' panicked at src/log.rs:9:1:\nindex 7 is gone\n",
                "panicked at log.rs:9 index # is gone",
            ),
            (
                "panic: nil map\n\ngoroutine 7:\n\t/usr/lib/go/src/runtime/panic.go:1 +0x1\n\t/s/raft.go:44 +0x2\n",
                "panic: nil map at raft.go:44",
            ),
            ("db: log.c:12: add: Assertion `n > 0' failed.\n", "db: log.c:12 add: Assertion `n > failed."),
            (
                "Exception in thread \"sync-2\" java.lang.IllegalStateException\n\tat a.Log.add(Log.java:5)\n",
                "java.lang.IllegalStateException at Log.java:5",
            ),
            (
                "==12==ERROR: AddressSanitizer: heap-use-after-free\n  #0 0x1 in f /s/a.c:3\nSUMMARY: AddressSanitizer: x\n",
                "==#==ERROR: AddressSanitizer: heap-use-after-free at a.c:3",
            ),
            (
                "Traceback (most recent call last):\n  File \"a.py\", line 1\nIndexError: list 3\n",
                "IndexError: list # at a.py:1",
            ),
        ] {
            assert_eq!(fingerprints(&log.repeat(2), &LogRules::default()), [expected]);
        }
    }

    #[test]
    fn a_python_exception_may_be_handled_unless_it_ends_a_thread_or_shows_a_mistake() {
        let chain = format!("{PYTHON}\n  File\n  x\nOSError: 5\n\nDuring handling of the above exception:\n");
        for (heading, exception, may_be_handled) in [
            ("12:00 ERROR: request failed", "etcd.EtcdException: put failed", true),
            ("12:00 ERROR: request failed", "KeyError: 'term'", false),
            ("Exception in thread Thread-2 (run):", "store.Gap: 7", false),
            ("Task exception was never retrieved\nfuture: <Task>", "store.Gap: 7", false),
            (&format!("Exception in thread w:\n{chain}"), "store.Gap: 7", false),
            (&format!("12:00 ERROR: request failed\n{chain}"), "store.Gap: 7", true),
        ] {
            let log = format!("{heading}\n{PYTHON}\n  File \"a.py\", line 1\n{exception}\n");
            assert_eq!(find(log.as_bytes(), &LogRules::default())[0].may_be_handled, may_be_handled, "{log}");
        }
    }

    #[test]
    fn a_lookup_whose_fallback_fails_is_no_mistake() {
        let lookup = format!("{PYTHON}\n  File \"a.py\", line 1\nIndexError: pop from empty list\n");
        for (fallback, expected) in [("ConnectionRefusedError", None), ("TypeError", Some("TypeError"))] {
            let log = format!(
                "{lookup}\nDuring handling of the above exception:\n\n{PYTHON}\n  File\n{fallback}\n"
            );
            let errors = find(log.as_bytes(), &LogRules::default());
            assert_eq!(errors.iter().find(|it| !it.may_be_handled).map(|it| it.line.as_str()), expected);
        }
    }

    #[test]
    fn ordinary_errors_are_no_findings_unless_the_target_says_so() {
        let log = "ERROR lost peer 2\nlevel=info msg=\"recovered from panic: none\"\n\
                   Traceback (most recent call last):\n  File \"a.py\", line 1\nBrokenPipeError: [Errno 32]\n\
                   [b] Traceback (most recent call last):\n[b]   File \"a.py\"\n[b] -----\n[b] socket.timeout\n\
                   Traceback (most recent call last):\n  File \"a.py\"\nasyncio.exceptions.CancelledError\n\
                   \nDuring handling of the above exception, another exception occurred:\n\
                   Traceback (most recent call last):\n  File \"killed.py\", line 1\nserving\n\
                   WARN checksum mismatch in 7\npanic: on purpose\n";
        let log = &log.replace(PYTHON, &format!("Exception in thread 1:\n{PYTHON}"));
        let mut rules = LogRules::default();
        assert_eq!(fingerprints(log, &rules), ["panic: on purpose"]);
        (rules.errors, rules.ignore) = (vec!["checksum".to_owned()], vec!["on purpose".to_owned()]);
        assert_eq!(fingerprints(log, &rules), ["WARN checksum mismatch in #"]);
    }
}
