//! The links between the controller and the nodes, and the client lanes on them.
//!
//! These links bypass the switch. A *lane* is a pair of addresses on each link that is reserved for
//! certain clients. A client connects to the address it is given, and the kernel picks the matching
//! source address. This lets the harness partition one client without affecting the others, or all
//! clients without affecting control traffic.
//!
//! A lane is cut at the sender by pointing a neighbour entry at an unused MAC address. Frames still
//! cross the link, but the receiver ignores them. The cut is silent and needs no packet filter. Only the
//! additional addresses need nftables; see [`Aliases`].
//!
//! Servers such as Redis Sentinel send clients to a node's peer address, so that address is also part
//! of the lane. With several lanes it is unreachable, or a client could use it to bypass its partition.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use super::address::{self, MAX_LANES, Mac};
use super::endpoint::Endpoint;
use super::netlink::aliases::Aliases;
use super::netlink::{Netlink, NetlinkError};
use super::partition::{LinkState, Partition};
use super::wiring::ControlEnds;

/// All lanes of a network.
#[derive(Debug)]
pub(super) struct Lanes {
    all: Vec<Lane>,
    /// The reason to report for a client that has no dedicated lane.
    shared: String,
    _aliases: Option<Aliases>,
}

/// A pair of addresses and the clients that use it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Lane {
    /// One client, or all clients without a dedicated lane.
    pub(super) users: Endpoint,
    /// `None` for the default addresses, which control traffic also uses.
    number: Option<usize>,
}

/// The link between the controller and a node.
#[derive(Debug)]
pub(super) struct ControlLink {
    /// A socket in the node's namespace.
    netlink: Netlink,
    ends: ControlEnds,
    lanes: Vec<LaneState>,
}

#[derive(Debug)]
struct LaneState {
    lane: Lane,
    from_clients: LinkState,
    to_clients: LinkState,
}

impl Lanes {
    /// Allocates one lane for each client in `lone` and one for all other clients. If `lone` is `None`
    /// or the addresses cannot be added, clients share the default addresses with control traffic.
    pub(super) fn choose(lone: Option<&BTreeSet<u32>>) -> Self {
        let plain = |shared: String| {
            let all = vec![Lane { users: Endpoint::Clients, number: None }];
            Self { all, shared, _aliases: None }
        };
        let Some(lone) = lone else {
            return plain("the network was created without a dedicated address for it".to_owned());
        };
        if lone.len() >= MAX_LANES {
            return plain(format!(
                "{} clients need dedicated addresses, but the limit is {}",
                lone.len(),
                MAX_LANES - 1
            ));
        }
        match Aliases::install() {
            Ok(aliases) => {
                let users = [Endpoint::Clients].into_iter().chain(lone.iter().copied().map(Endpoint::Client));
                let all = users.enumerate().map(|(number, users)| Lane { users, number: Some(number) });
                let shared = "the network was created without a dedicated address for it".to_owned();
                Self { all: all.collect(), shared, _aliases: Some(aliases) }
            }
            Err(error) => {
                tracing::warn!(%error, "clients share their addresses with control traffic");
                plain(error.to_string())
            }
        }
    }

    pub(super) fn all(&self) -> &[Lane] {
        &self.all
    }

    /// The lane that a client uses.
    pub(super) fn of(&self, client: u32) -> Lane {
        let own = self.all.iter().find(|lane| lane.users == Endpoint::Client(client));
        *own.unwrap_or(&self.all[0])
    }

    /// Returns why `end` cannot be partitioned on its own, or `None` if it can.
    pub(super) fn missing_lane_reason(&self, end: Endpoint) -> Option<&str> {
        let has = end.is_node() || self.all.iter().any(|lane| lane.users == end);
        (!has).then_some(&self.shared)
    }
}

impl Lane {
    /// The address at which this lane's clients reach `node`.
    pub(super) fn node(self, node: usize) -> Ipv4Addr {
        self.number.map_or_else(|| address::control(node), |lane| address::node_on_lane(node, lane))
    }

