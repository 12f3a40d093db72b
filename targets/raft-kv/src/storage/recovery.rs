//! Recovers a server's state from its files.

use tracing::warn;

use super::StorageError;
use super::files::Files;
use super::record::{self, Item, RecordPosition, Scan};
use crate::codec::{self, Reader, Wire};
use crate::core::{Durable, Log};
use crate::types::{HardState, Identity, Snapshot, SnapshotMeta};

pub(super) struct Recovered {
    pub(super) identity: Identity,
    pub(super) durable: Durable,
}

/// Reads and validates all files without modifying them.
pub(super) fn read(files: &Files, initial_identity: Identity) -> Result<Recovered, StorageError> {
    let snapshot = read_snapshot(files)?;
    let Some(bytes) = files.read("log")? else {
        if snapshot.is_some() {
            // The log is always created before the first snapshot. Without it, the term and vote are
            // lost.
            return Err(corrupt(files, "log", 0, "the log is missing although a snapshot exists"));
        }
        return Ok(Recovered { identity: initial_identity, durable: Durable::default() });
    };
    let Scan { items, end, torn } =
        record::scan(&bytes).map_err(|bad| corrupt(files, "log", bad.offset, bad.reason))?;
    if let Some(synced) = read_synced(files)?
        && synced.salt == end.salt
        && synced.offset > end.offset
    {
        let reason =
            format!("the record is damaged although the log was synced up to offset {}", synced.offset);
        return Err(corrupt(files, "log", end.offset, reason));
    }
    if torn > 0 {
        warn!(file = %files.path_of("log").display(), offset = end.offset, bytes = torn, "torn tail cut off");
    }
    let mut replayed = Replay::default();
    for (offset, item) in items {
        replayed.take(item).map_err(|reason| corrupt(files, "log", offset, reason))?;
    }
    replayed.finish(files, snapshot)
}

fn corrupt(files: &Files, name: &str, offset: u64, reason: impl Into<String>) -> StorageError {
    StorageError::Corrupt { path: files.path_of(name), offset: Some(offset), reason: reason.into() }
}

/// The state built by replaying log records.
#[derive(Default)]
struct Replay {
    identity: Option<Identity>,
    hard: HardState,
    log: Log,
}

impl Replay {
    fn take(&mut self, item: Item) -> Result<(), String> {
        match item {
            Item::Identity(identity) => self.identity = Some(identity),
            Item::HardState(hard) => self.hard = hard,
            Item::Base(index, term) => self.log.reset(index, term),
            Item::Entries(entries) => {
                for entry in entries {
                    let next = self.log.last_index() + 1;
                    if entry.index > next || entry.index <= self.log.base().0 {
                        let index = entry.index;
                        return Err(format!("expected entry {next}, found entry {index}"));
                    }
                    self.log.truncate_from(entry.index);
                    self.log.push(entry);
                }
            }
        }
        Ok(())
    }

    fn finish(self, files: &Files, snapshot: Option<Snapshot>) -> Result<Recovered, StorageError> {
        let Replay { identity, hard, mut log } = self;
        let identity = identity.ok_or_else(|| corrupt(files, "log", 0, "the server identity is missing"))?;
        let meta = snapshot.as_ref().map(|s| (s.meta.index, s.meta.term));
        let (index, term) = meta.unwrap_or((0, 0));
        let base = log.base().0;
        if base > index {
            let reason = format!("the log begins after entry {base}, but the snapshot ends at {index}");
            return Err(corrupt(files, "log", 0, reason));
        }
        // A crash between the two renames leaves an old log with a new snapshot. Later entries are valid
        // only if the log contains the snapshot's last entry.
        if log.term(index) != Some(term) {
            warn!(file = %files.path_of("log").display(), index, "discarding a log that does not match the snapshot");
            log.reset(index, term);
        }
        Ok(Recovered { identity, durable: Durable { hard, snapshot, log } })
    }
}

/// Encodes a snapshot as a single checksummed record.
pub(super) fn encode_snapshot(snapshot: &Snapshot) -> Vec<u8> {
    let mut body = codec::encode(&snapshot.meta);
    snapshot.data.put(&mut body);
    record::seal(RecordPosition::default(), &body)
}

fn read_snapshot(files: &Files) -> Result<Option<Snapshot>, StorageError> {
    let Some(bytes) = files.read("snapshot")? else {
        return Ok(None);
    };
    // The file was synced before the rename, so it cannot be torn.
    let body = record::unseal(RecordPosition::default(), &bytes)
        .ok_or_else(|| corrupt(files, "snapshot", 0, "the checksum is wrong"))?;
    let mut reader = Reader::new(body);
    let parts = SnapshotMeta::take(&mut reader).and_then(|meta| {
        let data = Wire::take(&mut reader)?;
        Ok(Snapshot { meta, data })
    });
    parts.map(Some).map_err(|e| corrupt(files, "snapshot", 0, e.to_string()))
}

/// Encodes the synced position. The length is fixed, so each write fully overwrites the previous one.
pub(super) fn encode_synced(end: RecordPosition) -> Vec<u8> {
    let body = [end.salt.to_le_bytes(), end.offset.to_le_bytes()].concat();
    record::seal(RecordPosition::default(), &body)
}

/// Reads the synced position, which may be outdated. Returns `None` if the file is missing or torn.
fn read_synced(files: &Files) -> Result<Option<RecordPosition>, StorageError> {
    let bytes = files.read("synced")?.unwrap_or_default();
    let note = record::unseal(RecordPosition::default(), &bytes).and_then(|body| {
        let (salt, offset) = body.split_first_chunk::<8>()?;
        Some(RecordPosition {
            salt: u64::from_le_bytes(*salt),
            offset: u64::from_le_bytes(*offset.first_chunk::<8>()?),
        })
    });
    Ok(note)
}
