//! Disk fault injection: power failures, I/O errors, slow or full disks, and damaged files.
//!
//! A [`Disk`] is a FUSE file system mounted on a node's data directory. It writes every change through
//! to the directory underneath, so the files can be inspected even if the harness crashes. It tracks
//! which changes are durable, and [`Disk::power_failure`] undoes the others.
//!
//! ```no_run
//! use disk::{Disk, DiskConditions, PowerFailure};
//!
//! let disk = Disk::mount("data".as_ref(), 7)?;
//! let full = DiskConditions { full: true, ..DiskConditions::default() };
//! disk.set(&full);
//! assert!(disk.observe(&full)?.holds());
//! // Once the server is dead:
//! println!("{:?}", disk.power_failure(PowerFailure::Torn)?);
//! # Ok::<(), disk::DiskError>(())
//! ```
//!
//! # What is durable
//!
//! * **Content**, including the file size, is durable after fsync or fdatasync. `msync(MS_SYNC)` and a
//!   write with `O_SYNC` or `O_DSYNC` cover only their own pages.
//! * **Names** (create, link, rename, unlink, mkdir, rmdir), explicit size changes (truncate, fallocate),
//!   owners, permissions and extended attributes are durable after an fsync of *any changed* file or
//!   directory, because it commits the journal, as on ext4 and XFS. An fdatasync commits the journal only
//!   if the file has changed size or gained blocks. A rename is atomic. [`NameRule::Posix`] selects the
//!   weaker POSIX guarantees.
//! * Timestamps are durable immediately. `close` and `sync_file_range` make nothing durable.
//! * The kernel does not forward `sync` and `syncfs`. They make everything durable if a node has started
//!   the calling process, and otherwise nothing.
//!
//! A real kernel also writes back after about 30 seconds and under memory pressure. This disk models
//! only memory pressure. It writes back names after 1,024 unsynced changes. It writes back files when
//! more than 128 MiB has been overwritten without an fsync, or when more than 2,048 unused files have
//! unsynced changes ([`DiskCounts::written_back`]).
//!
//! # What survives a power failure
//!
//! | [`PowerFailure`] | names and sizes | writes |
//! |---|---|---|
//! | `lose-unsynced` | only durable changes | only durable writes |
//! | `torn` | all changes up to a random point | all writes up to that point, the last cut at a 512-byte sector |
//! | `reordered` | all changes up to a random point | all writes up to a separate point for each 4096-byte page |
//!
//! # Failed fsyncs
//!
//! A failed fsync discards the unsynced data. Reads return the old content, appended ranges read as
//! zeros, and the next fsync succeeds. Real kernels do the same, some after a delay (Rebello et al.,
//! *Can Applications Recover from fsync Failures?*, ATC 2020).
//!
//! # Modules
//!
//! | module | purpose |
//! |---|---|
//! | `disk`, `mount`, `remount` | the public handle (start here); mounting, on threads with a separate descriptor table |
//! | `helper_thread` | system calls that may block on this file system |
//! | `server`, `layer`, `tree` | FUSE requests; file operations; directory operations |
//! | `sync`, `caller` | what a sync makes durable; its range, from `/proc` |
//! | `hidden_calls`, `seccomp` | `sync`, `syncfs` and mapped pages |
//! | `witness`, `dirty_page`, `sightings` | `sync` and `syncfs` of processes without that filter |
//! | `inode`, `backing_file`, `attributes` | the inode table and the files underneath the mount |
//! | `content`, `names` | undo logs of unsynced changes |
//! | `power`, `survivors`, `undelete` | power failures |
//! | `conditions`, `pending` | disk conditions and their effects; delayed requests |
//! | `point`, `calls`, `temporary_names` | moments among file operations; their record; which names count as one |
//! | `watch`, `trap`, `trap_control` | stopping a server at such a moment: the state, the held calls, the harness's side |
//! | `evidence`, `scratch` | verification that faults take effect |
//! | `damage`, `snapshot`, `walk` | damage to files at rest |

mod attributes;
mod backing_file;
pub mod bench;
mod caller;
mod calls;
mod compat;
mod conditions;
mod content;
mod damage;
mod dirty_page;
mod disk;
mod error;
mod evidence;
mod fault;
mod helper_thread;
mod hidden_calls;
mod inode;
mod layer;
mod mount;
mod names;
mod pending;
mod point;
mod power;
mod ranges;
mod remount;
mod scratch;
mod seccomp;
mod server;
mod sightings;
mod snapshot;
mod survivors;
mod sync;
mod temporary_names;
mod trap;
mod trap_control;
mod tree;
mod undelete;
mod walk;
mod watch;
mod witness;

pub use conditions::{DiskConditions, DiskCounts, FsyncError};
pub use damage::Damaged;
pub use disk::Disk;
pub use error::DiskError;
pub use evidence::{Attempts, DiskEvidence, FsyncSeen};
pub use fault::{Damage, NameRule, PowerFailure};
pub use power::Lost;

#[doc(hidden)]
pub use compat::*;

/// Items for the other crates of Stormglass. They can change in any release.
#[doc(hidden)]
pub mod internal {
    pub use crate::bench::measure_armed;
    pub use crate::calls::CallCount;
    pub use crate::hidden_calls::{SyncObserver, Unobserved};
    pub use crate::point::{FilePoint, Operation, Since};
    pub use crate::temporary_names::TemporaryNames;
    pub use crate::trap_control::{Fate, LastCalls};
    pub use crate::witness::SyncWitness;
}
