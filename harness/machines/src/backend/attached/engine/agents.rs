//! The containers of the agents: sidecars, and those that serve a disk.

use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, PoisonError};

use bollard::Docker;
use bollard::models::{ContainerCreateBody, DeviceMapping, HostConfig, HostConfigLogConfig};
use bollard::query_parameters::{CreateContainerOptionsBuilder, RemoveContainerOptionsBuilder};

use super::Ownership;
use crate::agent::Pipe;
use crate::agent::sidecar_args::SidecarArgs;
use crate::backend::attached::AttachError;
use crate::backend::attached::platform::Duty;
use crate::backend::docker::bundle::AgentBundle;
use crate::backend::docker::container::{CAPABILITIES, attach_and_start, name};
use crate::backend::docker::engine::engine_error;
use crate::backend::docker::leftovers::UNDOES;
use crate::backend::docker::owner::Owner;
use crate::backend::docker::streams::Output;
use crate::backend::docker::{DockerError, image};
use crate::nodes::volume_disk::NO_PROPAGATION;

const FUSE: &str = "/dev/fuse";
/// Where the agent of a disk sees the directory with all disks.
const DISKS: &str = "/disks";
/// Docker says this about a directory from which no mount can propagate.
const NOT_SHARED: &str = "not a shared";

/// The image that has only this binary, for the containers of one run.
pub(in crate::backend::attached) struct AgentImage {
    name: String,
    command: Vec<String>,
    owner: Owner,
    /// The engine may still be removing an earlier sidecar of the same node.
    created: AtomicU32,
    /// The id of each sidecar, after that of its container.
    sidecars: Mutex<Vec<(String, String)>>,
}

/// Where a sidecar runs.
pub(super) struct Placement<'a> {
    /// The id of the container that it joins.
    pub(super) container: &'a str,
    pub(super) duty: Duty,
    /// Its security options.
    pub(super) security: Vec<String>,
}

/// Returns the agent that a container can have. One in a namespace of the host would reach far beyond it.
pub(super) fn duty(host: &HostConfig) -> Option<Duty> {
    let network = host.network_mode.as_deref().unwrap_or_default();
    let shares_host = network == "host" || host.pid_mode.as_deref() == Some("host");
    let has_own_network = network != "none" && !network.starts_with("container:");
    (!shares_host).then_some(Duty { network: has_own_network, processes: true })
}

impl AgentImage {
    /// Creates the image unless the engine has it.
    pub(in crate::backend::attached) async fn provide(
        docker: &Docker,
        owner: &Owner,
    ) -> Result<Self, AttachError> {
        let bundle = AgentBundle::of_this_program();
        let bundle = bundle
            .map_err(|source| AttachError::local("pack the stormglass binary for a container", source))?;
        let name = image::of_this_program(docker, &bundle).await?;
        Ok(AgentImage {
            name,
            command: bundle.command(),
            owner: owner.clone(),
            created: AtomicU32::new(0),
            sidecars: Mutex::default(),
        })
    }

    /// Creates a container that runs `stormglass` with these words, and returns its id.
    pub(in crate::backend::attached) async fn create(
        &self,
        docker: &Docker,
        purpose: &str,
        words: Vec<String>,
        host: HostConfig,
        must_undo: bool,
    ) -> Result<String, AttachError> {
        let mut labels = self.owner.labels();
        labels.extend(must_undo.then(|| (UNDOES.to_owned(), String::new())));
        let body = ContainerCreateBody {
            image: Some(self.name.clone()),
            entrypoint: Some(self.command.clone()),
            cmd: Some(words),
            labels: Some(labels),
            // The agent exits when its standard input closes, which happens when the controller disconnects.
            open_stdin: Some(true),
            stdin_once: Some(true),
            attach_stdin: Some(true),
            attach_stdout: Some(true),
            attach_stderr: Some(true),
            host_config: Some(HostConfig {
                auto_remove: Some(true),
                // The agent's output has the data of clients, which the engine must not log.
                log_config: Some(HostConfigLogConfig { typ: Some("none".to_owned()), config: None }),
                ..host
            }),
            ..ContainerCreateBody::default()
        };
        let name = name(&self.owner, &format!("{purpose}.{}", self.created.fetch_add(1, Relaxed)));
        let created =
            docker.create_container(Some(CreateContainerOptionsBuilder::new().name(&name).build()), body);
        Ok(created.await.map_err(engine_error(format!("create the container {name}")))?.id)
    }

