//! Parts of a network, tried one by one for the doctor. Each is called in a
//! network namespace that can be thrown away.

use std::fs::File;
use std::os::fd::AsFd;

use super::address::Mac;
use super::netlink::host_queue::HostQueue;
use super::netlink::nftables;
use super::netlink::{Netlink, NetlinkError, VethEnd};
use super::network::NetworkError;
use super::switch::port::{self, PortError};

/// Makes a TAP device.
pub fn tap() -> Result<(), PortError> {
    port::open_tap("trial").map(drop)
}

/// Makes a veth pair and opens one end of it as a port.
pub fn packet_port() -> Result<(), NetworkError> {
    let here =
        File::open("/proc/self/ns/net").map_err(|source| NetworkError::Namespace { node: 0, source })?;
    let mut netlink = Netlink::open()?;
    let end = |name, node| VethEnd { name, mac: Mac::peer(node) };
    netlink.create_veth(&end("trial0", 0), &end("trial1", 1), here.as_fd())?;
    port::disable_offload(&port::request_socket()?, "trial1")?;
    port::open_packet(netlink.link("trial0")?.index)?;
    Ok(())
}

/// Asks nftables for the number of its generation.
pub fn nftables() -> Result<(), NetlinkError> {
    nftables::generation()
}

/// Opens a queue in which packets wait for our verdict.
pub fn packet_queue() -> Result<(), NetlinkError> {
    HostQueue::open(1).map(drop)
}
