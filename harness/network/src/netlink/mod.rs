//! A minimal rtnetlink client for links, addresses, routes and neighbours.
//!
//! Requests block. Setup is sequential anyway, the socket stays in the namespace where it was opened,
//! and the sandbox needs this client before an async runtime exists.

pub(super) mod aliases;
pub(super) mod host_calls;
pub(super) mod host_filter;
pub(super) mod host_queue;
mod message;
pub(super) mod nftables;
mod queue;

use std::net::Ipv4Addr;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};

use nix::errno::Errno;
use nix::sys::socket::{
    AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, recv, sendto, socket,
};
use thiserror::Error;

use crate::address::Mac;
use message::{HEADER_BYTES, Message, attribute, u16_at, u32_at};

/// The kernel rejected a netlink request.
#[derive(Debug, Error)]
#[error("netlink could not {action}: {source}; {}", remedy(*.source))]
pub struct NetlinkError {
    /// The request as a verb phrase, for the error message.
    action: String,
    source: Errno,
}

impl NetlinkError {
    fn new(action: impl Into<String>, source: Errno) -> Self {
        Self { action: action.into(), source }
    }

    /// Returns the kernel's error code.
    pub fn errno(&self) -> Errno {
        self.source
    }
}

fn remedy(errno: Errno) -> &'static str {
    match errno {
        // The kernel gives this answer for a kind of interface that it does not know.
        Errno::EOPNOTSUPP => "the kernel lacks this feature; for a veth pair, run `modprobe veth` as root",
        _ => "this needs the sandbox, or root with CAP_NET_ADMIN",
    }
}

/// A netlink socket, bound to the namespace of the thread that opened it.
#[derive(Debug)]
pub(crate) struct Netlink {
    socket: OwnedFd,
    sequence: u32,
}

/// One end of a veth pair.
pub(super) struct VethEnd<'a> {
    pub(super) name: &'a str,
    pub(super) mac: Mac,
}

/// The kernel's description of an interface.
#[derive(Debug, Clone, Copy)]
pub(super) struct Link {
    pub(super) index: u32,
    /// The number of frames ignored because they were addressed to another host. `None` before Linux
    /// 5.19.
    pub(super) ignored_frames: Option<u64>,
}

// From linux/netlink.h, rtnetlink.h, if_link.h, veth.h; libc has only some.
const NLMSG_ERROR: u16 = 2;
const ACKNOWLEDGE: u16 = (libc::NLM_F_REQUEST | libc::NLM_F_ACK) as u16;
const GATEWAY_IS_ON_LINK: u32 = 4;
const CREATE: u16 = (libc::NLM_F_CREATE | libc::NLM_F_EXCL) as u16;
const CREATE_OR_REPLACE: u16 = (libc::NLM_F_CREATE | libc::NLM_F_REPLACE) as u16;
const IFLA_INFO_KIND: u16 = 1;
const IFLA_INFO_DATA: u16 = 2;
const VETH_INFO_PEER: u16 = 1;
/// The index of `rx_otherhost_dropped` in `rtnl_link_stats64`.
const OTHERHOST_DROPPED: usize = 24;
const LINK_BODY_BYTES: usize = 16;
/// The description of one link takes about 2 KiB.
const READ_BUFFER_BYTES: usize = 16 * 1024;

impl Netlink {
    /// Opens a socket in the network namespace of the calling thread.
    pub(crate) fn open() -> Result<Self, NetlinkError> {
        Self::open_protocol(SockProtocol::NetlinkRoute)
    }

    /// Opens a netfilter socket in the calling thread's network namespace.
    fn open_netfilter() -> Result<Self, NetlinkError> {
        Self::open_protocol(SockProtocol::NetlinkNetFilter)
    }

    fn open_protocol(protocol: SockProtocol) -> Result<Self, NetlinkError> {
        let socket = socket(AddressFamily::Netlink, SockType::Raw, SockFlag::SOCK_CLOEXEC, protocol)
            .map_err(|source| NetlinkError { action: "open a socket".to_owned(), source })?;
        Ok(Self { socket, sequence: 0 })
    }

    /// Brings a link up.
    pub(crate) fn set_up(&mut self, name: &str) -> Result<(), NetlinkError> {
        let mut message = Message::link(libc::RTM_NEWLINK, ACKNOWLEDGE, libc::IFF_UP as u32);
        message.text(libc::IFLA_IFNAME, name);
        self.request(message, || format!("bring up {name}"))
    }

    pub(super) fn set_mac(&mut self, name: &str, mac: Mac) -> Result<(), NetlinkError> {
        let mut message = Message::link(libc::RTM_NEWLINK, ACKNOWLEDGE, 0);
        message.text(libc::IFLA_IFNAME, name);
        message.attribute(libc::IFLA_ADDRESS, &mac.0);
        self.request(message, || format!("set the hardware address of {name}"))
    }

