//! The disk of one node, which forgets, tears, fails and fills.
//!
//! A [`Disk`] lies over the node's data directory: whatever the server does there goes through a file
//! system of ours (FUSE) to the same directory underneath. Everything is written there at once, so a crash
//! of ours takes nothing from whoever wants to look at the files. What of it would survive a power failure
//! is known to the layer alone, and [`Disk::power_failure`] takes the rest away.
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
//! * **Content** is after fsync, fdatasync and `msync(MS_SYNC)`, and after each write to a file opened with
//!   `O_SYNC` or `O_DSYNC`. The size of a file counts as content.
//! * **Names** (create, link, rename, unlink, mkdir, rmdir) and sizes that were set (truncate, fallocate) are
//!   after *any* fsync, of whatever file or directory: it commits the journal, in which they all are, as on
//!   ext4 and XFS. An fdatasync does so if the file has changed its size or got new blocks since, not if data
//!   were only overwritten. A rename is one change: never both names, never none. POSIX promises less, and so
//!   does [`NameRule::Posix`].
//! * Owners, permissions, times and extended attributes are at once.
//! * `close`, `sync_file_range`, `sync` and `syncfs` make nothing durable. The last two never reach us, which
//!   is harsher than a real disk.
//!
//! A real kernel also writes back by itself, after half a minute or when memory is short. This one does only
//! the latter: names when 1,024 changes of them wait, and files when more than 128 MiB were overwritten without
//! an fsync, or when nobody uses them and 2,048 such files wait for one ([`DiskCounts::written_back`]).
//!
//! # What a power failure leaves
//!
//! | [`PowerFailure`] | names and sizes | writes |
//! |---|---|---|
//! | `lose-unsynced` | what is durable | what is durable |
//! | `torn` | the rest as well, up to a moment | the same, the last one up to a sector of 512 bytes |
//! | `reordered` | the rest as well, up to a moment | of each page of 4096 bytes those up to a moment of its own |
//!
//! # An fsync that fails
//!
//! What it should have written is gone: it reads as it is on the disk, appended parts as zeros, and the next
//! fsync finds nothing to complain of. Kernels do so, some of them later (Rebello et al., *Can Applications
//! Recover from fsync Failures?*, ATC 2020).
//!
//! # How it is built
//!
//! | module | what it owns |
//! |---|---|
//! | `disk`, `mount` | the handle; threads with descriptors of their own, on which everything else happens |
//! | `helper_thread` | a thread without the device, which may wait for it |
//! | `server`, `layer`, `tree` | the kernel's requests; files; names |
//! | `inode`, `backing`, `attributes` | what the kernel knows; what is underneath |
//! | `content`, `names` | what is not durable, and how it is undone |
//! | `power`, `survivors`, `undelete` | what a power failure takes |
//! | `state`, `waiting` | the conditions in force, and who waits for their end |
//! | `evidence`, `scratch`, `probe` | looking whether it is so |
//! | `damage`, `copy`, `walk` | files at rest |

mod attributes;
mod backing_file;
pub mod bench;
mod compat;
mod conditions;
mod content;
mod damage;
mod disk;
mod evidence;
mod fault;
mod helper_thread;
mod inode;
mod layer;
mod mount;
mod names;
mod pending;
mod power;
mod probe;
mod ranges;
mod scratch;
mod server;
mod snapshot;
mod survivors;
mod tree;
mod undelete;
mod walk;

pub use conditions::DiskCounts;
pub use damage::Damaged;
pub use disk::{Disk, DiskError};
pub use evidence::{Attempts, DiskEvidence, FsyncSeen};
pub use fault::{Damage, DiskConditions, FsyncError, NameRule, PowerFailure};
pub use power::Lost;
pub use probe::probe;

#[doc(hidden)]
pub use compat::*;
