//! Posts: sockets of ours in the nodes' namespaces, and what is sent between them.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::os::fd::{AsRawFd, OwnedFd};

use nix::errno::Errno;
use nix::sys::socket::{AddressFamily, SockFlag, SockType, SockaddrIn, bind, socket};

use crate::switch::damage::ETHERNET_HEADER;

/// What everything begins with that posts send.
pub(crate) const PROBE_PREFIX: [u8; 4] = *b"sgpr";
/// What a probe for cuts begins with; its nonce follows.
pub(crate) const MAGIC: [u8; 8] = *b"sgprobe\x01";
const PROBE_BYTES: usize = 16;
/// A probe for conditions is its nonce, again and again: whichever bit of it
/// flips, it can still be told which it was. The nonce begins with this.
const SAMPLE_MAGIC: u64 = (u32::from_be_bytes(PROBE_PREFIX) as u64) << 32;
/// With headers it fits into the smallest MTU that there is.
pub(crate) const SAMPLE_BYTES: usize = 512;
const PROBE_FRAME_BYTES: usize = HEADERS + PROBE_BYTES;
/// The same as a frame.
pub(crate) const SAMPLE_FRAME_BYTES: usize = HEADERS + SAMPLE_BYTES;

const IP_HEADER: usize = 20;
const UDP_HEADER: usize = 8;
const HEADERS: usize = ETHERNET_HEADER + IP_HEADER + UDP_HEADER;
/// Where a probe begins in its packet: ours have no options.
pub(crate) const PROBE_IN_PACKET: usize = IP_HEADER + UDP_HEADER;

/// A socket and where it can be reached.
#[derive(Debug)]
pub(crate) struct ProbeSocket {
    pub(crate) socket: UdpSocket,
    pub(crate) address: SocketAddr,
}

/// Opens a datagram socket in the network namespace of the calling thread, to
/// be bound once that has addresses.
pub(crate) fn open_socket() -> Result<OwnedFd, Errno> {
    socket(AddressFamily::Inet, SockType::Datagram, SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK, None)
}

impl ProbeSocket {
    pub(crate) fn bind(socket: OwnedFd, address: Ipv4Addr) -> std::io::Result<Self> {
        let [a, b, c, d] = address.octets();
        // Any free port: the one that a server under test wants must stay free.
        bind(socket.as_raw_fd(), &SockaddrIn::new(a, b, c, d, 0))?;
        let socket = UdpSocket::from(socket);
        let address = socket.local_addr()?;
        Ok(Self { socket, address })
    }

    /// The length of the next datagram that has arrived.
    ///
    /// Errors are either an empty queue or the network's answer to something that
    /// was sent earlier; neither says anything of what follows.
    pub(crate) fn receive(&self, buffer: &mut [u8]) -> Option<usize> {
        self.socket.recv(buffer).ok()
    }
}

/// A probe that asks whether a link is cut.
pub(crate) fn probe(nonce: u64) -> [u8; PROBE_BYTES] {
    let mut bytes = [0; PROBE_BYTES];
    bytes[..8].copy_from_slice(&MAGIC);
    bytes[8..].copy_from_slice(&nonce.to_be_bytes());
    bytes
}

/// The nonce of a probe for cuts.
pub(crate) fn read_probe(datagram: &[u8]) -> Option<u64> {
    let nonce = datagram.strip_prefix(&MAGIC)?.try_into().ok()?;
    Some(u64::from_be_bytes(nonce))
}

/// A probe that asks for a link's conditions.
pub(crate) fn sample(number: u32) -> [u8; SAMPLE_BYTES] {
    let mut bytes = [0; SAMPLE_BYTES];
    for word in bytes.chunks_exact_mut(8) {
        word.copy_from_slice(&sample_nonce(number).to_be_bytes());
    }
    bytes
}

/// What the switch calls a probe for conditions.
pub(crate) fn sample_nonce(number: u32) -> u64 {
    SAMPLE_MAGIC | u64::from(number)
}

/// Whether the switch means a probe for conditions by this nonce.
pub(crate) fn is_sample(nonce: u64) -> bool {
    nonce & !u64::from(u32::MAX) == SAMPLE_MAGIC
}

/// The number of a probe for conditions, and whether it has arrived as it was sent.
pub(crate) fn read_sample(datagram: &[u8]) -> Option<(u32, bool)> {
    if datagram.len() != SAMPLE_BYTES {
        return None;
    }
    let mut words =
        datagram.chunks_exact(8).map(|word| word.iter().fold(0, |sum, &byte| sum << 8 | u64::from(byte)));
    let (a, b, c) = (words.next()?, words.next()?, words.next()?);
    let nonce = a & b | b & c | a & c;
    is_sample(nonce)
        .then(|| (nonce as u32, a == nonce && b == nonce && c == nonce && words.all(|word| word == nonce)))
}

/// The nonce of a probe, if that is what the ethernet frame carries.
pub(crate) fn nonce_in_frame(frame: &[u8]) -> Option<u64> {
    let datagram = datagram_in_frame(frame)?;
    read_probe(datagram).or_else(|| read_sample(datagram).map(|(number, _)| sample_nonce(number)))
}

/// Whether an ethernet frame carries a probe for cuts.
pub(crate) fn is_reachability_probe(frame: &[u8]) -> bool {
    datagram_in_frame(frame).and_then(read_probe).is_some()
}

/// Whether a frame was sent by a post, and not by a program of the nodes.
pub(crate) fn is_probe_traffic(frame: &[u8]) -> bool {
    // Most frames are told by their length alone: this is asked of every one.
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
    fn a_nonce_is_found_in_a_frame_and_nowhere_else() {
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
    fn a_sample_is_known_whichever_bit_has_flipped() {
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
