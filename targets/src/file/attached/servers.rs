//! Finds the servers among the running containers, and decides how long to wait for them.

use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;

use super::clients::client_of;
use super::products::Ports;
use super::secrets::Collector;
use super::{AttachedTarget, Clients, companions, logins, tls};
use crate::adapter::ExistingServers;
use crate::adapter::attachment::{
    Activity, Attachment, DeploymentSecrets, ServiceOutline, Starting, Unready,
};
use crate::clients::product::Product;
use crate::clients::product::login::Options;
use crate::clients::product::settings::ContainerSettings;
use crate::types::{NodeAddress, TargetOptions};

/// How long nothing may happen before the run goes on without a server, or without its meeting the others. Sentinels ask
/// for new replicas every 10 s.
const PATIENCE: Duration = Duration::from_secs(30);
/// The same before the run takes the servers as they are, although a script might still change them.
const SHORT_PATIENCE: Duration = Duration::from_secs(10);
/// The same before a refused login is final. A server may create its users right after it has opened its port.
const LOGIN_PATIENCE: Duration = Duration::from_secs(2);
/// How much of the `sleep` in a setup step adds to the patience. The harness gives up soon after that.
const MAX_SLEEP: Duration = Duration::from_secs(25);
/// The usual port of an HAProxy in front of a database.
const HAPROXY_PORT: u16 = 5000;

/// A node with the ports on which it serves the protocol.
pub(super) struct Listener<'a> {
    pub(super) node: &'a NodeAddress,
    pub(super) ports: Ports,
    pub(super) settings: Arc<ContainerSettings>,
}

/// Which waits are not over yet.
#[derive(Clone, Copy)]
pub(super) struct Patience {
    pub(super) for_servers: bool,
    pub(super) for_scripts: bool,
    pub(super) for_logins: bool,
}

/// One attempt to contact the servers.
pub(super) struct Attempt<'a> {
    pub(super) listeners: Vec<Listener<'a>>,
    pub(super) patience: Patience,
    /// The options that the user has given.
    pub(super) given: &'a TargetOptions,
    pub(super) warnings: Vec<String>,
}

/// What the attempts have read from the containers.
pub(super) struct Learned {
    /// The settings of each node, with the ports on which it listened when they were read.
    settings: BTreeMap<String, (Vec<u16>, Arc<ContainerSettings>)>,
    collector: Collector,
    secrets: Arc<DeploymentSecrets>,
}

impl Learned {
    pub(super) fn of(services: &[ServiceOutline]) -> Self {
        let collector = Collector::of(services);
        Learned { settings: BTreeMap::new(), secrets: Arc::new(collector.secrets.clone()), collector }
    }

    fn collect(&mut self, add: impl FnOnce(&mut Collector)) {
        add(&mut self.collector);
        if *self.secrets != self.collector.secrets {
            self.secrets = Arc::new(self.collector.secrets.clone());
        }
    }
}

#[async_trait]
impl Attachment for AttachedTarget {
    async fn find_servers(
        &self,
        start: &Starting<'_>,
        options: &TargetOptions,
    ) -> Result<Vec<String>, Unready> {
        let mut running = Vec::new();
        for (node, activity) in start.cluster.iter().zip(start.activities) {
            if let Some(activity) = activity {
                running.push((node, activity, self.settings_of(&node.name, activity, start).await));
            }
        }
        let waits = |limit: Duration| start.quiet < limit && !self.is_shared;
        // A step that resets the data during the load would look like a loss.
        let steps = Vec::from_iter(
            running.iter().filter(|(node, activity, _)| self.is_working_step(&node.name, activity)),
        );
        if let Some((step, ..)) =
            steps.iter().find(|(_, step, _)| waits(PATIENCE + step.sleep().min(MAX_SLEEP)))
        {
            return Err(Unready::NotYet(format!("the setup step {} has not finished", step.name)));
        }
        let steps = Vec::from_iter(steps.iter().map(|(node, ..)| node.name.to_string()));

        let (test_ports, closed) = self.find_test_ports(if self.is_for_tests { &running } else { &[] });
        if let Some(closed) = closed.filter(|_| waits(PATIENCE)) {
            return Err(closed);
        }

        running.retain(|(node, ..)| self.is_candidate(&node.name));
        let product = self.product.filter(|_| !self.has_own_addresses);
        let initializing = running
            .iter()
            .find(|(node, activity, _)| self.is_expected(&node.name) && activity.is_initializing());
        if let Some((node, ..)) = initializing.filter(|_| product.is_some() && waits(SHORT_PATIENCE)) {
            return Err(Unready::NotYet(format!("the start script of {} has not finished", node.name)));
        }
        // A target file starts the whole application, which may create its own user.
        let may_get_users = initializing.is_some() || self.has_own_addresses && self.services.len() > 1;
        let patience = Patience {
            for_servers: waits(PATIENCE),
            for_scripts: waits(SHORT_PATIENCE),
            for_logins: waits(if may_get_users { PATIENCE } else { LOGIN_PATIENCE }),
        };
        let mut attempt = Attempt { listeners: Vec::new(), patience, given: options, warnings: Vec::new() };
        match product {
            Some(product) => self.find_listeners(product, running, &mut attempt)?,
            None => attempt.listeners.extend(running.into_iter().map(|(node, _, settings)| Listener {
                node,
                ports: Ports::default(),
                settings,
            })),
        }
        let found = match &self.clients {
            Clients::Discovered(endpoints) => self.contact_announcing(endpoints, &mut attempt).await?,
            Clients::OfFile(target) => self.contact_answering(target, &mut attempt).await?,
        };
        let _ = self.found.set(found);
        let _ = self.test_ports.set(test_ports);
        let _ = self.unfinished_steps.set(steps);
        Ok(attempt.warnings)
    }

