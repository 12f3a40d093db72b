//! One container, with our agent as its main process.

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
    AttachContainerOptionsBuilder, CreateContainerOptionsBuilder, InspectContainerOptions,
    StartContainerOptions, UploadToContainerOptionsBuilder,
};
use bytes::Bytes;

use super::engine::{DockerError, engine_error};
use super::owner::Owner;

/// Where an agent keeps the data directory and the server's log.
pub(super) const NODE_DIR: &str = "/node";
/// An agent that has not heard from the controller for so long ends, and its container with it.
const LEASE: Duration = Duration::from_secs(5);

/// What the agent needs beside what a container has: `NET_ADMIN` for its firewall, `SYS_PTRACE` to
/// set the server's clock wrong. The engine's usual seccomp profile allows all that follows from them.
const CAPABILITIES: [&str; 2] = ["NET_ADMIN", "SYS_PTRACE"];

/// TCP settings as in the local world, for the same reason: after a long cut a connection would
/// stay silent for as long again, and that would be measured as the system's recovery. Only together;
/// a container that asks for a setting which its kernel lacks does not start.
const TCP_SETTINGS: [(&str, &str); 2] =
    [("net.ipv4.tcp_rto_max_ms", "1000"), ("net.ipv4.tcp_retries2", "255")];

/// What all containers of a run have in common.
pub(super) struct ContainerTemplate<'a> {
    pub owner: &'a Owner,
    pub network: &'a str,
    pub image: &'a str,
    /// The words that start our program there.
    pub program: &'a [String],
    /// Files to unpack there first; none if the image has them.
    pub archive: Option<Bytes>,
}

/// What the container of a node is called.
pub(super) fn name(owner: &Owner, node: &str) -> String {
    format!("stormglass-{}-{node}", owner.run)
}

/// Makes and starts the container of a node. Returns its id, and the agent's standard streams.
pub(super) async fn start(
    docker: &Docker,
    node: &str,
    template: &ContainerTemplate<'_>,
) -> Result<(String, AttachContainerResults), DockerError> {
    let doing = |what: &str| engine_error(format!("{what} the container of {node}"));
    let options = CreateContainerOptionsBuilder::new().name(&name(template.owner, node)).build();
    let created = docker.create_container(Some(options), body(node, template));
    let id = created.await.map_err(doing("make"))?.id;
    if let Some(archive) = template.archive.clone() {
        let to_root = UploadToContainerOptionsBuilder::new().path("/").build();
        let uploaded = docker.upload_to_container(&id, Some(to_root), bollard::body_full(archive));
        uploaded.await.map_err(doing("bring our program into"))?;
    }
    // Before it starts, so that we miss nothing of what it says.
    let all = AttachContainerOptionsBuilder::new().stream(true).stdin(true).stdout(true).stderr(true).build();
    let streams = docker.attach_container(&id, Some(all)).await.map_err(doing("attach to"))?;
    docker.start_container(&id, None::<StartContainerOptions>).await.map_err(doing("start"))?;
    Ok((id, streams))
}

/// The address of a running container in the run's network.
pub(super) async fn address(docker: &Docker, id: &str, network: &str) -> Result<IpAddr, DockerError> {
    let found = docker.inspect_container(id, None::<InspectContainerOptions>).await;
    let networks =
        found.map_err(engine_error("inspect a container"))?.network_settings.and_then(|all| all.networks);
    let endpoint = networks.and_then(|mut networks| networks.remove(network));
    endpoint.and_then(|endpoint| endpoint.ip_address?.parse().ok()).ok_or_else(|| DockerError::Refused {
        doing: format!("give a container an address in {network}"),
        message: "it has none".to_owned(),
    })
}

fn body(node: &str, template: &ContainerTemplate) -> ContainerCreateBody {
    let lease = format!("{}s", LEASE.as_secs());
    let agent = ["agent", "--dir", NODE_DIR, "--name", node, "--lease", &lease].map(str::to_owned);
    let endpoint = EndpointSettings { aliases: Some(vec![node.to_owned()]), ..EndpointSettings::default() };
    ContainerCreateBody {
        image: Some(template.image.to_owned()),
        hostname: Some(node.to_owned()),
        // Whatever the image would start, and as whomever.
        entrypoint: Some(template.program.to_vec()),
        cmd: Some(agent.to_vec()),
        user: Some("0".to_owned()),
        labels: Some(template.owner.labels()),
        // The agent ends when its standard input does, and that ends with our connection.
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
            // Orphans of the server need somebody who reaps them, and the agent is busy.
            init: Some(true),
            cap_add: Some(CAPABILITIES.map(str::to_owned).to_vec()),
            sysctls: Some(tcp_settings()),
            // What the agent says is for us, not for the engine's disk.
            log_config: Some(HostConfigLogConfig { typ: Some("none".to_owned()), config: None }),
            ..HostConfig::default()
        }),
        ..ContainerCreateBody::default()
    }
}

fn tcp_settings() -> HashMap<String, String> {
    // The engine's kernel is ours, or we could not reach the containers.
    let known = |name: &str| Path::new("/proc/sys").join(name.replace('.', "/")).exists();
    let settings = TCP_SETTINGS.iter().filter(|_| TCP_SETTINGS.iter().all(|(name, _)| known(name)));
    settings.map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}