    pub(super) async fn open_sidecar(
        &self,
        docker: &Docker,
        node: &str,
        placement: Placement<'_>,
        ownership: Ownership,
        errors: &Path,
    ) -> Result<Pipe, AttachError> {
        let Placement { container, duty, security } = placement;
        let shared = format!("container:{container}");
        let host = HostConfig {
            network_mode: Some(if duty.network { shared.clone() } else { "none".to_owned() }),
            pid_mode: Some(shared),
            cap_add: Some(CAPABILITIES.map(str::to_owned).to_vec()),
            security_opt: Some(security),
            ..HostConfig::default()
        };
        let args = SidecarArgs {
            name: node.to_owned(),
            network: duty.network,
            container: Some(container.to_owned()),
            ..SidecarArgs::default()
        };
        let purpose = format!("{node}.agent");
        let id = self.create(docker, &purpose, args.words(), host, ownership == Ownership::Others).await?;
        self.sidecars().push((container.to_owned(), id.clone()));
        Ok(open(docker, &id, &format!("the agent of {node}"), errors).await?)
    }

    fn sidecars(&self) -> MutexGuard<'_, Vec<(String, String)>> {
        self.sidecars.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Removes the sidecars of a container that has ended. The engine may have done so already.
    pub(super) async fn remove_sidecars(&self, docker: &Docker, container: &str) {
        let own = Vec::from_iter(self.sidecars().extract_if(.., |(joined, _)| joined == container));
        for (_, sidecar) in own {
            let options = RemoveContainerOptionsBuilder::new().force(true).build();
            let _ = docker.remove_container(&sidecar, Some(options)).await;
        }
    }

    /// Starts an agent that mounts a disk on the directory `node` in the engine's directory `disks`.
    pub(in crate::backend::attached) async fn open_disk(
        &self,
        docker: &Docker,
        node: &str,
        disks: &str,
        seed: u64,
        errors: &Path,
    ) -> Result<Pipe, AttachError> {
        let device = DeviceMapping {
            path_on_host: Some(FUSE.to_owned()),
            path_in_container: Some(FUSE.to_owned()),
            cgroup_permissions: Some("rwm".to_owned()),
        };
        let host = HostConfig {
            network_mode: Some("none".to_owned()),
            // The disk learns from `/proc` which call is behind a request.
            pid_mode: Some("host".to_owned()),
            cap_add: Some(["SYS_ADMIN", "SYS_PTRACE"].map(str::to_owned).to_vec()),
            devices: Some(vec![device]),
            // The default profile forbids every mount.
            security_opt: Some(vec!["apparmor=unconfined".to_owned()]),
            binds: Some(vec![format!("{disks}:{DISKS}:rshared")]),
            ..HostConfig::default()
        };
        let args = SidecarArgs {
            name: node.to_owned(),
            disk: Some(Path::new(DISKS).join(node)),
            seed,
            ..SidecarArgs::default()
        };
        let id = self.create(docker, &format!("{node}.disk"), args.words(), host, true).await?;
        open(docker, &id, &format!("the disk of {node}"), errors).await.map_err(|error| match error {
            DockerError::Refused { message, .. } if message.contains(NOT_SHARED) => {
                AttachError::Refused(format!("{NO_PROPAGATION}. The engine says: {message}"))
            }
            other => other.into(),
        })
    }
}

async fn open(docker: &Docker, id: &str, what: &str, errors: &Path) -> Result<Pipe, DockerError> {
    let streams = attach_and_start(docker, id, what).await?;
    Ok(Pipe {
        reader: Box::new(Output::new(streams.output, errors.to_owned())),
        writer: Box::new(streams.input),
    })
}
