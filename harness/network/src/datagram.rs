//! Probe sockets and the format of their datagrams.
//!
//! A *probe* tests whether a link is cut. A *sample* tests its conditions.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::os::fd::{AsRawFd, OwnedFd};

use nix::errno::Errno;
use nix::sys::socket::{AddressFamily, SockFlag, SockType, SockaddrIn, bind, socket};

use crate::address::ETHERNET_HEADER;

/// The common prefix of probes and samples.
pub(crate) const PROBE_PREFIX: [u8; 4] = *b"sgpr";
/// The prefix of a probe. The nonce follows it.
pub(crate) const MAGIC: [u8; 8] = *b"sgprobe\x01";
const PROBE_BYTES: usize = 16;
/// The upper half of a sample's nonce. A sample repeats its nonce throughout, so it can still be
/// identified after any bit flips.
const SAMPLE_MAGIC: u64 = (u32::from_be_bytes(PROBE_PREFIX) as u64) << 32;
/// Fits into the minimum MTU together with the headers.
pub(crate) const SAMPLE_BYTES: usize = 512;
const PROBE_FRAME_BYTES: usize = HEADERS + PROBE_BYTES;
pub(crate) const SAMPLE_FRAME_BYTES: usize = HEADERS + SAMPLE_BYTES;

const IP_HEADER: usize = 20;
const UDP_HEADER: usize = 8;
const HEADERS: usize = ETHERNET_HEADER + IP_HEADER + UDP_HEADER;
/// The offset of a probe in its IP packet, which has no options.
pub(crate) const PROBE_IN_PACKET: usize = IP_HEADER + UDP_HEADER;

/// A bound UDP socket and its address.
#[derive(Debug)]
pub(crate) struct ProbeSocket {
    pub(crate) socket: UdpSocket,
    pub(crate) address: SocketAddr,
}

/// Opens a UDP socket in the calling thread's network namespace. It is bound later, once the namespace
/// has addresses.
pub(crate) fn open_socket() -> Result<OwnedFd, Errno> {
    socket(AddressFamily::Inet, SockType::Datagram, SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK, None)
}

impl ProbeSocket {
    pub(crate) fn bind(socket: OwnedFd, address: Ipv4Addr) -> std::io::Result<Self> {
        let [a, b, c, d] = address.octets();
        // Use an ephemeral port to avoid the ports of the servers under test.
        bind(socket.as_raw_fd(), &SockaddrIn::new(a, b, c, d, 0))?;
        let socket = UdpSocket::from(socket);
        let address = socket.local_addr()?;
        Ok(Self { socket, address })
    }

    /// Reads the next pending datagram and returns its length.
    ///
    /// Errors are ignored. They mean an empty queue or report on an earlier send, and do not affect
    /// later datagrams.
    pub(crate) fn receive(&self, buffer: &mut [u8]) -> Option<usize> {
        self.socket.recv(buffer).ok()
    }
}

/// Encodes a probe.
pub(crate) fn probe(nonce: u64) -> [u8; PROBE_BYTES] {
    let mut bytes = [0; PROBE_BYTES];
    bytes[..8].copy_from_slice(&MAGIC);
    bytes[8..].copy_from_slice(&nonce.to_be_bytes());
    bytes
}

/// Decodes a probe and returns its nonce.
pub(crate) fn read_probe(datagram: &[u8]) -> Option<u64> {
    let nonce = datagram.strip_prefix(&MAGIC)?.try_into().ok()?;
    Some(u64::from_be_bytes(nonce))
}

/// Encodes a sample.
pub(crate) fn sample(number: u32) -> [u8; SAMPLE_BYTES] {
    let mut bytes = [0; SAMPLE_BYTES];
    bytes.as_chunks_mut().0.fill(sample_nonce(number).to_be_bytes());
    bytes
}

/// Returns the nonce by which the switch identifies a sample.
pub(crate) fn sample_nonce(number: u32) -> u64 {
    SAMPLE_MAGIC | u64::from(number)
}