    fn secrets(&self) -> Arc<DeploymentSecrets> {
        Arc::clone(&self.learned().secrets)
    }

    async fn reported_settings(
        &self,
        node: &NodeAddress,
    ) -> Option<(&'static str, BTreeMap<String, String>)> {
        let behind = self.address_behind(node);
        if behind.is_none() && (!self.serves(node) || self.is_entrance(&node.name)) {
            return None;
        }
        let (protocol, address) = match &self.clients {
            Clients::Discovered(endpoints) => {
                let address = behind.map(str::to_owned).or_else(|| endpoints.endpoint(node))?;
                (endpoints.known_system()?.protocol(), address)
            }
            Clients::OfFile(target) => client_of(target, node)?,
        };
        Some((self.product?.protocol, protocol.settings(&address).await?))
    }

    fn unfinished_steps(&self) -> &[String] {
        self.unfinished_steps.get().map_or(&[], Vec::as_slice)
    }
}

impl AttachedTarget {
    fn learned(&self) -> MutexGuard<'_, Learned> {
        self.learned.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads the settings again when a port opens, because a start script may have written them just before.
    async fn settings_of(
        &self,
        node: &str,
        activity: &Activity,
        start: &Starting<'_>,
    ) -> Arc<ContainerSettings> {
        let known = self.learned().settings.get(node).cloned();
        if let Some((_, settings)) = known.filter(|(ports, _)| *ports == activity.listening) {
            return settings;
        }
        let Some(service) = self.service_of(node) else { return Arc::default() };
        let product = self.product.filter(|_| self.is_expected(node) && !self.has_own_addresses);
        let settings = Arc::new(
            ContainerSettings::of_node(service, node, start.inside, product.map(|it| it.usual_files)).await,
        );
        let mut learned = self.learned();
        learned.collect(|collector| collector.add_settings(&settings));
        learned.settings.insert(node.to_owned(), (activity.listening.clone(), Arc::clone(&settings)));
        settings
    }

    /// Returns the ways to connect, the simplest first, and the logins to try on each.
    pub(super) fn ways_and_logins(&self, attempt: &Attempt<'_>) -> (Vec<Options>, Vec<Options>) {
        let Some(product) = self.product.filter(|_| !self.has_own_addresses) else {
            return (vec![Options::new()], vec![Options::new()]);
        };
        // The variables of a proxy are often only those for its own checks.
        let mut listeners = Vec::from_iter(&attempt.listeners);
        listeners.sort_by_key(|it| (it.ports.server.is_none(), self.is_entrance(&it.node.name)));
        let servers = Vec::from_iter(listeners.iter().map(|listener| listener.settings.as_ref()));
        let others =
            Vec::from_iter(self.services.iter().chain(&self.others).map(ContainerSettings::of_outline));
        let logins = logins::candidates(product, &servers, &others, attempt.given);
        self.learned().collect(|collector| logins.iter().for_each(|login| collector.add_login(login)));
        (tls::candidates(product, &servers, attempt.given), logins)
    }

    /// Returns the error for a login that `node` has refused.
    pub(super) fn refusal(&self, attempt: &Attempt<'_>, node: &str, reason: &str) -> Unready {
        if attempt.patience.for_logins {
            return Unready::NotYet(format!("{node} refuses the login: {reason}"));
        }
        let all = self.clients.adapter().options();
        let known = |names: &[&str]| {
            let known = names.iter().filter(|name| all.iter().any(|option| option.name == **name));
            Vec::from_iter(known.map(|name| format!("--opt {name}=…"))).join(", ")
        };
        let remedy =
            match (self.has_own_addresses, known(&["user", "password", "token", "database", "vhost"])) {
                (true, _) => "correct the login in [client] of the target file".to_owned(),
                (false, login) => {
                    let tls =
                        Some(known(&["tls", "tls-ca", "tls-cert", "tls-key"])).filter(|tls| !tls.is_empty());
                    let tls = tls.map(|tls| format!("; for TLS, {tls}")).unwrap_or_default();
                    format!("give the login with {login}, where a secret can be env:NAME or file:PATH{tls}")
                }
            };
        Unready::Refused(format!("{node} refuses the login: {}; {remedy}", reason.trim_end_matches('.')))
    }

