//! Durable key-value storage in a single file. The server loads it fully at startup and writes to it
//! asynchronously.
//!
//! **Errors.** A server stops at the first failed write or fsync. After a failed fsync, the kernel marks
//! the pages clean: the next fsync succeeds, and reads return data that is not on disk, even after the
//! process restarts (Rebello et al., "Can Applications Recover from fsync Failures?", ATC 2020). Opening
//! therefore rewrites all recovered data before the server relies on it.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use redb::backends::FileBackend;
use redb::{BackendError, Database, ReadableDatabase, ReadableTable, StorageBackend, TableDefinition};

use crate::failpoints::{Failpoint, Failpoints};
use crate::identity::Identity;
use crate::wire;

/// Stable storage for a core's writes.
pub trait Disk<W>: Send + 'static {
    /// Applies `writes` in order and returns once they are durable.
    ///
    /// # Errors
    /// Fails if a write or fsync fails. The server must then stop.
    fn persist(&mut self, writes: Vec<W>) -> Result<(), StorageError>;
}

/// The stored keys and values of a server.
pub type Stored = BTreeMap<Vec<u8>, Vec<u8>>;

/// A modification of the stored data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write {
    /// Sets a key.
    Put {
        /// The key to write.
        key: Vec<u8>,
        /// The new value.
        value: Vec<u8>,
    },
    /// Removes a key if it exists.
    Delete {
        /// The key to delete.
        key: Vec<u8>,
    },
}

impl Write {
    /// Creates a write that stores the [encoding](wire::encode) of `value` under `key`.
    pub fn put(key: Vec<u8>, value: &impl serde::Serialize) -> Self {
        Write::Put { key, value: wire::encode(value) }
    }

    /// Applies the write to an in-memory copy of the data.
    pub fn apply(&self, stored: &mut Stored) {
        self.clone().move_into(stored);
    }

    /// Like [`apply`](Self::apply), without copying.
    pub fn move_into(self, stored: &mut Stored) {
        match self {
            Write::Put { key, value } => drop(stored.insert(key, value)),
            Write::Delete { key } => drop(stored.remove(&key)),
        }
    }
}

/// A storage failure. A server must stop at the first one: it can no longer acknowledge writes, and
/// retrying a failed fsync is unsafe.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StorageError {
    /// A file system operation failed.
    #[error("cannot {action} {}: {source}", path.display())]
    Io {
        /// The operation, such as `read` or `fsync`.
        action: &'static str,
        /// The file or directory that was accessed.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// A file has damage that a crash cannot explain.
    #[error("{} is corrupt{}: {reason}", path.display(), offset_note(*offset))]
    Corrupt {
        /// The path of the corrupt file.
        path: PathBuf,
        /// The byte offset of the damage, if known.
        offset: Option<u64>,
        /// A description of the damage.
        reason: String,
    },
}

fn offset_note(offset: Option<u64>) -> String {
    offset.map(|offset| format!(" at offset {offset}")).unwrap_or_default()
}

/// Whether writes are fsynced before they are reported as durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Syncing {
    /// Every commit is fsynced.
    #[default]
    Always,
    /// Writes after opening stay in the page cache. They survive a kill but not a power failure.
    Never,
}

const FILE: &str = "store";
const NEW_FILE: &str = "store.new";
const LOCK: &str = "lock";

#[derive(Debug)]
struct DirectoryLock(fs::File);

impl Drop for DirectoryLock {
    /// Closing is not enough: a child that another thread is starting has a copy of the descriptor until its `exec`.
    fn drop(&mut self) {
        let _ = self.0.unlock();
    }
}
/// Holds the server's identity, separate from the core's keys.
const OWNER: TableDefinition<'_, (), &[u8]> = TableDefinition::new("owner");
const DATA: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("data");

/// The database of one server.
#[derive(Debug)]
pub struct Store {
    database: Database,
    path: PathBuf,
    /// Prevents a second server from opening the directory and losing acknowledged writes.
    _lock: DirectoryLock,
}

