//! Nodes and their wiring, and grudges and conditions put into force.

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, BorrowedFd};
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use thiserror::Error;

use super::address::{self, MAX_NODES, MIN_NODES};
use super::clients::{self, ControlLink, Lanes};
use super::conditions::{Conditions, ConditionsError};
use super::endpoint::{Endpoint, EndpointError};
use super::evidence::observer::Observer;
use super::evidence::probe::{NodeSockets, Prober};
use super::evidence::{ConditionEvidence, Evidence, Finding, LinkEvidence};
use super::fabric::Fabric;
use super::namespace::NetNamespace;
use super::netlink::{Netlink, NetlinkError};
use super::options::{MAX_MTU, MIN_MTU, NetworkOptions};
use super::partition::{LinkState, Partition};
use super::switch::{LinkCounts, PortError, Traffic};
use super::tuning;
use super::wiring::{self, Attachment, Interfaces};
use crate::datagram;

/// Why there is no network, or no change to it.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum NetworkError {
    /// A network of that size cannot be made.
    #[error("a local network of {0} nodes cannot be made; ask for {MIN_NODES} to {MAX_NODES}")]
    NodeCount(usize),
    /// A grudge names a node that does not exist.
    #[error("there is no {0} in a network of {1} nodes; name n1 to n{1}, or clients")]
    NoSuchNode(Endpoint, usize),
    /// A grudge names a client that shares its way to the nodes with others.
    #[error("{client} cannot be cut off alone: {reason}")]
    NoLane {
        /// The client.
        client: Endpoint,
        /// Why it has no way of its own.
        reason: String,
    },
    /// No link between nodes.
    #[error("there is no link from n{} to n{} in a network of {nodes} nodes", .from + 1, .to + 1)]
    NoSuchLink {
        /// Who would send, counted from 0.
        from: usize,
        /// Who would receive.
        to: usize,
        /// How many nodes there are.
        nodes: usize,
    },
    /// Conditions that no link can have.
    #[error("n{} to n{}: {source}", .from + 1, .to + 1)]
    Conditions {
        /// Who would send, counted from 0.
        from: usize,
        /// Who would receive.
        to: usize,
        /// What is wrong with them.
        source: ConditionsError,
    },
    /// Something that needs our own switch where there is none.
    #[error(
        "no {wanted} on this network: it is a {backend}. For {wanted}, frames must go through our own switch: \
         use TAP or AF_PACKET ports (`stormglass doctor` says what they need)"
    )]
    NoSwitch {
        /// What was asked for.
        wanted: &'static str,
        /// What there is, and why.
        backend: String,
    },
    /// Packets that are too short or too long.
    #[error("an MTU of {0} bytes cannot be had; ask for {MIN_MTU} to {MAX_MTU}")]
    Mtu(u32),
    /// Files for captured frames could not be made.
    #[error("frames cannot be captured to {}: {source}; name a folder that can be written", .folder.display())]
    Capture {
        /// Where they were to be.
        folder: PathBuf,
        /// The kernel's answer.
        source: io::Error,
    },
    /// A network namespace was refused.
    #[error("no network namespace for n{}: {source}; run inside the sandbox", .node + 1)]
    Namespace {
        /// The node it was for.
        node: usize,
        /// The kernel's answer.
        source: io::Error,
    },
    /// A link, address or neighbour was refused.
    #[error(transparent)]
    Netlink(#[from] NetlinkError),
    /// A port of the switch could not be opened.
    #[error(transparent)]
    Port(#[from] PortError),
    /// The switch could not be started.
    #[error("the switch could not be started: {0}; try again when the machine has memory to spare")]
    Switch(#[source] io::Error),
    /// A probe socket could not be opened.
    #[error("a probe socket could not be opened: {0}; try again when the machine has memory to spare")]
    Probe(#[source] io::Error),
    /// A partition contains an invalid name.
    #[error(transparent)]
    Endpoint(#[from] EndpointError),
}

/// A network of nodes, joined by a switch of ours.
///
/// Make it inside the sandbox: interfaces of the controller's namespace are
/// deleted when it is dropped, but only the sandbox sees to them after SIGKILL.
#[derive(Debug)]
pub struct Network {
    // In this order dropped: frames must stop before the wires are pulled.
    fabric: Fabric,
    wiring: Mutex<Wiring>,
    /// Apart from the wiring: cuts are not to wait for a look at conditions.
    observer: Mutex<Observer>,
    lanes: Lanes,
    nodes: Vec<Node>,
    backend: String,
    set_up: Duration,
}

/// A node's place in the network.
#[derive(Debug)]
pub struct Node {
    number: usize,
    namespace: NetNamespace,
}

/// What changes who reaches whom, and what looks at it; one user at a time, so
/// that evidence is always of one grudge.
#[derive(Debug)]
struct Wiring {
    netlink: Netlink,
    control_links: Vec<ControlLink>,
    prober: Prober,
    partition: Partition,
    _interfaces: Interfaces,
}

impl Network {
    /// Makes `nodes` nodes and joins them, all links open and calm.
    ///
    /// # Errors
    ///
    /// When the options ask for what cannot be had, or the kernel refuses a part
    /// of it; what was made is taken down again.
    pub fn create(nodes: usize, options: &NetworkOptions) -> Result<Self, NetworkError> {
        let started = Instant::now();
        if !(MIN_NODES..=MAX_NODES).contains(&nodes) {
            return Err(NetworkError::NodeCount(nodes));
        }
        if let Some(mtu) = options.mtu.filter(|mtu| !(MIN_MTU..=MAX_MTU).contains(mtu)) {
            return Err(NetworkError::Mtu(mtu));
        }
        tuning::tune();
        let mut netlink = Netlink::open()?;
        let mut namespaces = (0..nodes)
            .map(|node| wiring::create_namespace(node, options.backend))
            .collect::<Result<Vec<_>, _>>()?;
        let (attachment, backend) = wiring::choose_attachment(&mut namespaces, options.backend)?;
        if matches!(attachment, Attachment::Bridge) && options.capture.is_some() {
            return Err(NetworkError::NoSwitch { wanted: "capture", backend });
        }
        let mut interfaces = Interfaces::default();
        let fabric = Fabric::connect(attachment, &namespaces, options, &mut netlink, &mut interfaces)?;

        let lanes = Lanes::choose(options.lone_clients.as_ref());
        let mut control_links = Vec::with_capacity(nodes);
        let mut probers = Vec::with_capacity(nodes);
        let mut observers = Vec::with_capacity(nodes);
        let mut created = Vec::with_capacity(nodes);
        for (number, (namespace, mut fds)) in namespaces.into_iter().enumerate() {
            wiring::join_peers(number, nodes, &mut fds.netlink, options.mtu)?;
            let ends = wiring::join_controller(number, &mut netlink, &namespace, &mut fds.netlink)?;
            interfaces.add(address::controller_interface(number));
            let link = ControlLink::open(number, ends, &lanes, &mut netlink, fds.netlink)?;
            control_links.push(link);
            probers.push(NodeSockets {
                peer: fds.peer_probe,
                control: fds.control_probe,
                controller: datagram::open_socket().map_err(probe_error)?,
            });
            observers.push((fds.sampler, fds.kernel));
            created.push(Node { number, namespace });
        }
        Ok(Self {
            fabric,
            wiring: Mutex::new(Wiring {
                netlink,
                control_links,
                prober: Prober::new(probers, lanes.all().to_vec()).map_err(NetworkError::Probe)?,
                partition: Partition::default(),
                _interfaces: interfaces,
            }),
            observer: Mutex::new(Observer::new(observers).map_err(NetworkError::Probe)?),
            lanes,
            nodes: created,
            backend,
            set_up: started.elapsed(),
        })
    }

    /// How many nodes there are.
    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    /// Always false: a network has nodes.
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// A node, counted from 0.
    ///
    /// # Panics
    ///
    /// When there is no such node.
    pub fn node(&self, number: usize) -> &Node {
        &self.nodes[number]
    }

    /// All nodes.
    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// The address by which a client reaches a node, counted from 0.
    ///
    /// # Panics
    ///
    /// When there is no such node.
    pub fn client_addr(&self, client: u32, node: usize) -> Ipv4Addr {
        self.lanes.of(client).node(self.nodes[node].number)
    }

    /// What joins the nodes, in words, and why not something better.
    pub fn backend(&self) -> &str {
        &self.backend
    }

    /// How long making the network took.
    pub fn set_up(&self) -> Duration {
        self.set_up
    }

    /// Puts a grudge into force instead of the one before: exactly the links
    /// that it cuts are cut afterwards.
    ///
    /// Links between nodes change all at once; once this has returned, no frame
    /// is judged by the former grudge. Links to and from clients follow within
    /// microseconds, one after the other.
    ///
    /// # Errors
    ///
    /// When the grudge names a node that is not there (nothing has changed
    /// then), or the kernel refuses a neighbour entry (heal, or try again).
    pub fn set_partition(&self, partition: &Partition) -> Result<(), NetworkError> {
        self.apply_partition(&mut self.wiring(), partition)
    }

    /// Cuts one more link.
    ///
    /// # Errors
    ///
    /// As [`Network::set_partition`].
    pub fn block(&self, source: Endpoint, destination: Endpoint) -> Result<(), NetworkError> {
        let mut wiring = self.wiring();
        let mut partition = wiring.partition.clone();
        partition.cut(source, destination);
        self.apply_partition(&mut wiring, &partition)
    }

    /// Opens all links. May be called again and again.
    ///
    /// # Errors
    ///
    /// As [`Network::set_partition`].
    pub fn heal(&self) -> Result<(), NetworkError> {
        self.set_partition(&Partition::default())
    }

    /// The grudge in force.
    pub fn partition(&self) -> Partition {
        self.wiring().partition.clone()
    }

    /// What the link from node `source` to node `destination` has carried.
    ///
    /// # Panics
    ///
    /// When there is no such node.
    pub fn counts(&self, source: usize, destination: usize) -> LinkCounts {
        assert!(source < self.len() && destination < self.len(), "link {source} to {destination}");
        self.fabric.counts(source, destination)
    }

    /// What nodes have sent each other since the network was made, and received.
    /// Our own probes do not count.
    ///
    /// A bridge counts several segments of a TCP stream as one frame if the kernel
    /// hands them over together.
    pub fn totals(&self) -> Traffic {
        self.fabric.traffic()
    }

    /// How many frames are missing in the capture, since they came faster than
    /// they could be written.
    pub fn uncaptured_frames(&self) -> u64 {
        self.fabric.uncaptured_frames()
    }

    /// Gives exactly these links, each from one node to another, conditions
    /// instead of those before; all others are calm afterwards. Cuts stay as they
    /// are, and a cut link carries nothing, whatever its conditions.
    ///
    /// Links change all at once. Frames that former conditions held back arrive
    /// at once.
    ///
    /// # Errors
    ///
    /// When there is no such link, a link cannot have such conditions, or the
    /// nodes are on a bridge, which can only cut. Nothing has changed then.
    pub fn set_conditions(&self, links: &BTreeMap<(usize, usize), Conditions>) -> Result<(), NetworkError> {
        let nodes = self.len();
        for (&(from, to), conditions) in links {
            if from == to || from.max(to) >= nodes {
                return Err(NetworkError::NoSuchLink { from, to, nodes });
            }
            conditions.check().map_err(|source| NetworkError::Conditions { from, to, source })?;
        }
        if !self.fabric.set_conditions(links) {
            let wanted = "conditions such as delay and loss";
            return Err(NetworkError::NoSwitch { wanted, backend: self.backend.clone() });
        }
        Ok(())
    }

    /// Looks from inside the nodes whether exactly these conditions are in force.
    ///
    /// Sends datagrams over a few links until every kind of condition has shown,
    /// and over a few others, which must be calm. Takes some milliseconds more
    /// than the links delay, and a second more if something does not show. Grudges
    /// do not wait meanwhile; links that are cut are passed over.
    pub fn observe(&self, links: &BTreeMap<(usize, usize), Conditions>) -> ConditionEvidence {
        let partition = self.partition();
        let mut observer = self.observer.lock().unwrap_or_else(PoisonError::into_inner);
        observer.observe(links, &partition, &self.fabric)
    }

    /// Sends one probe and says what became of it.
    ///
    /// # Errors
    ///
    /// When there is no such node, or no such link.
    pub fn probe(&self, source: Endpoint, destination: Endpoint) -> Result<Finding, NetworkError> {
        self.check([source, destination])?;
        let mut wiring = self.wiring();
        let expected = wiring.partition.state(source, destination);
        let mut found = wiring.examine(&[(source, destination, expected)], &self.fabric);
        Ok(found.remove(0).found)
    }

    /// Probes every directed link, to and from clients too, and compares what
    /// was found with `expected`.
    ///
    /// Takes a few milliseconds when everything is as expected, and up to half a
    /// second for links that are silent and should not be. Grudges wait meanwhile.
    pub fn verify_partition(&self, expected: &Partition) -> Evidence {
        let expected: Partition = expected.links().collect();
        let nodes = || (0..self.len()).map(Endpoint::Node);
        let ends = || nodes().chain(self.lanes.all().iter().map(|lane| lane.users));
        let wanted: Vec<_> = ends()
            .flat_map(|source| ends().map(move |destination| (source, destination)))
            .filter(|(source, destination)| {
                source != destination && (source.is_node() || destination.is_node())
            })
            .map(|(source, destination)| (source, destination, expected.state(source, destination)))
            .collect();
        let mut wiring = self.wiring();
        let started = Instant::now();
        let links = wiring.examine(&wanted, &self.fabric);
        Evidence { links, took_us: started.elapsed().as_micros() as u64 }
    }

    fn apply_partition(&self, wiring: &mut Wiring, partition: &Partition) -> Result<(), NetworkError> {
        for (from, to) in partition.blocked() {
            self.check([Endpoint::from_name(from)?, Endpoint::from_name(to)?])?;
        }
        // Normalize names such as `n01`.
        let partition: &Partition = &partition.links().collect();
        self.fabric.cut(partition)?;
        wiring.partition = partition.clone();
        clients::set(&mut wiring.control_links, partition, &mut wiring.netlink)?;
        Ok(())
    }

    fn check(&self, ends: impl IntoIterator<Item = Endpoint>) -> Result<(), NetworkError> {
        for end in ends {
            if matches!(end, Endpoint::Node(node) if node >= self.len()) {
                return Err(NetworkError::NoSuchNode(end, self.len()));
            }
            if let Some(reason) = self.lanes.missing_lane_reason(end) {
                return Err(NetworkError::NoLane { client: end, reason: reason.to_owned() });
            }
        }
        Ok(())
    }

    fn wiring(&self) -> MutexGuard<'_, Wiring> {
        self.wiring.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Node {
    /// The node's number, counted from 0.
    pub fn number(&self) -> usize {
        self.number
    }

    /// The address by which other nodes reach it.
    pub fn peer_addr(&self) -> Ipv4Addr {
        address::peer(self.number)
    }

    /// The address by which clients and the controller reach it.
    pub fn ctl_addr(&self) -> Ipv4Addr {
        address::control(self.number)
    }

    /// The address by which it reaches clients and the controller.
    pub fn controller_addr(&self) -> Ipv4Addr {
        address::controller(self.number)
    }

    /// Its network namespace; [`enter`](super::enter) it between fork and exec.
    pub fn netns_fd(&self) -> BorrowedFd<'_> {
        self.namespace.as_fd()
    }

    /// Its network namespace.
    pub fn namespace(&self) -> &NetNamespace {
        &self.namespace
    }
}

impl Wiring {
    fn examine(&mut self, wanted: &[(Endpoint, Endpoint, LinkState)], fabric: &Fabric) -> Vec<LinkEvidence> {
        let (netlink, control_links) = (&mut self.netlink, &mut self.control_links);
        self.prober.examine(wanted, fabric, |source, destination| {
            clients::ignored_frames(control_links, netlink, source, destination)
        })
    }
}

pub(super) fn probe_error(source: Errno) -> NetworkError {
    NetworkError::Probe(source.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_network_is_shared_between_threads() {
        fn shared<T: Send + Sync>() {}
        shared::<Network>();
    }
}
