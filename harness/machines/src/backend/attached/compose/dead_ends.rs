//! Creates the networks of a copy, with a default route that leads nowhere.
//!
//! Many servers choose their interface or their own address by the default route. Since Docker 25, an internal network
//! has none. So the containers get a gateway at an address that nothing has.
//!
//! This machine has an address in each network, usually the first one. A project can name that address to reach the
//! user's own servers, so in the copy this machine gets another one.

use std::net::Ipv4Addr;

use bollard::Docker;
use bollard::models::NetworkCreateRequest;
use serde_json::{Value as Json, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;

use super::{Allowance, Project, entries};
use crate::backend::attached::{AttachError, Options};
use crate::backend::docker::engine::{engine_error, host, is_podman};
use crate::backend::kubectl::{list, text};

/// Docker's bridge driver gives containers the reserved address of this name as their gateway.
const GATEWAY: &str = "DefaultGatewayIPv4";
const MASQUERADE: &str = "com.docker.network.bridge.enable_ip_masquerade";
/// Nothing listens there, so an unknown name fails at once. A server behind the gateway would take seconds, and
/// Sentinel, for one, does nothing else while it looks up a stopped container.
const NO_DNS: &str = "127.0.0.12";
/// Another run can take a subnet between the two steps of choosing it.
const MAX_TRIES: usize = 10;
const MAX_ANSWER_BYTES: u64 = 1 << 16;
pub(super) const SUBNETS_TAKEN: &str = "another network has the project's fixed subnets. Give the copy other subnets and \
    addresses in a second --compose file. Or stop your own instance, but it then serves no requests during the test";

/// Returns the highest address of an IPv4 subnet that `settings` do not mention.
fn unused_address(subnet: &str, settings: &str) -> Option<Ipv4Addr> {
    let (base, bits) = subnet.split_once('/')?;
    let hosts = u32::MAX.checked_shr(bits.parse().ok()?)?;
    let base = u32::from(base.parse::<Ipv4Addr>().ok()?) & !hosts;
    // The first address is usually that of the bridge.
    let mut candidates = (2..hosts).rev().take(64).map(|host| Ipv4Addr::from(base | host));
    candidates.find(|address| !settings.contains(&format!("\"{address}\"")))
}

/// Gives the bridge of an IPv4 pool the unused address below that of the dead end.
fn move_bridge(pool: &mut Json, settings: &str) {
    let subnet = text(&pool["subnet"]);
    let Some(dead_end) = unused_address(subnet, settings) else { return };
    if let Some(address) = unused_address(subnet, &format!("{settings}\"{dead_end}\"")) {
        pool["gateway"] = json!(address);
    }
}

impl Project {
    /// Returns whether a network of the project loses its default route in a copy.
    pub(super) fn lacks_route(&self, network: &str, options: &Options) -> bool {
        let is_open = options.allowed.contains(&Allowance::Internet);
        !is_open
            && self.resolved["networks"][network]["internal"] != true
            && !self.takes_dead_end(network, options)
    }

    fn takes_dead_end(&self, network: &str, options: &Options) -> bool {
        let settings = &self.resolved["networks"][network];
        let pools = list(&settings["ipam"]["config"]);
        let is_plain = settings["internal"] != true
            && settings["enable_ipv6"] != true
            && settings["enable_ipv4"] != false
            && ["", "default"].contains(&text(&settings["ipam"]["driver"]))
            && pools.len() <= 1
            && pools.iter().all(|pool| self.gateway_in(text(&pool["subnet"])).is_some());
        // Such a service has the route of the real network.
        let has_real_route = self
            .joined(options)
            .any(|used| self.resolved["services"][&used.service]["networks"].get(network).is_some());
        is_plain && !has_real_route && !options.allowed.contains(&Allowance::Internet)
    }

    fn gateway_in(&self, subnet: &str) -> Option<Ipv4Addr> {
        unused_address(subnet, &self.resolved.to_string())
    }

    /// Creates those networks of `copy` that take a dead end. The others stay internal, and Compose creates them.
    pub(super) async fn create_dead_ends(
        &self,
        docker: &Docker,
        copy: &mut Json,
        options: &Options,
    ) -> Result<(), AttachError> {
        let version = docker.version().await.map_err(engine_error("report its version"))?;
        let is_podman = is_podman(&version);
        let mut created = Vec::new();
        for (key, network) in entries(&copy["networks"]).filter(|(key, _)| self.takes_dead_end(key, options))
        {
            if self.create_dead_end(docker, network, is_podman).await? {
                created.push(key.clone());
            } else {
                crate::output::err(format!(
                    "warning: on this engine, the network `{key}` gives no default route"
                ));
            }
        }
        for key in &created {
            copy["networks"][key] = json!({"name": copy["networks"][key]["name"], "external": true});
        }
        let internal = copy["networks"].as_object_mut().into_iter().flat_map(|all| all.values_mut());
        for network in internal.filter(|_| !options.allowed.contains(&Allowance::Internet)) {
            for pool in network.pointer_mut("/ipam/config").and_then(Json::as_array_mut).into_iter().flatten()
            {
                move_bridge(pool, &self.resolved.to_string());
            }
        }
        // Podman's networks stay internal, and then forward no query.
        if !is_podman {
            self.keep_queries_inside(copy, &created);
        }
        Ok(())
    }

    fn keep_queries_inside(&self, copy: &mut Json, networks: &[String]) {
        let of_services = entries(&self.resolved["services"]).flat_map(|(_, it)| entries(&it["networks"]));
        let own_addresses = Vec::from_iter(of_services.map(|(_, settings)| &settings["ipv4_address"]));
        for service in copy["services"].as_object_mut().into_iter().flat_map(|all| all.values_mut()) {
            if networks.iter().any(|key| service["networks"].get(key).is_some()) {
                let mut servers = list(&service["dns"]).to_vec();
                servers.retain(|server| own_addresses.contains(&server) || text(server).starts_with("127."));
                service["dns"] = if servers.is_empty() { json!([NO_DNS]) } else { json!(servers) };
            }
        }
    }

    /// Returns `false` if the engine cannot create such a network.
    async fn create_dead_end(
        &self,
        docker: &Docker,
        network: &Json,
        is_podman: bool,
    ) -> Result<bool, AttachError> {
        let fixed = list(&network["ipam"]["config"]).first();
        let mut failure = String::new();
        for _ in 0..if fixed.is_some() { 1 } else { MAX_TRIES } {
            let mut pool = match fixed {
                Some(pool) => pool.clone(),
                None => json!({"subnet": free_subnet(docker, network).await?}),
            };
            let Some(gateway) = self.gateway_in(text(&pool["subnet"])) else { return Ok(false) };
            move_bridge(&mut pool, &self.resolved.to_string());
            if is_podman {
                if create_on_podman(network, &pool, gateway).await.is_some() {
                    return Ok(true);
                }
                continue;
            }
            match create_on_docker(docker, network, &pool, gateway).await {
                Ok(()) => return confirm(docker, text(&network["name"])).await,
                Err(error) => failure = error.to_string(),
            }
        }
        if is_podman {
            return Ok(false);
        }
        let remedy = if fixed.is_some() && failure.contains("overlaps") {
            format!("; {SUBNETS_TAKEN}")
        } else {
            String::new()
        };
        Err(AttachError::Failed(format!("{failure}{remedy}")))
    }
}

fn request(settings: Json) -> Result<NetworkCreateRequest, AttachError> {
    serde_json::from_value(settings)
        .map_err(|error| AttachError::Failed(format!("cannot describe a network of the copy: {error}")))
}

/// Lets the engine choose a subnet, because it knows its pools and the routes of its machine.
async fn free_subnet(docker: &Docker, network: &Json) -> Result<String, AttachError> {
    let name = text(&network["name"]);
    let trial = request(json!({"Name": name, "Labels": network["labels"], "Internal": true}))?;
    docker.create_network(trial).await.map_err(engine_error("create a network"))?;
    let found = docker.inspect_network(name, None).await.map_err(engine_error("inspect a network"))?;
    docker.remove_network(name).await.map_err(engine_error("remove a network"))?;
    let subnets = found.ipam.and_then(|ipam| ipam.config).unwrap_or_default().into_iter();
    Ok(subnets.filter_map(|pool| pool.subnet).find(|subnet| !subnet.contains(':')).unwrap_or_default())
}

async fn create_on_docker(
    docker: &Docker,
    network: &Json,
    pool: &Json,
    gateway: Ipv4Addr,
) -> Result<(), AttachError> {
    let mut reserved = pool["aux_addresses"].clone();
    reserved[GATEWAY] = json!(gateway);
    let mut driver_options = network["driver_opts"].clone();
    // A container that sets a route of its own still gets no answer from another machine.
    driver_options[MASQUERADE] = json!("false");
    let pool = json!({
        "Subnet": pool["subnet"], "IPRange": pool["ip_range"], "Gateway": pool["gateway"], "AuxiliaryAddresses": reserved,
    });
    let settings = json!({
        "Name": network["name"], "Driver": "bridge", "Labels": network["labels"], "Options": driver_options,
        // The engine's default could give it IPv6, with a real gateway.
        "EnableIPv6": false,
        "IPAM": {"Driver": "default", "Config": [pool]},
    });
    docker.create_network(request(settings)?).await.map_err(engine_error("create a network"))?;
    Ok(())
}

/// Removes the network if the engine has ignored the gateway, because it would then lead outside.
async fn confirm(docker: &Docker, name: &str) -> Result<bool, AttachError> {
    let found = docker.inspect_network(name, None).await.map_err(engine_error("inspect a network"))?;
    let pools = found.ipam.and_then(|ipam| ipam.config).unwrap_or_default();
    let mut reserved = pools.iter().filter_map(|pool| pool.auxiliary_addresses.as_ref());
    let has_gateway = reserved.any(|addresses| addresses.contains_key(GATEWAY));
    if !has_gateway {
        docker.remove_network(name).await.map_err(engine_error("remove a network"))?;
    }
    Ok(has_gateway)
}

/// Only Podman's own API takes routes, and the client library has no call for it.
async fn create_on_podman(network: &Json, pool: &Json, gateway: Ipv4Addr) -> Option<()> {
    let body = json!({
        "name": network["name"], "driver": "bridge", "labels": network["labels"], "internal": true, "dns_enabled": true,
        "subnets": [{"subnet": pool["subnet"], "gateway": pool["gateway"]}],
        "routes": [{"destination": "0.0.0.0/0", "gateway": gateway}],
    });
    let body = body.to_string();
    let mut stream = UnixStream::connect(host().strip_prefix("unix://")?).await.ok()?;
    let head = "POST /v4.0.0/libpod/networks/create HTTP/1.0\r\nContent-Type: application/json";
    let request = format!("{head}\r\nContent-Length: {}\r\n\r\n{body}", body.len());
    stream.write_all(request.as_bytes()).await.ok()?;
    let mut answer = String::new();
    stream.take(MAX_ANSWER_BYTES).read_to_string(&mut answer).await.ok()?;
    (answer.split(' ').nth(1) == Some("200")).then_some(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_gateway_is_the_last_address_that_the_project_leaves_free() {
        let found = |subnet, settings| unused_address(subnet, settings).map(|address| address.to_string());
        assert_eq!(found("172.18.0.0/16", "").as_deref(), Some("172.18.255.254"));
        assert_eq!(found("10.5.0.1/24", r#"{"ipv4_address":"10.5.0.254"}"#).as_deref(), Some("10.5.0.253"));
        for subnet in ["10.5.0.0/31", "10.5.0.0/32", "10.5.0.0/33", "fd00::/64", "10.5.0.0", ""] {
            assert_eq!(found(subnet, ""), None, "{subnet}");
        }
    }
}
