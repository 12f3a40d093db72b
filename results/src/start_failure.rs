//! Tells a system that did not start from a failure of the harness. Both have exit code 255.
//!
//! Every version has stored only the text of the error, so its phrases are part of the file format.

use serde::Serialize;

use crate::coverage::capitalized;
use crate::stack_trace::abridged;
use crate::store::file::NODES;
use crate::text::shorten;

const NOT_STARTED: &str = "A server did not start";
const NOT_READY: &str = "The cluster did not become ready";
const MAX_LINES: usize = 20;
const MAX_LINE_CHARS: usize = 300;

/// A server that did not start, or servers that did not form a working cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[non_exhaustive]
pub struct StartFailure {
    /// The node of the server, unless the whole cluster failed.
    pub node: Option<String>,
    /// The address of that node for clients.
    pub address: Option<String>,
    /// A heading, such as `The server on n1 did not start`.
    pub title: String,
    /// What the harness observed.
    pub sentence: String,
    /// The path of the server's log in the run directory, if the server had a process.
    pub log: Option<String>,
    /// The last lines of that log.
    pub log_tail: Vec<String>,
}

impl StartFailure {
    /// Returns whether the `reason` of a run reports such a failure.
    pub fn is_reason(reason: &str) -> bool {
        [NOT_STARTED, NOT_READY].iter().any(|start| reason.starts_with(start))
            || Self::in_deployment(legacy_failure(reason)).is_some()
    }

    pub(crate) fn in_deployment(cause: &str) -> Option<Self> {
        let (_, error) = cause.strip_prefix("deploying ")?.split_once(" failed: ")?;
        if error.starts_with("the servers did not ") || error.starts_with("the cluster ") {
            let sentence = format!("{}.", capitalized(error.trim_end_matches('.')));
            return Some(StartFailure { title: NOT_READY.to_owned(), sentence, ..Self::default() });
        }
        Self::of_server(error)
    }

    /// Reads the error of one attempt to start a server.
    pub fn of_server(error: &str) -> Option<Self> {
        let (node, error) = error.strip_prefix("node ")?.split_once(": ")?;
        let title = format!("The server on {node} did not start");
        let failure = StartFailure { node: Some(node.to_owned()), title, ..Self::default() };
        if error.starts_with("cannot start `") && !error.contains("` with a clock fault") {
            let sentence = format!("Node {node} {}.", error.trim_end_matches('.'));
            return Some(StartFailure { sentence, ..failure });
        }
        let (what, log) = error.strip_prefix("the server ")?.split_once("; the end of its log ")?;
        let (address, what) = match what.strip_prefix("at ").and_then(|rest| rest.split_once(' ')) {
            Some((address, what)) => (Some(address.to_owned()), what),
            None => (None, what),
        };
        let at = address.as_ref().map(|address| format!(" ({address})")).unwrap_or_default();
        let lines: Vec<&str> = log.lines().skip(1).filter(|line| !line.trim().is_empty()).collect();
        let lines = abridged(&lines);
        let lines = &lines[lines.len().saturating_sub(MAX_LINES)..];
        Some(StartFailure {
            address,
            sentence: format!("The server on {node}{at} {what}."),
            log: Some(format!("{NODES}/{node}/server.log")),
            log_tail: lines.iter().map(|line| shorten(line, MAX_LINE_CHARS)).collect(),
            ..failure
        })
    }

    /// Returns the sentence and the end of the log on one line.
    pub fn line(&self) -> String {
        let last = &self.log_tail[self.log_tail.len().saturating_sub(3)..];
        match (&self.log, last) {
            (None, _) => self.sentence.clone(),
            (Some(_), []) => format!("{} Its log is empty.", self.sentence),
            (Some(_), _) => {
                let lines: Vec<&str> = last.iter().map(|line| line.trim()).collect();
                format!("{} Its log ends with \"{}\".", self.sentence, lines.join(" | "))
            }
        }
    }

    pub(crate) fn reason(&self) -> String {
        format!("{}. {}", if self.node.is_some() { NOT_STARTED } else { NOT_READY }, self.line())
    }
}

/// Extracts the cause of a harness failure from the `reason` of version 0.1, which did not always store
/// it separately. The phrases are part of that format and must not follow changes to [`compose`](crate::compose).
pub(crate) fn legacy_failure(reason: &str) -> &str {
    let reason = reason.rsplit_once(" The harness failed later: ").map_or(reason, |(_, cause)| cause);
    let reason = reason.trim_start_matches("The harness failed: ");
    reason.split_once(" Up to there a checker found a violation: ").map_or(reason, |(cause, _)| cause)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blames_the_system_only_for_its_own_failures() {
        for (error, reason) in [
            (
                "node n2: the server at ::1 exited while starting (exit code 1); the end of its log /a:\nb\n\nc",
                "A server did not start. The server on n2 (::1) exited while starting (exit code 1). Its log \
                 ends with \"b | c\".",
            ),
            (
                "node n1: the server did not answer within 2 s (refused); the end of its log /a:.",
                "A server did not start. The server on n1 did not answer within 2 s (refused). Its log is empty.",
            ),
            (
                "node n1: cannot start `db`: denied",
                "A server did not start. Node n1 cannot start `db`: denied.",
            ),
            ("the cluster had no primary", "The cluster did not become ready. The cluster had no primary."),
            ("node n1: cannot start `db` with a clock fault: denied", ""),
            ("node n1: the agent is gone", ""),
        ] {
            let cause = format!("deploying db failed: {error}");
            assert_eq!(StartFailure::in_deployment(&cause).map(|it| it.reason()).unwrap_or_default(), reason);
            for stored in [reason, &format!("The harness failed: {cause}")] {
                assert_eq!(StartFailure::is_reason(stored), !reason.is_empty(), "{stored}");
            }
            for end in 0..cause.len() {
                StartFailure::in_deployment(&cause[..end]);
            }
        }
    }
}
