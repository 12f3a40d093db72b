//! Scratch files for probing the disk.
//!
//! They are opened through a hidden directory in the root. That directory is kept open, because the
//! kernel blocks lookups in a directory while its fsync hangs, and that can happen to the root.

use std::fs::File;
use std::io::{self, Write};

use nix::sys::memfd::{MFdFlags, memfd_create};

use super::backing_file::BackingFile;

/// The initial size of a scratch file. These zeros can be overwritten even on a full disk.
pub(super) const FILLED_BYTES: usize = 4096;

/// Creates a scratch file. It lives in memory, but requests for it take the same path as any other.
pub(super) fn file() -> io::Result<BackingFile> {
    let mut file = File::from(memfd_create(c"stormglass-scratch", MFdFlags::MFD_CLOEXEC)?);
    file.write_all(&[0; FILLED_BYTES])?;
    BackingFile::of(&file)
}
