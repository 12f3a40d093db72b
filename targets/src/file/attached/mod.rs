//! A target whose servers Compose or Kubernetes starts. It has the clients of another target, and a role for each
//! service.
//!
//! | Module | Contents |
//! |---|---|
//! | `clients` | a target file, read for its clients alone |
//! | `products` | recognizes the servers of the built-in clients |
//! | `proxies` | the proxies through which a run is suggested |
//! | `selection` | which services a run has |
//! | `companions` | recognizes Sentinels and setup steps |
//! | `topology` | which servers seem to belong together, and the runs to suggest |
//! | `settings` | reads the variables, commands and files of a container |
//! | `logins`, `tls`, `secrets` | what clients and masks take from those |
//! | `servers` | which nodes listen for clients, and how long a run waits for them |
//! | `announcing`, `answering` | the first contact with Redis or etcd, and with the other products |
//! | `sample_requests` | a write and a read for the steps of a finding |
//! | `test_ports` | the port and the login of each container, for the user's own tests |
//! | `adapter` | the interface to the harness |
//!
//! These modules take what is special about a product from its descriptor, `targets/src/clients/NAME/product.rs`.

mod adapter;
mod announcing;
mod answering;
pub(super) mod clients;
mod companions;
mod logins;
mod products;
mod proxies;
mod sample_requests;
mod secrets;
mod selection;
mod servers;
mod settings;
mod test_ports;
mod tls;
mod topology;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock};

use workloads::internal::Field;

use super::{FileTarget, option_error, read_file};
use crate::adapter::Adapter;
use crate::adapter::attachment::ServiceOutline;
use crate::adapter::service::{Role, Service};
use crate::clients::product::Product;
use crate::clients::product::login::Options;
use crate::clients::product::shape::Shape;
use crate::existing_servers::footprint::Footprint;
use crate::systems::endpoints::Endpoints;
use crate::systems::redis_lock;
use crate::types::{NodeAddress, OptionError};
pub use clients::{BARE_PROJECT, bare_project};
pub use products::target_for;
pub use sample_requests::SampleRequests;
pub use selection::NamedService;
use selection::System;
use servers::Learned;
pub use topology::{SuggestedRun, suggested_runs};

/// The containers or pods that a target is to test.
pub struct Deployment<'a> {
    /// All services that the run may use.
    pub services: &'a [ServiceOutline],
    /// The values of `--service`.
    pub named: &'a [NamedService],
    /// Whether the containers run already, and have other users.
    pub is_shared: bool,
    /// Whether the user's own tests drive the run.
    pub is_for_tests: bool,
    /// The file or the selector that defines them.
    pub place: &'a str,
    /// The seed of the run.
    pub seed: u64,
}

/// A target for a [`Deployment`].
pub struct Attached {
    /// Its roles are the services that keep running.
    pub target: Arc<dyn Adapter>,
    /// The names of all services that the run has.
    pub services: Vec<String>,
    /// The ports by which to recognize the server among the containers of a pod, the likeliest first.
    pub ports: Vec<u16>,
}

enum Clients {
    /// Those of `--endpoint`, which follow the addresses that Redis and etcd announce.
    Discovered(Box<Endpoints>),
    OfFile(Box<FileTarget>),
}

struct AttachedTarget {
    name: String,
    clients: Clients,
    product: Option<&'static Product>,
    /// Whether the user's file has the addresses of the servers.
    has_own_addresses: bool,
    services: Vec<ServiceOutline>,
    roles: Vec<Role>,
    named: Vec<NamedService>,
    /// The nodes that should turn out to be servers or Sentinels.
    expected: Vec<String>,
    /// The nodes that seem to serve clients, before they run.
    likely: Vec<String>,
    /// Those of them that are proxies.
    entrances: Vec<String>,
    /// The proxies that stand in for servers, because none is known behind them.
    lone_proxies: Vec<String>,
    /// The services that the run leaves out. Their URLs can have logins.
    others: Vec<ServiceOutline>,
    /// Whether a read can show a write that is lost later, although it was never acknowledged.
    shows_uncommitted: bool,
    /// The data of the clients on running containers, unless [`Endpoints`] has that.
    footprint: Option<Arc<Footprint>>,
    learned: Mutex<Learned>,
    found: OnceLock<Found>,
    unfinished_steps: OnceLock<Vec<String>>,
    is_shared: bool,
    is_for_tests: bool,
    test_ports: OnceLock<test_ports::TestPorts>,
}

