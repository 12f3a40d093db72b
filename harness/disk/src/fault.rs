//! What can be wrong with a disk, as data.

use serde::{Deserialize, Serialize};

/// How a disk behaves for as long as the fault lasts. The default is a disk in good order.
///
/// Shares are between 0 and 1 and are drawn for each request by itself, from the seed of the run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct DiskConditions {
    /// The share of reads that fail with EIO.
    pub read_error: f64,
    /// The share of writes that fail with EIO.
    pub write_error: f64,
    /// What becomes of fsync.
    pub fsync_error: FsyncError,
    /// Whether whatever needs room fails with ENOSPC.
    pub full: bool,
    /// How much longer an fsync takes.
    pub fsync_delay_ms: u64,
    /// Whether an fsync does not return before the fault ends.
    pub fsync_hangs: bool,
    /// The share of reads that return one flipped bit; what is stored stays as it is.
    pub flip_on_read: f64,
}

impl DiskConditions {
    /// Whether an fsync is not what it should be.
    pub(super) fn affects_fsync(&self) -> bool {
        self.fsync_error != FsyncError::None || self.fsync_hangs || self.fsync_delay_ms > 0
    }
}

/// What becomes of fsync.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FsyncError {
    /// It works.
    #[default]
    None,
    /// It fails with EIO once for each file, what was not yet on disk is dropped, and the next one
    /// claims success: as Linux does ("fsyncgate", Rebello et al., ATC 2020).
    Once,
    /// It fails with EIO each time.
    Always,
}

/// What is left on a disk when the power fails. Whatever was fsynced is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PowerFailure {
    /// Nothing that was not fsynced: data, and names not synced through their directory.
    LoseUnsynced,
    /// Of what was not fsynced a prefix, in the order of the writes, the last one perhaps in part.
    Torn,
    /// Of what was not fsynced any pages, each as it was at a moment of its own.
    Reordered,
}

/// What is done to files at rest. Only a server that is down can be damaged this way without its
/// noticing at once.
///
/// In a glob `*` and `?` stay within one directory, `**` goes through all: `**/*.wal` are the files of that
/// kind wherever they are.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Damage {
    /// Flips bits.
    Flip {
        /// Which files: a glob over paths below the data directory.
        files: String,
        /// How many bits of each.
        bits: u32,
    },
    /// Cuts the ends of files off.
    Truncate {
        /// Which files: a glob over paths below the data directory.
        files: String,
        /// How much at the most.
        bytes: u64,
    },
    /// Puts back what was there when the copy was made, and takes away what was not: amnesia.
    Restore {
        /// Which files: a glob over paths below the data directory; `**` is the whole of it.
        files: String,
    },
}

impl Damage {
    /// Which files: the glob.
    pub fn files(&self) -> &str {
        let (Damage::Flip { files, .. } | Damage::Truncate { files, .. } | Damage::Restore { files }) = self;
        files
    }
}

/// What an fsync does for names.
///
/// The journal of ext4 and XFS has names and sizes in the order in which they changed, and is committed as a
/// whole. Linux decides in `ext4_fsync_journal` (`fs/ext4/fsync.c`) and `xfs_fsync_seq` (`fs/xfs/xfs_file.c`)
/// whether an fsync does that: always for a directory; for a file if it has changed; for fdatasync only if
/// more of it than its data and times has. PostgreSQL lost renamed segments of its log by the last of these
/// ("silent data loss with ext4", pgsql-hackers, November 2015).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NameRule {
    /// It commits the journal, as ext4 and XFS do: all names are durable that were changed before, wherever
    /// they are. Many databases rely on it: ZooKeeper renames files and never fsyncs their directory.
    #[default]
    Journaled,
    /// That of a directory makes the names in it durable, that of a file none, as fsync(2) warns.
    Posix,
}
