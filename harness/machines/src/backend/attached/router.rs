//! The way of the clients to the members: direct where this machine has a route, and otherwise through the agents.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use targets::internal::attached::{Routed, Router};
use tokio::net::TcpStream;
use tokio::runtime::Handle;

use super::AttachError;
use super::life::Life;
use super::node::AttachedNode;
use crate::agent::prober::Prober;
use crate::backend::agent_links::changing::{Census, Presence};
use crate::nodes::cluster::futures_all;

/// A busy machine can be late with a probe.
const PROBE_ROUNDS: usize = 3;
/// A member that was reached before probably still is.
const LATER_PROBE_ROUNDS: usize = 12;
/// How long a pod without an agent may take to answer a first connection.
const REACH_LIMIT: Duration = Duration::from_secs(5);

/// How this machine reaches a member.
#[derive(Clone)]
enum Way {
    /// In this network, where the member sees the controller at this address, if an agent has said so.
    Direct {
        network: String,
        known_as: Option<IpAddr>,
    },
    ThroughAgent,
}

struct Destination {
    node: Arc<AttachedNode>,
    /// Its address at the start, by which templates know it.
    identity: IpAddr,
    /// The network in which its first agent has answered this machine.
    answered_in: Option<String>,
    route: Mutex<Route>,
}

struct Route {
    /// The network namespace for which the way was found. A pod with another one may be on another machine.
    namespace: Option<String>,
    way: Way,
}

impl Destination {
    fn route(&self) -> MutexGuard<'_, Route> {
        self.route.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn way(&self) -> Way {
        self.route().way.clone()
    }

    /// Returns whether the way has to be found again for this namespace.
    fn has_moved(&self, namespace: Option<&String>) -> bool {
        self.answered_in.is_some() && self.route().namespace.as_ref() != namespace
    }

    async fn follow_move(&self, prober: &Prober) {
        let life = self.node.life.borrow().clone();
        let namespace = life.member.namespace.clone();
        let Some(network) = self.answered_in.clone() else { return };
        if !self.has_moved(namespace.as_ref()) || self.node.network_agent().is_none() {
            return;
        }
        let addresses = Vec::from_iter(address_in(&life, &network));
        let known_as = learn_own_addresses(prober, addresses, LATER_PROBE_ROUNDS).await.into_values().next();
        // A container that has ended again says nothing about the route.
        if known_as.is_none() && self.node.network_agent().is_none() {
            return;
        }
        let way = if known_as.is_some() { Way::Direct { network, known_as } } else { Way::ThroughAgent };
        *self.route() = Route { namespace, way };
    }

    fn presence(&self) -> Presence {
        let node = &self.node;
        let agent = node.network_agent();
        let life = node.life.borrow();
        let route = match self.way() {
            Way::Direct { network, known_as } => address_in(&life, &network).zip(known_as),
            Way::ThroughAgent => None,
        };
        Presence {
            name: node.name.clone(),
            namespace: life.member.namespace.clone().filter(|_| node.has_network_agent()),
            // Its rules could drop the probes that find the way.
            agent: agent.filter(|_| !self.has_moved(life.member.namespace.as_ref())),
            addresses: life.addresses.clone(),
            published: life.member.published.keys().copied().collect(),
            route,
        }
    }
}

/// Returns the address of this machine as each agent that answers sees it.
async fn learn_own_addresses(
    prober: &Prober,
    mut waiting: Vec<IpAddr>,
    rounds: usize,
) -> BTreeMap<IpAddr, IpAddr> {
    let mut known_as = BTreeMap::new();
    for _ in 0..rounds {
        known_as.extend(prober.probe(&waiting).await.known_as);
        waiting.retain(|address| !known_as.contains_key(address));
    }
    known_as
}

pub(super) struct MemberRouter {
    destinations: Vec<Destination>,
    /// Where relays run. It outlasts the runtime of the load.
    runtime: Handle,
}

