//! Describes a system that did not start. Like a failure of the harness, it has exit code 255.

use serde::{Deserialize, Serialize};

use crate::text::colors::without_colors;
use crate::text::shorten;
use crate::text::stack_trace::abridged;
use crate::text::upper_first;

/// The title of a failure that is not that of one server.
pub const NOT_READY: &str = "The cluster did not become ready";
const MAX_LINES: usize = 20;
const MAX_LINE_CHARS: usize = 300;

/// What a run records about a failed start. Its texts are whole, so that secrets can be masked in them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
#[allow(missing_docs)]
pub enum NotStarted {
    /// The server exited or did not answer. `reason` completes the sentence "the server …".
    Server { node: String, address: Option<String>, reason: String, log_tail: String },
    /// The node could not run the server's program. `reason` completes the sentence "the node …".
    Program { node: String, reason: String },
    /// The servers run, but did not form a working cluster.
    Cluster { reason: String },
}

/// A failed start in words.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Description {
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

impl NotStarted {
    /// The key under which the evidence of a heal event has the first server that did not restart.
    pub const KEY: &str = "not_started";

    /// Puts the failure into words.
    pub fn describe(&self) -> Description {
        let on_node = |node: &str, sentence: String| Description {
            node: Some(node.to_owned()),
            title: format!("The server on {node} did not start"),
            sentence,
            ..Description::default()
        };
        match self {
            NotStarted::Server { node, address, reason, log_tail } => {
                let at = address.as_ref().map(|address| format!(" ({address})")).unwrap_or_default();
                Description {
                    address: address.clone(),
                    log: Some(format!("nodes/{node}/server.log")),
                    log_tail: last_lines(log_tail),
                    ..on_node(node, format!("The server on {node}{at} {reason}."))
                }
            }
            NotStarted::Program { node, reason } => {
                on_node(node, format!("Node {node} {}.", reason.trim_end_matches('.')))
            }
            NotStarted::Cluster { reason } => Description {
                title: NOT_READY.to_owned(),
                sentence: format!("{}.", upper_first(reason.trim_end_matches('.'))),
                ..Description::default()
            },
        }
    }
}

fn last_lines(log: &str) -> Vec<String> {
    let lines: Vec<&str> = log.lines().filter(|line| !line.trim().is_empty()).collect();
    let lines = abridged(&lines);
    let last = &lines[lines.len().saturating_sub(MAX_LINES)..];
    last.iter().map(|line| shorten(&without_colors(line), MAX_LINE_CHARS)).collect()
}

impl Description {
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
}
