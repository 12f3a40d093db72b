//! Evicts unused inodes from the kernel's cache by remounting the disk.

use std::fs::File;
use std::os::fd::AsRawFd;

use nix::mount::{MsFlags, mount};

/// Files in a data directory must not grant privileges or access to devices.
pub(super) const FLAGS: MsFlags = MsFlags::MS_NOSUID.union(MsFlags::MS_NODEV);

/// Makes the kernel evict unused inodes, which it does on any remount. The mount is addressed through
/// the open `scratch` directory, because the mount point's path would resolve to the backing file system
/// if the disk had just been unmounted.
pub(super) fn evict_unused(scratch: &File) -> nix::Result<()> {
    let root = format!("/proc/thread-self/fd/{}/..", scratch.as_raw_fd());
    let none = None::<&str>;
    mount(none, root.as_str(), none, FLAGS | MsFlags::MS_REMOUNT, none)
}
