//! Describes a system that did not start. Like a failure of the harness, it has exit code 255.

#[doc(hidden)]
pub use model::start_failure::NotStarted;
use model::start_failure::{Description, NOT_READY};
use serde::Serialize;

const NOT_STARTED: &str = "A server did not start";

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
    pub(crate) fn describing(failure: &NotStarted) -> Self {
        let Description { node, address, title, sentence, log, log_tail } = failure.describe();
        StartFailure { node, address, title, sentence, log, log_tail }
    }

    /// Returns the sentence and the end of the log on one line.
    pub fn line(&self) -> String {
        let StartFailure { node, address, title, sentence, log, log_tail } = self.clone();
        Description { node, address, title, sentence, log, log_tail }.line()
    }

    pub(crate) fn reason(&self) -> String {
        format!("{}. {}", if self.node.is_some() { NOT_STARTED } else { NOT_READY }, self.line())
    }
}
