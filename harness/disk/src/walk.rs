//! Recursively lists the backing directory.

use std::io;
use std::path::{Path, PathBuf};

use glob::{MatchOptions, Pattern};
use nix::sys::stat::{FileStat, SFlag};

use super::backing_file::{BackingFile, kind};

pub(super) struct WalkEntry {
    /// The path relative to the root of the walk.
    pub path: PathBuf,
    pub stat: FileStat,
}

impl WalkEntry {
    /// Reopens the entry. The walk keeps no handles, because they could exceed the open file limit.
    pub(super) fn backing(&self, root: &BackingFile) -> io::Result<BackingFile> {
        root.child(self.path.as_os_str())
    }

    pub(super) fn is_directory(&self) -> bool {
        kind(&self.stat) == SFlag::S_IFDIR
    }

    pub(super) fn is_file(&self) -> bool {
        kind(&self.stat) == SFlag::S_IFREG
    }
}

/// Returns all entries under `root`, sorted by path so that directories precede their contents.
pub(super) fn entries(root: &BackingFile) -> io::Result<Vec<WalkEntry>> {
    let mut found = Vec::new();
    list(root, Path::new(""), &mut found)?;
    let mut listed = 0;
    while listed < found.len() {
        if found[listed].is_directory() {
            let mut inside = Vec::new();
            list(&found[listed].backing(root)?, &found[listed].path, &mut inside)?;
            found.append(&mut inside);
        }
        listed += 1;
    }
    found.sort_unstable_by(|a, b| a.path.cmp(&b.path));
    Ok(found)
}

fn list(directory: &BackingFile, path: &Path, found: &mut Vec<WalkEntry>) -> io::Result<()> {
    for line in directory.names()?.into_iter().filter(|line| !line.is_dots()) {
        let stat = directory.child(&line.name)?.stat()?;
        found.push(WalkEntry { path: path.join(&line.name), stat });
    }
    Ok(())
}

/// Returns the parent directory and file name of `path`.
pub(super) fn parent<'a>(
    root: &BackingFile,
    path: &'a Path,
) -> io::Result<(BackingFile, &'a std::ffi::OsStr)> {
    let name = path.file_name().ok_or(io::ErrorKind::InvalidInput)?;
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    Ok((root.child(directory.map_or(".".as_ref(), Path::as_os_str))?, name))
}

/// Matches a path relative to the data directory.
pub(super) fn matches(pattern: &Pattern, path: &Path) -> bool {
    let options = MatchOptions { require_literal_separator: true, ..MatchOptions::new() };
    pattern.matches_path_with(path, options)
}
