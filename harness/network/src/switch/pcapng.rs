//! A minimal pcapng writer.
//!
//! <https://www.ietf.org/archive/id/draft-ietf-opsawg-pcapng-03.html>, in
//! little-endian.

const SECTION_HEADER: u32 = 0x0a0d_0d0a;
const INTERFACE_DESCRIPTION: u32 = 1;
const INTERFACE_STATISTICS: u32 = 5;
const ENHANCED_PACKET: u32 = 6;

const BYTE_ORDER_MAGIC: u32 = 0x1a2b_3c4d;
const LINKTYPE_ETHERNET: u16 = 1;

const END_OF_OPTIONS: u16 = 0;
const COMMENT: u16 = 1;
const HARDWARE: u16 = 2;
const INTERFACE_NAME: u16 = 2;
const PROGRAM: u16 = 4;
const TIME_RESOLUTION: u16 = 9;
const PACKET_FLAGS: u16 = 2;
const FRAMES_DROPPED: u16 = 5;

/// Whether the interface has sent a frame or received it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Inbound = 1,
    Outbound = 2,
}

/// Begins a file: one section with one ethernet interface, times in nanoseconds.
pub(crate) fn begin(file: &mut Vec<u8>, node: &str, interface: &str) {
    block(file, SECTION_HEADER, |body| {
        body.extend(BYTE_ORDER_MAGIC.to_le_bytes());
        // Version 1.0, of unknown length.
        body.extend([1, 0, 0, 0]);
        body.extend([0xff; 8]);
        option(body, HARDWARE, node.as_bytes());
        option(body, PROGRAM, concat!("stormglass ", env!("CARGO_PKG_VERSION")).as_bytes());
        option(body, END_OF_OPTIONS, &[]);
    });
    block(file, INTERFACE_DESCRIPTION, |body| {
        body.extend(LINKTYPE_ETHERNET.to_le_bytes());
        // A reserved field, and an unlimited snapshot length.
        body.extend([0; 6]);
        option(body, INTERFACE_NAME, interface.as_bytes());
        option(body, TIME_RESOLUTION, &[9]);
        option(body, END_OF_OPTIONS, &[]);
    });
}

/// Appends a frame and its comments.
pub(crate) fn frame<C: AsRef<str>>(
    file: &mut Vec<u8>,
    time_ns: u64,
    direction: Direction,
    frame: &[u8],
    comments: impl IntoIterator<Item = C>,
) {
    let length = (frame.len() as u32).to_le_bytes();
    block(file, ENHANCED_PACKET, |body| {
        body.extend([0; 4]);
        body.extend(time(time_ns));
        // The captured length and the original length.
        body.extend(length);
        body.extend(length);
        body.extend(frame);
        pad(body);
        option(body, PACKET_FLAGS, &(direction as u32).to_le_bytes());
        for comment in comments {
            option(body, COMMENT, comment.as_ref().as_bytes());
        }
        option(body, END_OF_OPTIONS, &[]);
    });
}

/// Appends the final block, which has the number of omitted frames.
pub(crate) fn end(file: &mut Vec<u8>, time_ns: u64, missing_frames: u64) {
    block(file, INTERFACE_STATISTICS, |body| {
        body.extend([0; 4]);
        body.extend(time(time_ns));
        option(body, FRAMES_DROPPED, &missing_frames.to_le_bytes());
        option(body, END_OF_OPTIONS, &[]);
    });
}

/// The upper half comes first, whatever the byte order.
fn time(ns: u64) -> [u8; 8] {
    (ns.rotate_left(32)).to_le_bytes()
}

/// Appends a block, with its length at both ends.
fn block(file: &mut Vec<u8>, kind: u32, fill: impl FnOnce(&mut Vec<u8>)) {
    let start = file.len();
    file.extend(kind.to_le_bytes());
    file.extend([0; 4]);
    fill(file);
    let length = ((file.len() - start + 4) as u32).to_le_bytes();
    file.extend(length);
    file[start + 4..start + 8].copy_from_slice(&length);
}

fn option(body: &mut Vec<u8>, code: u16, value: &[u8]) {
    body.extend(code.to_le_bytes());
    body.extend((value.len() as u16).to_le_bytes());
    body.extend(value);
    pad(body);
}

/// Pads the file to a multiple of four bytes.
fn pad(file: &mut Vec<u8>) {
    file.resize(file.len().next_multiple_of(4), 0);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_have_their_length_at_both_ends() {
        let mut file = Vec::new();
        begin(&mut file, "n1", "eth0");
        frame(&mut file, 0x0102_0304_0506_0708, Direction::Outbound, &[7; 61], ["lost"]);
        frame(&mut file, 9, Direction::Inbound, &[7; 60], [""; 0]);
        end(&mut file, 10, 3);
        let word = |at: usize| u32::from_le_bytes(file[at..at + 4].try_into().unwrap());
        let (mut at, mut kinds) = (0, Vec::new());
        while at < file.len() {
            let length = word(at + 4) as usize;
            assert_eq!((length % 4, word(at + length - 4)), (0, length as u32));
            if kinds.len() == 2 {
                assert_eq!((word(at + 12), word(at + 16)), (0x0102_0304, 0x0506_0708));
                assert_eq!((word(at + 20), word(at + 24)), (61, 61));
                assert_eq!(&file[at + 28..at + 28 + 61], [7; 61]);
            }
            kinds.push(word(at));
            at += length;
        }
        assert_eq!(kinds, [SECTION_HEADER, INTERFACE_DESCRIPTION, 6, 6, INTERFACE_STATISTICS]);
    }
}