    /// Returns the error for servers that are several `systems`, each given by its nodes.
    pub(super) fn strangers(&self, systems: &[Vec<&str>], evidence: &str) -> Unready {
        let services = |nodes: &Vec<&str>| {
            let mut names =
                Vec::from_iter(nodes.iter().filter_map(|node| Some(self.service_of(node)?.name.clone())));
            names.dedup();
            names
        };
        let mut choices = Vec::from_iter(systems.iter().map(services));
        choices.dedup();
        let remedy = match choices.len() {
            0 | 1 => "let the deployment join them, or run only one".to_owned(),
            _ => format!(
                "let the deployment join them, or choose one with {}",
                super::topology::choices(&choices)
            ),
        };
        Unready::Refused(format!("{evidence}; {remedy}"))
    }

    fn is_working_step(&self, node: &str, activity: &Activity) -> bool {
        let is_step = !self.is_expected(node) && self.service_of(node).is_some_and(companions::is_setup_step);
        is_step && activity.listening.is_empty() && !activity.is_parked()
    }

    fn find_listeners<'a>(
        &self,
        product: &Product,
        candidates: Vec<(&'a NodeAddress, &Activity, Arc<ContainerSettings>)>,
        attempt: &mut Attempt<'a>,
    ) -> Result<(), Unready> {
        // A proxy has the port of the servers, but not their program.
        let knows_programs =
            self.named.is_empty() && candidates.iter().any(|(_, seen, _)| product.runs_in(seen));
        let mut silent = Vec::new();
        for (node, activity, settings) in candidates {
            let ports = self.ports_of(product, &node.name, activity, &settings);
            if ports == Ports::default() {
                silent.extend(self.is_expected(&node.name).then_some(node.name.as_str()));
            } else if product.runs_in(activity) || !knows_programs || self.is_entrance(&node.name) {
                attempt.listeners.push(Listener { node, ports, settings });
            }
        }
        let Product { protocol, port, .. } = product;
        let may_serve = |it: &&Listener<'_>| self.entrances.is_empty() || self.is_entrance(&it.node.name);
        if attempt.listeners.iter().filter(may_serve).all(|listener| listener.ports.server.is_none()) {
            let reason = format!(
                "no container serves {protocol} on port {port}; name its servers with --service NAME:PORT"
            );
            return Err(if self.is_shared { Unready::Never(reason) } else { Unready::NotYet(reason) });
        }
        if !silent.is_empty() {
            let reason = format!("no {protocol} server listens in {}", silent.join(", "));
            if attempt.patience.for_servers {
                return Err(Unready::NotYet(reason));
            }
            attempt.warnings.push(format!("{reason}; --service NAME[:PORT] names the servers"));
        }
        Ok(())
    }

    fn ports_of(
        &self,
        product: &Product,
        node: &str,
        activity: &Activity,
        settings: &ContainerSettings,
    ) -> Ports {
        let listens = |port: &u16| activity.listening.contains(port);
        let numbers =
            |names| Vec::from_iter(settings.values(names).iter().filter_map(|it| it.parse::<u16>().ok()));
        let mut found = product.ports_in(activity, &numbers(product.port_settings));
        if self.is_entrance(node) {
            let of_proxies = Product::all().flat_map(|it| it.proxies.ports).copied();
            let usual = [product.port].into_iter().chain(of_proxies).chain([HAPROXY_PORT]).find(listens);
            found = Ports { server: usual.or(activity.listening.first().copied()), sentinel: None };
        } else if found.server.is_some() && settings.is_on(&["tls-cluster", "tls-replication"]) {
            // Such servers announce this port.
            found.server = numbers(&["tls-port"]).into_iter().find(listens).or(found.server);
        }
        let service = self.service_of(node);
        let named = self.named.iter().find(|named| service.is_some_and(|service| named.is(service)));
        if found.server.is_none() && named.is_some_and(|named| named.container.is_some()) {
            // The agent sees only the programs of that container, which can be the Sentinel beside the server.
            found.server = Some(product.port).filter(listens);
        }
        let Some(port) = named.and_then(|named| named.port) else { return found };
        let open = Some(port).filter(|port| listens(port) || activity.commands.is_empty());
        match found {
            Ports { server: None, sentinel: Some(_) } => Ports { server: None, sentinel: open },
            Ports { sentinel, .. } => Ports { server: open.filter(|port| Some(*port) != sentinel), sentinel },
        }
    }
}
