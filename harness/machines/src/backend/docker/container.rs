//! Creates a container with the agent as its main process.

use std::collections::HashMap;
use std::net::IpAddr;
use std::path::Path;
use std::time::Duration;

use bollard::Docker;
use bollard::container::AttachContainerResults;
use bollard::models::{
    ContainerCreateBody, EndpointSettings, HostConfig, HostConfigLogConfig, NetworkingConfig,
};
use bollard::query_parameters::{
    AttachContainerOptionsBuilder, CreateContainerOptionsBuilder, StartContainerOptions,
    UploadToContainerOptionsBuilder,
};
use bytes::Bytes;

use super::engine::{DockerError, engine_error};
use super::owner::Owner;
use super::states;

/// Where an agent keeps the data directory and the server's log.
pub(super) const NODE_DIR: &str = "/node";
/// The agent exits, and its container with it, after this long without a message from the controller.
const LEASE: Duration = Duration::from_secs(5);

/// The extra capabilities that the agent needs: `NET_ADMIN` for the firewall and `SYS_PTRACE` for clock
/// faults. The engine's default seccomp profile allows the corresponding system calls.
pub(in crate::backend) const CAPABILITIES: [&str; 2] = ["NET_ADMIN", "SYS_PTRACE"];

/// Caps TCP's retransmission backoff, as the local backend does. Otherwise a connection could stay
/// silent after a partition for as long as the partition lasted, which would count as the system's
/// recovery time.
///
/// Both settings are applied or neither. A container fails to start if its kernel lacks a requested
/// setting.
const TCP_SETTINGS: [(&str, &str); 2] =
    [("net.ipv4.tcp_rto_max_ms", "1000"), ("net.ipv4.tcp_retries2", "255")];

/// The settings shared by all containers of a run.
pub(super) struct ContainerTemplate<'a> {
    pub owner: &'a Owner,
    pub network: &'a str,
    pub image: &'a str,
    /// The command that starts Stormglass in the container.
    pub program: &'a [String],
    /// An archive to unpack before the start, or `None` if the image already has the agent.
    pub archive: Option<Bytes>,
}

/// Returns the name of a node's container.
pub(in crate::backend) fn name(owner: &Owner, node: &str) -> String {
    format!("stormglass-{}-{node}", owner.run)
}

/// Creates and starts a node's container. Returns its id and the agent's standard streams.
pub(super) async fn start(
    docker: &Docker,
    node: &str,
    template: &ContainerTemplate<'_>,
) -> Result<(String, AttachContainerResults), DockerError> {
    let doing = |what: &str| engine_error(format!("{what} the container of {node}"));
    let options = CreateContainerOptionsBuilder::new().name(&name(template.owner, node)).build();
    let created = docker.create_container(Some(options), body(node, template));
    let id = created.await.map_err(doing("create"))?.id;
    if let Some(archive) = template.archive.clone() {
        let to_root = UploadToContainerOptionsBuilder::new().path("/").build();
        let uploaded = docker.upload_to_container(&id, Some(to_root), bollard::body_full(archive));
        uploaded.await.map_err(doing("copy the agent into"))?;
    }
    let streams = attach_and_start(docker, &id, node).await?;
    Ok((id, streams))
}

/// Starts a container whose main process is an agent, and returns its standard streams.
pub(in crate::backend) async fn attach_and_start(
    docker: &Docker,
    id: &str,
    node: &str,
) -> Result<AttachContainerResults, DockerError> {
    let doing = |what: &str| engine_error(format!("{what} the container of {node}"));
    // Attach before the start so that no output is lost.
    let all = AttachContainerOptionsBuilder::new().stream(true).stdin(true).stdout(true).stderr(true).build();
    let streams = docker.attach_container(id, Some(all)).await.map_err(doing("attach to"))?;
    docker.start_container(id, None::<StartContainerOptions>).await.map_err(doing("start"))?;
    Ok(streams)
}

/// Returns the address of a running container in the run's network.
pub(super) async fn address(docker: &Docker, id: &str, network: &str) -> Result<IpAddr, DockerError> {
    let found = states::inspect(docker, id).await;
    let networks =
        found.map_err(engine_error("inspect a container"))?.network_settings.and_then(|all| all.networks);
    let endpoint = networks.and_then(|mut networks| networks.remove(network));
    endpoint.and_then(|endpoint| endpoint.ip_address?.parse().ok()).ok_or_else(|| DockerError::Refused {
        doing: format!("give a container an address in {network}"),
        message: "the container has no IP address".to_owned(),
    })
}

fn body(node: &str, template: &ContainerTemplate) -> ContainerCreateBody {
    let lease = format!("{}s", LEASE.as_secs());
    let agent = ["agent", "--dir", NODE_DIR, "--name", node, "--lease", &lease].map(str::to_owned);
    let endpoint = EndpointSettings { aliases: Some(vec![node.to_owned()]), ..EndpointSettings::default() };
    ContainerCreateBody {
        image: Some(template.image.to_owned()),
        hostname: Some(node.to_owned()),
        // Override the image's entry point and user.
        entrypoint: Some(template.program.to_vec()),
        cmd: Some(agent.to_vec()),
        user: Some("0".to_owned()),
        labels: Some(template.owner.labels()),
        // The agent exits when its standard input closes, which happens when the controller disconnects.
        open_stdin: Some(true),
        stdin_once: Some(true),
        attach_stdin: Some(true),
        attach_stdout: Some(true),
        attach_stderr: Some(true),
        networking_config: Some(NetworkingConfig {
            endpoints_config: Some(HashMap::from([(template.network.to_owned(), endpoint)])),
        }),
        host_config: Some(HostConfig {
            network_mode: Some(template.network.to_owned()),
            auto_remove: Some(true),
            // An init process reaps the server's orphans, which the agent does not do.
            init: Some(true),
            cap_add: Some(CAPABILITIES.map(str::to_owned).to_vec()),
            sysctls: Some(tcp_settings()),
            // The agent's output is protocol traffic, which the engine should not log.
            log_config: Some(HostConfigLogConfig { typ: Some("none".to_owned()), config: None }),
            ..HostConfig::default()
        }),
        ..ContainerCreateBody::default()
    }
}

fn tcp_settings() -> HashMap<String, String> {
    // The engine shares this kernel, or the containers would be unreachable.
    let known = |name: &str| Path::new("/proc/sys").join(name.replace('.', "/")).exists();
    let settings = TCP_SETTINGS.iter().filter(|_| TCP_SETTINGS.iter().all(|(name, _)| known(name)));
    settings.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}
