//! Creates a network and applies partitions and link conditions to it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, BorrowedFd};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::address::{self, MAX_NODES, MIN_NODES};
use super::clients::{self, ControlLink, Lanes};
use super::conditions::Conditions;
use super::endpoint::Endpoint;
use super::error::{NetworkError, probe_error};
use super::evidence::observer::Observer;
use super::evidence::probe::{NodeSockets, Prober};
use super::evidence::{ConditionEvidence, Evidence, Finding, HoldEvidence, LinkEvidence};
use super::fabric::Fabric;
use super::namespace::NetNamespace;
use super::netlink::Netlink;
use super::options::{MAX_MTU, MIN_MTU, NetworkOptions};
use super::partition::{LinkState, Partition};
use super::switch::connections::{ConnectionCounts, ConnectionFault};
use super::switch::{LinkCounts, Traffic};
use super::tuning;
use super::wiring::{self, Attachment, Interfaces};
use crate::datagram;

/// A set of network namespaces, one per node, connected by a switch.
///
/// Create it inside the sandbox. Dropping it deletes its interfaces from the controller's namespace, but
/// after SIGKILL only the sandbox removes them.
#[derive(Debug)]
pub struct Network {
    // Field order matters: forwarding must stop before the interfaces are deleted.
    fabric: Fabric,
    wiring: Mutex<Wiring>,
    /// Has a separate lock so that partitions do not wait for an observation.
    observer: Mutex<Observer>,
    lanes: Lanes,
    nodes: Vec<Node>,
    backend: String,
    set_up: Duration,
}

/// A node's namespace and addresses.
#[derive(Debug)]
pub struct Node {
    number: usize,
    namespace: NetNamespace,
}

/// The state for applying and probing partitions. It is behind one lock, so that a round of probes
/// always sees a single partition.
#[derive(Debug)]
struct Wiring {
    netlink: Netlink,
    control_links: Vec<ControlLink>,
    prober: Prober,
    partition: Partition,
    _interfaces: Interfaces,
}

impl Network {
    /// Creates `nodes` connected nodes, with all links open and without conditions.
    ///
    /// # Errors
    ///
    /// Fails if the options are invalid or the kernel rejects a step. Anything already created is
    /// removed.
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

    /// Returns the number of nodes.
    pub fn len(&self) -> usize {
        self.nodes.len()
    }

    /// Always returns `false`, because a network has at least one node.
    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// Returns a node by its number, starting from 0.
    ///
    /// # Panics
    ///
    /// Panics if the node does not exist.
    pub fn node(&self, number: usize) -> &Node {
        &self.nodes[number]
    }

    /// Returns all nodes in order.
    pub fn nodes(&self) -> &[Node] {
        &self.nodes
    }

    /// Returns the address at which a client reaches a node. Nodes are numbered from 0.
    ///
    /// # Panics
    ///
    /// Panics if the node does not exist.
    pub fn client_addr(&self, client: u32, node: usize) -> Ipv4Addr {
        self.lanes.of(client).node(self.nodes[node].number)
    }

    /// Describes how the nodes are connected, including the reason for any fallback.
    pub fn backend(&self) -> &str {
        &self.backend
    }

    /// Returns how long it took to create the network.
    pub fn set_up(&self) -> Duration {
        self.set_up
    }

    /// Replaces the active partition, so that exactly the given links are cut.
    ///
    /// Links between nodes change atomically: after this returns, no frame is subject to the previous
    /// partition. Client links follow one by one, within microseconds.
    ///
    /// # Errors
    ///
    /// Fails without changing anything if the partition names an unknown node. If the kernel rejects a
    /// neighbour entry, the change is incomplete; heal the network or try again.
    pub fn set_partition(&self, partition: &Partition) -> Result<(), NetworkError> {
        self.apply_partition(&mut self.wiring(), partition)
    }

    /// Cuts one more link.
    ///
    /// # Errors
    ///
    /// See [`Network::set_partition`].
    pub fn block(&self, source: Endpoint, destination: Endpoint) -> Result<(), NetworkError> {
        let mut wiring = self.wiring();
        let mut partition = wiring.partition.clone();
        partition.cut(source, destination);
        self.apply_partition(&mut wiring, &partition)
    }

    /// Opens all links. This is idempotent.
    ///
    /// # Errors
    ///
    /// See [`Network::set_partition`].
    pub fn heal(&self) -> Result<(), NetworkError> {
        self.set_partition(&Partition::default())
    }

    /// Returns the active partition.
    pub fn partition(&self) -> Partition {
        self.wiring().partition.clone()
    }

    /// Returns the counters of the link from node `source` to node `destination`.
    ///
    /// # Panics
    ///
    /// Panics if either node does not exist.
    pub fn counts(&self, source: usize, destination: usize) -> LinkCounts {
        assert!(source < self.len() && destination < self.len(), "link {source} to {destination}");
        self.fabric.counts(source, destination)
    }

    /// Returns the total traffic delivered between nodes, excluding probes.
    ///
    /// A bridge counts several segments of a TCP stream as one frame if the kernel
    /// hands them over together.
    pub fn totals(&self) -> Traffic {
        self.fabric.traffic()
    }

    /// Returns the number of frames missing from the packet capture because the writer fell behind.
    pub fn uncaptured_frames(&self) -> u64 {
        self.fabric.uncaptured_frames()
    }

