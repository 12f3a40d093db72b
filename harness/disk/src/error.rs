//! The error type of this crate.

use std::io;
use std::path::PathBuf;

use thiserror::Error;

/// An error from mounting a disk or injecting a fault.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum DiskError {
    /// The FUSE device cannot be opened.
    #[error(
        "cannot open /dev/fuse: {0}; load the fuse module and `chmod 666 /dev/fuse` as root, or run as \
         root; a container needs `--device /dev/fuse`"
    )]
    Device(#[source] io::Error),
    /// The kernel rejected the mount.
    #[error("cannot mount the disk layer: {0}; run inside the sandbox, or as root with CAP_SYS_ADMIN")]
    Mount(#[source] io::Error),
    /// The data directory cannot be used.
    #[error(
        "cannot mount the disk layer on {path}: {source}; choose a directory that this user can write to"
    )]
    Directory {
        /// The path that could not be used.
        path: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// A thread could not be started.
    #[error("cannot start the disk layer's threads: {0}; free some memory and try again")]
    Thread(#[source] io::Error),
    /// An operation on the backing files failed.
    #[error("cannot {action}: {source}; the data directory may be partly modified")]
    Files {
        /// The operation, as a verb phrase.
        action: &'static str,
        /// The underlying error.
        source: io::Error,
    },
    /// A glob is invalid.
    #[error("invalid glob {glob:?}: {source}; use a pattern such as `**/*.wal`")]
    Glob {
        /// The rejected pattern.
        glob: String,
        /// The syntax error.
        source: glob::PatternError,
    },
    /// A rollback was requested before any snapshot was taken.
    #[error("there is no snapshot of the data directory to roll back to; take one first")]
    NoCopy,
    /// The disk's threads have exited.
    #[error("the disk layer on {0} no longer responds; mount it again")]
    Gone(PathBuf),
}
