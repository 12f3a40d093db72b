//! An NFQUEUE. A packet stays in the kernel until it gets a verdict, and packets pass if nothing listens.

use std::net::IpAddr;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd};

use nix::errno::Errno;
use nix::sys::socket::{MsgFlags, recv, setsockopt, sockopt};

use super::message::{HEADER_BYTES, Message, attribute, u32_at};
use super::{Netlink, NetlinkError};
use crate::address::ETHERNET_HEADER;

// From linux/netfilter/nfnetlink_queue.h.
const QUEUE_PACKET: u16 = 3 << 8;
const QUEUE_VERDICT: u16 = 3 << 8 | 1;
const QUEUE_CONFIG: u16 = 3 << 8 | 2;
const BIND: u8 = 1;
const COPY_PACKET: u8 = 2;
const FAIL_OPEN: u32 = 1;
const DROP: u32 = 0;
const ACCEPT: u32 = 1;
/// The queue length, more than a fast link carries in a second.
const MAX_PACKETS: u32 = 65_536;
/// The size of the buffer for one read. A packet is at most 64 KiB.
pub(super) const READ_BUFFER_BYTES: usize = 128 << 10;
const SOCKET_BUFFER_BYTES: usize = 8 << 20;
/// How many queue numbers to try, since other programs may be using some.
const TRIES: u16 = 32;

pub(super) struct Queue {
    netlink: Netlink,
    /// The number by which filter rules name it.
    pub(super) number: u16,
}

/// An IP packet that waits for its verdict.
pub(super) struct Queued<'a> {
    pub(super) id: u32,
    pub(super) content: &'a [u8],
}

pub(super) fn failed(source: Errno) -> NetlinkError {
    NetlinkError::new("open a packet queue (NFQUEUE)", source)
}

impl Queue {
    /// Opens a queue in the calling thread's network namespace, with the number `first` or a later one.
    pub(super) fn open(first: u16) -> Result<Self, NetlinkError> {
        let mut netlink = Netlink::open_netfilter()?;
        let mut taken = Errno::EBUSY;
        let number = (0..TRIES).find_map(|at| {
            let number = first.wrapping_add(at.wrapping_mul(2));
            match configure(&mut netlink, number) {
                // The kernel answers EPERM if another socket has the number.
                Err(errno @ (Errno::EBUSY | Errno::EPERM)) => {
                    taken = errno;
                    None
                }
                configured => Some(configured.map(|()| number)),
            }
        });
        let number = number.unwrap_or(Err(taken)).map_err(failed)?;
        // A smaller buffer still works, but may lose a burst of packets.
        let _ = setsockopt(&netlink, sockopt::RcvBufForce, &SOCKET_BUFFER_BYTES);
        Ok(Queue { netlink, number })
    }

    /// Returns the packets of one read without waiting, or `None` if the queue has failed for good.
    pub(super) fn receive<'b>(&self, buffer: &'b mut [u8]) -> Option<Vec<Queued<'b>>> {
        match recv(self.as_fd().as_raw_fd(), buffer, MsgFlags::MSG_DONTWAIT) {
            Ok(length) => Some(packets(&buffer[..length])),
            // ENOBUFS means that the socket overflowed and the kernel let those packets pass.
            Err(Errno::EAGAIN | Errno::EINTR | Errno::ENOBUFS) => Some(Vec::new()),
            Err(error) => {
                tracing::error!(%error, "cannot read the packet queue; packets now pass unchanged");
                None
            }
        }
    }

    /// Lets a packet pass, with a new content if there is one.
    pub(super) fn accept(&mut self, packet: u32, content: Option<&[u8]>) {
        self.send_verdict(packet, ACCEPT, content);
    }

    pub(super) fn discard(&mut self, packet: u32) {
        self.send_verdict(packet, DROP, None);
    }

    fn send_verdict(&mut self, packet: u32, verdict: u32, content: Option<&[u8]>) {
        let mut message = queue_message(QUEUE_VERDICT, self.number);
        message.attribute(2, &[verdict.to_be_bytes(), packet.to_be_bytes()].concat());
        if let Some(content) = content {
            message.attribute(10, content);
        }
        // If the interface was deleted, the packet no longer exists.
        let _ = self.netlink.send(message);
    }
}

impl AsFd for Queue {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.netlink.as_fd()
    }
}

fn packets(mut messages: &[u8]) -> Vec<Queued<'_>> {
    let mut packets = Vec::new();
    while let Some(length) = u32_at(messages, 0).map(|length| length as usize)
        && let Some(message) = messages.get(..length).filter(|message| message.len() > HEADER_BYTES + 4)
    {
        if message[4..6] == QUEUE_PACKET.to_ne_bytes() {
            packets.extend(Queued::of(&message[HEADER_BYTES + 4..]));
        }
        messages = messages.get(length.next_multiple_of(4)..).unwrap_or_default();
    }
    packets
}

impl<'a> Queued<'a> {
    fn of(attributes: &'a [u8]) -> Option<Self> {
        let id = u32::from_be_bytes(*attribute(attributes, 1)?.first_chunk()?);
        Some(Queued { id, content: attribute(attributes, 10).unwrap_or_default() })
    }

    pub(super) fn sender(&self) -> Option<IpAddr> {
        self.address(12, 8)
    }

    pub(super) fn receiver(&self) -> Option<IpAddr> {
        self.address(16, 24)
    }

    fn address(&self, in_ipv4: usize, in_ipv6: usize) -> Option<IpAddr> {
        match self.content.first()? >> 4 {
            4 => Some(IpAddr::from(*self.content.get(in_ipv4..)?.first_chunk::<4>()?)),
            6 => Some(IpAddr::from(*self.content.get(in_ipv6..)?.first_chunk::<16>()?)),
            _ => None,
        }
    }
}

/// Returns an IPv4 packet as the Ethernet frame that the switch's code expects. Only the EtherType matters.
pub(super) fn framed(packet: &[u8]) -> Vec<u8> {
    let mut frame = vec![0; ETHERNET_HEADER];
    frame[12..].copy_from_slice(&(libc::ETH_P_IP as u16).to_be_bytes());
    frame.extend(packet);
    frame
}

fn configure(netlink: &mut Netlink, number: u16) -> Result<(), Errno> {
    let config = |kind, value: &[u8]| {
        let mut message = queue_message(QUEUE_CONFIG, number);
        message.attribute(kind, value);
        message.request_ack();
        message
    };
    // struct nfqnl_msg_config_cmd: command, padding, protocol family.
    netlink.exchange([config(1, &[BIND, 0, 0, 0])])?;
    // struct nfqnl_msg_config_params: copy range, copy mode.
    let mut copy = u32::from(u16::MAX).to_be_bytes().to_vec();
    copy.push(COPY_PACKET);
    netlink.exchange([config(2, &copy)])?;
    netlink.exchange([config(3, &MAX_PACKETS.to_be_bytes())])?;
    let mut flags = queue_message(QUEUE_CONFIG, number);
    flags.attribute(4, &FAIL_OPEN.to_be_bytes());
    flags.attribute(5, &FAIL_OPEN.to_be_bytes());
    flags.request_ack();
    netlink.exchange([flags]).map(drop)
}

/// Starts a message about a queue. The queue number goes in the resource ID of struct nfgenmsg.
fn queue_message(kind: u16, number: u16) -> Message {
    let mut message = Message::new(kind, libc::NLM_F_REQUEST as u16);
    message.body(&[0, 0]);
    message.body(&number.to_be_bytes());
    message
}
