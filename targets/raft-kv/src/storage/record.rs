//! Records: `length (u32 LE) | crc32 (u32 LE) | body`.
//!
//! A body is a sequence of items: who the server is, a hard state, some entries, or where the log
//! begins. The checksum covers also the place of the record, so that bytes that look like one do
//! not count elsewhere: those of a former log that a power failure left in new blocks, or those
//! that a client stored in a value.

use crate::types::{Entry, HardState, Identity, Index, Term};
use crate::wire::codec::{Reader, Wire, WireError};

const HEADER: usize = 8;

/// One thing that the log file says.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Item {
    /// Term and vote from here on.
    HardState(HardState),
    /// Entries; those already there from the first one's index on are replaced.
    Entries(Vec<Entry>),
    /// The log begins after this entry of this term.
    Base(Index, Term),
    /// Whose log this is.
    Identity(Identity),
}

/// Where a record is.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(super) struct RecordPosition {
    /// A random number that the file begins with, other for each file.
    pub(super) salt: u64,
    /// Bytes from the file's beginning.
    pub(super) offset: u64,
}

impl RecordPosition {
    fn after(self, bytes: usize) -> Self {
        RecordPosition { offset: self.offset + bytes as u64, ..self }
    }
}

/// What a log file holds.
#[derive(Debug, PartialEq)]
pub(super) struct Scan {
    /// The items, each with the offset of its record.
    pub(super) items: Vec<(u64, Item)>,
    /// Where the last valid record ends.
    pub(super) end: RecordPosition,
    /// Bytes after that.
    pub(super) torn: u64,
}

/// A record that is damaged although it was durable, or that makes no sense.
#[derive(Debug, PartialEq)]
pub(super) struct BadRecord {
    pub(super) offset: u64,
    pub(super) reason: String,
}

/// A log file that begins with these items, and the place where it goes on.
pub(super) fn first(salt: u64, items: &[Item]) -> (Vec<u8>, RecordPosition) {
    let mut file = salt.to_le_bytes().to_vec();
    let position = RecordPosition { salt, offset: file.len() as u64 };
    let (record, next) = encode(position, items);
    file.extend(record);
    (file, next)
}

/// These items as a record for this place, and the place after it.
pub(super) fn encode(position: RecordPosition, items: &[Item]) -> (Vec<u8>, RecordPosition) {
    let mut body = Vec::new();
    for item in items {
        item.put(&mut body);
    }
    let record = seal(position, &body);
    let next = position.after(record.len());
    (record, next)
}

/// This body as a record for this place.
pub(super) fn seal(position: RecordPosition, body: &[u8]) -> Vec<u8> {
    // One group commit is bounded by what clients may have waiting, far below 4 GiB.
    let length = (body.len() as u32).to_le_bytes();
    let mut record = Vec::with_capacity(HEADER + body.len());
    record.extend_from_slice(&length);
    record.extend_from_slice(&checksum(position, length, body).to_le_bytes());
    record.extend_from_slice(body);
    record
}

/// The body of the record that `bytes` begins with, if it is whole, undamaged and of this place.
pub(super) fn unseal(position: RecordPosition, bytes: &[u8]) -> Option<&[u8]> {
    let length = *bytes.first_chunk::<4>()?;
    let crc = *bytes.get(4..)?.first_chunk::<4>()?;
    let size = u32::from_le_bytes(length) as usize;
    let body = bytes.get(HEADER..)?.get(..size)?;
    // An empty body is never written: a run of zeros is not a record.
    let intact = size > 0 && checksum(position, length, body) == u32::from_le_bytes(crc);
    intact.then_some(body)
}

/// Reads a log file up to the first record that is not valid.
pub(super) fn scan(file: &[u8]) -> Result<Scan, BadRecord> {
    let damaged = |offset, reason: &str| BadRecord { offset, reason: reason.to_owned() };
    let Some((salt, mut rest)) = file.split_first_chunk::<8>() else {
        return Err(damaged(0, "the file is shorter than it ever was"));
    };
    let mut position = RecordPosition { salt: u64::from_le_bytes(*salt), offset: 8 };
    let mut items = Vec::new();
    while let Some(body) = unseal(position, rest) {
        let offset = position.offset;
        let mut reader = Reader::new(body);
        while reader.remaining() > 0 {
            let item = Item::take(&mut reader)
                .map_err(|e| BadRecord { offset, reason: format!("the checksum is right, but {e}") })?;
            items.push((offset, item));
        }
        rest = &rest[HEADER + body.len()..];
        position = position.after(HEADER + body.len());
    }
    if items.is_empty() {
        // It was durable before the file got its name.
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
