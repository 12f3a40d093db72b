//! Decides from the outline of a deployment which services a run has, and which of them should serve clients.

use std::str::FromStr;

use workloads::nearest::did_you_mean;

use super::companions::{is_sentinel, is_setup_step};
use super::products::{SENTINEL_PORT, is_proxy, target_for};
use super::topology::{self, refers_to};
use crate::adapter::attachment::ServiceOutline;
use crate::clients::product::Product;
use crate::types::OptionError;

/// The value of `--service`: `NAME` or `NAME:PORT`. For pods, `NAME/CONTAINER` can take the place of the name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamedService {
    pub(super) name: String,
    pub(super) container: Option<String>,
    pub(super) port: Option<u16>,
}

impl FromStr for NamedService {
    type Err = OptionError;

    fn from_str(text: &str) -> Result<Self, OptionError> {
        let malformed = || OptionError { reason: "write a service, such as `db` or `db:6380`".to_owned() };
        let (name, port) = match text.split_once(':') {
            Some((name, port)) => {
                (name, Some(port.parse().ok().filter(|port| *port > 0).ok_or_else(malformed)?))
            }
            None => (text, None),
        };
        let (name, container) = name.split_once('/').map_or((name, None), |(name, it)| (name, Some(it)));
        if name.is_empty() || container == Some("") {
            return Err(malformed());
        }
        Ok(NamedService { name: name.to_owned(), container: container.map(str::to_owned), port })
    }
}

impl std::fmt::Display for NamedService {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.name)?;
        self.container.as_ref().map_or(Ok(()), |container| write!(f, "/{container}"))?;
        self.port.map_or(Ok(()), |port| write!(f, ":{port}"))
    }
}

impl NamedService {
    /// Returns the service and the container of its pods, if one is named.
    pub fn container(&self) -> Option<(&str, &str)> {
        Some((&self.name, self.container.as_ref()?))
    }

    /// Takes the port that its container declares, since another container of the pod may have the usual one.
    pub(super) fn infer_port(&mut self, product: Option<&Product>, all: &[ServiceOutline]) {
        let Some((product, service)) = product.zip(all.iter().find(|service| self.is(service))) else {
            return;
        };
        // A Sentinel leads clients to the server beside it.
        let is_sentinel = is_sentinel(product, service) || service.ports == [SENTINEL_PORT];
        if self.container.is_some() && !service.ports.contains(&product.port) && !is_sentinel {
            self.port = self.port.or(service.ports.first().copied());
        }
    }

    pub(super) fn is(&self, service: &ServiceOutline) -> bool {
        self.name == service.name || self.name == service.role
    }
}

/// Fails if a name is not that of a service which keeps running.
pub(super) fn check_names(named: &[NamedService], all: &[ServiceOutline]) -> Result<(), OptionError> {
    let Some(unknown) = named.iter().find(|named| !all.iter().any(|service| named.is(service))) else {
        return Ok(());
    };
    let known = Vec::from_iter(all.iter().map(|service| service.name.as_str()));
    let hint = did_you_mean(&unknown.name, &known);
    let reason = format!("unknown service `{}`{hint}; expected one of: {}", unknown.name, known.join(", "));
    Err(OptionError { reason })
}

/// Returns the names of the services that seem to be part of a product, with its Sentinels and setup steps.
fn of_product(product: Option<&Product>, all: &[ServiceOutline]) -> Vec<String> {
    let names = |is_part: &dyn Fn(&ServiceOutline) -> bool| {
        Vec::from_iter(all.iter().filter(|service| is_part(service)).map(|service| service.name.clone()))
    };
    let everything = names(&|_| true);
    let Some(product) = product else { return everything };
    let certain = names(&|service| product.is_in(service));
    // The image of a service that the project builds says nothing.
    let has_servers = all.iter().any(|service| product.is_in(service) && !is_sentinel(product, service));
    let is_built_part = |service: &ServiceOutline| {
        let serves = service.ports.contains(&product.port) || is_sentinel(product, service) || !has_servers;
        service.is_built && product.may_be_in(service) && serves && !is_proxy(service)
    };
    let likely = names(&|service| product.is_in(service) || is_built_part(service));
    let possible = names(&|service| product.may_be_in(service) && !is_proxy(service));
    match (certain.is_empty(), possible.is_empty()) {
        (false, _) => likely,
        (true, false) => possible,
        (true, true) => {
            names(&|service| target_for(service).is_none() && !is_client_of_replicas(service, all))
        }
    }
}

