//! Descriptions of power failures and of damage to files at rest.

use serde::{Deserialize, Serialize};

/// Which unsynced changes survive a power failure. Synced changes always survive.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PowerFailure {
    /// All unsynced data and directory changes are lost.
    LoseUnsynced,
    /// A prefix of the unsynced writes survives. The last of them may be partial.
    Torn,
    /// Each page survives as it was at an independently chosen time.
    Reordered,
}

/// Damage to files at rest. It is applied while the server is down, because a running server would
/// notice it immediately.
///
/// In a glob, `*` and `?` match within one path component and `**` matches across directories. For
/// example, `**/*.wal` matches `.wal` files at any depth.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case", deny_unknown_fields)]
pub enum Damage {
    /// Flips random bits.
    Flip {
        /// A glob relative to the data directory.
        files: String,
        /// The number of bits to flip in each file.
        bits: u32,
    },
    /// Removes a random number of bytes from the end of each file.
    Truncate {
        /// A glob relative to the data directory.
        files: String,
        /// The maximum number of bytes to remove from each file.
        bytes: u64,
    },
    /// Rolls files back to the snapshot and deletes those created since.
    Restore {
        /// A glob relative to the data directory. `**` matches everything.
        files: String,
    },
}

impl Damage {
    /// Returns the glob that selects the files.
    pub fn files(&self) -> &str {
        let (Damage::Flip { files, .. } | Damage::Truncate { files, .. } | Damage::Restore { files }) = self;
        files
    }
}

/// Which directory changes an fsync makes durable.
///
/// ext4 and XFS record changes to names and sizes in an ordered journal that is committed as a whole.
/// `ext4_fsync_journal` (`fs/ext4/fsync.c`) and `xfs_fsync_seq` (`fs/xfs/xfs_file.c`) decide whether an
/// fsync commits it: only if the file or directory has changed since the last commit, and for
/// fdatasync only if more than data and timestamps have changed. PostgreSQL lost renamed WAL segments
/// because of the last rule ("silent data loss with ext4", pgsql-hackers, November 2015).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NameRule {
    /// An fsync of a changed file or directory commits the journal, as on ext4 and XFS, which makes all
    /// earlier changes in any directory durable. Many databases rely on this. For example, ZooKeeper
    /// renames files without syncing their directory.
    #[default]
    Journaled,
    /// Only an fsync of a directory makes its entries durable, as fsync(2) warns.
    Posix,
}