pub(crate) fn is_sample(nonce: u64) -> bool {
    nonce & !u64::from(u32::MAX) == SAMPLE_MAGIC
}

/// Decodes a sample. Returns its number and whether it arrived intact.
pub(crate) fn read_sample(datagram: &[u8]) -> Option<(u32, bool)> {
    if datagram.len() != SAMPLE_BYTES {
        return None;
    }
    let mut words = datagram.as_chunks().0.iter().copied().map(u64::from_be_bytes);
    let (a, b, c) = (words.next()?, words.next()?, words.next()?);
    let nonce = a & b | b & c | a & c;
    is_sample(nonce)
        .then(|| (nonce as u32, a == nonce && b == nonce && c == nonce && words.all(|word| word == nonce)))
}

/// Returns the nonce of the probe or sample in an Ethernet frame, if there is one.
pub(crate) fn nonce_in_frame(frame: &[u8]) -> Option<u64> {
    let datagram = datagram_in_frame(frame)?;
    read_probe(datagram).or_else(|| read_sample(datagram).map(|(number, _)| sample_nonce(number)))
}

/// Returns whether an Ethernet frame carries a probe rather than a sample or other traffic.
pub(crate) fn is_reachability_probe(frame: &[u8]) -> bool {
    datagram_in_frame(frame).and_then(read_probe).is_some()
}

/// Returns whether a frame carries a probe or a sample.
pub(crate) fn is_probe_traffic(frame: &[u8]) -> bool {
    // This runs for every frame, and the length alone rules out most of them.
    matches!(frame.len(), PROBE_FRAME_BYTES | SAMPLE_FRAME_BYTES)
        && datagram_in_frame(frame).is_some_and(|datagram| datagram.starts_with(&PROBE_PREFIX))
}

fn datagram_in_frame(frame: &[u8]) -> Option<&[u8]> {
    let packet = frame.get(ETHERNET_HEADER..)?;
    let is_ipv4 = frame[12..ETHERNET_HEADER] == (libc::ETH_P_IP as u16).to_be_bytes();
    if !is_ipv4 || i32::from(*packet.get(9)?) != libc::IPPROTO_UDP {
        return None;
    }
    let header = usize::from(packet[0] & 0x0f) * 4;
    packet.get(header + UDP_HEADER..)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn frame(datagram: &[u8]) -> Vec<u8> {
        let mut frame = vec![0; ETHERNET_HEADER + IP_HEADER + UDP_HEADER];
        frame[12] = 0x08;
        frame[14] = 0x45;
        frame[14 + 9] = 17;
        frame.extend(datagram);
        frame
    }

    #[test]
    fn finds_nonce_only_in_probe_frames() {
        assert_eq!(nonce_in_frame(&frame(&[])), None);
        let mut probe = frame(&probe(0xfeed));
        assert_eq!(nonce_in_frame(&probe), Some(0xfeed));
        assert!(
            is_reachability_probe(&probe) && is_probe_traffic(&probe) && is_probe_traffic(&frame(&sample(7)))
        );
        assert!(!is_probe_traffic(&frame(&[0; SAMPLE_BYTES])));
        let sample = frame(&sample(7));
        assert_eq!(nonce_in_frame(&sample), Some(sample_nonce(7)));
        assert!(!is_reachability_probe(&sample));
        assert_eq!(sample.len(), SAMPLE_FRAME_BYTES);
        probe[14 + 9] = 6;
        assert_eq!(nonce_in_frame(&probe), None);
        assert_eq!(nonce_in_frame(&[0; 10]), None);
    }

    #[test]
    fn sample_is_identified_after_any_bit_flip() {
        let whole = sample(0xfeed);
        assert_eq!(read_sample(&whole), Some((0xfeed, true)));
        for bit in 0..whole.len() * 8 {
            let mut changed = whole;
            changed[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(read_sample(&changed), Some((0xfeed, false)));
        }
        assert_eq!(read_sample(&whole[8..]), None);
    }
}
