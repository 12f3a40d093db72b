//! Lets the workers of a copy report their jobs, at this machine's address in one of their networks.
//!
//! An agent could not take the reports: it arrives after its container has started, and a worker may have a job by then.

use std::net::{IpAddr, Ipv4Addr, TcpListener};
use std::sync::Arc;

use bollard::Docker;
use serde_json::{Value as Json, json};

use super::{Project, entries};
use crate::backend::attached::AttachError;
use crate::backend::docker::engine::engine_error;
use crate::backend::kubectl::text;
use crate::nodes::inbox::{self, Inbox};

/// The port of one service. Its replicas have the same variables.
pub(in crate::backend::attached) struct JobPort {
    nodes: Vec<String>,
    listener: TcpListener,
}

impl JobPort {
    /// `owner` returns the node that has an address now.
    pub(in crate::backend::attached) fn into_inbox(
        self,
        owner: impl Fn(IpAddr) -> Option<String> + Send + Sync + 'static,
    ) -> Inbox {
        let JobPort { nodes, listener } = self;
        let senders = move |sender| match nodes.as_slice() {
            // It may use the network of another container.
            [only] => owner(sender).map(|_| only.clone()),
            _ => owner(sender).filter(|node| nodes.contains(node)),
        };
        Inbox { listener, senders: Arc::new(senders) }
    }

    pub(in crate::backend::attached) fn unreachable() -> AttachError {
        AttachError::Refused(
            "workers cannot report their jobs, because this machine has no IPv4 address in their network; run \
             Stormglass on the machine of the engine, with Docker rather than Podman, or use the workload `set` or `queue`"
                .to_owned(),
        )
    }
}

impl Project {
    /// Opens a port for each service, and names it in `copy`. The networks must exist.
    pub(super) async fn open_job_ports(
        &self,
        docker: &Docker,
        copy: &mut Json,
    ) -> Result<Vec<JobPort>, AttachError> {
        let mut ports = Vec::new();
        for service in self.services.iter().filter(|service| !service.nodes.is_empty()) {
            let Some(network) = network_of(copy, &service.name) else { continue };
            let found =
                docker.inspect_network(network, None).await.map_err(engine_error("inspect a network"))?;
            let pools = found.ipam.and_then(|ipam| ipam.config).unwrap_or_default();
            let own = pools.iter().find_map(|pool| own_address_in(pool.subnet.as_ref()?));
            let failed = |source| AttachError::local("open a port for the reports of workers", source);
            let listener = inbox::listen(own.ok_or_else(JobPort::unreachable)?).map_err(failed)?;
            let address = listener.local_addr().map_err(failed)?;
            copy["services"][&service.name]["environment"][inbox::VARIABLE] = json!(address);
            ports.push(JobPort { nodes: service.nodes.clone(), listener });
        }
        Ok(ports)
    }
}

/// Returns the engine's name for the first network of a service.
fn network_of<'a>(copy: &'a Json, service: &str) -> Option<&'a str> {
    let shared = text(&copy["services"][service]["network_mode"]).strip_prefix("service:");
    let (key, _) = entries(&copy["services"][shared.unwrap_or(service)]["networks"]).next()?;
    copy["networks"][key]["name"].as_str()
}

fn own_address_in(subnet: &str) -> Option<IpAddr> {
    let (base, bits) = subnet.split_once('/')?;
    let mask = !u32::MAX.checked_shr(bits.parse().ok()?)?;
    let base = u32::from(base.parse::<Ipv4Addr>().ok()?) & mask;
    let own = inbox::own_address_towards(Ipv4Addr::from(base | 1).into()).ok()?;
    matches!(own, IpAddr::V4(own) if u32::from(own) & mask == base).then_some(own)
}
