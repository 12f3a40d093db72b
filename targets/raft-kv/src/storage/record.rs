//! Records: `length (u32 LE) | crc32 (u32 LE) | body`.
//!
//! A body is a sequence of items: an identity, a hard state, entries or a log base. The checksum also
//! covers the record's position, so a copy elsewhere is invalid. Such copies can come from blocks of an
//! old log after a power failure, or from a client's value.

use crate::codec::{Reader, Wire, WireError};
use crate::types::{Entry, HardState, Identity, Index, Term};

const HEADER: usize = 8;

/// One element of a record.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Item {
    /// Sets the term and vote.
    HardState(HardState),
    /// Appends entries, replacing any stored entries at or after the first index.
    Entries(Vec<Entry>),
    /// Starts the log after this index and term.
    Base(Index, Term),
    /// The server that owns the log.
    Identity(Identity),
}

/// Identifies a log file and an offset in it.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(super) struct RecordPosition {
    /// A random number at the start of each log file.
    pub(super) salt: u64,
    /// The offset in bytes.
    pub(super) offset: u64,
}

impl RecordPosition {
    fn after(self, bytes: usize) -> Self {
        RecordPosition { offset: self.offset + bytes as u64, ..self }
    }
}

/// The parsed contents of a log file.
#[derive(Debug, PartialEq)]
pub(super) struct Scan {
    /// The items, each with the offset of its record.
    pub(super) items: Vec<(u64, Item)>,
    /// The end of the last valid record.
    pub(super) end: RecordPosition,
    /// The number of bytes after `end`.
    pub(super) torn: u64,
}

/// A durable record that is corrupt or cannot be decoded.
#[derive(Debug, PartialEq)]
pub(super) struct BadRecord {
    pub(super) offset: u64,
    pub(super) reason: String,
}

/// Returns a new log file that contains `items`, and the position of its end.
pub(super) fn first(salt: u64, items: &[Item]) -> (Vec<u8>, RecordPosition) {
    let mut file = salt.to_le_bytes().to_vec();
    let position = RecordPosition { salt, offset: file.len() as u64 };
    let (record, next) = encode(position, items);
    file.extend(record);
    (file, next)
}

/// Encodes `items` as a record at `position`. Also returns the position after it.
pub(super) fn encode(position: RecordPosition, items: &[Item]) -> (Vec<u8>, RecordPosition) {
    let mut body = Vec::new();
    for item in items {
        item.put(&mut body);
    }
    let record = seal(position, &body);
    let next = position.after(record.len());
    (record, next)
}

/// Prepends the length and checksum for a record at `position`.
pub(super) fn seal(position: RecordPosition, body: &[u8]) -> Vec<u8> {
    // The limit on pending requests keeps a group commit far below 4 GiB.
    let length = (body.len() as u32).to_le_bytes();
    let mut record = Vec::with_capacity(HEADER + body.len());
    record.extend_from_slice(&length);
    record.extend_from_slice(&checksum(position, length, body).to_le_bytes());
    record.extend_from_slice(body);
    record
}

/// Returns the body of the first record in `bytes`, if it is complete and valid for `position`.
pub(super) fn unseal(position: RecordPosition, bytes: &[u8]) -> Option<&[u8]> {
    let length = *bytes.first_chunk::<4>()?;
    let crc = *bytes.get(4..)?.first_chunk::<4>()?;
    let size = u32::from_le_bytes(length) as usize;
    let body = bytes.get(HEADER..)?.get(..size)?;
    // Empty bodies are never written, so a run of zeros is never a valid record.
    let intact = size > 0 && checksum(position, length, body) == u32::from_le_bytes(crc);
    intact.then_some(body)
}

/// Reads a log file up to the first record that is not valid.
pub(super) fn scan(file: &[u8]) -> Result<Scan, BadRecord> {
    let damaged = |offset, reason: &str| BadRecord { offset, reason: reason.to_owned() };
    let Some((salt, mut rest)) = file.split_first_chunk::<8>() else {
        return Err(damaged(0, "the file header is truncated"));
    };
    let mut position = RecordPosition { salt: u64::from_le_bytes(*salt), offset: 8 };
    let mut items = Vec::new();
    while let Some(body) = unseal(position, rest) {
        let offset = position.offset;
        let mut reader = Reader::new(body);
        while reader.remaining() > 0 {
            let item = Item::take(&mut reader).map_err(|e| BadRecord {
                offset,
                reason: format!("the checksum matches, but decoding failed: {e}"),
            })?;
            items.push((offset, item));
        }
        rest = &rest[HEADER + body.len()..];
        position = position.after(HEADER + body.len());
    }
    if items.is_empty() {
        // The first record was synced before the rename, so it cannot be torn.
        return Err(damaged(position.offset, "the first record is damaged"));
    }
    if let Some(distance) = (1..rest.len()).find(|&d| unseal(position.after(d), &rest[d..]).is_some()) {
        let next = position.after(distance).offset;
        return Err(BadRecord {
            offset: position.offset,
            reason: format!("the record is damaged, and a valid one follows at {next}"),
        });
    }
    Ok(Scan { items, end: position, torn: rest.len() as u64 })
}

fn checksum(position: RecordPosition, length: [u8; 4], body: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&position.salt.to_le_bytes());
    hasher.update(&position.offset.to_le_bytes());
    hasher.update(&length);
    hasher.update(body);
    hasher.finalize()
}

impl Wire for Item {
    fn put(&self, out: &mut Vec<u8>) {
        match self {
            Item::HardState(hard) => {
                out.push(1);
                hard.put(out);
            }
            Item::Entries(entries) => {
                out.push(2);
                entries.put(out);
            }
            Item::Base(index, term) => {
                out.push(3);
                index.put(out);
                term.put(out);
            }
            Item::Identity(identity) => {
                out.push(4);
                identity.id.put(out);
                identity.founders.put(out);
            }
        }
    }

    fn take(reader: &mut Reader<'_>) -> Result<Self, WireError> {
        match reader.byte("log item")? {
            1 => Ok(Item::HardState(Wire::take(reader)?)),
            2 => Ok(Item::Entries(Wire::take(reader)?)),
            3 => Ok(Item::Base(Wire::take(reader)?, Wire::take(reader)?)),
            4 => Ok(Item::Identity(Identity { id: Wire::take(reader)?, founders: Wire::take(reader)? })),
            tag => Err(WireError::Tag { what: "log item", tag }),
        }
    }
}
