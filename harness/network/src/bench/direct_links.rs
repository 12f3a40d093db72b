//! A baseline for benchmarks: nodes connected directly, without a switch.

use std::io;
use std::net::Ipv4Addr;
use std::os::fd::AsFd;

use super::{End, Route};
use crate::address::Mac;
use crate::netlink::{Netlink, NetlinkError, VethEnd};
use crate::network::Network;

/// A veth pair from each node to the next, the fastest link that the kernel offers.
#[derive(Debug)]
pub struct DirectLinks<'a> {
    network: &'a Network,
}

impl<'a> DirectLinks<'a> {
    /// Creates the veth pairs. They are deleted with the nodes.
    ///
    /// # Errors
    ///
    /// Fails if the kernel rejects a pair or its address.
    pub fn create(network: &'a Network) -> io::Result<Self> {
        for node in 0..network.len() {
            let next = (node + 1) % network.len();
            let [near, far] = [node, next].map(|end| network.node(end).namespace());
            let created: Result<(), NetlinkError> = near.run(|| {
                let mut netlink = Netlink::open()?;
                let end = |name| VethEnd { name, mac: Mac::UNASSIGNED };
                netlink.create_veth(&VethEnd { name: "next", mac: MAC }, &end("last"), far.as_fd())?;
                let link = netlink.link("next")?;
                netlink.add_address(link, address(node, 1), PREFIX)?;
                netlink.set_up("next")
            })?;
            created.map_err(io::Error::other)?;
            let created: Result<(), NetlinkError> = far.run(|| {
                let mut netlink = Netlink::open()?;
                let link = netlink.link("last")?;
                netlink.add_address(link, address(node, 2), PREFIX)?;
                netlink.set_up("last")
            })?;
            created.map_err(io::Error::other)?;
        }
        Ok(Self { network })
    }

    /// Returns the route from `node` to the next node, wrapping around after the last.
    pub fn from(&self, node: usize) -> Route<'a> {
        let end = |number: usize, host| End {
            namespace: self.network.node(number % self.network.len()).namespace(),
            address: address(node, host),
        };
        Route { from: end(node, 1), to: end(node + 1, 2) }
    }
}

const PREFIX: u8 = 30;
/// Any address works on a point-to-point link.
const MAC: Mac = Mac([0x02, 0, 0, 0, 3, 1]);

fn address(pair: usize, host: u8) -> Ipv4Addr {
    Ipv4Addr::new(10, 79, pair as u8, host)
}
