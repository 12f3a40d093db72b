//! A node in a container: whatever its agent can do, except what a container cannot.

use std::sync::Arc;

use async_trait::async_trait;

use crate::agent::AgentNode;
use crate::nodes::{Answer, Node, NodeError, NodeLoss, Task};

/// Why the data directory of a container does not go wrong.
const NO_DISK: &str =
    "a container's data is on the engine's own disk; take the local backend for disk faults";

/// A node in a container.
pub(super) struct ContainerNode {
    pub agent: Arc<AgentNode>,
}

#[async_trait]
impl Node for ContainerNode {
    async fn perform(&self, task: Task) -> Result<Answer, NodeError> {
        match task {
            Task::Disk(_) | Task::PowerFailure(_) | Task::Damage(_) => Ok(Answer::Cannot(NO_DISK.to_owned())),
            task => self.agent.perform(task).await,
        }
    }

    async fn lost(&self) -> NodeLoss {
        self.agent.lost().await
    }
}
