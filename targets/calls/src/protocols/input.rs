//! Reads lines and fields that arrive in pieces.

/// The bytes of one read, and how far they are consumed.
pub(super) struct Input<'a> {
    bytes: &'a [u8],
    pub(super) at: usize,
}

impl<'a> Input<'a> {
    pub(super) fn new(bytes: &'a [u8]) -> Self {
        Input { bytes, at: 0 }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.at == self.bytes.len()
    }

    /// Consumes this many bytes, or all that are left.
    pub(super) fn take(&mut self, count: usize) -> &'a [u8] {
        let rest = &self.bytes[self.at..];
        let taken = &rest[..count.min(rest.len())];
        self.at += taken.len();
        taken
    }

    /// Consumes the bytes up to and including the next newline, or all that are left.
    pub(super) fn take_line(&mut self) -> &'a [u8] {
        let newline = self.bytes[self.at..].iter().position(|byte| *byte == b'\n');
        self.take(newline.map_or(usize::MAX, |at| at + 1))
    }
}

/// Appends as much of `piece` as fits within `limit`.
pub(super) fn keep(kept: &mut Vec<u8>, piece: &[u8], limit: usize) {
    let room = limit.saturating_sub(kept.len());
    kept.extend_from_slice(&piece[..piece.len().min(room)]);
}
