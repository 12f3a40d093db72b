//! A node in a container, which forwards all tasks except disk faults to its agent.

use std::sync::Arc;

use async_trait::async_trait;

use crate::agent::AgentNode;
use crate::nodes::{Answer, Node, NodeError, NodeLoss, Task};

const NO_DISK: &str =
    "containers store their data on the engine's disk; use the local backend for disk faults";

pub(super) struct ContainerNode {
    pub agent: Arc<AgentNode>,
}

#[async_trait]
impl Node for ContainerNode {
    async fn perform(&self, mut task: Task) -> Result<Answer, NodeError> {
        if let Task::Launch(task) = &mut task {
            task.in_container = true;
        }
        match task {
            Task::Disk(_) | Task::PowerFailure(_) | Task::Damage(_) => Ok(Answer::Cannot(NO_DISK.to_owned())),
            Task::Start(_) | Task::Launch(_) => match self.agent.perform(task).await? {
                Answer::Cannot(reason) if reason.contains("No such file") => Ok(Answer::Cannot(format!(
                    "{reason}; give an image that contains the server with --image"
                ))),
                answer => Ok(answer),
            },
            task => self.agent.perform(task).await,
        }
    }

    async fn lost(&self) -> NodeLoss {
        self.agent.lost().await
    }
}