/// What the first contact has found.
#[derive(Default)]
struct Found {
    /// The nodes that clients use.
    serving: Vec<String>,
    /// The servers behind those, if they are proxies, each with its address.
    behind: BTreeMap<String, String>,
    /// The login and the other options that the user has not given.
    options: Options,
}

/// Returns a target with the clients of `target`, which is built in or was read from `file`.
///
/// # Errors
/// Fails if those clients cannot test the deployment, or a service is unknown.
pub fn attach(
    target: &dyn Adapter,
    file: Option<&Path>,
    deployment: &Deployment<'_>,
) -> Result<Attached, OptionError> {
    let all = deployment.services;
    let is_bare = file.is_none() && target.name() == BARE_PROJECT;
    let of_file = match file {
        Some(path) => Some(clients_of_file(target, path)?),
        None => is_bare.then(bare_project).transpose().map_err(option_error)?,
    };
    let is_application = of_file.is_some();
    let protocol = match (&of_file, target.about().endpoint_kind) {
        (Some(of_file), _) => of_file.definition.client.driver().map(|driver| driver.name),
        (None, Some(kind)) => {
            Product::all().find(|it| it.driver.endpoints == Some(kind)).map(|it| it.protocol)
        }
        (None, None) => {
            Some(clients::protocol_of_built_in(target.name()).ok_or_else(|| without_clients(target))?)
        }
    };
    let own_service = of_file.as_ref().and_then(|it| it.definition.containers.as_ref()?.service.as_ref());
    let product = protocol.and_then(Product::of);
    let mut named = deployment.named.to_vec();
    selection::check_names(&named, all)?;
    if let Some(service) = own_service.filter(|_| named.is_empty()) {
        named.push(NamedService { name: service.text.clone(), container: None, port: None });
        selection::check_names(&named, all)
            .map_err(|error| option_error(service.location.error(error.reason)))?;
    }
    if of_file.as_ref().is_some_and(|it| !it.definition.client.is_used()) && named.is_empty() {
        let lasting = all.iter().filter(|it| !it.nodes.is_empty() && !companions::is_setup_step(it));
        named.extend(lasting.map(|it| NamedService { name: it.name.clone(), container: None, port: None }));
    }
    named.iter_mut().for_each(|named| named.infer_port(product, all));
    let wholes = Vec::from_iter(all.iter().filter(|service| !service.is_part).cloned());
    if is_application && named.is_empty() && wholes.len() > 1 {
        return Err(OptionError { reason: "name the services that serve clients with --service".to_owned() });
    }
    let system = match named.is_empty() {
        true => System::of_product(product, &wholes),
        // A target file has the addresses of only the services that it names.
        false => System::of_named(product.filter(|_| !is_application), &named, &wholes),
    };
    let is_redlock = target.name() == redis_lock::NAME && target.about().has_independent_servers;
    // Running servers can be asked at once.
    if let Some(product) = product.filter(|_| named.is_empty() && !is_redlock && !deployment.is_shared) {
        system.check_related(product, all)?;
    }
    // An application needs all its parts, and the containers of others are there in any case.
    let names = match is_application || deployment.is_shared {
        true => all.iter().map(|service| service.name.clone()).collect(),
        false => {
            let members = all.iter().filter(|service| system.has(service));
            let mut names = Vec::from_iter(members.map(|service| service.name.clone()));
            names.extend(topology::coordinators(&system.servers, all));
            selection::with_setup_steps(selection::with_needs(names, all), all)
        }
    };
    let mut services = Vec::from_iter(all.iter().filter(|service| names.contains(&service.name)).cloned());
    services.retain(|service| !service.nodes.is_empty());
    let is_sentinel =
        |service: &ServiceOutline| product.is_some_and(|it| companions::is_sentinel(it, service));
    let is_entrance = |service: &ServiceOutline| system.entrances.contains(&service.name);
    // The nodes that clients use come first, and Sentinels follow their servers.
    services.sort_by_key(|service| (!system.has(service), !is_entrance(service), is_sentinel(service)));

    let nodes_of = |is_meant: &dyn Fn(&ServiceOutline) -> bool| {
        let meant = services.iter().filter(|service| system.has(service) && is_meant(service));
        Vec::from_iter(meant.flat_map(|service| service.nodes.clone()))
    };
    let expected = nodes_of(&|_| true);
    let entrances = nodes_of(&is_entrance);
    let servers = nodes_of(&|service| !is_entrance(service) && !is_sentinel(service));
    let is_only_proxy = |service: &ServiceOutline| {
        products::is_proxy(service) && product.is_some_and(|product| !product.is_started_by(service))
    };
    let lone_proxies = nodes_of(&|service| !is_entrance(service) && is_only_proxy(service));
    let likely = [&entrances, &servers, &expected].into_iter().find(|nodes| !nodes.is_empty());
    let likely = likely.cloned().unwrap_or_default();
    if likely.is_empty() {
        let reason = format!(
            "no service that keeps running seems to be a server for {}; name one with --service",
            target.name()
        );
        return Err(OptionError { reason });
    }
    let footprint = (deployment.is_shared && !is_application && target.about().endpoint_kind.is_none())
        .then(|| Arc::new(Footprint::of_named_data(deployment.seed)));
    let may_be_clustered = |service: &ServiceOutline| {
        service.is_built || product.is_some_and(|product| topology::is_clustered(product, service))
    };
    let shape = Shape {
        is_replicated: servers.len() > 1,
        is_standalone: servers.len() == 1 && !services.iter().any(may_be_clustered),
        run_name: footprint.as_ref().map(|footprint| footprint.record().run_name()),
    };
    let clients = match (of_file, target.about().endpoint_kind) {
        (Some(of_file), _) => Clients::OfFile(Box::new(of_file)),
        (None, Some(kind)) => {
            let endpoints = Endpoints::without_addresses(kind, deployment.seed)?.with_resolved_secrets();
            Clients::Discovered(Box::new(if is_redlock { endpoints.with_redlock() } else { endpoints }))
        }
        (None, None) => {
            let name = match product.filter(|product| product.protocol == target.name()) {
                Some(product) => topology::variant_of(product, &system.servers, all),
                None => target.name(),
            };
            let built_in = FileTarget::clients_of_built_in(name, &shape);
            Clients::OfFile(Box::new(built_in.ok_or_else(|| without_clients(target))?))
        }
    };
    let elects_primary = clients.adapter().about().elects_primary || clients.has_discovery();
    let role = |service: &ServiceOutline| Role {
        name: service.role.clone(),
        nodes: service.nodes.clone(),
        place: deployment.place.to_owned(),
        is_own: is_application && target_for(service).is_none(),
        is_spared: service.is_spared || companions::is_setup_step(service) && !system.has(service),
        is_part: service.is_part,
        has_readiness: true,
        has_data: service.takes_disk,
        elects_primary: elects_primary
            && !service.nodes.iter().any(|node| lone_proxies.contains(node))
            && service.nodes.iter().any(|node| match entrances.is_empty() {
                true => likely.contains(node),
                false => servers.contains(node),
            }),
        ..Role::default()
    };
    let mut ports = Vec::from_iter(named.iter().filter_map(|named| named.port));
    ports.extend(clients.literal_port());
    ports.extend(product.map(|product| product.port));
    let target = AttachedTarget {
        name: target.name().to_owned(),
        roles: services.iter().map(role).collect(),
        others: all.iter().filter(|service| !names.contains(&service.name)).cloned().collect(),
        shows_uncommitted: !is_application
            && product.is_some_and(|product| (product.client_changes)(&shape).shows_uncommitted),
        learned: Mutex::new(Learned::of(all)),
        clients,
        product,
        has_own_addresses: is_application,
        services,
        named,
        expected,
        likely,
        entrances,
        lone_proxies,
        footprint,
        found: OnceLock::new(),
        unfinished_steps: OnceLock::new(),
        is_shared: deployment.is_shared,
        is_for_tests: deployment.is_for_tests,
        test_ports: OnceLock::new(),
    };
    Ok(Attached { target: Arc::new(target), services: names, ports })
}

