//! What a Docker engine says about a container.

use std::collections::HashMap;
use std::path::{Path, PathBuf};

use async_trait::async_trait;
use bollard::container::LogOutput;
use bollard::exec::{CreateExecOptions, StartExecResults};
use bollard::models::MountPoint;
use bollard::query_parameters::InspectImageOptions;
use futures_util::StreamExt;
use model::deployment::{Container, ContainerOrigin, Deployment, Volume};

use super::{Engine, NUMBER, Ownership, SERVICE};
use crate::backend::attached::platform::{Inspected, Inventory, Member};
use crate::backend::docker::engine::is_podman;
use crate::backend::docker::states;
use crate::host_info;

const COMPOSE_VERSION: &str = "com.docker.compose.version";
const COMPOSE_FILES: &str = "com.docker.compose.project.config_files";
const ENV_FILES: &str = "com.docker.compose.project.environment_file";
const MAX_OUTPUT_BYTES: usize = 1 << 20;

impl Engine {
    async fn version(&self) -> Option<String> {
        let found = self.docker.version().await.ok()?;
        let engine = if is_podman(&found) { "Podman" } else { "Docker" };
        Some(format!("{engine} {}", found.version?))
    }

    /// Prefers the digest, with which another machine can pull the same image.
    async fn digest(&self, id: String) -> String {
        let pulled = self
            .docker
            .inspect_image(&id, None::<InspectImageOptions>)
            .await
            .ok()
            .and_then(|image| image.repo_digests);
        let digest = pulled.iter().flatten().find_map(|name| Some(name.split_once('@')?.1.to_owned()));
        digest.unwrap_or(id)
    }

    /// The copy of a project was made from no file. With `--env-file`, the files alone describe another project.
    fn files(&self, labels: &HashMap<String, String>) -> Vec<PathBuf> {
        let files = labels.get(COMPOSE_FILES).filter(|_| self.ownership == Ownership::Others);
        let files = Vec::from_iter(files.into_iter().flat_map(|files| files.split(',')).map(PathBuf::from));
        let usual = files.first().map(|file| file.with_file_name(".env"));
        let named = labels.get(ENV_FILES).filter(|named| !named.is_empty()).map(PathBuf::from);
        if named.is_none() || named == usual { files } else { Vec::new() }
    }
}

fn origin(labels: &HashMap<String, String>, files: Vec<PathBuf>) -> Option<ContainerOrigin> {
    let service = labels.get(SERVICE)?.clone();
    Some(ContainerOrigin::Compose { service, number: labels.get(NUMBER)?.parse().ok()?, files })
}

fn volume(mount: MountPoint) -> Volume {
    Volume {
        path: mount.destination.unwrap_or_default(),
        kind: mount.typ.map(|kind| kind.to_string()).unwrap_or_default(),
        read_only: mount.rw == Some(false),
    }
}

#[async_trait]
impl Inventory for Engine {
    async fn inspect(&self, node: &str, member: &Member) -> Option<Inspected> {
        let found = states::inspect(&self.docker, &member.id).await.ok()?;
        let config = found.config.unwrap_or_default();
        let labels = config.labels.unwrap_or_default();
        let mut volumes = Vec::from_iter(found.mounts.into_iter().flatten().map(volume));
        // The engine does not list these among the mounts.
        let in_memory = found.host_config.and_then(|host| host.tmpfs).unwrap_or_default().into_keys();
        volumes.extend(in_memory.map(|path| Volume { path, kind: "tmpfs".to_owned(), read_only: false }));
        volumes.sort_by(|one, other| one.path.cmp(&other.path));
        let files = self.files(&labels);
        let commit = files.first().and_then(|file| host_info::commit_at(Path::new(file)));
        let container = Container {
            node: node.to_owned(),
            image: config.image.unwrap_or_default(),
            digest: self.digest(found.image.unwrap_or_default()).await,
            command: config.entrypoint.into_iter().chain(config.cmd).flatten().collect(),
            volumes,
            server: None,
            origin: origin(&labels, files),
        };
        let mut versions = Vec::from_iter(self.version().await);
        // Some builds of Compose leave the label empty.
        let compose = labels.get(COMPOSE_VERSION).filter(|version| !version.is_empty());
        versions.extend(compose.map(|version| format!("Compose {version}")));
        let variables = config.env.iter().flatten().filter_map(|variable| variable.split_once('='));
        let environment = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        Some(Inspected {
            deployment: Deployment { versions, commit, containers: vec![container] },
            environment,
        })
    }

    async fn execute(
        &self,
        _: &str,
        member: &Member,
        words: &[String],
        variable: Option<&str>,
    ) -> Option<String> {
        let options = CreateExecOptions {
            cmd: Some(words.to_vec()),
            env: variable.map(|variable| vec![variable.to_owned()]),
            attach_stdout: Some(true),
            ..CreateExecOptions::default()
        };
        let id = self.docker.create_exec(&member.id, options).await.ok()?.id;
        let StartExecResults::Attached { mut output, .. } = self.docker.start_exec(&id, None).await.ok()?
        else {
            return None;
        };
        let mut bytes = Vec::new();
        while let Some(part) = output.next().await.filter(|_| bytes.len() < MAX_OUTPUT_BYTES) {
            if let LogOutput::StdOut { message } = part.ok()? {
                bytes.extend(message);
            }
        }
        // The engine may close the stream before it knows the exit code.
        let code = self.docker.inspect_exec(&id).await.ok()?.exit_code;
        code.is_none_or(|code| code == 0).then(|| String::from_utf8_lossy(&bytes).into_owned())
    }
}
