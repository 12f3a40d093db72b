//! Removes symbols and debug information from the binary that is sent to hosts and containers.

use std::ops::Range;

/// The start of a 64-bit, little-endian ELF file.
const MAGIC: &[u8] = b"\x7fELF\x02\x01";
const HEADER_BYTES: usize = 64;
/// The header fields `e_shoff`, `e_shnum` and `e_shstrndx`, which locate the section table.
const SECTION_FIELDS: [Range<usize>; 2] = [40..48, 60..64];

/// Cuts an ELF file after its last segment, since the loader reads nothing else. Other files are unchanged.
pub(super) fn strip(mut file: Vec<u8>) -> Vec<u8> {
    if let Some(end) = end_of_segments(&file) {
        file.truncate(end);
        SECTION_FIELDS.into_iter().for_each(|field| file[field].fill(0));
    }
    file
}

fn end_of_segments(file: &[u8]) -> Option<usize> {
    let number = |from: &[u8], field: Range<usize>| {
        usize::try_from(from.get(field)?.iter().rfold(0, |sum: u64, &byte| sum << 8 | u64::from(byte))).ok()
    };
    let (table, entry_bytes, entries) = (number(file, 32..40)?, number(file, 54..56)?, number(file, 56..58)?);
    // Without sections, the bytes after the segments may be the payload of a packed program.
    if !file.starts_with(MAGIC) || entry_bytes == 0 || entries == 0 || number(file, 60..62)? == 0 {
        return None;
    }
    let mut end = table.checked_add(entry_bytes * entries)?;
    for entry in file.get(table..end)?.chunks(entry_bytes) {
        let (offset, bytes) = (number(entry, 8..16)?, number(entry, 32..40)?);
        end = end.max(offset.checked_add(bytes)?);
    }
    (HEADER_BYTES..=file.len()).contains(&end).then_some(end)
}

#[cfg(test)]
mod tests {
    use rand::{Rng, SeedableRng};

    use super::*;

    #[test]
    fn shortens_only_complete_programs() {
        let program = std::fs::read("/bin/true").unwrap();
        let stripped = strip(program.clone());
        assert!(stripped.len() < program.len());
        for unchanged in [&stripped[..], &program[..1000], b"#!/bin/sh\n", b""] {
            assert_eq!(strip(unchanged.to_vec()), unchanged);
        }
    }

    #[test]
    fn damaged_header_changes_nothing_but_the_length() {
        let program = std::fs::read("/bin/true").unwrap();
        let mut rng = rand_chacha::ChaCha8Rng::seed_from_u64(1);
        for _ in 0..2000 {
            let mut file = program.clone();
            let at = rng.random_range(0..200);
            file[at..at + 8].fill([0, 255, rng.random()][at % 3]);
            assert!(file[HEADER_BYTES..].starts_with(&strip(file.clone())[HEADER_BYTES..]));
        }
    }
}