    /// The address at which `node` reaches this lane's clients.
    pub(super) fn clients(self, node: usize) -> Ipv4Addr {
        self.number.map_or_else(|| address::controller(node), |lane| address::clients_on_lane(node, lane))
    }
}

impl ControlLink {
    /// Returns a socket in the node's namespace.
    pub(super) fn node_netlink(&mut self) -> &mut Netlink {
        &mut self.netlink
    }

    /// Opens all lanes on the link to `node`, in both directions.
    pub(super) fn open(
        node: usize,
        ends: ControlEnds,
        lanes: &Lanes,
        controller_netlink: &mut Netlink,
        mut node_netlink: Netlink,
    ) -> Result<Self, NetlinkError> {
        for lane in lanes.all().iter().filter(|lane| lane.number.is_some()) {
            let (here, there) = (lane.clients(node), lane.node(node));
            controller_netlink.add_address(ends.controller, here, 32)?;
            controller_netlink.set_neighbour(ends.controller, there, Mac::control(node))?;
            controller_netlink.add_route(ends.controller, there, here)?;
            node_netlink.set_neighbour(ends.node, here, Mac::controller(node))?;
        }
        if let [lane] = lanes.all() {
            controller_netlink.set_neighbour(ends.controller, address::peer(node), Mac::control(node))?;
            controller_netlink.add_route(ends.controller, address::peer(node), lane.clients(node))?;
        }
        let open =
            |&lane: &Lane| LaneState { lane, from_clients: LinkState::Open, to_clients: LinkState::Open };
        Ok(Self { netlink: node_netlink, ends, lanes: lanes.all().iter().map(open).collect() })
    }

    fn set(
        &mut self,
        node: usize,
        partition: &Partition,
        controller_netlink: &mut Netlink,
    ) -> Result<(), NetlinkError> {
        let end = Endpoint::Node(node);
        let peer = (self.lanes.len() == 1).then(|| address::peer(node));
        for LaneState { lane, from_clients, to_clients } in &mut self.lanes {
            let wanted = partition.state(lane.users, end);
            if wanted != *from_clients {
                let mac = neighbour_mac(wanted, Mac::control(node));
                for address in [lane.node(node)].into_iter().chain(peer) {
                    controller_netlink.set_neighbour(self.ends.controller, address, mac)?;
                }
                *from_clients = wanted;
            }
            let wanted = partition.state(end, lane.users);
            if wanted != *to_clients {
                let mac = neighbour_mac(wanted, Mac::controller(node));
                self.netlink.set_neighbour(self.ends.node, lane.clients(node), mac)?;
                *to_clients = wanted;
            }
        }
        Ok(())
    }
}

/// Applies a partition to the client links.
pub(super) fn set(
    links: &mut [ControlLink],
    partition: &Partition,
    controller_netlink: &mut Netlink,
) -> Result<(), NetlinkError> {
    links.iter_mut().enumerate().try_for_each(|(node, link)| link.set(node, partition, controller_netlink))
}

/// Returns how many frames the receiver of a client link has ignored, if the kernel counts them.
pub(super) fn ignored_frames(
    links: &mut [ControlLink],
    controller_netlink: &mut Netlink,
    source: Endpoint,
    destination: Endpoint,
) -> Option<u64> {
    let receiver = match (source, destination) {
        (_, Endpoint::Node(node)) => links[node].netlink.link(address::CONTROL_INTERFACE),
        (Endpoint::Node(node), _) => controller_netlink.link(&address::controller_interface(node)),
        _ => return None,
    };
    receiver.ok()?.ignored_frames
}

fn neighbour_mac(state: LinkState, mac: Mac) -> Mac {
    match state {
        LinkState::Open => mac,
        LinkState::Cut => Mac::UNASSIGNED,
    }
}
