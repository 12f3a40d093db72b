//! Files that no directory has, to look at the disk with.
//!
//! They are found in a directory that the root has under a secret name. Whoever looks keeps it open: the
//! kernel lets nobody look for names in a directory whose fsync hangs, and that may well be the root.

use std::fs::File;
use std::io::{self, Write};

use nix::sys::memfd::{MFdFlags, memfd_create};

use super::backing_file::BackingFile;

/// So many zeros are in it from the start: they can be overwritten on a disk that is full.
pub(super) const FILLED_BYTES: usize = 4096;

/// Makes one, in memory: what matters is the way to it, which is the same as to any other.
pub(super) fn file() -> io::Result<BackingFile> {
    let mut file = File::from(memfd_create(c"stormglass-scratch", MFdFlags::MFD_CLOEXEC)?);
    file.write_all(&[0; FILLED_BYTES])?;
    BackingFile::of(&file)
}
