//! The address plan of the local network. Nodes are numbered from 0, addresses from 1.

use std::net::Ipv4Addr;

/// The minimum number of nodes in a network.
pub const MIN_NODES: usize = 1;
/// The maximum number of nodes in a network.
pub const MAX_NODES: usize = 64;

/// Prefix length of the network that the nodes share.
pub const PEER_PREFIX: u8 = 24;
/// Prefix length of the network between the controller and one node.
pub const CONTROL_PREFIX: u8 = 24;

/// The maximum number of lanes. A lane is a separate pair of addresses between clients and a node, which
/// lets those clients be partitioned on their own.
pub const MAX_LANES: usize = 127;
/// The last address byte of the first lane. Lower values are reserved for control traffic.
pub(super) const FIRST_LANE: u8 = 128;

/// The interface that connects a node to the switch.
pub const PEER_INTERFACE: &str = "eth0";
/// The interface that connects a node to the controller.
pub const CONTROL_INTERFACE: &str = "ctl0";

/// Returns the address at which other nodes reach `node`.
pub fn peer(node: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 77, 0, number(node))
}

/// Returns the address at which clients and the controller reach `node`.
pub fn control(node: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 78, number(node), 2)
}

/// Returns the address at which `node` reaches clients and the controller.
pub fn controller(node: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 78, number(node), 1)
}

/// Returns the address at which clients on a lane reach `node`. It exists only in the controller's
/// namespace and is rewritten to [`control`] on the way out.
pub(super) fn node_on_lane(node: usize, lane: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 79, number(node), lane_number(lane))
}

/// Returns the address at which `node` reaches the clients on a lane.
pub(super) fn clients_on_lane(node: usize, lane: usize) -> Ipv4Addr {
    Ipv4Addr::new(10, 78, number(node), lane_number(lane))
}

/// The controller's end of the link to `node`.
pub(super) fn controller_interface(node: usize) -> String {
    format!("c{}", number(node))
}

/// The interface name of the kernel bridge, if one is used.
pub(super) const BRIDGE: &str = "nodes";

/// The switch's end of the veth pair that leads to `node`.
pub(super) fn port_interface(node: usize) -> String {
    format!("p{}", number(node))
}

fn number(node: usize) -> u8 {
    assert!(node < MAX_NODES, "node {node} exceeds the limit of {MAX_NODES}");
    node as u8 + 1
}

fn lane_number(lane: usize) -> u8 {
    assert!(lane < MAX_LANES, "lane {lane} exceeds the limit of {MAX_LANES}");
    FIRST_LANE + lane as u8
}

/// The size of an Ethernet header: two hardware addresses and the EtherType.
pub(crate) const ETHERNET_HEADER: usize = 14;

/// A hardware address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Mac(pub(super) [u8; 6]);

impl Mac {
    /// The common prefix of all addresses on the switch.
    const PEER: [u8; 5] = [0x02, 0, 0, 0, 0];

    /// The address of a node's `eth0`. The switch reads the node number from the last byte.
    pub(super) const fn peer(node: usize) -> Self {
        let [a, b, c, d, e] = Self::PEER;
        Self([a, b, c, d, e, node as u8])
    }

    /// The address of a node's `ctl0`.
    pub(super) const fn control(node: usize) -> Self {
        Self([0x02, 0, 0, 0, 1, node as u8])
    }

    /// The address of the controller's end of the link to a node.
    pub(super) const fn controller(node: usize) -> Self {
        Self([0x02, 0, 0, 0, 2, node as u8])
    }

    /// An address that no node has, so receivers ignore frames sent to it.
    pub(super) const UNASSIGNED: Self = Self([0x02, 0, 0, 0, 0xff, 0xff]);

    /// Returns whether this is a broadcast or multicast address.
    pub(super) const fn is_group(self) -> bool {
        self.0[0] & 1 == 1
    }

    /// Returns the node whose `eth0` has this address.
    pub(super) fn peer_node(self) -> Option<usize> {
        let (prefix, node) = self.0.split_at(5);
        (prefix == Self::PEER).then(|| usize::from(node[0]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mac_address_encodes_node_number() {
        assert_eq!(Mac::peer(7).peer_node(), Some(7));
        assert_eq!(Mac::control(7).peer_node(), None);
        assert_eq!(Mac::UNASSIGNED.peer_node(), None);
        assert!(Mac([0xff; 6]).is_group());
        assert!(!Mac::UNASSIGNED.is_group());
    }

    #[test]
    fn addresses_count_from_one() {
        assert_eq!(peer(0).to_string(), "10.77.0.1");
        assert_eq!(control(MAX_NODES - 1).to_string(), "10.78.64.2");
        assert_eq!(controller(4).to_string(), "10.78.5.1");
        assert_eq!(node_on_lane(4, 0).to_string(), "10.79.5.128");
        assert_eq!(clients_on_lane(4, MAX_LANES - 1).to_string(), "10.78.5.254");
    }
}
