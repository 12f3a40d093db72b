//! The ways in which a server or a cluster can fail to start.

use std::time::Duration;

use model::start_failure::NotStarted;
use targets::internal::Role;
use thiserror::Error;

use crate::nodes::node::NodeError;

/// How long a new cluster may take to elect a primary.
pub(super) const PRIMARY_LIMIT: Duration = Duration::from_secs(20);

/// An error in deploying a cluster.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum ClusterError {
    /// A node failed to perform a task.
    #[error(transparent)]
    Node(#[from] NodeError),
    /// A server failed to start.
    #[error(transparent)]
    Start(#[from] StartError),
    /// Like `Start`, with the facts for the results.
    #[doc(hidden)]
    #[error(transparent)]
    Failed(#[from] FailedStart),
    /// All servers are running but did not form a cluster.
    #[error("the servers did not form a cluster: {reason}")]
    Apart {
        /// The target's description of the problem.
        reason: String,
    },
    /// The containers run, but the user must give a login or choose other servers.
    #[doc(hidden)]
    #[error("{reason}")]
    Unusable {
        /// The cause and the remedy.
        reason: String,
    },
    /// All servers are running but none became primary.
    #[error("the cluster elected no primary within {} s: {states}", PRIMARY_LIMIT.as_secs())]
    NoPrimary {
        /// The last status of each node.
        states: String,
    },
}

/// An error in starting a server, attributed to the harness or to the server.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum StartError {
    /// The harness could not start or inspect the server.
    #[error(transparent)]
    Ours(#[from] NodeError),
    /// The server exited or does not respond.
    #[error(transparent)]
    Server(NodeError),
}

/// A [`StartError`], with the facts for the results.
#[derive(Debug, Error)]
#[error("{error}")]
pub struct FailedStart {
    /// The error, with the whole end of the log.
    pub error: StartError,
    /// `None` if neither the server nor its program is the cause.
    pub facts: Option<Box<NotStarted>>,
}

impl From<NodeError> for FailedStart {
    fn from(error: NodeError) -> Self {
        FailedStart { error: StartError::Ours(error), facts: None }
    }
}

impl FailedStart {
    /// Describes the failure on one line.
    pub fn line(&self) -> String {
        self.facts.as_ref().map_or_else(|| self.to_string(), |facts| facts.describe().line())
    }

    /// Says which role the server has, and where it is defined.
    pub(super) fn in_role(mut self, role: &Role) -> Self {
        let (StartError::Ours(error) | StartError::Server(error)) = &mut self.error;
        error.reason = format!("{}: {}", role.place, error.reason);
        if let Some(NotStarted::Server { reason, .. } | NotStarted::Program { reason, .. }) =
            self.facts.as_deref_mut()
        {
            reason.push_str(&format!("; {} defines its role `{}`", role.place, role.name));
        }
        self
    }

    pub(super) fn mask(&mut self, secret: &str) {
        let (StartError::Ours(error) | StartError::Server(error)) = &mut self.error;
        let mut texts = vec![&mut error.reason];
        match self.facts.as_deref_mut() {
            Some(NotStarted::Server { reason, log_tail, .. }) => texts.extend([reason, log_tail]),
            Some(NotStarted::Program { reason, .. } | NotStarted::Cluster { reason }) => texts.push(reason),
            None => {}
        }
        for text in texts {
            *text = text.replace(secret, "***");
        }
    }
}

impl ClusterError {
    /// Returns what did not start, unless the harness has failed.
    #[doc(hidden)]
    pub fn not_started(&self) -> Option<NotStarted> {
        match self {
            ClusterError::Failed(failed) => failed.facts.as_deref().cloned(),
            ClusterError::Apart { .. } | ClusterError::NoPrimary { .. } => {
                Some(NotStarted::Cluster { reason: self.to_string() })
            }
            ClusterError::Node(_) | ClusterError::Start(_) | ClusterError::Unusable { .. } => None,
        }
    }
}
