//! Tests for individual kernel features, used by `stormglass doctor`. Call each one in a throwaway
//! network namespace.

use std::fs::File;
use std::os::fd::AsFd;

use super::address::Mac;
use super::error::NetworkError;
use super::netlink::host_queue::HostQueue;
use super::netlink::nftables;
use super::netlink::{Netlink, NetlinkError, VethEnd};
use super::switch::port::{self, PortError};

/// Tries to create a TAP device.
pub fn tap() -> Result<(), PortError> {
    port::open_tap("trial").map(drop)
}

/// Tries to create a veth pair and open an AF_PACKET port on it.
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

/// Tries to query nftables.
pub fn nftables() -> Result<(), NetlinkError> {
    nftables::generation()
}

/// Tries to open an NFQUEUE.
pub fn packet_queue() -> Result<(), NetlinkError> {
    HostQueue::open(1).map(drop)
}
