//! The files of a node, for the controller to fetch: the log, and what the server has stored.

use std::fs::{File, Permissions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};

use super::protocol::{CHUNK_BYTES, Listing};
use crate::nodes::local::{DATA, LOG};

/// More files than that are not told.
const MAX_FILES: usize = 100_000;

/// The log and everything in the data directory, by paths relative to `dir`.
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
        // Links are not followed: they may lead anywhere, and around in a circle.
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

/// A piece of a file, from this byte on; empty at its end.
pub(super) fn read(dir: &Path, path: &Path, from: u64) -> Result<Vec<u8>, String> {
    if !is_safe_relative_path(path) {
        return Err(format!("{} is no file of this node", path.display()));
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

/// Stores a piece of a file, from this byte on, and returns its absolute path. The first piece makes the file
/// anew.
pub(super) fn store(dir: &Path, path: &Path, from: u64, piece: &[u8], mode: u32) -> Result<PathBuf, String> {
    if !is_safe_relative_path(path) {
        return Err(format!("{} is no file of this node", path.display()));
    }
    let whole = dir.join(path);
    let store = || -> io::Result<()> {
        if let Some(directory) = whole.parent() {
            std::fs::create_dir_all(directory)?;
        }
        let mut options = File::options();
        options.write(true).create(from == 0).truncate(from == 0);
        let mut file = options.open(&whole)?;
        // The next piece has to be written too.
        file.set_permissions(Permissions::from_mode(mode | 0o200))?;
        file.seek(SeekFrom::Start(from))?;
        file.write_all(piece)
    };
    store().map(|()| whole).map_err(|error| format!("cannot store {}: {error}", path.display()))
}

/// Whether a path names something below the folder that it is joined to.
pub(super) fn is_safe_relative_path(path: &Path) -> bool {
    let mut parts = path.components().peekable();
    parts.peek().is_some() && parts.all(|part| matches!(part, Component::Normal(_)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_log_and_the_data_are_listed_and_read_in_pieces() {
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
    fn a_file_is_stored_piece_by_piece_with_its_permissions() {
        let dir = tempfile::tempdir().unwrap();
        let store = |from, piece: &[u8]| store(dir.path(), Path::new("deep/er/run"), from, piece, 0o755);
        store(0, b"an older and longer one").unwrap();
        store(0, b"#!/bin/sh\n").unwrap();
        let path = store(10, b"exit 7\n").unwrap();
        assert_eq!(std::process::Command::new(path).status().unwrap().code(), Some(7));
        assert!(super::store(dir.path(), Path::new("../run"), 0, b"", 0o755).is_err());
    }

    #[test]
    fn files_of_others_are_not_read() {
        for path in ["/etc/passwd", "../secret", "data/../../secret", ""] {
            assert!(read(Path::new("/tmp"), Path::new(path), 0).is_err(), "{path}");
        }
    }
}
