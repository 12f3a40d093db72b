//! Flips bits in frames, with or without updating the checksums.

use super::packet::{Packet, TCP, UDP, UDP_HEADER};

/// Flips a bit that a checksum covers, so that the receiver's kernel drops the frame. `draw` selects the
/// bit.
///
/// Returns `false` if the frame has no checksum, as with ARP. A real network card would detect the error
/// by the frame check sequence, which these frames lack.
pub(crate) fn corrupt(frame: &mut [u8], draw: u64) -> bool {
    let Some(packet) = Packet::parse(frame) else { return false };
    let (from, to) = packet.covered(frame);
    flip(&mut frame[from..to], draw);
    true
}

/// Flips a payload bit and updates the checksum, so that the receiving program sees the change. `draw`
/// selects the bit.
///
/// Returns `false` if there is no TCP or UDP payload, or if the checksum is in an earlier fragment.
pub(crate) fn tamper(frame: &mut [u8], draw: u64) -> bool {
    let Some(packet) = Packet::parse(frame).filter(|packet| !packet.is_later_fragment) else { return false };
    let (header, checksum_at) = match packet.protocol {
        TCP => match frame.get(packet.transport + 12) {
            Some(offset) => (usize::from(offset >> 4) * 4, 16),
            None => return false,
        },
        UDP => (UDP_HEADER, 6),
        _ => return false,
    };
    let payload = packet.transport + header;
    let checksum_at = packet.transport + checksum_at;
    if payload >= packet.end || checksum_at + 2 > payload {
        return false;
    }
    let at = payload + flipped_byte(packet.end - payload, draw);
    // The checksum adds 16-bit words, starting at the transport header, whose length is even. A trailing
    // odd byte is the first half of a word.
    let word_at = at - (at - packet.transport) % 2;
    let word = |frame: &[u8]| [frame[word_at], if word_at + 1 < packet.end { frame[word_at + 1] } else { 0 }];
    let before = word(frame);
    flip(&mut frame[payload..packet.end], draw);
    let after = word(frame);

    let checksum = [frame[checksum_at], frame[checksum_at + 1]];
    let sender_checks = packet.protocol == TCP || checksum != [0, 0];
    if sender_checks {
        let mut updated = update_checksum(checksum, before, after);
        if packet.protocol == UDP && updated == [0, 0] {
            // In UDP, zero means that there is no checksum.
            updated = [0xff, 0xff];
        }
        frame[checksum_at..checksum_at + 2].copy_from_slice(&updated);
    }
    true
}

fn flip(bytes: &mut [u8], draw: u64) {
    let at = flipped_byte(bytes.len(), draw);
    bytes[at] ^= 1 << (draw % 8);
}

fn flipped_byte(bytes: usize, draw: u64) -> usize {
    (draw / 8 % bytes as u64) as usize
}

