//! Restores a deleted file from the descriptor that kept it alive.

use std::ffi::OsStr;
use std::io;

use nix::sys::stat::{FileStat, SFlag};
use nix::sys::time::TimeSpec;

use super::attributes;
use super::backing_file::{BackingFile, kind, permissions};

/// Links `file` into `directory` as `name`. Returns the replacement if the file had to be recreated.
pub(super) fn undelete(
    file: &BackingFile,
    directory: &BackingFile,
    name: &OsStr,
) -> io::Result<Option<BackingFile>> {
    let stat = file.stat()?;
    if stat.st_nlink > 0 && kind(&stat) != SFlag::S_IFDIR {
        directory.hard_link(name, file)?;
        return Ok(None);
    }
    match kind(&stat) {
        SFlag::S_IFDIR => directory.create_directory(name, permissions(&stat))?,
        SFlag::S_IFLNK => directory.create_symlink(name, &file.target()?)?,
        SFlag::S_IFREG => {
            let mut copy = directory.create(name, permissions(&stat))?;
            io::copy(&mut file.open(false)?, &mut copy)?;
        }
        _ => directory.create_node(name, stat.st_mode, stat.st_rdev)?,
    }
    let recreated = directory.child(name)?;
    restore_metadata(&recreated, &stat)?;
    attributes::copy(file, &recreated)?;
    Ok(Some(recreated))
}

/// Sets a file's owner, permissions and timestamps from `stat`.
pub(super) fn restore_metadata(file: &BackingFile, stat: &FileStat) -> io::Result<()> {
    let now = file.stat()?;
    if (now.st_uid, now.st_gid) != (stat.st_uid, stat.st_gid) {
        file.set_owner(Some(stat.st_uid), Some(stat.st_gid))?;
    }
    if kind(stat) != SFlag::S_IFLNK {
        file.set_permissions(permissions(stat))?;
    }
    let accessed = TimeSpec::new(stat.st_atime, stat.st_atime_nsec);
    file.set_times(&accessed, &TimeSpec::new(stat.st_mtime, stat.st_mtime_nsec))
}
