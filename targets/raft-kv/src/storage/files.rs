//! The file operations that durability depends on.
//!
//! They are behind traits so that crash tests can substitute a directory that simulates power failures.

use std::fmt;
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use super::StorageError;

/// A flat directory. Its entries are guaranteed to survive a power failure only after a sync.
pub(super) trait Directory: fmt::Debug + Send {
    /// Returns the contents of a file, or `None` if it does not exist.
    fn read(&self, name: &str) -> io::Result<Option<Vec<u8>>>;

    /// Creates or truncates a file.
    fn create(&self, name: &str) -> io::Result<Box<dyn File>>;

    /// Renames a file, atomically replacing any file named `to`.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Makes all directory entries durable.
    fn sync(&self) -> io::Result<()>;
}

/// An open file. Its contents are guaranteed to survive a power failure only after a sync.
pub(super) trait File: fmt::Debug + Send {
    fn append(&mut self, bytes: &[u8]) -> io::Result<()>;

    /// Writes at offset 0.
    fn overwrite(&mut self, bytes: &[u8]) -> io::Result<()>;

    /// Makes the content durable.
    fn sync(&mut self) -> io::Result<()>;
}

/// A server's data directory. Adds atomic replacement and errors that include the path.
#[derive(Debug)]
pub(super) struct Files {
    path: PathBuf,
    directory: Box<dyn Directory>,
}

impl Files {
    pub(super) fn new(path: &Path, directory: Box<dyn Directory>) -> Self {
        Files { path: path.to_owned(), directory }
    }

    pub(super) fn path_of(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    pub(super) fn read(&self, name: &str) -> Result<Option<Vec<u8>>, StorageError> {
        self.at("read", name, self.directory.read(name))
    }

    pub(super) fn create(&self, name: &str) -> Result<Box<dyn File>, StorageError> {
        self.at("create", name, self.directory.create(name))
    }

    /// Writes the new contents of `name` to a temporary file and syncs it.
    pub(super) fn prepare(&self, name: &str, bytes: &[u8]) -> Result<Box<dyn File>, StorageError> {
        let temporary = temporary(name);
        // This also truncates any file left by an earlier crash.
        let mut file = self.create(&temporary)?;
        self.at("write", &temporary, file.append(bytes))?;
        self.at("fsync", &temporary, file.sync())?;
        Ok(file)
    }

    /// Durably replaces `name` with the prepared file.
    pub(super) fn publish(&self, name: &str) -> Result<(), StorageError> {
        self.at("rename to", name, self.directory.rename(&temporary(name), name))?;
        self.at("fsync the directory of", name, self.directory.sync())
    }

    /// Adds the action and the path to an I/O error.
    pub(super) fn at<T>(
        &self,
        action: &'static str,
        name: &str,
        result: io::Result<T>,
    ) -> Result<T, StorageError> {
        result.map_err(|source| StorageError::Io { action, path: self.path_of(name), source })
    }
}

fn temporary(name: &str) -> String {
    format!("{name}.tmp")
}

/// A directory on the real file system.
#[derive(Debug)]
pub(super) struct DataDirectory(PathBuf);

impl DataDirectory {
    /// Opens the directory. Creates it and any missing parents, making each durable before using it.
    pub(super) fn open(path: &Path) -> Result<Self, StorageError> {
        let failed = |source| StorageError::Io { action: "create", path: path.to_owned(), source };
        create_durably(path).map_err(failed)?;
        Ok(DataDirectory(path.to_owned()))
    }
}

fn create_durably(directory: &Path) -> io::Result<()> {
    let parent = match directory.parent() {
        None => return Ok(()),
        Some(parent) if parent.as_os_str().is_empty() => Path::new("."),
        Some(parent) => parent,
    };
    if !directory.is_dir() {
        create_durably(parent)?;
        match fs::create_dir(directory) {
            // Another server created the shared parent first.
            Err(e) if e.kind() == io::ErrorKind::AlreadyExists && directory.is_dir() => {}
            created => created?,
        }
    }
    // Sync even an existing directory: its creator may have been killed before this step.
    sync_names(parent)
}

fn sync_names(directory: &Path) -> io::Result<()> {
    fs::File::open(directory)?.sync_all()
}

impl Directory for DataDirectory {
    fn read(&self, name: &str) -> io::Result<Option<Vec<u8>>> {
        match fs::read(self.0.join(name)) {
            Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.map(Some),
        }
    }

    fn create(&self, name: &str) -> io::Result<Box<dyn File>> {
        Ok(Box::new(fs::File::create(self.0.join(name))?))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.0.join(from), self.0.join(to))
    }

    fn sync(&self) -> io::Result<()> {
        sync_names(&self.0)
    }
}

impl File for fs::File {
    fn append(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.write_all(bytes)
    }

    fn overwrite(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.write_all_at(bytes, 0)
    }

    fn sync(&mut self) -> io::Result<()> {
        // `fdatasync` covers the file length but skips timestamps.
        self.sync_data()
    }
}