impl Store {
    /// Opens a data directory and recovers its contents. A new or empty directory gets
    /// `initial_identity`; an existing one keeps its identity.
    ///
    /// # Errors
    /// Fails if a file is corrupt or cannot be read or written.
    pub fn open(
        directory: &Path,
        initial_identity: Identity,
        syncing: Syncing,
        failpoints: &Failpoints<Failpoint>,
    ) -> Result<(Self, Identity, Stored), StorageError> {
        let path = directory.join(FILE);
        let at = |action, path: &Path| {
            let path = path.to_owned();
            move |source| StorageError::Io { action, path, source }
        };
        fs::create_dir_all(directory).map_err(at("create", directory))?;
        let lock = fs::File::create(directory.join(LOCK)).map_err(at("create", &directory.join(LOCK)))?;
        // The kernel releases the lock when the process exits for any reason.
        lock.try_lock().map_err(|busy| at("lock", directory)(busy.into()))?;
        let (identity, stored) = match path.try_exists().map_err(at("read", &path))? {
            true => read(&path).map_err(|error| storage_error("read", &path, error))?,
            false => (initial_identity, Stored::new()),
        };
        let new = directory.join(NEW_FILE);
        // Remove any file left by an earlier crash.
        match fs::remove_file(&new) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(at("remove", &new)(error)),
            _ => {}
        }
        let database = write(&new, &identity, &stored, syncing, failpoints)
            .map_err(|e| storage_error("write", &new, e))?;
        // Sync even with `Syncing::Never`. A power failure should lose later writes but leave a valid
        // database.
        fs::File::open(&new).and_then(|file| file.sync_all()).map_err(at("fsync", &new))?;
        fs::rename(&new, &path).map_err(at("rename to", &path))?;
        let names = fs::File::open(directory).and_then(|directory| directory.sync_all());
        names.map_err(at("fsync", directory))?;
        Ok((Store { database, path, _lock: DirectoryLock(lock) }, identity, stored))
    }
}

impl Disk<Write> for Store {
    fn persist(&mut self, writes: Vec<Write>) -> Result<(), StorageError> {
        commit(&self.database, &writes).map_err(|error| storage_error("write", &self.path, error))
    }
}

fn read(path: &Path) -> Result<(Identity, Stored), redb::Error> {
    let database = Database::open(path)?;
    let reading = database.begin_read()?;
    let owner = reading.open_table(OWNER)?;
    let owner = owner.get(())?.and_then(|owner| wire::decode(owner.value()).ok());
    let owner = owner.ok_or_else(|| redb::Error::Corrupted("the server identity is missing".to_owned()))?;
    let mut stored = Stored::new();
    for pair in reading.open_table(DATA)?.iter()? {
        let (key, value) = pair?;
        stored.insert(key.value().to_vec(), value.value().to_vec());
    }
    Ok((owner, stored))
}

fn write(
    path: &Path,
    owner: &Identity,
    stored: &Stored,
    syncing: Syncing,
    failpoints: &Failpoints<Failpoint>,
) -> Result<Database, redb::Error> {
    let file = fs::File::options().read(true).write(true).create_new(true).open(path)?;
    let mut builder = Database::builder();
    // A small cache suffices because the core keeps all data in memory.
    builder.set_cache_size(4 << 20);
    let database = builder.create_with_backend(DatabaseFile {
        file: FileBackend::new(file),
        syncing,
        failpoints: failpoints.clone(),
    })?;
    let writing = database.begin_write()?;
    writing.open_table(OWNER)?.insert((), &*wire::encode(owner))?;
    let mut data = writing.open_table(DATA)?;
    for (key, value) in stored {
        data.insert(&**key, &**value)?;
    }
    drop(data);
    writing.commit()?;
    Ok(database)
}