/// Updates a checksum incrementally after one word has changed.
///
/// RFC 1624, equation 3.
fn update_checksum(checksum: [u8; 2], before: [u8; 2], after: [u8; 2]) -> [u8; 2] {
    let [checksum, before, after] = [checksum, before, after].map(|word| u32::from(u16::from_be_bytes(word)));
    let mut sum = (!checksum & 0xffff) + (!before & 0xffff) + after;
    while sum > 0xffff {
        sum = (sum & 0xffff) + (sum >> 16);
    }
    (!sum as u16).to_be_bytes()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::switch::packet::ICMP;

    /// Returns the RFC 1071 sum, which is 0xffff if the checksum is correct.
    fn sum(bytes: &[u8]) -> u16 {
        let mut sum: u32 =
            bytes.chunks(2).map(|word| u32::from(word[0]) << 8 | u32::from(*word.get(1).unwrap_or(&0))).sum();
        while sum > 0xffff {
            sum = (sum & 0xffff) + (sum >> 16);
        }
        sum as u16
    }

    fn frame(protocol: u8, payload: &[u8]) -> Vec<u8> {
        let (header, checksum_at) = match protocol {
            TCP => (20, 16),
            UDP => (8, 6),
            _ => (4, 2),
        };
        let length = (20 + header + payload.len()) as u16;
        let mut ip = vec![0x45, 0, 0, 0, 0, 1, 0x40, 0, 64, protocol, 0, 0, 10, 77, 0, 1, 10, 77, 0, 2];
        ip[2..4].copy_from_slice(&length.to_be_bytes());
        let checksum = !sum(&ip);
        ip[10..12].copy_from_slice(&checksum.to_be_bytes());
        let mut transport = vec![0; header];
        transport[0..4].copy_from_slice(&[0x12, 0x34, 0x56, 0x78][..header.min(4)]);
        match protocol {
            TCP => transport[12] = 5 << 4,
            UDP => transport[4..6].copy_from_slice(&((8 + payload.len()) as u16).to_be_bytes()),
            _ => transport = vec![8, 0, 0, 0],
        }
        transport.extend(payload);
        let checksum = !sum(&[pseudo_header(&ip, protocol, transport.len()), transport.clone()].concat());
        transport[checksum_at..checksum_at + 2].copy_from_slice(&checksum.to_be_bytes());
        let mut frame = vec![2, 0, 0, 0, 0, 1, 2, 0, 0, 0, 0, 0, 0x08, 0x00];
        frame.extend(ip);
        frame.extend(transport);
        frame
    }

    fn pseudo_header(ip: &[u8], protocol: u8, length: usize) -> Vec<u8> {
        if protocol == ICMP {
            return Vec::new();
        }
        let mut header = ip[12..20].to_vec();
        header.extend([0, protocol]);
        header.extend((length as u16).to_be_bytes());
        header
    }

    /// Verifies the checksums as the receiver's kernel would.
    fn checksums_hold(frame: &[u8]) -> bool {
        let ip = &frame[14..34];
        let packet = [pseudo_header(ip, ip[9], frame.len() - 34), frame[34..].to_vec()].concat();
        sum(ip) == 0xffff && sum(&packet) == 0xffff
    }

    #[test]
    fn checksums_detect_every_corruption() {
        for protocol in [TCP, UDP, ICMP] {
            for payload in [&b""[..], b"odd", b"even"] {
                let whole = frame(protocol, payload);
                assert!(checksums_hold(&whole), "{protocol} {payload:?}");
                for draw in 0..whole.len() as u64 * 8 {
                    let mut corrupted = whole.clone();
                    assert!(corrupt(&mut corrupted, draw));
                    assert!(!checksums_hold(&corrupted), "{protocol} {payload:?} {draw}");
                }
            }
        }
    }

    #[test]
    fn checksums_do_not_detect_tampering() {
        for protocol in [TCP, UDP] {
            for payload in [&b"x"[..], b"odd", b"even"] {
                let whole = frame(protocol, payload);
                let headers = whole.len() - payload.len();
                for draw in 0..payload.len() as u64 * 8 {
                    let mut tampered = whole.clone();
                    assert!(tamper(&mut tampered, draw));
                    assert!(checksums_hold(&tampered), "{protocol} {payload:?} {draw}");
                    let flipped: u32 = std::iter::zip(&whole[headers..], &tampered[headers..])
                        .map(|(a, b)| (a ^ b).count_ones())
                        .sum();
                    assert_eq!(flipped, 1);
                }
            }
        }
    }

    #[test]
    fn tamper_skips_frames_without_payload() {
        let mut acknowledgement = frame(TCP, b"");
        let before = acknowledgement.clone();
        // A frame shorter than 60 bytes may be padded on its way.
        acknowledgement.extend([0; 6]);
        assert!(!tamper(&mut acknowledgement, 3));
        assert!(acknowledgement.starts_with(&before));
        assert!(!tamper(&mut frame(ICMP, b"ping"), 3));
    }

    #[test]
    fn damages_udp_packets_without_checksum() {
        let mut unchecked = frame(UDP, b"word");
        unchecked[40..42].copy_from_slice(&[0, 0]);
        let mut corrupted = unchecked.clone();
        assert!(corrupt(&mut corrupted, 5));
        assert_eq!((sum(&corrupted[14..34]) == 0xffff, &corrupted[34..]), (false, &unchecked[34..]));
        assert!(tamper(&mut unchecked, 5));
        assert_eq!(unchecked[40..42], [0, 0]);
    }

    #[test]
    fn non_ip_and_truncated_frames_are_unchanged() {
        let arp = [vec![0xff; 12], vec![0x08, 0x06], vec![1; 28]].concat();
        let torn = frame(TCP, b"torn")[..40].to_vec();
        for frame in [arp, torn, vec![0; 14], Vec::new()] {
            let mut touched = frame.clone();
            assert!(!corrupt(&mut touched, 9) && !tamper(&mut touched, 9));
            assert_eq!(touched, frame);
        }
    }
}
