//! The wires between the controller and the nodes, and the lanes that clients have on them.
//!
//! They do not go through the switch. A lane is a pair of addresses on every wire that only some
//! clients use, without knowing: they connect to the one that they are given, and the kernel takes
//! the other for theirs. So one client can be cut off while others are not, and all of them while
//! control is not.
//!
//! A lane is cut at its sending end, by a neighbour entry that leads to nobody: frames cross the wire
//! and the receiver ignores them, as it does frames for others. That is silent, and needs no packet
//! filter. Lanes beside the plain one need a little of it, see [`Aliases`].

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
    /// Why no client has one for itself.
    shared: String,
    _aliases: Option<Aliases>,
}

/// Who uses which addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Lane {
    /// One client, or all that have none for themselves.
    pub(super) users: Endpoint,
    /// `None` for the plain addresses, which control uses too.
    number: Option<usize>,
}

/// The wire between the controller and a node.
#[derive(Debug)]
pub(super) struct ControlLink {
    /// In the node's namespace.
    netlink: Netlink,
    ends: ControlEnds,
    /// How each lane is.
    lanes: Vec<LaneState>,
}

#[derive(Debug)]
struct LaneState {
    lane: Lane,
    from_clients: LinkState,
    to_clients: LinkState,
}

impl Lanes {
    /// Chooses lanes: one for each client in `lone`, and one for all others. Without `lone`, and
    /// where the kernel has no room for more addresses, clients share the plain ones with control.
    pub(super) fn choose(lone: Option<&BTreeSet<u32>>) -> Self {
        let plain = |shared: String| {
            let all = vec![Lane { users: Endpoint::Clients, number: None }];
            Self { all, shared, _aliases: None }
        };
        let Some(lone) = lone else {
            return plain("this network was made without a lane for it".to_owned());
        };
        if lone.len() >= MAX_LANES {
            return plain(format!("{} clients are to have lanes; at most {} can", lone.len(), MAX_LANES - 1));
        }
        match Aliases::install() {
            Ok(aliases) => {
                let users = [Endpoint::Clients].into_iter().chain(lone.iter().copied().map(Endpoint::Client));
                let all = users.enumerate().map(|(number, users)| Lane { users, number: Some(number) });
                let shared = "this network was made without a lane for it".to_owned();
                Self { all: all.collect(), shared, _aliases: Some(aliases) }
            }
            Err(error) => {
                tracing::warn!(%error, "clients share their way to the nodes with control");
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

    /// Why these cannot be cut off by themselves; `None` if they can.
    pub(super) fn missing_lane_reason(&self, end: Endpoint) -> Option<&str> {
        let has = end.is_node() || self.all.iter().any(|lane| lane.users == end);
        (!has).then_some(&self.shared)
    }
}

impl Lane {
    /// The address by which its clients reach `node`.
    pub(super) fn node(self, node: usize) -> Ipv4Addr {
        self.number.map_or_else(|| address::control(node), |lane| address::node_on_lane(node, lane))
    }

    /// The address by which `node` reaches its clients.
    pub(super) fn clients(self, node: usize) -> Ipv4Addr {
        self.number.map_or_else(|| address::controller(node), |lane| address::clients_on_lane(node, lane))
    }
}

impl ControlLink {
    /// Opens all lanes on the wire to `node`, both ways. `controller_netlink` speaks to the controller's namespace,
    /// `node_netlink` to the node's.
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
        for LaneState { lane, from_clients, to_clients } in &mut self.lanes {
            let wanted = partition.state(lane.users, end);
            if wanted != *from_clients {
                let mac = neighbour_mac(wanted, Mac::control(node));
                controller_netlink.set_neighbour(self.ends.controller, lane.node(node), mac)?;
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

/// Makes the client links as the grudge wants them. `controller_netlink` speaks to the
/// controller's namespace.
pub(super) fn set(
    links: &mut [ControlLink],
    partition: &Partition,
    controller_netlink: &mut Netlink,
) -> Result<(), NetlinkError> {
    links.iter_mut().enumerate().try_for_each(|(node, link)| link.set(node, partition, controller_netlink))
}

/// How many frames the receiver of a client link has ignored; `None` where the
/// kernel does not count them.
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