fn without_clients(target: &dyn Adapter) -> OptionError {
    let name = target.name();
    OptionError {
        reason: format!("{name} runs only on nodes that Stormglass starts; remove the flags for containers"),
    }
}

fn clients_of_file(target: &dyn Adapter, path: &Path) -> Result<FileTarget, OptionError> {
    if target.about().is_stepped || !target.roles().is_empty() {
        let reason = format!(
            "{} starts its own servers; `stormglass new tests --compose FILE` writes a file for containers",
            path.display()
        );
        return Err(OptionError { reason });
    }
    let (text, base_dir) = read_file(path).map_err(option_error)?;
    let top = Field::from_toml(path, &text).map_err(option_error)?;
    let read =
        if clients::describes_containers(&top) { FileTarget::of_containers } else { FileTarget::clients_of };
    read(&top, &text, base_dir).map_err(option_error)
}

impl Clients {
    fn adapter(&self) -> &dyn Adapter {
        match self {
            Clients::Discovered(endpoints) => endpoints.as_ref(),
            Clients::OfFile(target) => target.as_ref(),
        }
    }

    /// Returns the port of a file's `address`, unless a template computes it.
    fn literal_port(&self) -> Option<u16> {
        let Clients::OfFile(target) = self else { return None };
        let (_, port) = target.definition.client.address.text.rsplit_once(':')?;
        port.parse().ok()
    }

