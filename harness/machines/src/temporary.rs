//! Temporary files and directories that also work in a container with a read-only `/tmp`.

use std::fs::File;
use std::io;

use nix::sys::memfd::{MFdFlags, memfd_create};
use tempfile::TempDir;

/// Returns a file without a name, in memory.
///
/// # Errors
/// Fails if the kernel refuses such a file and the temporary directory is not writable.
pub fn file() -> io::Result<File> {
    match memfd_create(c"stormglass", MFdFlags::MFD_CLOEXEC) {
        Ok(descriptor) => Ok(descriptor.into()),
        Err(_) => tempfile::tempfile().map_err(|error| unwritable(&error)),
    }
}

/// Returns a directory that is removed on drop. Docker and Kubernetes leave `/dev/shm` writable.
///
/// # Errors
/// Fails if neither that nor the temporary directory is writable.
pub fn directory() -> io::Result<TempDir> {
    tempfile::tempdir().or_else(|error| tempfile::tempdir_in("/dev/shm").map_err(|_| unwritable(&error)))
}

/// Adds the path and the remedy to an error of the temporary directory.
pub fn unwritable(error: &io::Error) -> io::Error {
    io::Error::other(format!(
        "cannot write to the temporary directory {} ({}); set TMPDIR to a writable directory",
        std::env::temp_dir().display(),
        error.kind()
    ))
}
