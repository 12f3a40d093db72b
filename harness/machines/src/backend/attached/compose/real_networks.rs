//! Lets a copy join the user's networks without taking part in the user's project.
//!
//! Compose gives a container the name of its service in every network, so the run itself connects the containers
//! before they start. Names must not cross in either direction:
//!
//! - In a real network, a container has no alias, no fixed address and a host name of its own.
//! - The engine's DNS asks a real network before an internal one, and also when a container of the copy is down. It
//!   skips a network in which the name is that of a link, so each name of the project is a link to nothing there.

use std::collections::BTreeSet;

use bollard::Docker;
use bollard::models::{EndpointSettings, NetworkConnectRequest};
use bollard::query_parameters::ListContainersOptions;

use super::stand_ins::{DEFAULT_BRIDGE, Use, started};
use super::{Allowance, Project, entries};
use crate::backend::attached::{AttachError, Options};
use crate::backend::docker::engine::{engine_error, is_gone, is_podman};
use crate::backend::docker::states;
use crate::backend::kubectl::{list, text};

/// No container has this name.
const NOBODY: &str = "stormglass.invalid";

impl Project {
    /// Returns the real networks that the services of a run join.
    pub(super) fn joined<'a>(&'a self, options: &'a Options) -> impl Iterator<Item = &'a Use> {
        let is_allowed = options.allowed.contains(&Allowance::ExternalNetworks);
        started(&self.replaced.networks, options).filter(move |_| is_allowed)
    }

    /// Returns the `hostname` of a service, if the engine would make it a name in a real network.
    pub(super) fn hidden_host_name(&self, service: &str, options: &Options) -> Option<&str> {
        let is_announced = self.joined(options).any(|it| it.service == service && it.name != DEFAULT_BRIDGE);
        self.resolved["services"][service]["hostname"].as_str().filter(|_| is_announced)
    }

    /// Fails if a service could take an address of the user's, or call the user's containers by theirs.
    pub(super) fn check_addresses(&self, options: &Options) -> Result<(), AttachError> {
        match self.joined(options).find(|used| used.has_fixed_address) {
            Some(Use { service, name, .. }) => Err(AttachError::Refused(format!(
                "the service `{service}` has a fixed address in the network `{name}`, so its copy and the original \
                 would get each other's requests; remove --allow external-networks, and the copy gets a private network"
            ))),
            None => Ok(()),
        }
    }

    pub(super) async fn check_real_networks(
        &self,
        docker: &Docker,
        options: &Options,
    ) -> Result<(), AttachError> {
        for name in BTreeSet::from_iter(self.joined(options).map(|used| &used.name)) {
            match docker.inspect_network(name, None).await {
                Err(error) if is_gone(&error) => {
                    return Err(AttachError::Refused(format!(
                        "the engine has no network `{name}`; remove --allow external-networks, and the copy gets a \
                         private one"
                    )));
                }
                found => drop(found.map_err(engine_error("inspect a network"))?),
            }
            self.check_names_stay_apart(docker, name).await?;
        }
        Ok(())
    }

    /// Podman ignores links, so there the copy would send its requests to the user's container of the same name.
    async fn check_names_stay_apart(&self, docker: &Docker, network: &str) -> Result<(), AttachError> {
        let version = docker.version().await.map_err(engine_error("report its version"))?;
        if !is_podman(&version) || network == DEFAULT_BRIDGE {
            return Ok(());
        }
        let namesakes = namesakes_in(docker, network, &self.names()).await?;
        if namesakes.is_empty() {
            return Ok(());
        }
        Err(AttachError::Refused(format!(
            "Podman would send the copy's requests to containers in the network `{network}` that have its names; \
             remove --allow external-networks, or stop these if nothing needs them: {}",
            Vec::from_iter(namesakes).join(", ")
        )))
    }

    /// Connects a container of `service`, which must not have started yet.
    pub(super) async fn join_real_networks(
        &self,
        docker: &Docker,
        container: &str,
        service: &str,
        options: &Options,
    ) -> Result<(), AttachError> {
        let links = Vec::from_iter(self.spellings(service).iter().map(|name| format!("{NOBODY}:{name}")));
        let own = self.joined(options).filter(|used| used.service == service);
        for network in BTreeSet::from_iter(own.map(|used| &used.name)) {
            let links = (network != DEFAULT_BRIDGE).then(|| links.clone());
            let endpoint_config = Some(EndpointSettings { links, ..EndpointSettings::default() });
            let request = NetworkConnectRequest { container: container.to_owned(), endpoint_config };
            let connected = docker.connect_network(network, request).await;
            connected.map_err(engine_error(format!("connect {service} to the network {network}")))?;
        }
        Ok(())
    }

    /// Returns every name of a container in the user's project, also of services that a run does not start.
    fn names(&self) -> BTreeSet<String> {
        let project = text(&self.resolved["name"]);
        let mut names = BTreeSet::new();
        for outline in &self.services {
            let name = &outline.name;
            let service = &self.resolved["services"][name];
            let aliases = entries(&service["networks"]).flat_map(|(_, settings)| list(&settings["aliases"]));
            let own = ["container_name", "hostname"].map(|field| &service[field]);
            names.extend(aliases.chain(own).filter_map(|name| name.as_str()).map(str::to_owned));
            let links = list(&service["links"]).iter().filter_map(|link| text(link).split_once(':'));
            names.extend(links.map(|(_, alias)| alias.to_owned()));
            for number in 1..=outline.nodes.len().max(1) {
                // Compose 1 wrote underscores.
                names.extend([format!("{project}-{name}-{number}"), format!("{project}_{name}_{number}")]);
            }
            names.insert(name.clone());
        }
        names
    }

    /// Returns these names as `service` may spell them. DNS ignores case, but links do not.
    pub(super) fn spellings(&self, service: &str) -> BTreeSet<String> {
        let settings = self.resolved["services"][service].to_string();
        let lower_settings = settings.to_ascii_lowercase();
        let mut all = BTreeSet::new();
        for name in self.names() {
            let lower = name.to_ascii_lowercase();
            let written = lower_settings.match_indices(&lower).map(|(at, _)| &settings[at..at + lower.len()]);
            all.extend(written.map(str::to_owned));
            all.extend([name.to_ascii_uppercase(), lower, name]);
        }
        all
    }
}

/// Returns the running containers that a network knows by one of `names`.
async fn namesakes_in(
    docker: &Docker,
    network: &str,
    names: &BTreeSet<String>,
) -> Result<BTreeSet<String>, AttachError> {
    let running = states::list(docker, ListContainersOptions::default()).await;
    let running = running.map_err(engine_error("list containers"))?;
    let mut namesakes = BTreeSet::new();
    for id in running.into_iter().filter_map(|container| container.id) {
        let found = match states::inspect(docker, &id).await {
            Err(error) if is_gone(&error) => continue,
            found => found.map_err(engine_error("inspect a container"))?,
        };
        let Some(endpoint) = found.network_settings.and_then(|all| all.networks?.remove(network)) else {
            continue;
        };
        let container = found.name.unwrap_or(id).trim_start_matches('/').to_owned();
        let mut known_as = endpoint.aliases.unwrap_or_default();
        known_as.extend(found.config.and_then(|config| config.hostname));
        known_as.push(container.clone());
        if known_as.iter().any(|known| names.iter().any(|name| name.eq_ignore_ascii_case(known))) {
            namesakes.insert(container);
        }
    }
    Ok(namesakes)
}