impl MemberRouter {
    /// Finds out which members this machine reaches. Only an agent's answer shows that an address is the member's,
    /// and not that of a machine nearby.
    pub(super) async fn explore(nodes: Vec<Arc<AttachedNode>>, prober: &Prober) -> Result<Self, AttachError> {
        let first_addresses = |node: &AttachedNode| -> Vec<(String, IpAddr)> {
            let addresses = node.life.borrow().addresses.clone().into_iter();
            addresses.filter_map(|(network, all)| Some((network, *all.first()?))).collect()
        };
        let answering = nodes.iter().filter(|node| node.network_agent().is_some());
        let namespaces = Vec::from_iter(nodes.iter().map(|node| node.life.borrow().member.namespace.clone()));
        let waiting =
            Vec::from_iter(answering.flat_map(|node| first_addresses(node)).map(|(_, address)| address));
        let known_as = learn_own_addresses(prober, waiting, PROBE_ROUNDS).await;
        let mut destinations = Vec::new();
        for (number, (node, namespace)) in (0..).zip(nodes.into_iter().zip(namespaces)) {
            let addresses = first_addresses(&node);
            let reached = addresses.iter().find(|(_, address)| known_as.contains_key(address));
            let way = match (reached, addresses.first()) {
                (Some((network, address)), _) => {
                    Way::Direct { network: network.clone(), known_as: known_as.get(address).copied() }
                }
                (None, Some((network, address))) if !node.has_network_agent() => {
                    check_route(&node, *address).await?;
                    Way::Direct { network: network.clone(), known_as: None }
                }
                _ => Way::ThroughAgent,
            };
            // A member without an address gets one that no connection can use.
            let unusable = IpAddr::V4(Ipv4Addr::new(239, 0, 0, number));
            let identity = reached.or(addresses.first()).map_or(unusable, |(_, address)| *address);
            let answered_in = reached.map(|(network, _)| network.clone());
            let route = Mutex::new(Route { namespace, way });
            destinations.push(Destination { node, identity, answered_in, route });
        }
        Ok(MemberRouter { destinations, runtime: Handle::current() })
    }

    pub(super) fn identity(&self, node: &str) -> IpAddr {
        self.first_address(node).unwrap_or(Ipv4Addr::UNSPECIFIED.into())
    }

    /// Returns what to add to the description of the run.
    pub(super) fn describe(&self) -> &'static str {
        if self.has_route() { "" } else { ", reached through their agents" }
    }

    pub(super) fn has_route(&self) -> bool {
        self.destinations.iter().any(|it| matches!(it.way(), Way::Direct { .. }))
    }

    /// Returns the running member that has this address.
    pub(super) fn owner(&self, address: IpAddr) -> Option<String> {
        let has_it = |it: &&Destination| {
            let member = &it.node.life.borrow().member;
            member.is_running && member.addresses.values().flatten().any(|own| *own == address)
        };
        self.destinations.iter().find(has_it).map(|it| it.node.name.clone())
    }

    /// Returns the member that a server means by `host`.
    fn announced(&self, host: &str) -> Option<&Destination> {
        let ip = host.trim_matches(['[', ']']).parse::<IpAddr>().ok();
        // `db-0.db.default.svc` is the pod `db-0`.
        let label = host.split('.').next().filter(|_| ip.is_none());
        let only = |is_meant: &dyn Fn(&Life) -> bool| {
            let mut meant = self.destinations.iter().filter(|it| is_meant(&it.node.life.borrow()));
            meant.next().filter(|_| meant.next().is_none())
        };
        let has_ip = |life: &Life| life.addresses.values().flatten().any(|own| Some(*own) == ip);
        only(&|life| has_ip(life) && life.member.namespace.is_some())
            .or_else(|| only(&has_ip))
            .or_else(|| {
                only(&|life| life.member.aliases.iter().any(|alias| alias.eq_ignore_ascii_case(host)))
            })
            .or_else(|| only(&|life| life.member.aliases.iter().any(|alias| Some(alias.as_str()) == label)))
    }
}

