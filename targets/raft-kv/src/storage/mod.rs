//! What a server keeps on disk, so that a SIGKILL or a power failure at any point loses no promise.
//!
//! `log` is a sequence of checksummed records (see `record`), `snapshot` replaces the log's
//! beginning. Both are replaced as a whole by writing `<name>.tmp`, fsyncing it, renaming it and
//! fsyncing the directory; only `log` is appended to.
//!
//! **Order.** A new snapshot replaces first `snapshot`, then `log`. After a crash between the two,
//! a log that does not reach the snapshot, or contradicts it, is worth nothing, and an empty one
//! that begins after the snapshot takes its place.
//!
//! **Torn or damaged.** A record holds everything that one group commit writes, under one checksum,
//! and is fsynced before the next is begun. So an invalid record with nothing valid after it is a
//! write that a crash interrupted, which nobody was promised: it is cut off. An invalid record with
//! a valid one after it is damage to promised data: the server refuses to start. For the last
//! record the file `synced` tells one from the other: it says how far the log was fsynced. It is
//! itself written without an fsync, which makes it free and enough for a kill; after a power
//! failure it may say less than is true, and damage to the last record is then taken for a torn one.
//!
//! **Errors.** A server stops at the first write or fsync that fails. After a failed fsync the
//! kernel takes the pages for clean: the next fsync claims success, and whoever reads the file,
//! also after a restart, is shown bytes that are on no disk (Rebello et al., "Can Applications
//! Recover from fsync Failures?", ATC 2020). So opening writes all that it has read into new files
//! before anybody relies on it.

mod files;
mod record;
mod recovery;

use std::path::Path;

pub use serving::store::StorageError;
use tracing::warn;

use crate::bugs::{Bug, Bugs};
use crate::core::{Durable, Persist};
use crate::failpoints::{Failpoint, Failpoints};
use crate::types::{Entry, HardState, Identity, Index, Snapshot, Term};
use files::{DataDirectory, File, Files};
use record::{Item, RecordPosition};
use recovery::Recovered;

#[doc(hidden)]
pub use crate::compat::storage::*;

/// How a server's storage can be told to misbehave. The default is one that does not.
#[derive(Debug, Clone, Default)]
pub struct StorageFaults {
    /// The seeded bugs that are on.
    pub bugs: Bugs,
    /// Where the process may be told to die.
    pub failpoints: Failpoints,
}

/// The files of one server.
#[derive(Debug)]
pub struct Storage {
    files: Files,
    log: LogFile,
    identity: Identity,
    /// As last written, not as the core has it: a rewritten log must not know more than the old.
    hard: HardState,
    faults: StorageFaults,
}

/// The log, open at its end.
#[derive(Debug)]
struct LogFile {
    file: Box<dyn File>,
    end: RecordPosition,
    /// Says how far `file` was fsynced.
    synced: Box<dyn File>,
}

impl Storage {
    /// Opens a data directory and reads what it holds. An empty one, or one that has to be made,
    /// becomes that of `initial_identity`; any other keeps the identity that it has.
    ///
    /// # Errors
    /// A file cannot be read or written, or is corrupt.
    pub fn open(
        path: &Path,
        initial_identity: Identity,
        faults: StorageFaults,
    ) -> Result<(Self, Durable), StorageError> {
        let directory = DataDirectory::open(path)?;
        Self::recover(Files::new(path, Box::new(directory)), initial_identity, faults)
    }

    fn recover(
        files: Files,
        initial_identity: Identity,
        faults: StorageFaults,
    ) -> Result<(Self, Durable), StorageError> {
        let Recovered { identity, durable } = recovery::read(&files, initial_identity)?;
        // What was read may be on no disk, hence all of it is written anew: see above.
        if let Some(snapshot) = &durable.snapshot {
            files.prepare("snapshot", &recovery::encode_snapshot(snapshot))?;
            files.publish("snapshot")?;
        }
        let entries = durable.log.iter().cloned().collect();
        let log = LogFile::create(&files, &identity, durable.hard, durable.log.base(), entries)?;
        let storage = Storage { files, log, identity, hard: durable.hard, faults };
        Ok((storage, durable))
    }

