//! Fetches files from agents and shuts the agents down at the end of a run.

use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;

use super::{Teardown, TeardownError};
use crate::agent::{AgentError, AgentNode};
use crate::nodes::cluster::futures_all;

/// An agent and the local directory for its files.
#[derive(Clone)]
pub struct AgentHandle {
    /// The connection to the agent.
    pub node: Arc<AgentNode>,
    /// The node's directory within the stored run.
    pub dir: PathBuf,
}

/// All agents of a run.
pub struct Agents(pub Vec<AgentHandle>);

impl AgentHandle {
    pub(super) async fn fetch_files(&self) -> Result<(), AgentError> {
        let fetched = self.node.fetch(&self.dir, true).await?;
        if !fetched.left_out.is_empty() {
            let (node, files) = (&self.node.hello().name, fetched.left_out.len());
            tracing::warn!(node, files, "the node has too much data to fetch; skipping the largest files");
        }
        Ok(())
    }

    /// Fetches the node's files and makes the agent clean up. Returns the errors of both steps.
    async fn shut_down(&self) -> Vec<AgentError> {
        [self.fetch_files().await.err(), self.node.shut_down().await.err()].into_iter().flatten().collect()
    }
}

#[async_trait]
impl Teardown for Agents {
    async fn close(self: Box<Self>) -> Result<(), TeardownError> {
        let errors = futures_all(self.0.iter().map(AgentHandle::shut_down)).await;
        let left: Vec<String> = errors.into_iter().flatten().map(|error| error.to_string()).collect();
        if left.is_empty() { Ok(()) } else { Err(TeardownError(left)) }
    }
}
