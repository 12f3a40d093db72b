//! Recognizes the crash of a worker process that the server's own supervisor starts again.

use super::connection_errors::names_mistake;
use super::last_words::LastWords;
use crate::record::crash_cause::CrashCause;

/// Node.js ends with this line after an uncaught exception.
pub(super) const NODE_EXIT: &str = "Node.js v";
/// Uvicorn says only that a worker has died, also if it has recycled itself. Python's report before that has the signal.
pub(super) const UVICORN_EXIT: &str = "Child process [";
pub(super) const PYTHON_SIGNAL: &str = "Fatal Python error: ";
/// What precedes the signal in the logs of Gunicorn, uWSGI, Celery, nginx, PHP-FPM, Apache, PostgreSQL and Supervisor.
pub(super) const REPORTS: [&str; 8] = [
    ") was sent SIG",
    "terminated due to signal ",
    "died, killed by signal ",
    "exited with 'signal ",
    " exited on signal ",
    " exit signal ",
    "was terminated by signal ",
    "(terminated by SIG",
];
/// Supervisors send the other signals themselves, also SIGABRT at a timeout.
const FATAL: [[&str; 3]; 4] =
    [["SEGV", "11", "Segmentation"], ["BUS", "7", "Bus"], ["ILL", "4", "Illegal"], ["FPE", "8", "Floating"]];

/// Returns the name of the signal, without `SIG`.
pub(crate) fn signal(line: &str) -> Option<&'static str> {
    let (_, rest) = REPORTS.iter().find_map(|report| line.split_once(report))?;
    fatal_signal(rest)
}

pub(super) fn is_signal_of_python(line: &str) -> bool {
    line.strip_prefix(PYTHON_SIGNAL).and_then(fatal_signal).is_some()
}

/// Returns whether the text after [`PYTHON_SIGNAL`] comes from `faulthandler`.
pub(super) fn is_report_of_handler(rest: &str) -> bool {
    rest.starts_with("Aborted") || fatal_signal(rest).is_some()
}

fn fatal_signal(rest: &str) -> Option<&'static str> {
    let word = rest.split(|c: char| !c.is_ascii_alphanumeric()).next()?;
    FATAL.iter().find(|names| names.contains(&word)).map(|names| names[0])
}

/// Returns the mistake with which a process of Node.js has ended, if these lines end with its report.
pub(super) fn mistake_of_node(lines: &[&str]) -> Option<String> {
    lines.last()?.strip_prefix(NODE_EXIT).filter(|version| !version.contains(' '))?;
    let words = LastWords::of(&CrashCause::Exit { code: 1 }, &lines.join("\n"), None)?;
    Some(words.message).filter(|message| names_mistake(message))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_of_node_has_crashed_only_if_a_mistake_has_ended_it() {
        let mistake = "TypeError: Cannot read properties of null (reading 'id')";
        for (error, last, is_crash) in [
            (mistake, "Node.js v20.20.2", true),
            (mistake, "GET /orders 500", false),
            ("Error: connect ECONNREFUSED 10.0.0.2:6379", "Node.js v20.20.2", false),
        ] {
            let lines =
                ["/app/a.js:3", "  order.id;", "        ^", "", error, "    at f (/app/a.js:3:9)", "", last];
            assert_eq!(mistake_of_node(&lines).as_deref(), is_crash.then_some(error), "{error} {last}");
        }
    }

    #[test]
    fn only_a_signal_that_no_supervisor_sends_is_a_crash() {
        for (line, expected) in [
            ("[18] [ERROR] Worker (pid:20) was sent SIGSEGV!", Some("SEGV")),
            ("[alert] 7#7: worker process 31 exited on signal 11 (core dumped)", Some("SEGV")),
            ("AH00052: child pid 12 exit signal Bus error (7)", Some("BUS")),
            ("[18] [ERROR] Worker (pid:20) was sent SIGKILL! Perhaps out of memory?", None),
            ("[18] [ERROR] Worker (pid:20) was sent SIGABRT!", None),
            ("LOG:  server process (PID 40) was terminated by signal 9: Killed", None),
            ("installed a handler for SIGSEGV", None),
        ] {
            assert_eq!(signal(line), expected, "{line}");
        }
    }
}