/// The services of the system that a run tests.
pub(super) struct System {
    /// Those that run the product.
    pub(super) servers: Vec<String>,
    /// The proxies through which clients reach them, if any.
    pub(super) entrances: Vec<String>,
}

impl System {
    /// Takes the services that the user has named, and adds the servers behind those that are proxies.
    pub(super) fn of_named(
        product: Option<&Product>,
        named: &[NamedService],
        all: &[ServiceOutline],
    ) -> Self {
        let mut system = System { servers: Vec::new(), entrances: Vec::new() };
        for service in all.iter().filter(|service| named.iter().any(|named| named.is(service))) {
            let may_be_proxy =
                |product: &&Product| !product.is_in(service) && (is_proxy(service) || !service.is_built);
            let behind = product.filter(may_be_proxy).map(|product| topology::behind(product, service, all));
            match behind.filter(|behind| !behind.is_empty()) {
                Some(behind) => {
                    system.entrances.push(service.name.clone());
                    system.servers.extend(behind);
                }
                None => system.servers.push(service.name.clone()),
            }
        }
        system
    }

    /// Takes the servers of a product. Clients use those themselves, unless it has routers.
    pub(super) fn of_product(product: Option<&Product>, all: &[ServiceOutline]) -> Self {
        let lasting = Vec::from_iter(all.iter().filter(|service| !is_setup_step(service)).cloned());
        let is_router = |service: &&ServiceOutline| {
            product.is_some_and(|it| it.proxies.has_routers && it.has_image(service)) && is_proxy(service)
        };
        let entrances = lasting.iter().filter(is_router).map(|service| service.name.clone()).collect();
        System { servers: of_product(product, &lasting), entrances }
    }

    pub(super) fn has(&self, service: &ServiceOutline) -> bool {
        self.servers.contains(&service.name) || self.entrances.contains(&service.name)
    }

    /// Fails if the settings show servers that have nothing to do with each other.
    pub(super) fn check_related(&self, product: &Product, all: &[ServiceOutline]) -> Result<(), OptionError> {
        let mut certain = topology::servers_of(product, all);
        certain.retain(|name| self.servers.contains(name));
        let systems = topology::systems(product, &certain, all);
        if systems.len() < 2 || !self.entrances.is_empty() {
            return Ok(());
        }
        let reason = format!(
            "the project has {} unrelated {} systems; choose one with {}",
            systems.len(),
            product.protocol,
            topology::choices(&systems)
        );
        Err(OptionError { reason })
    }
}

/// Returns whether a service is one container that waits for several of another image, and that nothing needs.
fn is_client_of_replicas(service: &ServiceOutline, all: &[ServiceOutline]) -> bool {
    let needed =
        all.iter().filter(|other| service.needs.contains(&other.name) && other.image != service.image);
    let replicas: usize = needed.map(|other| other.nodes.len()).sum();
    let is_needed = all.iter().any(|other| other.needs.contains(&service.name));
    service.nodes.len() == 1 && replicas > 1 && !is_needed
}

/// Adds the setup steps that need only services in `names`, or other such steps.
pub(super) fn with_setup_steps(mut names: Vec<String>, all: &[ServiceOutline]) -> Vec<String> {
    let is_due = |step: &ServiceOutline, names: &[String]| {
        let chosen = Vec::from_iter(all.iter().filter(|service| names.contains(&service.name)));
        let is_for_chosen = chosen.iter().any(|service| refers_to(step, service))
            || step.needs.is_empty() && chosen.iter().any(|service| service.image == step.image);
        is_for_chosen && step.needs.iter().all(|needed| names.contains(needed))
    };
    let steps = Vec::from_iter(all.iter().filter(|service| is_setup_step(service)));
    while let Some(step) = steps.iter().find(|step| !names.contains(&step.name) && is_due(step, &names)) {
        names.push(step.name.clone());
    }
    names
}

/// Adds the services that those in `names` need.
pub(super) fn with_needs(mut names: Vec<String>, all: &[ServiceOutline]) -> Vec<String> {
    let mut next = 0;
    while let Some(name) = names.get(next).cloned() {
        let needs = all.iter().filter(|service| service.name == name).flat_map(|service| &service.needs);
        for needed in needs {
            if !names.contains(needed) {
                names.push(needed.clone());
            }
        }
        next += 1;
    }
    names
}
