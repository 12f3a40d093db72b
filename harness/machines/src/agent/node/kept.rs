//! Transfers the archives of a kept cluster between the controller and an agent.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use super::AgentNode;
use crate::agent::protocol::RequestBody;
use crate::nodes::keep_task::{Action, KeepTask};
use crate::nodes::{Answer, Task};

impl AgentNode {
    pub(super) async fn keep(&self, mut task: KeepTask) -> Result<Answer, String> {
        let mut download = None;
        match &mut task.0 {
            Action::Unpack { archive, .. } => *archive = self.upload(archive).await?,
            Action::Pack { archive, .. } => {
                let name = archive.file_name().unwrap_or_default().to_string_lossy().into_owned();
                let local = std::mem::replace(archive, PathBuf::from(&name));
                download = Some((local.with_file_name(""), name));
            }
            _ => {}
        }
        let answer = self.ask(RequestBody::Task(Task::Keep(task)), KeepTask::LIMIT).await?;
        if let Some((dir, name)) = download {
            self.fetch_file(&dir, &name).await.map_err(|error| error.to_string())?;
            // A later upload has the same permissions.
            let private = Permissions::from_mode(0o600);
            std::fs::set_permissions(dir.join(name), private).map_err(|error| error.to_string())?;
        }
        Ok(answer)
    }
}