#[async_trait]
impl Census for MemberRouter {
    fn now(&self) -> Vec<Presence> {
        self.destinations.iter().map(Destination::presence).collect()
    }

    async fn follow_moves(&self, prober: &Prober) {
        futures_all(self.destinations.iter().map(|destination| destination.follow_move(prober))).await;
    }
}

fn address_in(life: &Life, network: &str) -> Option<IpAddr> {
    life.addresses.get(network)?.first().copied()
}

/// Fails unless a member answers on one of its ports, or refuses the connection.
async fn check_route(node: &AttachedNode, address: IpAddr) -> Result<(), AttachError> {
    let Some(port) = node.life.borrow().member.ports.first().copied() else { return Ok(()) };
    let reason = match tokio::time::timeout(REACH_LIMIT, TcpStream::connect((address, port))).await {
        Ok(Err(error)) if error.kind() != ErrorKind::ConnectionRefused => error.to_string(),
        Ok(_) => return Ok(()),
        Err(_) => format!("no answer within {} s", REACH_LIMIT.as_secs()),
    };
    Err(AttachError::Refused(format!(
        "cannot reach {} at {address} ({reason}); give --agent-image in a namespace that allows sidecars, or run \
         Stormglass in a pod of the cluster",
        node.name
    )))
}

#[async_trait]
impl Router for MemberRouter {
    async fn connect(&self, host: &str, port: u16) -> io::Result<Routed> {
        let is_dialed = |it: &&Destination| it.node.name == host || host.parse() == Ok(it.identity);
        let found = self.destinations.iter().find(is_dialed).or_else(|| self.announced(host));
        let destination = found.ok_or_else(|| io::Error::other("it is not among the selected containers"))?;
        let node = &destination.node;
        // Another container may have the address of one that is down.
        let refused = || io::Error::from_raw_os_error(libc::ECONNREFUSED);
        let addresses = node.life.borrow().member.addresses.clone();
        if let Way::Direct { network, .. } = destination.way() {
            let address = addresses.get(&network).and_then(|all| all.first()).ok_or_else(refused)?;
            let stream = TcpStream::connect((*address, port)).await?;
            stream.set_nodelay(true)?;
            return Ok(Routed::Direct(stream));
        }
        let address = addresses.values().flatten().next().ok_or_else(refused)?;
        let agent = node.network_agent().ok_or_else(refused)?;
        Ok(Routed::Relayed(agent.dial(SocketAddr::new(*address, port), &self.runtime).await?))
    }

    fn locate(&self, host: &str, port: u16) -> Option<(String, u16)> {
        if let Some(destination) = self.announced(host) {
            return Some((destination.node.name.clone(), port));
        }
        // A server may announce the port that its host publishes.
        self.destinations.iter().find_map(|Destination { node, .. }| {
            Some((node.name.clone(), *node.life.borrow().member.published.get(&port)?))
        })
    }

    fn names(&self, host: &str) -> Vec<String> {
        let is_dialed = |it: &&Destination| it.node.name == host || host.parse() == Ok(it.identity);
        let Some(Destination { node, .. }) = self.destinations.iter().find(is_dialed) else {
            return Vec::new();
        };
        let life = node.life.borrow();
        let addresses = life.addresses.values().flatten().map(IpAddr::to_string);
        // Its owner reaches it through a published or forwarded port.
        let others = [node.name.as_str(), "localhost", "127.0.0.1"].map(str::to_owned);
        life.member.aliases.iter().cloned().chain(addresses).chain(others).collect()
    }

    fn first_address(&self, node: &str) -> Option<IpAddr> {
        self.destinations.iter().find(|it| it.node.name == node).map(|it| it.identity)
    }
}
