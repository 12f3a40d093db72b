//! Creates a node's namespace and interfaces.
//!
//! A *TAP device* is an interface whose frames a process reads and writes through a file descriptor. A
//! *veth pair* is two connected interfaces, which can be in different namespaces.

use std::os::fd::{AsFd, OwnedFd};

use super::address::{self, CONTROL_INTERFACE, Mac, PEER_INTERFACE};
use super::error::{NetworkError, probe_error};
use super::kernel_counters::KernelCounters;
use super::namespace::NetNamespace;
use super::netlink::{Link, Netlink, NetlinkError, VethEnd};
use super::switch::port::{self, PortBackend, PortError};
use super::tuning;
use crate::datagram;

const TAPS: &str = "user-space switch, TAP ports";
const PACKETS: &str = "user-space switch, AF_PACKET ports";
const BRIDGE: &str = "kernel bridge, partitions only";

/// The descriptors that must be opened inside a node's namespace.
pub(super) struct NamespaceFds {
    pub(super) netlink: Netlink,
    pub(super) peer_probe: OwnedFd,
    pub(super) control_probe: OwnedFd,
    pub(super) sampler: OwnedFd,
    pub(super) kernel: KernelCounters,
    /// A socket for interface ioctls.
    requests: OwnedFd,
    tap: Option<Result<OwnedFd, PortError>>,
}

/// A namespace and the descriptors opened in it.
pub(super) type NodeNamespace = (NetNamespace, NamespaceFds);

/// The two ends of the link between a node and the controller.
#[derive(Debug, Clone, Copy)]
pub(super) struct ControlEnds {
    pub(super) node: Link,
    pub(super) controller: Link,
}

/// How the nodes are attached to the network.
pub(super) enum Attachment {
    /// To the switch, through these TAP devices.
    Taps(Vec<OwnedFd>),
    /// To the switch, through veth pairs.
    Packets,
    /// To a kernel bridge.
    Bridge,
}

/// Interfaces in the controller's namespace that are deleted on drop.
#[derive(Debug, Default)]
pub(super) struct Interfaces(Vec<String>);

impl Interfaces {
    /// Registers an interface. Call this only after creating it, so that a network that fails on a name
    /// conflict does not delete another network's interface.
    pub(super) fn add(&mut self, name: String) {
        self.0.push(name);
    }
}

impl Drop for Interfaces {
    fn drop(&mut self) {
        // The kernel deletes them asynchronously with their namespaces, but the next network needs the
        // names immediately.
        if let Ok(mut netlink) = Netlink::open() {
            for interface in &self.0 {
                let _ = netlink.delete_link(interface);
            }
        }
    }
}

/// Creates a node's namespace, with a TAP device if the backend may use one.
pub(super) fn create_namespace(node: usize, backend: PortBackend) -> Result<NodeNamespace, NetworkError> {
    let wants_tap = matches!(backend, PortBackend::Auto | PortBackend::Tap);
    let (namespace, fds) = NetNamespace::create(|| {
        tuning::tune();
        let mut netlink = Netlink::open()?;
        netlink.set_up("lo")?;
        let socket = || datagram::open_socket().map_err(probe_error);
        Ok::<_, NetworkError>(NamespaceFds {
            netlink,
            peer_probe: socket()?,
            control_probe: socket()?,
            sampler: socket()?,
            kernel: KernelCounters::open(),
            requests: port::request_socket()?,
            tap: wants_tap.then(|| port::open_tap(PEER_INTERFACE)),
        })
    })
    .map_err(|source| NetworkError::Namespace { node, source })?;
    Ok((namespace, fds?))
}

/// Chooses how to attach the nodes, and describes the choice.
pub(super) fn choose_attachment(
    namespaces: &mut [NodeNamespace],
    backend: PortBackend,
) -> Result<(Attachment, String), NetworkError> {
    // Take all TAP devices before checking for errors. Closing those that did open frees the name eth0
    // for a fallback.
    let taps: Vec<_> = namespaces.iter_mut().filter_map(|(_, fds)| fds.tap.take()).collect();
    let taps: Result<Vec<_>, _> = taps.into_iter().collect();
    let packets = || port::packet_socket().map(drop);
    let description = |attachment: &str, causes: &[&PortError]| {
        let causes: Vec<_> = causes.iter().map(|error| error.cause()).collect();
        if causes.is_empty() {
            attachment.to_owned()
        } else {
            format!("{attachment} ({})", causes.join("; "))
        }
    };
    Ok(match backend {
        PortBackend::Tap => (Attachment::Taps(taps?), description(TAPS, &[])),
        PortBackend::Packet => (Attachment::Packets, description(PACKETS, &[])),
        PortBackend::Bridge => (Attachment::Bridge, description(BRIDGE, &[])),
        PortBackend::Auto => match taps {
            Ok(taps) => (Attachment::Taps(taps), description(TAPS, &[])),
            Err(no_tap) => match packets() {
                Ok(()) => (Attachment::Packets, description(PACKETS, &[&no_tap])),
                Err(no_packet) => (Attachment::Bridge, description(BRIDGE, &[&no_tap, &no_packet])),
            },
        },
    })
}