    /// Replaces the conditions of all links between nodes. Links that are not listed return to normal.
    /// The partition is unchanged, and a cut link drops all frames regardless of its conditions.
    ///
    /// The change is atomic. Frames delayed by the previous conditions are delivered immediately.
    ///
    /// # Errors
    ///
    /// Fails without changing anything if a link does not exist, the conditions are invalid, or the
    /// network uses a kernel bridge.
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

    /// Replaces the set of held links, each `(from, to)`, and verifies the change. A held link queues its frames, and
    /// delivers them in order when it is released. Frames that exceed 64 MiB on all links together are dropped.
    ///
    /// # Errors
    ///
    /// Fails without changing anything if a link does not exist or the network uses a kernel bridge.
    #[doc(hidden)]
    pub fn hold(&self, links: &BTreeSet<(usize, usize)>) -> Result<HoldEvidence, NetworkError> {
        let nodes = self.len();
        if let Some(&(from, to)) = links.iter().find(|(from, to)| from == to || *from.max(to) >= nodes) {
            return Err(NetworkError::NoSuchLink { from, to, nodes });
        }
        let mut observer = self.observer.lock().unwrap_or_else(PoisonError::into_inner);
        let unsupported = || NetworkError::NoSwitch { wanted: "held links", backend: self.backend.clone() };
        observer.hold(links, &self.fabric).ok_or_else(unsupported)
    }

    /// Applies a fault to the TCP connections between nodes. Returns `false` if the network uses a kernel bridge.
    #[doc(hidden)]
    pub fn break_connections(&self, id: u64, fault: ConnectionFault) -> bool {
        self.fabric.with_connections(|faults| faults.inject(id, fault)).is_some()
    }

    /// Returns what that fault has done so far.
    #[doc(hidden)]
    pub fn broken_connections(&self, id: u64) -> ConnectionCounts {
        self.fabric.with_connections(|faults| faults.counts(id)).unwrap_or_default()
    }

    /// Ends that fault, and returns what it has done.
    #[doc(hidden)]
    pub fn heal_connections(&self, id: u64) -> ConnectionCounts {
        self.fabric.with_connections(|faults| faults.heal(id)).unwrap_or_default()
    }

    /// Shows `watch` the calls on these links, each `(caller, callee)`. Returns `false` if the network uses a kernel
    /// bridge.
    #[doc(hidden)]
    pub fn watch_calls(&self, watch: calls::Watch, links: BTreeMap<(usize, usize), calls::Ends>) -> bool {
        self.fabric.watch_calls(watch, links)
    }

    /// Lets the nodes reach each other's client addresses through the switch, where faults apply. One node can then be
    /// the client of a server that listens only there.
    ///
    /// # Errors
    ///
    /// Fails if the kernel rejects a route.
    #[doc(hidden)]
    pub fn route_client_addresses(&self) -> Result<(), NetworkError> {
        let nodes = self.len();
        for (node, link) in self.wiring().control_links.iter_mut().enumerate() {
            wiring::route_client_addresses(node, nodes, link.node_netlink())?;
        }
        Ok(())
    }

    /// Verifies from inside the nodes' namespaces that exactly these conditions are active.
    ///
    /// Samples a few affected links until every kind of condition has appeared, and a few others, which
    /// must show no symptoms. Cut links are skipped. This takes a few milliseconds plus the link delay,
    /// or one second more if a symptom is missing. It does not block partition changes.
    pub fn observe(&self, links: &BTreeMap<(usize, usize), Conditions>) -> ConditionEvidence {
        let partition = self.partition();
        let mut observer = self.observer.lock().unwrap_or_else(PoisonError::into_inner);
        observer.observe(links, &partition, &self.fabric)
    }

    /// Sends one probe and returns its outcome.
    ///
    /// # Errors
    ///
    /// Fails if the node or link does not exist.
    pub fn probe(&self, source: Endpoint, destination: Endpoint) -> Result<Finding, NetworkError> {
        self.check([source, destination])?;
        let mut wiring = self.wiring();
        let expected = wiring.partition.state(source, destination);
        let mut found = wiring.examine(&[(source, destination, expected)], &self.fabric);
        Ok(found.remove(0).found)
    }

    /// Probes every directed link, including client links, and compares the results with `expected`.
    ///
    /// This takes a few milliseconds, or up to half a second if a link is unexpectedly silent. It blocks
    /// partition changes until it returns.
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
    /// Returns the node's number, starting from 0.
    pub fn number(&self) -> usize {
        self.number
    }

    /// Returns the address at which other nodes reach this node.
    pub fn peer_addr(&self) -> Ipv4Addr {
        address::peer(self.number)
    }

    /// Returns the address at which clients and the controller reach this node.
    pub fn ctl_addr(&self) -> Ipv4Addr {
        address::control(self.number)
    }

    /// Returns the address at which this node reaches clients and the controller.
    pub fn controller_addr(&self) -> Ipv4Addr {
        address::controller(self.number)
    }

    /// Returns the namespace descriptor, to pass to [`enter`](super::enter) between fork and exec.
    pub fn netns_fd(&self) -> BorrowedFd<'_> {
        self.namespace.as_fd()
    }

    /// Returns the node's network namespace.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn network_is_send_and_sync() {
        fn shared<T: Send + Sync>() {}
        shared::<Network>();
    }
}
