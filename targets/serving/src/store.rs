//! Keys and values on disk: a database in one file, read whole at the start and written behind.
//!
//! **Errors.** A server stops at the first write or fsync that fails. After a failed fsync the
//! kernel takes the pages for clean: the next fsync claims success, and whoever reads the file,
//! also after a restart, is shown bytes that are on no disk (Rebello et al., "Can Applications
//! Recover from fsync Failures?", ATC 2020). So opening writes all that it has read into a new file
//! before anybody relies on it.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use redb::backends::FileBackend;
use redb::{BackendError, Database, ReadableDatabase, ReadableTable, StorageBackend, TableDefinition};

use crate::failpoints::{Failpoint, Failpoints};
use crate::identity::Identity;
use crate::server::Disk;
use crate::wire;

/// What a server has on disk.
pub type Stored = BTreeMap<Vec<u8>, Vec<u8>>;

/// A change of what is on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write {
    /// Sets a key.
    Put {
        /// Which.
        key: Vec<u8>,
        /// To what.
        value: Vec<u8>,
    },
    /// Removes a key, if it is there.
    Delete {
        /// Which.
        key: Vec<u8>,
    },
}

impl Write {
    /// Does to `stored` what a disk does.
    pub fn apply(&self, stored: &mut Stored) {
        match self {
            Write::Put { key, value } => drop(stored.insert(key.clone(), value.clone())),
            Write::Delete { key } => drop(stored.remove(key)),
        }
    }
}

/// Why the disk could not be read or written. After a failed write nothing may be promised any
/// more, and a failed fsync must not be retried, so a server stops at the first of these.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StorageError {
    /// The operating system said no.
    #[error("cannot {action} {}: {source}", path.display())]
    Io {
        /// What was tried.
        action: &'static str,
        /// On which file.
        path: PathBuf,
        /// Why not.
        source: io::Error,
    },
    /// A file's content is damaged where no crash of ours can have damaged it.
    #[error("{} is corrupt{}: {reason}", path.display(), offset_note(*offset))]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// Bytes from its beginning, if that is known.
        offset: Option<u64>,
        /// What is wrong.
        reason: String,
    },
}

fn offset_note(offset: Option<u64>) -> String {
    offset.map(|offset| format!(" at offset {offset}")).unwrap_or_default()
}

/// When a server takes for durable what it has written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Syncing {
    /// When it is fsynced.
    #[default]
    Always,
    /// At once: what is written after opening is left to the page cache, which outlives a kill and no
    /// power failure.
    Never,
}

const FILE: &str = "store";
const NEW_FILE: &str = "store.new";
const LOCK: &str = "lock";
/// Who the server is, beside its data. Cores' keys are in a table of their own.
const OWNER: TableDefinition<'_, (), &[u8]> = TableDefinition::new("owner");
const DATA: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("data");

/// The database of one server.
#[derive(Debug)]
pub struct Store {
    database: Database,
    path: PathBuf,
    /// Of two servers on one directory, the second would lose what the first one promises.
    _lock: fs::File,
}

impl Store {
    /// Opens a data directory and reads what it holds. An empty one, or one that has to be made,
    /// becomes that of `initial_identity`; any other keeps the identity that it has. `failpoints` are passed.
    ///
    /// # Errors
    /// A file cannot be read or written, or is corrupt.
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
        // It is let go when the process ends, however that comes about.
        lock.try_lock().map_err(|busy| at("lock", directory)(busy.into()))?;
        let (identity, stored) = match path.try_exists().map_err(at("read", &path))? {
            true => read(&path).map_err(|error| storage_error("read", &path, error))?,
            false => (initial_identity, Stored::new()),
        };
        let new = directory.join(NEW_FILE);
        // What an earlier crash may have left there.
        match fs::remove_file(&new) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(at("remove", &new)(error)),
            _ => {}
        }
        let database = write(&new, &identity, &stored, syncing, failpoints)
            .map_err(|e| storage_error("write", &new, e))?;
        // Also for who never syncs again: a power failure is to take what came later, not make it no
        // database at all.
        fs::File::open(&new).and_then(|file| file.sync_all()).map_err(at("fsync", &new))?;
        fs::rename(&new, &path).map_err(at("rename to", &path))?;
        let names = fs::File::open(directory).and_then(|directory| directory.sync_all());
        names.map_err(at("fsync", directory))?;
        Ok((Store { database, path, _lock: lock }, identity, stored))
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
    let owner = owner.ok_or_else(|| redb::Error::Corrupted("it does not say whose it is".to_owned()))?;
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
    // All that is there is in the memory of the core too.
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
        // It says so after any error; the first was told.
        redb::Error::PreviousIo => StorageError::Io { action, path, source: io::ErrorKind::Other.into() },
        other => StorageError::Corrupt { path, offset: None, reason: other.to_string() },
    }
}

/// The database's file, with an fsync that may do nothing.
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
