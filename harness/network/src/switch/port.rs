//! Opens the ports that connect nodes to the switch.
//!
//! A port is a file descriptor. Each read returns one frame sent by the node, and each write delivers
//! one. It is a TAP device that serves as the node's `eth0` or, if `/dev/net/tun` is unavailable, an
//! AF_PACKET socket on the other end of a veth pair.
//!
//! Both carry frames no larger than the MTU, with complete checksums. Offloading (`IFF_VNET_HDR`) would
//! be faster, but offloaded frames have no checksum, so receivers would accept corrupted ones.

use std::ffi::c_char;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};

use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::sys::socket::{AddressFamily, SockFlag, SockType, socket};
use nix::sys::stat::Mode;
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// How nodes are attached to the network.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PortBackend {
    /// Use TAP if available, then AF_PACKET, then a bridge.
    #[default]
    Auto,
    /// TAP devices.
    Tap,
    /// AF_PACKET sockets on veth pairs.
    Packet,
    /// Veth pairs on a kernel bridge with a packet filter. Supports only partitions.
    Bridge,
}

/// An error from opening a port.
#[derive(Debug, Error)]
#[error("{}; {remedy}", self.cause())]
pub struct PortError {
    action: &'static str,
    source: Errno,
    remedy: &'static str,
}

impl PortError {
    /// Returns the error message without the remedy.
    pub fn cause(&self) -> String {
        format!("could not {}: {}", self.action, self.source)
    }
}

const TUN_REMEDY: &str = "run as root, `chmod 666 /dev/net/tun`, or use AF_PACKET ports";
const PACKET_REMEDY: &str = "run inside the sandbox, or as root with CAP_NET_RAW";

// From linux/if_packet.h and linux/ethtool.h.
const PACKET_QDISC_BYPASS: i32 = 20;
const PACKET_IGNORE_OUTGOING: i32 = 23;
const ETHTOOL_STXCSUM: u32 = 0x17;
const ETHTOOL_STSO: u32 = 0x1f;
const ETHTOOL_SGSO: u32 = 0x24;

nix::ioctl_write_ptr_bad!(
    /// Attaches a `/dev/net/tun` descriptor to a new interface.
    tun_set_interface,
    libc::TUNSETIFF,
    libc::ifreq
);
nix::ioctl_readwrite_bad!(
    /// Reads or changes an interface's offload settings.
    ethtool,
    libc::SIOCETHTOOL,
    libc::ifreq
);

/// Opens a TAP device in the network namespace of the calling thread.
///
/// The interface exists until the descriptor is closed. The descriptor works from any namespace.
pub(crate) fn open_tap(interface: &str) -> Result<OwnedFd, PortError> {
    let failed = |action| move |source| PortError { action, source, remedy: TUN_REMEDY };
    let tap = open("/dev/net/tun", OFlag::O_RDWR | OFlag::O_NONBLOCK | OFlag::O_CLOEXEC, Mode::empty())
        .map_err(failed("open /dev/net/tun"))?;
    let mut request = interface_request(interface);
    request.ifr_ifru.ifru_flags = (libc::IFF_TAP | libc::IFF_NO_PI) as i16;
    // SAFETY: `request` is a valid `ifreq`, as TUNSETIFF requires.
    unsafe { tun_set_interface(tap.as_raw_fd(), &raw const request) }
        .map_err(failed("create a TAP device"))?;
    Ok(tap)
}

