//! Reads the IPv4, TCP and UDP headers of a frame.

use crate::address::ETHERNET_HEADER;

pub(super) const TCP: u8 = libc::IPPROTO_TCP as u8;
pub(super) const UDP: u8 = libc::IPPROTO_UDP as u8;
pub(super) const ICMP: u8 = libc::IPPROTO_ICMP as u8;
pub(super) const UDP_HEADER: usize = 8;
const SYN_ACK: u8 = 0x12;

/// The layout of an IPv4 packet within a frame.
pub(super) struct Packet {
    pub(super) protocol: u8,
    pub(super) transport: usize,
    /// The end of the packet. Short frames may have padding after it.
    pub(super) end: usize,
    is_fragment: bool,
    pub(super) is_later_fragment: bool,
}

impl Packet {
    pub(super) fn parse(frame: &[u8]) -> Option<Self> {
        let header = frame.get(ETHERNET_HEADER..ETHERNET_HEADER + 20)?;
        let is_ipv4 = frame[12..ETHERNET_HEADER] == (libc::ETH_P_IP as u16).to_be_bytes();
        let header_bytes = usize::from(header[0] & 0x0f) * 4;
        let transport = ETHERNET_HEADER + header_bytes;
        let end = ETHERNET_HEADER + usize::from(u16::from_be_bytes([header[2], header[3]]));
        if !is_ipv4 || header_bytes < 20 || transport > end || end > frame.len() {
            return None;
        }
        // The low 13 bits are the offset, and the next bit is "more fragments".
        let fragment = u16::from_be_bytes([header[6], header[7]]);
        Some(Self {
            protocol: header[9],
            transport,
            end,
            is_fragment: fragment & 0x3fff != 0,
            is_later_fragment: fragment & 0x1fff != 0,
        })
    }

    /// Returns the size of the TCP or UDP payload.
    pub(super) fn payload_bytes(&self, frame: &[u8]) -> usize {
        let header = match self.protocol {
            TCP | UDP if self.is_later_fragment => 0,
            TCP => frame.get(self.transport + 12).map_or(usize::MAX, |offset| usize::from(offset >> 4) * 4),
            UDP => UDP_HEADER,
            _ => return 0,
        };
        (self.end - self.transport).saturating_sub(header)
    }

    /// Returns whether the sender accepts a TCP connection. A SYN alone may be one of many attempts to reach a server
    /// that is down.
    pub(super) fn accepts_connection(&self, frame: &[u8]) -> bool {
        self.protocol == TCP
            && !self.is_later_fragment
            && frame.get(self.transport + 13).is_some_and(|flags| flags & SYN_ACK == SYN_ACK)
    }

    /// Returns a range in which a checksum covers every bit: the transport data if this frame alone
    /// shows that it has a checksum, otherwise the IP header.
    pub(super) fn covered(&self, frame: &[u8]) -> (usize, usize) {
        let transport = (self.transport, self.end);
        match self.protocol {
            _ if self.is_fragment || self.transport == self.end => (ETHERNET_HEADER, self.transport),
            TCP | ICMP => transport,
            // Skip the UDP header. Changing its length would change what the checksum covers, and a
            // checksum of 0 disables the check.
            UDP => match frame.get(self.transport + 6..self.transport + UDP_HEADER) {
                Some(checksum) if checksum != [0, 0] && self.transport + UDP_HEADER < self.end => {
                    (self.transport + UDP_HEADER, self.end)
                }
                _ => (ETHERNET_HEADER, self.transport),
            },
            _ => (ETHERNET_HEADER, self.transport),
        }
    }
}