    /// Whose directory this is.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Makes `ops` durable, in order; when this returns, they are.
    ///
    /// # Errors
    /// Something could not be written. The server must stop.
    pub fn persist(&mut self, ops: impl IntoIterator<Item = Persist>) -> Result<(), StorageError> {
        let mut items = Vec::new();
        for op in ops {
            match op {
                Persist::HardState(hard) => {
                    self.hard = hard;
                    items.push(Item::HardState(hard));
                }
                Persist::Entries(entries) => items.push(Item::Entries(entries)),
                Persist::Snapshot { snapshot, base, tail } => {
                    // Although `tail` has these entries too: a crash after the snapshot and
                    // before the log must not find a snapshot of a later term than the stored one.
                    self.append(&std::mem::take(&mut items))?;
                    self.replace(&snapshot, base, tail)?;
                }
            }
        }
        self.append(&items)
    }

    fn replace(
        &mut self,
        snapshot: &Snapshot,
        base: (Index, Term),
        tail: Vec<Entry>,
    ) -> Result<(), StorageError> {
        let failpoints = &self.faults.failpoints;
        // The snapshot first: a log that begins after entries that no snapshot has would be a
        // loss, a log that begins before its snapshot is only too long.
        self.files.prepare("snapshot", &recovery::encode_snapshot(snapshot))?;
        failpoints.hit(Failpoint::BeforeSnapshotRename);
        self.files.publish("snapshot")?;
        failpoints.hit(Failpoint::BetweenSnapshotAndLog);
        self.log = LogFile::create(&self.files, &self.identity, self.hard, base, tail)?;
        Ok(())
    }

    /// Adds one record to the log, and makes it durable.
    fn append(&mut self, items: &[Item]) -> Result<(), StorageError> {
        if items.is_empty() {
            return Ok(());
        }
        let (record, end) = record::encode(self.log.end, items);
        self.files.at("append to", "log", self.log.file.append(&record))?;
        self.log.end = end;
        self.hit(items, Failpoint::BeforeVoteFsync, Failpoint::BeforeAppendFsync);
        self.sync_log(items)?;
        self.hit(items, Failpoint::AfterVoteFsync, Failpoint::AfterAppendFsync);
        Ok(())
    }

    fn sync_log(&mut self, items: &[Item]) -> Result<(), StorageError> {
        let only_entries = items.iter().all(|item| matches!(item, Item::Entries(_)));
        // BUG raft.reply-before-fsync: entries are left to the page cache, where a kill does not
        // harm them, until something else is fsynced.
        if only_entries && self.faults.bugs.has(Bug::ReplyBeforeFsync) {
            return Ok(());
        }
        match self.files.at("fsync", "log", self.log.file.sync()) {
            // BUG raft.ignores-fsync-error: the entries are acknowledged all the same.
            Err(error) if self.faults.bugs.has(Bug::IgnoresFsyncError) => {
                warn!(%error, "the log is not on disk, and the server goes on");
                Ok(())
            }
            Err(error) => Err(error),
            Ok(()) => self.log.note_synced(&self.files),
        }
    }

    /// Passes the failpoints for votes and entries, if `items` has some.
    fn hit(&self, items: &[Item], vote: Failpoint, append: Failpoint) {
        for item in items {
            match item {
                Item::HardState(HardState { vote: Some(_), .. }) => self.faults.failpoints.hit(vote),
                Item::Entries(_) => self.faults.failpoints.hit(append),
                _ => {}
            }
        }
    }
}

impl LogFile {
    /// Replaces the whole log.
    fn create(
        files: &Files,
        identity: &Identity,
        hard: HardState,
        base: (Index, Term),
        entries: Vec<Entry>,
    ) -> Result<Self, StorageError> {
        let items = [
            Item::Identity(identity.clone()),
            Item::Base(base.0, base.1),
            Item::HardState(hard),
            Item::Entries(entries),
        ];
        let (bytes, end) = record::first(rand::random(), &items);
        let file = files.prepare("log", &bytes)?;
        files.publish("log")?;
        let mut log = LogFile { file, end, synced: files.create("synced")? };
        log.note_synced(files)?;
        Ok(log)
    }

    fn note_synced(&mut self, files: &Files) -> Result<(), StorageError> {
        let note = recovery::encode_synced(self.end);
        files.at("write", "synced", self.synced.overwrite(&note))
    }
}

#[cfg(test)]
mod tests;