/// Opens an AF_PACKET port on `link` of the calling thread's network namespace.
pub(crate) fn open_packet(link: u32) -> Result<OwnedFd, PortError> {
    let failed = |action| move |source| PortError { action, source, remedy: PACKET_REMEDY };
    let port = packet_socket()?;
    set_option(&port, libc::SOL_PACKET, PACKET_IGNORE_OUTGOING, 1)
        .map_err(failed("make a packet socket ignore outgoing frames"))?;
    // These options only affect speed, and SO_RCVBUFFORCE needs privileges on the host.
    let _ = set_option(&port, libc::SOL_PACKET, PACKET_QDISC_BYPASS, 1);
    let size = 8 << 20;
    let _ = set_option(&port, libc::SOL_SOCKET, libc::SO_RCVBUFFORCE, size)
        .or_else(|_| set_option(&port, libc::SOL_SOCKET, libc::SO_RCVBUF, size));

    // SAFETY: `sockaddr_ll` contains only integers, so all zeros is valid.
    let mut address: libc::sockaddr_ll = unsafe { std::mem::zeroed() };
    address.sll_family = libc::AF_PACKET as u16;
    address.sll_protocol = (libc::ETH_P_ALL as u16).to_be();
    address.sll_ifindex = link as i32;
    // SAFETY: the address is a sockaddr_ll of the length given.
    let bound = unsafe {
        libc::bind(port.as_raw_fd(), (&raw const address).cast(), size_of_val(&address) as libc::socklen_t)
    };
    Errno::result(bound).map_err(failed("bind a packet socket"))?;
    Ok(port)
}

/// Opens an unbound packet socket.
pub(crate) fn packet_socket() -> Result<OwnedFd, PortError> {
    let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
    // Protocol 0 receives nothing, so the socket sees no frames from other links before it is bound.
    socket(AddressFamily::Packet, SockType::Raw, flags, None).map_err(|source| PortError {
        action: "open a packet socket",
        source,
        remedy: PACKET_REMEDY,
    })
}

/// Disables offloading on `interface`, so that its frames have checksums and fit the MTU. `socket` can
/// be any socket in the interface's namespace.
pub(crate) fn disable_offload(socket: &impl AsRawFd, interface: &str) -> Result<(), PortError> {
    #[repr(C)]
    struct EthtoolValue {
        command: u32,
        value: u32,
    }
    for command in [ETHTOOL_SGSO, ETHTOOL_STSO, ETHTOOL_STXCSUM] {
        let mut setting = EthtoolValue { command, value: 0 };
        let mut request = interface_request(interface);
        request.ifr_ifru.ifru_data = (&raw mut setting).cast::<c_char>();
        // SAFETY: the request points to an ethtool_value, which outlives the call.
        unsafe { ethtool(socket.as_raw_fd(), &raw mut request) }.map_err(|source| PortError {
            action: "disable checksum offload",
            source,
            remedy: PACKET_REMEDY,
        })?;
    }
    Ok(())
}

/// Opens a socket for interface ioctls in the calling thread's namespace.
pub(crate) fn request_socket() -> Result<OwnedFd, PortError> {
    // SAFETY: `socket` takes no pointers.
    let socket = unsafe { libc::socket(libc::AF_INET, libc::SOCK_DGRAM | libc::SOCK_CLOEXEC, 0) };
    let socket = Errno::result(socket).map_err(|source| PortError {
        action: "open a datagram socket",
        source,
        remedy: PACKET_REMEDY,
    })?;
    // SAFETY: the descriptor was just opened and has no other owner.
    Ok(unsafe { OwnedFd::from_raw_fd(socket) })
}

fn interface_request(interface: &str) -> libc::ifreq {
    // SAFETY: `ifreq` contains only integers and raw pointers, so all zeros is valid.
    let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
    // Keep the last byte as the NUL terminator.
    let size = request.ifr_name.len() - 1;
    for (to, from) in request.ifr_name[..size].iter_mut().zip(interface.bytes()) {
        *to = from as c_char;
    }
    request
}

fn set_option(socket: &OwnedFd, level: i32, option: i32, value: i32) -> Result<(), Errno> {
    // SAFETY: the value is an int of the length given.
    let answer = unsafe {
        libc::setsockopt(
            socket.as_raw_fd(),
            level,
            option,
            (&raw const value).cast(),
            size_of_val(&value) as libc::socklen_t,
        )
    };
    Errno::result(answer).map(drop)
}
