//! Splits one direction of a stream into messages whose header has their length.

use super::input::{Input, keep};

pub(super) struct Layout {
    pub(super) header_bytes: usize,
    /// Returns `None` for a header of another protocol.
    pub(super) body_bytes: fn(&[u8]) -> Option<usize>,
}

#[derive(Default)]
pub(super) struct Frames {
    /// The header, and the beginning of the body.
    kept: Vec<u8>,
    body_left: usize,
}

pub(super) struct Frame<'a> {
    pub(super) header: &'a [u8],
    /// Only its beginning, if it is long.
    pub(super) body: &'a [u8],
    /// Where it begins in the latest bytes, or 0 if it began earlier.
    pub(super) start: usize,
    pub(super) end: usize,
}

impl Frames {
    pub(super) fn is_between_messages(&self) -> bool {
        self.kept.is_empty()
    }

    /// Shows `take` each message that ends in the input, with at most `most` bytes of its body.
    pub(super) fn read(
        &mut self,
        layout: &Layout,
        mut input: Input<'_>,
        most: usize,
        mut take: impl FnMut(Frame<'_>) -> Option<()>,
    ) -> Option<()> {
        while !input.is_empty() {
            self.read_one(layout, &mut input, most, &mut take)?;
        }
        Some(())
    }

    /// The same for one message at most.
    pub(super) fn read_one(
        &mut self,
        layout: &Layout,
        input: &mut Input<'_>,
        most: usize,
        take: &mut dyn FnMut(Frame<'_>) -> Option<()>,
    ) -> Option<()> {
        let start = input.at;
        if self.kept.len() < layout.header_bytes {
            self.kept.extend_from_slice(input.take(layout.header_bytes - self.kept.len()));
            if self.kept.len() < layout.header_bytes {
                return Some(());
            }
            self.body_left = (layout.body_bytes)(&self.kept)?;
        }
        let piece = input.take(self.body_left);
        self.body_left -= piece.len();
        keep(&mut self.kept, piece, layout.header_bytes + most);
        if self.body_left == 0 {
            let (header, body) = self.kept.split_at(layout.header_bytes);
            take(Frame { header, body, start, end: input.at })?;
            self.kept.clear();
        }
        Some(())
    }
}

pub(super) fn big_endian(bytes: &[u8], at: usize, width: usize) -> Option<u64> {
    Some(bytes.get(at..at + width)?.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte)))
}

pub(super) fn little_endian(bytes: &[u8], at: usize, width: usize) -> Option<u64> {
    Some(bytes.get(at..at + width)?.iter().rfold(0, |sum, byte| sum << 8 | u64::from(*byte)))
}