    pub(super) fn set_mtu(&mut self, name: &str, mtu: u32) -> Result<(), NetlinkError> {
        let mut message = Message::link(libc::RTM_NEWLINK, ACKNOWLEDGE, 0);
        message.text(libc::IFLA_IFNAME, name);
        message.attribute(libc::IFLA_MTU, &mtu.to_ne_bytes());
        self.request(message, || format!("set the MTU of {name} to {mtu}"))
    }

    /// Creates a bridge and brings it up.
    pub(super) fn create_bridge(&mut self, name: &str) -> Result<(), NetlinkError> {
        let mut message = Message::link(libc::RTM_NEWLINK, ACKNOWLEDGE | CREATE, libc::IFF_UP as u32);
        message.text(libc::IFLA_IFNAME, name);
        message.nest(libc::IFLA_LINKINFO, |message| message.text(IFLA_INFO_KIND, "bridge"));
        self.request(message, || format!("create the bridge {name}"))
    }

    /// Adds `port` to a bridge, with a static forwarding entry for `mac`.
    pub(super) fn join_bridge(&mut self, port: &str, bridge: Link, mac: Mac) -> Result<(), NetlinkError> {
        let mut message = Message::link(libc::RTM_NEWLINK, ACKNOWLEDGE, 0);
        message.text(libc::IFLA_IFNAME, port);
        message.attribute(libc::IFLA_MASTER, &bridge.index.to_ne_bytes());
        self.request(message, || format!("join {port} to the bridge"))?;

        let link = self.link(port)?;
        let mut message = Message::new(libc::RTM_NEWNEIGH, ACKNOWLEDGE | CREATE_OR_REPLACE);
        // struct ndmsg, as in `set_neighbour`. On a bridge, NUD_NOARP means a static entry, while
        // NUD_PERMANENT would mean the bridge's own address.
        message.body(&[libc::AF_BRIDGE as u8, 0, 0, 0]);
        message.body(&link.index.to_ne_bytes());
        message.body(&libc::NUD_NOARP.to_ne_bytes());
        message.body(&[libc::NTF_MASTER, 0]);
        message.attribute(libc::NDA_LLADDR, &mac.0);
        self.request(message, || format!("add a forwarding entry for {port}"))
    }

    /// Creates a veth pair with `near` in this socket's namespace and `far` in `namespace`.
    pub(super) fn create_veth(
        &mut self,
        near: &VethEnd<'_>,
        far: &VethEnd<'_>,
        namespace: BorrowedFd<'_>,
    ) -> Result<(), NetlinkError> {
        let mut message = Message::link(libc::RTM_NEWLINK, ACKNOWLEDGE | CREATE, 0);
        message.text(libc::IFLA_IFNAME, near.name);
        message.attribute(libc::IFLA_ADDRESS, &near.mac.0);
        message.nest(libc::IFLA_LINKINFO, |message| {
            message.text(IFLA_INFO_KIND, "veth");
            message.nest(IFLA_INFO_DATA, |message| {
                message.nest(VETH_INFO_PEER, |message| {
                    message.body(&[0; LINK_BODY_BYTES]);
                    message.text(libc::IFLA_IFNAME, far.name);
                    message.attribute(libc::IFLA_ADDRESS, &far.mac.0);
                    message.attribute(libc::IFLA_NET_NS_FD, &namespace.as_raw_fd().to_ne_bytes());
                });
            });
        });
        self.request(message, || format!("create the veth pair {}", near.name))
    }

    /// Deletes a link. For a veth pair, this deletes both ends.
    pub(super) fn delete_link(&mut self, name: &str) -> Result<(), NetlinkError> {
        let mut message = Message::link(libc::RTM_DELLINK, ACKNOWLEDGE, 0);
        message.text(libc::IFLA_IFNAME, name);
        self.request(message, || format!("delete {name}"))
    }

    /// Adds an address to a link.
    pub(super) fn add_address(
        &mut self,
        link: Link,
        address: Ipv4Addr,
        prefix: u8,
    ) -> Result<(), NetlinkError> {
        let mut message = Message::new(libc::RTM_NEWADDR, ACKNOWLEDGE | CREATE);
        // struct ifaddrmsg: family, prefix length, flags, scope, link.
        message.body(&[libc::AF_INET as u8, prefix, 0, libc::RT_SCOPE_UNIVERSE]);
        message.body(&link.index.to_ne_bytes());
        message.attribute(libc::IFA_LOCAL, &address.octets());
        message.attribute(libc::IFA_ADDRESS, &address.octets());
        self.request(message, || format!("add the address {address}/{prefix}"))
    }

    /// Creates or replaces the permanent neighbour entry for `address`.
    pub(super) fn set_neighbour(
        &mut self,
        link: Link,
        address: Ipv4Addr,
        mac: Mac,
    ) -> Result<(), NetlinkError> {
        let mut message = Message::new(libc::RTM_NEWNEIGH, ACKNOWLEDGE | CREATE_OR_REPLACE);
        // struct ndmsg: family, padding, link, state, flags, type.
        message.body(&[libc::AF_INET as u8, 0, 0, 0]);
        message.body(&link.index.to_ne_bytes());
        message.body(&libc::NUD_PERMANENT.to_ne_bytes());
        message.body(&[0, 0]);
        message.attribute(libc::NDA_DST, &address.octets());
        message.attribute(libc::NDA_LLADDR, &mac.0);
        self.request(message, || format!("set the neighbour {address}"))
    }

