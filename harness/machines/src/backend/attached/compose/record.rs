//! What a run records of a project besides its nodes: its commit, its mounts, and the logs of the steps that run once.

use std::path::{Path, PathBuf};

use bollard::Docker;
use bollard::models::ContainerSummary;
use bollard::query_parameters::LogsOptionsBuilder;
use futures_util::StreamExt;
use model::deployment::{ContainerOrigin, Deployment, STEP_LOG_PREFIX};
use model::names::NODES;

use super::Project;
use crate::backend::attached::engine::SERVICE;
use crate::backend::attached::member_log::append;
use crate::backend::kubectl::{list, text};
use crate::host_info;

const MAX_STEP_LINES: &str = "10000";

impl Project {
    /// Makes the description of a copy that of the project. The copy has other mounts in place of some.
    pub(in crate::backend::attached) fn describe_original(&self, deployment: &mut Deployment) {
        deployment.commit = host_info::commit_at(self.location.main_dir());
        for container in &mut deployment.containers {
            let Some(ContainerOrigin::Compose { service, .. }) = &container.origin else { continue };
            let declared = list(&self.resolved["services"][service]["volumes"]);
            for volume in &mut container.volumes {
                match declared.iter().find(|mount| mount["target"] == *volume.path) {
                    Some(mount) => text(&mount["type"]).clone_into(&mut volume.kind),
                    // The image declares it, and the copy may have put it on a simulated disk.
                    None if !volume.read_only && volume.kind != "tmpfs" => {
                        "anonymous volume".clone_into(&mut volume.kind);
                    }
                    None => {}
                }
            }
        }
    }

    /// Copies the logs of those `containers` that run once into the directory of the run with these `nodes`.
    pub(super) async fn keep_step_logs(
        &self,
        docker: &Docker,
        containers: &[ContainerSummary],
        nodes: &[(String, PathBuf)],
    ) {
        // `try` stores no run.
        let all_nodes = nodes.first().and_then(|(_, dir)| dir.parent()).filter(|dir| dir.ends_with(NODES));
        let Some(run) = all_nodes.and_then(Path::parent) else { return };
        for container in containers {
            let name = container.labels.as_ref().and_then(|labels| labels.get(SERVICE));
            let step =
                self.services.iter().find(|service| Some(&service.name) == name && service.nodes.is_empty());
            let Some((step, id)) = step.zip(container.id.as_ref()) else { continue };
            let log = run.join(format!("{STEP_LOG_PREFIX}{}.log", step.role));
            let options = LogsOptionsBuilder::new().stdout(true).stderr(true).tail(MAX_STEP_LINES).build();
            let mut lines = docker.logs(id, Some(options));
            while let Some(Ok(line)) = lines.next().await {
                append(&log, &line.into_bytes());
            }
        }
    }
}
