//! All that is in a directory, below the layer.

use std::io;
use std::path::{Path, PathBuf};

use nix::sys::stat::{FileStat, SFlag};

use super::backing_file::{BackingFile, kind};

/// Something in a directory or below it.
pub(super) struct WalkEntry {
    /// From the directory where the walk began.
    pub path: PathBuf,
    pub stat: FileStat,
}

impl WalkEntry {
    /// Takes hold of it again. There may be more files than may be open at a time.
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

/// Everything below `root`, by path: directories before what is in them.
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

/// The directory in which `path` is, and its name there.
pub(super) fn parent<'a>(
    root: &BackingFile,
    path: &'a Path,
) -> io::Result<(BackingFile, &'a std::ffi::OsStr)> {
    let name = path.file_name().ok_or(io::ErrorKind::InvalidInput)?;
    let directory = path.parent().filter(|parent| !parent.as_os_str().is_empty());
    Ok((root.child(directory.map_or(".".as_ref(), Path::as_os_str))?, name))
}
