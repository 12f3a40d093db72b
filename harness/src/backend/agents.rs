//! Machines that have an agent each, and how a run leaves them.

use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;

use super::{Teardown, TeardownError};
use crate::agent::{AgentError, AgentNode};
use crate::nodes::cluster::futures_all;

#[doc(hidden)]
pub use crate::compat::faults::agents::*;

/// An agent, and the folder of the run that its files are brought to.
#[derive(Clone)]
pub struct AgentHandle {
    /// The agent.
    pub node: Arc<AgentNode>,
    /// The node's folder here.
    pub dir: PathBuf,
}

/// All agents of a run.
pub struct Agents(pub Vec<AgentHandle>);

impl AgentHandle {
    /// Brings the node's files here.
    pub(super) async fn fetch_files(&self) -> Result<(), AgentError> {
        let fetched = self.node.fetch(&self.dir, true).await?;
        if !fetched.left_out.is_empty() {
            let (node, files) = (&self.node.hello().name, fetched.left_out.len());
            tracing::warn!(node, files, "too much data to be fetched; the largest files stay out");
        }
        Ok(())
    }

    /// Brings the node's files, has the agent clean up, and says what went wrong with either.
    async fn shut_down(&self) -> Vec<AgentError> {
        [self.fetch_files().await.err(), self.node.leave().await.err()].into_iter().flatten().collect()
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