fn commit(database: &Database, writes: &[Write]) -> Result<(), redb::Error> {
    let writing = database.begin_write()?;
    let mut data = writing.open_table(DATA)?;
    for write in writes {
        match write {
            Write::Put { key, value } => drop(data.insert(&**key, &**value)?),
            Write::Delete { key } => drop(data.remove(&**key)?),
        }
    }
    drop(data);
    writing.commit()?;
    Ok(())
}

fn storage_error(action: &'static str, path: &Path, error: redb::Error) -> StorageError {
    let path = path.to_owned();
    match error {
        redb::Error::Io(source) if source.kind() == io::ErrorKind::InvalidData => {
            StorageError::Corrupt { path, offset: None, reason: source.to_string() }
        }
        redb::Error::Io(source) => StorageError::Io { action, path, source },
        // redb returns this after any I/O error. The original error was already reported.
        redb::Error::PreviousIo => StorageError::Io { action, path, source: io::ErrorKind::Other.into() },
        other => StorageError::Corrupt { path, offset: None, reason: other.to_string() },
    }
}

/// The database file, with a failpoint and an optional fsync.
#[derive(Debug)]
struct DatabaseFile {
    file: FileBackend,
    syncing: Syncing,
    failpoints: Failpoints<Failpoint>,
}

impl StorageBackend for DatabaseFile {
    fn len(&self) -> Result<u64, BackendError> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.file.read(offset, out)
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        self.file.set_len(len)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.failpoints.hit(Failpoint::BeforeFsync);
        match self.syncing {
            Syncing::Always => self.file.sync_data(),
            Syncing::Never => Ok(()),
        }
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.file.write(offset, data)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::Members;

    fn owner(name: &str) -> Identity {
        Identity { id: name.parse().expect("a name"), founders: Members::new() }
    }

    fn put(key: &[u8], value: &[u8]) -> Write {
        Write::Put { key: key.to_vec(), value: value.to_vec() }
    }

    #[test]
    fn recovers_data_and_identity() {
        let dir = tempfile::tempdir().expect("temp dir");
        let data = dir.path().join("a/b");
        for syncing in [Syncing::Always, Syncing::Never] {
            let (mut store, identity, _) =
                Store::open(&data, owner("n1"), syncing, &Failpoints::default()).expect("opens");
            assert_eq!(identity, owner("n1"));
            store.persist(vec![put(b"a", b"1"), put(b"b", b"2"), put(b"a", b"3")]).expect("persists");
            store.persist(vec![Write::Delete { key: b"b".to_vec() }]).expect("persists");
            drop(store);
            let (store, identity, stored) =
                Store::open(&data, owner("n2"), syncing, &Failpoints::default()).expect("opens again");
            assert_eq!(identity, owner("n1"), "a directory keeps its owner");
            assert_eq!(stored, Stored::from([(b"a".to_vec(), b"3".to_vec())]));
            drop(store);
        }
    }

    #[test]
    fn directory_is_locked_while_open() {
        let dir = tempfile::tempdir().expect("temp dir");
        let first =
            Store::open(dir.path(), owner("n1"), Syncing::Always, &Failpoints::default()).expect("opens");
        let refused = Store::open(dir.path(), owner("n1"), Syncing::Always, &Failpoints::default())
            .expect_err("refused");
        assert!(matches!(&refused, StorageError::Io { action: "lock", .. }), "{refused}");
        drop(first);
        Store::open(dir.path(), owner("n1"), Syncing::Always, &Failpoints::default()).expect("opens again");
    }

    #[test]
    fn rejects_corrupt_file_without_modifying_it() {
        let dir = tempfile::tempdir().expect("temp dir");
        fs::write(dir.path().join(FILE), vec![7; 5000]).expect("writes");
        let refused = Store::open(dir.path(), owner("n1"), Syncing::Always, &Failpoints::default())
            .expect_err("refused");
        assert!(matches!(refused, StorageError::Corrupt { .. }), "{refused}");
        assert_eq!(fs::read(dir.path().join(FILE)).expect("reads"), vec![7; 5000]);
    }
}