    /// Returns whether the clients find a primary by asking the servers.
    fn has_discovery(&self) -> bool {
        matches!(self, Clients::Discovered(endpoints) if !endpoints.about().has_independent_servers)
    }
}

impl AttachedTarget {
    fn is_expected(&self, node: &str) -> bool {
        self.expected.iter().any(|own| own == node)
    }

    /// Returns whether a node may turn out to be a server.
    fn is_candidate(&self, node: &str) -> bool {
        self.is_expected(node) || self.named.is_empty()
    }

    /// Returns whether a node is known to serve clients. None is before the servers are found.
    fn serves(&self, node: &NodeAddress) -> bool {
        self.found.get().is_some_and(|found| found.serving.iter().any(|own| own == node.name.as_str()))
    }

    fn is_entrance(&self, node: &str) -> bool {
        self.entrances.iter().any(|own| own == node)
    }

    /// Returns whether the role that a node reports is that of another.
    fn has_borrowed_role(&self, node: &str) -> bool {
        self.is_entrance(node) || self.lone_proxies.iter().any(|own| own == node)
    }

    /// Returns the address of a server that clients reach only through a proxy.
    fn address_behind(&self, node: &NodeAddress) -> Option<&str> {
        self.found.get()?.behind.get(node.name.as_str()).map(String::as_str)
    }

    fn service_of(&self, node: &str) -> Option<&ServiceOutline> {
        self.services.iter().find(|service| service.nodes.iter().any(|own| own == node))
    }

    /// Returns the servers among `cluster`, in the order in which the clients know them.
    fn servers(&self, cluster: &[NodeAddress]) -> Vec<NodeAddress> {
        let names = self.serving_nodes().iter();
        names.filter_map(|name| cluster.iter().find(|node| node.name.as_str() == name).cloned()).collect()
    }
}

#[cfg(test)]
mod tests;
