//! Crash-safe storage: no acknowledged write is lost by SIGKILL or a power failure at any point.
//!
//! `log` is a sequence of checksummed records (see `record`), and `snapshot` replaces a prefix of it.
//! Either file is replaced by writing and syncing `<name>.tmp`, renaming it and syncing the directory.
//! Only `log` is appended to.
//!
//! **Ordering.** A new snapshot replaces `snapshot` first and `log` second. After a crash between the
//! two, the log may end before the snapshot or contradict it. Recovery then starts an empty log after
//! the snapshot.
//!
//! **Torn writes and corruption.** Each group commit is one record with one checksum, and is synced
//! before the next begins. An invalid record with no valid record after it is therefore an
//! unacknowledged torn write, and is truncated. An invalid record before a valid one means that
//! acknowledged data is corrupt, and the server refuses to start.
//!
//! For the last record, the file `synced` distinguishes the two cases by storing how far the log was
//! synced. That file is not synced itself, which is cheap and survives a kill. After a power failure it
//! may lag, and a corrupt last record is then mistaken for a torn write.
//!
//! **Errors.** A server stops at the first failed write or fsync. After a failed fsync, the kernel marks
//! the pages clean: the next fsync succeeds, and reads return data that is not on disk, even after the
//! process restarts (Rebello et al., "Can Applications Recover from fsync Failures?", ATC 2020). Opening
//! therefore rewrites all recovered data before the server relies on it.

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

/// The bugs and failpoints that apply to storage. The default has none.
#[derive(Debug, Clone, Default)]
pub struct StorageFaults {
    /// The set of enabled bugs.
    pub bugs: Bugs,
    /// The failpoints at which the process can be made to crash.
    pub failpoints: Failpoints,
}

/// The log and snapshot files of one server.
#[derive(Debug)]
pub struct Storage {
    files: Files,
    log: LogFile,
    identity: Identity,
    /// The last written state, which may lag behind the core. A rewritten log must not be ahead of the
    /// old one.
    hard: HardState,
    faults: StorageFaults,
}

/// The log file, open for appending.
#[derive(Debug)]
struct LogFile {
    file: Box<dyn File>,
    end: RecordPosition,
    /// Records how far `file` has been synced.
    synced: Box<dyn File>,
}

impl Storage {
    /// Opens a data directory and recovers its contents. A new or empty directory gets
    /// `initial_identity`; an existing one keeps its identity.
    ///
    /// # Errors
    /// Fails if a file is corrupt or cannot be read or written.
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
        // The recovered data may exist only in the page cache, so rewrite it. See the module docs.
        if let Some(snapshot) = &durable.snapshot {
            files.prepare("snapshot", &recovery::encode_snapshot(snapshot))?;
            files.publish("snapshot")?;
        }
        let entries = durable.log.iter().cloned().collect();
        let log = LogFile::create(&files, &identity, durable.hard, durable.log.base(), entries)?;
        let storage = Storage { files, log, identity, hard: durable.hard, faults };
        Ok((storage, durable))
    }

    /// Returns the identity of the server that owns the directory.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Writes `ops` in order and returns once they are durable.
    ///
    /// # Errors
    /// Fails if a write or fsync fails. The server must then stop.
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
                    // Append first, although `tail` repeats these entries. Otherwise a crash between the
                    // two renames could leave a snapshot with a later term than the stored one.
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
        // Replace the snapshot first. A log that overlaps its snapshot is harmless, but a gap between
        // them loses entries.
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
        // BUG raft.reply-before-fsync: entries stay in the page cache until a later fsync. They still
        // survive a kill.
        if only_entries && self.faults.bugs.has(Bug::ReplyBeforeFsync) {
            return Ok(());
        }
        match self.files.at("fsync", "log", self.log.file.sync()) {
            // BUG raft.ignores-fsync-error: the entries are acknowledged anyway.
            Err(error) if self.faults.bugs.has(Bug::IgnoresFsyncError) => {
                warn!(%error, "ignoring a failed fsync; the log is not durable");
                Ok(())
            }
            Err(error) => Err(error),
            Ok(()) => self.log.note_synced(&self.files),
        }
    }

    /// Hits `vote` if `items` contains a vote, and `append` if it contains entries.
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