    /// Adds a route to `destination` over `link`, with `source` as the source address.
    ///
    /// The destination is also the gateway, so the next hop stays the same if the header is rewritten.
    pub(super) fn add_route(
        &mut self,
        link: Link,
        destination: Ipv4Addr,
        source: Ipv4Addr,
    ) -> Result<(), NetlinkError> {
        let mut message = Message::new(libc::RTM_NEWROUTE, ACKNOWLEDGE | CREATE);
        // struct rtmsg: family, both prefix lengths, type of service, table, protocol, scope, type,
        // flags.
        message.body(&[libc::AF_INET as u8, 32, 0, 0, libc::RT_TABLE_MAIN]);
        message.body(&[libc::RTPROT_STATIC, libc::RT_SCOPE_UNIVERSE, libc::RTN_UNICAST]);
        message.body(&GATEWAY_IS_ON_LINK.to_ne_bytes());
        message.attribute(libc::RTA_DST, &destination.octets());
        message.attribute(libc::RTA_GATEWAY, &destination.octets());
        message.attribute(libc::RTA_OIF, &link.index.to_ne_bytes());
        message.attribute(libc::RTA_PREFSRC, &source.octets());
        self.request(message, || format!("add a route to {destination}"))
    }

    /// Looks a link up by its name.
    pub(super) fn link(&mut self, name: &str) -> Result<Link, NetlinkError> {
        let failed = |source| NetlinkError { action: format!("look up {name}"), source };
        let mut message = Message::link(libc::RTM_GETLINK, libc::NLM_F_REQUEST as u16, 0);
        message.text(libc::IFLA_IFNAME, name);
        let answer = self.exchange([message]).map_err(failed)?;
        Link::parse(&answer).ok_or_else(|| failed(Errno::EBADMSG))
    }

    /// Sends a request and checks the reply for an error.
    fn request(&mut self, message: Message, action: impl FnOnce() -> String) -> Result<(), NetlinkError> {
        self.exchange([message]).map(drop).map_err(|source| NetlinkError { action: action(), source })
    }

    /// Sends a message without waiting for a reply.
    fn send(&mut self, message: Message) -> Result<(), Errno> {
        self.sequence = self.sequence.wrapping_add(1);
        let kernel = NetlinkAddr::new(0, 0);
        let message = message.finish(self.sequence);
        sendto(self.socket.as_raw_fd(), &message, &kernel, MsgFlags::empty()).map(drop)
    }

    /// Sends the messages in one datagram and returns the first reply to any of them.
    fn exchange(&mut self, messages: impl IntoIterator<Item = Message>) -> Result<Vec<u8>, Errno> {
        self.sequence = self.sequence.wrapping_add(1);
        let request: Vec<u8> =
            messages.into_iter().flat_map(|message| message.finish(self.sequence)).collect();
        let kernel = NetlinkAddr::new(0, 0);
        sendto(self.socket.as_raw_fd(), &request, &kernel, MsgFlags::empty())?;
        loop {
            let mut buffer = [0; READ_BUFFER_BYTES];
            let length = match recv(self.socket.as_raw_fd(), &mut buffer, MsgFlags::empty()) {
                Err(Errno::EINTR) => continue,
                received => received?,
            };
            let answer = &buffer[..length];
            let sequence = u32_at(answer, 8).ok_or(Errno::EBADMSG)?;
            if sequence != self.sequence {
                continue;
            }
            if u16_at(answer, 4) == Some(NLMSG_ERROR) {
                let code = u32_at(answer, HEADER_BYTES).ok_or(Errno::EBADMSG)? as i32;
                if code != 0 {
                    return Err(Errno::from_raw(-code));
                }
            }
            return Ok(answer.to_vec());
        }
    }
}

/// Brings up the loopback interface in the calling thread's network namespace.
///
/// # Errors
///
/// Fails without `CAP_NET_ADMIN` in that namespace.
pub fn bring_up_loopback() -> Result<(), NetlinkError> {
    Netlink::open()?.set_up("lo")
}

impl AsFd for Netlink {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}

impl Link {
    /// Reads an `RTM_NEWLINK` message.
    fn parse(message: &[u8]) -> Option<Self> {
        let index = u32_at(message, HEADER_BYTES + 4)?;
        let statistics = attribute(message.get(HEADER_BYTES + LINK_BODY_BYTES..)?, libc::IFLA_STATS64);
        let ignored_frames = statistics
            .and_then(|numbers| numbers.as_chunks().0.get(OTHERHOST_DROPPED))
            .map(|number| u64::from_ne_bytes(*number));
        Some(Self { index, ignored_frames })
    }
}
