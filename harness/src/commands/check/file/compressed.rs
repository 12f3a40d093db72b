//! Decompresses gzip input up to a size limit, and rejects other archive formats.

use std::io::{self, Cursor, Read, Take};

use flate2::read::MultiGzDecoder;

/// Any gzip file may expand to this size.
const FREE_MIB: u64 = 16;
/// The maximum compression ratio for larger files. Gzip can reach 1,000.
const MAX_RATIO: u64 = 200;
/// The largest expanded size.
const MAX_GIB: u64 = 16;

/// The magic bytes of unsupported formats, each with its error message.
const UNSUPPORTED: &[(&[u8], &str)] = &[
    (b"\x28\xb5\x2f\xfd", "it is compressed with zstd; decompress it with `zstd -d`"),
    (b"\xfd7zXZ\0", "it is compressed with xz; decompress it with `xz -d`"),
    (b"BZh", "it is compressed with bzip2; decompress it with `bzip2 -d`"),
    (b"PK\x03\x04", "it is a zip archive or a spreadsheet; extract the history, or save the sheet as CSV"),
    (b"\xd0\xcf\x11\xe0", "it is a spreadsheet; save the sheet as CSV"),
];
/// A tar archive has `ustar` and a space or a zero at this offset.
const TAR_MAGIC_AT: usize = 257;

/// Returns the content of `input`, decompressed if it is gzip.
pub(super) fn expand(mut input: Box<dyn Read>) -> io::Result<Box<dyn Read>> {
    let mut head = first_block(&mut input)?;
    if head.starts_with(b"\x1f\x8b") {
        let counted = Cursor::new(head).chain(input).take(u64::MAX);
        input = Box::new(Gzip { decoder: MultiGzDecoder::new(counted), expanded: 0 });
        head = first_block(&mut input)?;
    }
    if let Some((_, reason)) = UNSUPPORTED.iter().find(|(magic, _)| head.starts_with(magic)) {
        return Err(io::Error::other(*reason));
    }
    if head.get(TAR_MAGIC_AT..).is_some_and(|rest| rest.starts_with(b"ustar") && rest.contains(&0)) {
        return Err(io::Error::other("it is a tar archive; extract the history with `tar -xf`"));
    }
    Ok(Box::new(Cursor::new(head).chain(input)))
}

fn first_block(input: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut block = Vec::new();
    input.take(512).read_to_end(&mut block)?;
    Ok(block)
}

struct Gzip<R> {
    /// The `Take` only counts the compressed bytes.
    decoder: MultiGzDecoder<Take<R>>,
    expanded: u64,
}

impl<R: Read> Read for Gzip<R> {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let count = self.decoder.read(out).map_err(|error| {
            io::Error::new(
                error.kind(),
                format!("the gzip data is damaged or incomplete ({error}); copy the file again"),
            )
        })?;
        self.expanded += count as u64;
        let compressed = u64::MAX - self.decoder.get_ref().limit();
        if self.expanded > (compressed * MAX_RATIO).clamp(FREE_MIB << 20, MAX_GIB << 30) {
            return Err(io::Error::other(format!(
                "the gzip data expands beyond the limit of {MAX_RATIO} times its size or {MAX_GIB} GiB; \
                 if that is expected, decompress it with `gzip -d`"
            )));
        }
        Ok(count)
    }
}
