//! Reads the TCP segment in a frame, and forges the resets that end its connection.

use super::packet::{Packet, TCP};
use crate::address::ETHERNET_HEADER;

const FIN: u8 = 0x01;
const SYN: u8 = 0x02;
const RST: u8 = 0x04;
const ACK: u8 = 0x10;
const IP_HEADER: usize = 20;
const TCP_HEADER: usize = 20;
const TIME_TO_LIVE: u8 = 64;

/// One end of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct End {
    mac: [u8; 6],
    ip: [u8; 4],
    port: u16,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Segment {
    pub(super) sender: End,
    receiver: End,
    pub(super) sequence: u32,
    acknowledged: u32,
    flags: u8,
    /// Where the TCP header and the payload begin in the frame, and where the payload ends.
    header_at: usize,
    payload_at: usize,
    end: usize,
    pub(super) has_payload: bool,
}

fn bytes<const N: usize>(frame: &[u8], at: usize) -> Option<[u8; N]> {
    frame.get(at..at + N)?.try_into().ok()
}

impl Segment {
    pub(super) fn parse(frame: &[u8]) -> Option<Self> {
        let packet = Packet::parse(frame).filter(|it| it.protocol == TCP && !it.is_later_fragment)?;
        let tcp = packet.transport;
        let end = |mac: usize, ip: usize, port: usize| {
            Some(End {
                mac: bytes(frame, mac)?,
                ip: bytes(frame, ETHERNET_HEADER + ip)?,
                port: u16::from_be_bytes(bytes(frame, tcp + port)?),
            })
        };
        Some(Segment {
            sender: end(6, 12, 0)?,
            receiver: end(0, 16, 2)?,
            sequence: u32::from_be_bytes(bytes(frame, tcp + 4)?),
            acknowledged: u32::from_be_bytes(bytes(frame, tcp + 8)?),
            flags: *frame.get(tcp + 13)?,
            header_at: tcp,
            payload_at: packet.end - packet.payload_bytes(frame),
            end: packet.end,
            has_payload: packet.payload_bytes(frame) > 0,
        })
    }

    /// The switch may have missed the handshake, but the kernel gives clients the high ports.
    pub(super) fn is_from_client(&self) -> bool {
        self.sender.port > self.receiver.port
    }

    /// Returns the client's end and the server's, which identify the connection.
    pub(super) fn connection(&self) -> (End, End) {
        if self.is_from_client() { (self.sender, self.receiver) } else { (self.receiver, self.sender) }
    }

    pub(super) fn opens(&self) -> bool {
        self.flags & SYN != 0
    }

    pub(super) fn closes(&self) -> bool {
        self.flags & (FIN | RST) != 0
    }

    pub(super) fn requests_connection(&self) -> bool {
        self.flags & (SYN | ACK) == SYN
    }

    pub(super) fn resets(&self) -> bool {
        self.flags & RST != 0
    }

    pub(super) fn payload<'f>(&self, frame: &'f [u8]) -> &'f [u8] {
        &frame[self.payload_at..self.end]
    }

    /// Returns its frame with at most this many bytes of payload, and without the end of the stream.
    pub(super) fn shortened(&self, frame: &[u8], payload_bytes: usize) -> Vec<u8> {
        self.edited(frame, payload_bytes, |tcp| tcp[13] &= !FIN)
    }

    /// Returns a frame in place of its own, which ends the stream at `sequence`.
    pub(super) fn end_of_stream_at(&self, frame: &[u8], sequence: u32) -> Vec<u8> {
        self.edited(frame, 0, |tcp| {
            tcp[4..8].copy_from_slice(&sequence.to_be_bytes());
            tcp[13] = FIN | ACK;
        })
    }

    fn edited(&self, frame: &[u8], payload_bytes: usize, edit: impl FnOnce(&mut [u8])) -> Vec<u8> {
        let mut frame = frame[..self.end.min(self.payload_at + payload_bytes)].to_vec();
        let (ip, tcp) = frame[ETHERNET_HEADER..].split_at_mut(self.header_at - ETHERNET_HEADER);
        if tcp.len() >= TCP_HEADER {
            edit(tcp);
            seal(ip, tcp);
        }
        frame
    }

    /// Returns a frame in place of its own, with which the stream ends in `text` from `sequence` on.
    pub(super) fn ending_in(&self, text: &[u8], sequence: u32) -> Vec<u8> {
        forge(self.sender, self.receiver, [sequence, self.acknowledged], FIN | ACK, text)
    }

    /// Returns a frame for its sender, with which the opposite stream ends in `text`.
    pub(super) fn answered_with(&self, text: &[u8]) -> Vec<u8> {
        let received = self.sequence.wrapping_add((self.end - self.payload_at) as u32);
        forge(self.receiver, self.sender, [self.acknowledged, received], FIN | ACK, text)
    }

    /// Returns the frame that resets the receiver, in place of this segment.
    pub(super) fn reset_for_receiver(&self) -> Vec<u8> {
        self.reset_for_receiver_at(self.sequence)
    }

    /// The same for a receiver that has got only the bytes before `sequence`.
    pub(super) fn reset_for_receiver_at(&self, sequence: u32) -> Vec<u8> {
        reset(self.sender, self.receiver, sequence)
    }

    /// Returns the frame that resets the sender. If the sender has meanwhile received more, it ignores the frame, and
    /// its next segment draws a reset from the other end.
    pub(super) fn reset_for_sender(&self) -> Vec<u8> {
        reset(self.receiver, self.sender, self.acknowledged)
    }
}