/// Gives a node its `eth0` as a veth pair and opens the other end as a port.
pub(super) fn attach_packet_port(
    node: usize,
    netlink: &mut Netlink,
    (namespace, fds): &NodeNamespace,
    mtu: Option<u32>,
) -> Result<OwnedFd, NetworkError> {
    let port = create_port_veth(node, netlink, namespace, mtu)?;
    port::disable_offload(&fds.requests, PEER_INTERFACE)?;
    netlink.set_up(&port)?;
    Ok(port::open_packet(netlink.link(&port)?.index)?)
}

/// Gives a node its `eth0` as a veth pair and makes the other end a port of the bridge.
pub(super) fn attach_to_bridge(
    node: usize,
    netlink: &mut Netlink,
    (namespace, _): &NodeNamespace,
    mtu: Option<u32>,
) -> Result<(), NetlinkError> {
    let port = create_port_veth(node, netlink, namespace, mtu)?;
    let bridge = netlink.link(address::BRIDGE)?;
    netlink.join_bridge(&port, bridge, Mac::peer(node))?;
    netlink.set_up(&port)
}

/// Creates the veth pair for a node's `eth0` and returns the name of the controller's end.
fn create_port_veth(
    node: usize,
    netlink: &mut Netlink,
    namespace: &NetNamespace,
    mtu: Option<u32>,
) -> Result<String, NetlinkError> {
    let port = address::port_interface(node);
    netlink.create_veth(
        &VethEnd { name: &port, mac: Mac::UNASSIGNED },
        &VethEnd { name: PEER_INTERFACE, mac: Mac::peer(node) },
        namespace.as_fd(),
    )?;
    if let Some(mtu) = mtu {
        netlink.set_mtu(&port, mtu)?;
    }
    Ok(port)
}

/// Configures a node's `eth0` and adds neighbour entries for the other nodes.
pub(super) fn join_peers(
    node: usize,
    nodes: usize,
    netlink: &mut Netlink,
    mtu: Option<u32>,
) -> Result<(), NetlinkError> {
    if let Some(mtu) = mtu {
        netlink.set_mtu(PEER_INTERFACE, mtu)?;
    }
    netlink.set_mac(PEER_INTERFACE, Mac::peer(node))?;
    let link = netlink.link(PEER_INTERFACE)?;
    netlink.add_address(link, address::peer(node), address::PEER_PREFIX)?;
    netlink.set_up(PEER_INTERFACE)?;
    for other in (0..nodes).filter(|&other| other != node) {
        netlink.set_neighbour(link, address::peer(other), Mac::peer(other))?;
    }
    Ok(())
}

/// Routes the client addresses of the other nodes over a node's `eth0`. Linux accepts a packet for any of its
/// addresses on any interface.
pub(super) fn route_client_addresses(
    node: usize,
    nodes: usize,
    netlink: &mut Netlink,
) -> Result<(), NetlinkError> {
    let link = netlink.link(PEER_INTERFACE)?;
    for other in (0..nodes).filter(|&other| other != node) {
        netlink.set_neighbour(link, address::control(other), Mac::peer(other))?;
        netlink.add_route(link, address::control(other), address::peer(node))?;
    }
    Ok(())
}

/// Creates the link between a node and the controller.
pub(super) fn join_controller(
    node: usize,
    controller_netlink: &mut Netlink,
    namespace: &NetNamespace,
    node_netlink: &mut Netlink,
) -> Result<ControlEnds, NetlinkError> {
    let near = address::controller_interface(node);
    controller_netlink.create_veth(
        &VethEnd { name: &near, mac: Mac::controller(node) },
        &VethEnd { name: CONTROL_INTERFACE, mac: Mac::control(node) },
        namespace.as_fd(),
    )?;
    let controller = controller_netlink.link(&near)?;
    controller_netlink.add_address(controller, address::controller(node), address::CONTROL_PREFIX)?;
    controller_netlink.set_up(&near)?;
    controller_netlink.set_neighbour(controller, address::control(node), Mac::control(node))?;

    let node_end = node_netlink.link(CONTROL_INTERFACE)?;
    node_netlink.add_address(node_end, address::control(node), address::CONTROL_PREFIX)?;
    node_netlink.set_up(CONTROL_INTERFACE)?;
    node_netlink.set_neighbour(node_end, address::controller(node), Mac::controller(node))?;
    Ok(ControlEnds { node: node_end, controller })
}
