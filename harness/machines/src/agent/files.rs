//! The agent's side of file transfers: fetching the log and data, and storing uploads.

use std::fs::{File, Permissions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};

use super::protocol::{CHUNK_BYTES, Listing};
use crate::nodes::node::{DATA, LOG};

/// Listings are truncated to this many files.
const MAX_FILES: usize = 100_000;

/// Lists the log and the files in the data directory, relative to `dir`.
pub(super) fn list(dir: &Path) -> Result<Listing, String> {
    let mut files = Vec::new();
    if let Ok(log) = dir.join(LOG).metadata() {
        files.push((LOG.to_owned(), log.len()));
    }
    walk(dir, &dir.join(DATA), &mut files).map_err(|error| error.to_string())?;
    Ok(files)
}

fn walk(dir: &Path, directory: &Path, files: &mut Listing) -> io::Result<()> {
    let entries = match std::fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        entries => entries?,
    };
    for entry in entries.flatten() {
        // Do not follow symlinks, which may leave the directory or form a cycle.
        let (kind, path) = (entry.file_type()?, entry.path());
        if kind.is_dir() {
            walk(dir, &path, files)?;
        } else if kind.is_file()
            && files.len() < MAX_FILES
            && let Some(name) = path.strip_prefix(dir).ok().and_then(Path::to_str)
        {
            files.push((name.to_owned(), entry.metadata()?.len()));
        }
    }
    Ok(())
}

/// Reads one chunk at offset `from`. The chunk is empty at the end of the file.
pub(super) fn read(dir: &Path, path: &Path, from: u64) -> Result<Vec<u8>, String> {
    if !is_safe_relative_path(path) {
        return Err(format!("{} is outside the node's directory", path.display()));
    }
    let read = || -> io::Result<Vec<u8>> {
        let mut file = File::open(dir.join(path))?;
        file.seek(SeekFrom::Start(from))?;
        let mut piece = Vec::new();
        file.take(CHUNK_BYTES).read_to_end(&mut piece)?;
        Ok(piece)
    };
    read().map_err(|error| format!("cannot read {}: {error}", path.display()))
}

/// Writes one chunk at offset `from` and returns the file's absolute path. Offset 0 creates or truncates
/// the file.
pub(super) fn store(dir: &Path, path: &Path, from: u64, piece: &[u8], mode: u32) -> Result<PathBuf, String> {
    if !is_safe_relative_path(path) {
        return Err(format!("{} is outside the node's directory", path.display()));
    }
    let whole = dir.join(path);
    let store = || -> io::Result<()> {
        if let Some(directory) = whole.parent() {
            std::fs::create_dir_all(directory)?;
        }
        let mut options = File::options();
        options.write(true).create(from == 0).truncate(from == 0);
        let mut file = options.open(&whole)?;
        // Keep the file writable for the next chunk.
        file.set_permissions(Permissions::from_mode(mode | 0o200))?;
        file.seek(SeekFrom::Start(from))?;
        file.write_all(piece)
    };
    store().map(|()| whole).map_err(|error| format!("cannot store {}: {error}", path.display()))
}

/// Returns whether `path` is non-empty and has only normal components, so it cannot escape with `..`.
pub(super) fn is_safe_relative_path(path: &Path) -> bool {
    let mut parts = path.components().peekable();
    parts.peek().is_some() && parts.all(|part| matches!(part, Component::Normal(_)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_files_and_reads_them_in_chunks() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(dir.path().join("data/deep")).unwrap();
        std::fs::write(dir.path().join("server.log"), "hello").unwrap();
        std::fs::write(dir.path().join("data/deep/wal"), vec![7; CHUNK_BYTES as usize + 1]).unwrap();
        std::fs::write(dir.path().join("agent.json"), "{}").unwrap();
        std::os::unix::fs::symlink("/", dir.path().join("data/root")).unwrap();
        let files = list(dir.path()).unwrap();
        assert_eq!(files, [("server.log".to_owned(), 5), ("data/deep/wal".to_owned(), CHUNK_BYTES + 1)]);
        let read = |from| read(dir.path(), Path::new("data/deep/wal"), from).unwrap().len() as u64;
        assert_eq!((read(0), read(CHUNK_BYTES), read(CHUNK_BYTES + 1)), (CHUNK_BYTES, 1, 0));
    }

    #[test]
    fn stores_chunks_with_permissions() {
        let dir = tempfile::tempdir().unwrap();
        let store = |from, piece: &[u8]| store(dir.path(), Path::new("deep/er/run"), from, piece, 0o755);
        store(0, b"an older and longer one").unwrap();
        store(0, b"#!/bin/sh\n").unwrap();
        let path = store(10, b"exit 7\n").unwrap();
        assert_eq!(std::process::Command::new(path).status().unwrap().code(), Some(7));
        assert!(super::store(dir.path(), Path::new("../run"), 0, b"", 0o755).is_err());
    }

    #[test]
    fn rejects_paths_outside_the_directory() {
        for path in ["/etc/passwd", "../secret", "data/../../secret", ""] {
            assert!(read(Path::new("/tmp"), Path::new(path), 0).is_err(), "{path}");
        }
    }
}