/// Builds a reset. The kernel accepts it only with the sequence number that it expects next (RFC 5961).
fn reset(from: End, to: End, sequence: u32) -> Vec<u8> {
    forge(from, to, [sequence, 0], RST, &[])
}

fn forge(from: End, to: End, [sequence, acknowledged]: [u32; 2], flags: u8, payload: &[u8]) -> Vec<u8> {
    let mut ip = [0; IP_HEADER];
    ip[0] = 0x45;
    ip[8] = TIME_TO_LIVE;
    ip[9] = TCP;
    ip[12..16].copy_from_slice(&from.ip);
    ip[16..].copy_from_slice(&to.ip);

    let mut tcp = [&[0; TCP_HEADER], payload].concat();
    tcp[..2].copy_from_slice(&from.port.to_be_bytes());
    tcp[2..4].copy_from_slice(&to.port.to_be_bytes());
    tcp[4..8].copy_from_slice(&sequence.to_be_bytes());
    tcp[8..12].copy_from_slice(&acknowledged.to_be_bytes());
    tcp[12] = (TCP_HEADER as u8 / 4) << 4;
    tcp[13] = flags;
    seal(&mut ip, &mut tcp);

    let ether_type = (libc::ETH_P_IP as u16).to_be_bytes();
    [&to.mac[..], &from.mac, &ether_type, &ip, &tcp].concat()
}

/// Fills in the length and both checksums.
fn seal(ip: &mut [u8], tcp: &mut [u8]) {
    let total = (ip.len() + tcp.len()) as u16;
    ip[2..4].copy_from_slice(&total.to_be_bytes());
    ip[10..12].fill(0);
    let ip_checksum = checksum(ip);
    ip[10..12].copy_from_slice(&ip_checksum);

    tcp[16..18].fill(0);
    // The last byte pads an odd length.
    let covered = [&ip[12..IP_HEADER], &[0, TCP], &(tcp.len() as u16).to_be_bytes(), tcp, &[0]].concat();
    tcp[16..18].copy_from_slice(&checksum(&covered));
}

/// Returns the Internet checksum (RFC 1071). It ignores an odd byte at the end.
fn checksum(bytes: &[u8]) -> [u8; 2] {
    let words = bytes.as_chunks().0.iter().map(|pair| u32::from(u16::from_be_bytes(*pair)));
    let mut sum: u32 = words.sum();
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    (!(sum as u16)).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use rand::{Rng, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    fn random_end(rng: &mut ChaCha8Rng) -> End {
        End { mac: rng.random(), ip: rng.random(), port: rng.random() }
    }

    #[test]
    fn forged_reset_reads_back_and_no_damaged_frame_panics() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        for _ in 0..2000 {
            let (from, to, sequence) = (random_end(&mut rng), random_end(&mut rng), rng.random());
            let mut frame = reset(from, to, sequence);
            let read = Segment::parse(&frame).unwrap();
            assert_eq!((read.sender, read.receiver, read.sequence), (from, to, sequence));
            assert!(read.closes() && !read.opens() && !read.has_payload);
            assert_eq!(checksum(&frame[ETHERNET_HEADER..][..IP_HEADER]), [0, 0]);

            let at = rng.random_range(0..frame.len());
            frame[at] = rng.random();
            frame.truncate(rng.random_range(0..=frame.len()));
            Segment::parse(&frame).map(|segment| segment.shortened(&frame, 1));
        }
    }
}
