//! Snapshots of the data directory, for rollback faults.
//!
//! A snapshot is stored in one unnamed file, so it disappears even if the harness is killed.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use glob::Pattern;
use nix::errno::Errno;
use nix::sys::stat::{FileStat, Mode, SFlag};
use nix::unistd::{Whence, lseek};

use super::backing_file::{BackingFile, kind, permissions};
use super::undelete::restore_metadata;
use super::walk::{self, WalkEntry, matches};

const CHUNK_BYTES: u64 = 1 << 20;

/// The contents of a directory at one point in time.
#[derive(Debug)]
pub(super) struct Snapshot {
    files: Vec<SnapshotEntry>,
    contents: File,
}

#[derive(Debug)]
struct SnapshotEntry {
    path: PathBuf,
    stat: FileStat,
    contents: Contents,
}

#[derive(Debug)]
enum Contents {
    /// For each data extent, its offset in the file and its range in the snapshot.
    File(Vec<(u64, Range<u64>)>),
    Link(OsString),
    Directory,
    /// A pipe, a socket or a device.
    Node,
}

impl Snapshot {
    pub(super) fn of(root: &BackingFile) -> io::Result<Self> {
        let mut snapshot = Snapshot { files: Vec::new(), contents: unnamed_file(root)? };
        let mut end = 0;
        for found in walk::entries(root)? {
            let contents = match kind(&found.stat) {
                SFlag::S_IFREG => Contents::File(snapshot.add(&found.backing(root)?, &mut end)?),
                SFlag::S_IFLNK => Contents::Link(found.backing(root)?.target()?),
                SFlag::S_IFDIR => Contents::Directory,
                _ => Contents::Node,
            };
            snapshot.files.push(SnapshotEntry { path: found.path, stat: found.stat, contents });
        }
        Ok(snapshot)
    }

    fn add(&self, file: &BackingFile, end: &mut u64) -> io::Result<Vec<(u64, Range<u64>)>> {
        let file = file.open(false)?;
        let mut parts = Vec::new();
        let mut at = 0;
        loop {
            let data = match lseek(&file, at as i64, Whence::SeekData) {
                Err(Errno::ENXIO) => return Ok(parts),
                data => data? as u64,
            };
            at = lseek(&file, data as i64, Whence::SeekHole)? as u64;
            let part = *end..*end + (at - data);
            transfer(&file, data, &self.contents, part.clone())?;
            *end = part.end;
            parts.push((data, part));
        }
    }

    /// Returns whether a path that matches `pattern` was added, removed or modified since the snapshot.
    pub(super) fn differs_from(&self, current: &[WalkEntry], pattern: &Pattern) -> bool {
        let version = |stat: &FileStat| (stat.st_ino, stat.st_size, stat.st_ctime, stat.st_ctime_nsec);
        let saved = self.files.iter().filter(|it| matches(pattern, &it.path));
        let current = current.iter().filter(|it| matches(pattern, &it.path));
        saved.map(|it| (&it.path, version(&it.stat))).ne(current.map(|it| (&it.path, version(&it.stat))))
    }

    /// Rolls back all paths that match `pattern` and returns the affected ones.
    pub(super) fn restore(&self, root: &BackingFile, pattern: &Pattern) -> io::Result<Vec<PathBuf>> {
        let mut touched = Vec::new();
        // In reverse order, each directory is visited after its contents.
        for found in walk::entries(root)?.iter().rev().filter(|found| matches(pattern, &found.path)) {
            let (directory, name) = walk::parent(root, &found.path)?;
            if !found.is_directory() {
                directory.remove(name)?;
                touched.push(found.path.clone());
            } else if !self.files.iter().any(|entry| entry.path.starts_with(&found.path)) {
                match directory.remove_directory(name) {
                    // The directory has entries that do not match the pattern.
                    Err(error) if error.kind() == io::ErrorKind::DirectoryNotEmpty => {}
                    removed => removed?,
                }
            }
        }
        for entry in self.files.iter().filter(|entry| matches(pattern, &entry.path)) {
            self.restore_saved(root, entry)?;
            if !matches!(entry.contents, Contents::Directory) {
                touched.push(entry.path.clone());
            }
        }
        touched.sort_unstable();
        touched.dedup();
        Ok(touched)
    }

    fn restore_saved(&self, root: &BackingFile, entry: &SnapshotEntry) -> io::Result<()> {
        for directory in entry.path.ancestors().skip(1).collect::<Vec<_>>().into_iter().rev().skip(1) {
            let (parent, name) = walk::parent(root, directory)?;
            make_directory(&parent, name)?;
        }
        let (directory, name) = walk::parent(root, &entry.path)?;
        match &entry.contents {
            Contents::Directory => make_directory(&directory, name)?,
            Contents::Link(target) => directory.create_symlink(name, target)?,
            Contents::Node => directory.create_node(name, entry.stat.st_mode, entry.stat.st_rdev)?,
            Contents::File(parts) => {
                let file = directory.create(name, permissions(&entry.stat))?;
                for (at, part) in parts {
                    let length = part.end - part.start;
                    transfer(&self.contents, part.start, &file, *at..*at + length)?;
                }
                file.set_len(entry.stat.st_size.unsigned_abs())?;
            }
        }
        restore_metadata(&directory.child(name)?, &entry.stat)
    }
}

fn make_directory(parent: &BackingFile, name: &std::ffi::OsStr) -> io::Result<()> {
    match parent.create_directory(name, Mode::S_IRWXU) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(()),
        made => made,
    }
}

/// Copies bytes from offset `at` of one file to a range of another.
fn transfer(from: &File, at: u64, to: &File, range: Range<u64>) -> io::Result<()> {
    let mut chunk = vec![0; (range.end - range.start).min(CHUNK_BYTES) as usize];
    let mut done = 0;
    while done < range.end - range.start {
        let length = (range.end - range.start - done).min(CHUNK_BYTES) as usize;
        from.read_exact_at(&mut chunk[..length], at + done)?;
        to.write_all_at(&chunk[..length], range.start + done)?;
        done += length as u64;
    }
    Ok(())
}

/// Creates a file on the same file system that is deleted when closed.
fn unnamed_file(root: &BackingFile) -> io::Result<File> {
    let owner_only = Mode::S_IRUSR | Mode::S_IWUSR;
    match root.create_unnamed(owner_only) {
        Err(error) if matches!(error.raw_os_error(), Some(libc::EOPNOTSUPP | libc::EISDIR)) => {}
        file => return file,
    }
    // Some file systems do not support `O_TMPFILE`.
    let name = ".stormglass-copy".as_ref();
    let file = root.create(name, owner_only)?;
    root.remove(name)?;
    Ok(file)
}
