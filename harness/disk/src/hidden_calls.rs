//! Observes what the kernel does not tell a FUSE mount: `sync`, `syncfs` and changes to mapped pages.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::mpsc::channel;
use std::sync::{Arc, Weak};

use serde::{Deserialize, Serialize};

use super::disk::Disk;
use super::inode::ROOT;
use super::layer::{Extent, SyncCall, errno};
use super::seccomp::{self, InterceptedCall, Listener};
use super::sync::SyncRequest;

/// What the disk could not observe on this machine. A power failure then differs from a real one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Unobserved {
    /// Calls of `sync` and `syncfs`, which then make nothing durable.
    Syncfs,
    /// The range of an `msync` or a synchronous write, which then makes its whole file durable.
    SyncRange,
}

/// Applies the `sync` and `syncfs` calls of a new process and its descendants to a disk.
pub struct SyncObserver {
    disk: Arc<Disk>,
    socket: UnixStream,
}

impl SyncObserver {
    /// Gives the command a seccomp filter. Steps that drop its privileges must be registered afterwards.
    ///
    /// # Errors
    /// Fails if no more descriptors can be opened.
    pub fn prepare(disk: Arc<Disk>, command: &mut Command) -> io::Result<Self> {
        let (socket, childs_end) = UnixStream::pair()?;
        // SAFETY: between fork and exec only system calls are made, without allocation.
        unsafe { command.pre_exec(move || seccomp::install(&childs_end)) };
        Ok(SyncObserver { disk, socket })
    }

    /// Serves the spawned command until its processes have exited. Returns whether the kernel accepted the filter.
    ///
    /// # Errors
    /// Fails if no more descriptors can be opened, or no thread can be started.
    pub fn start(self) -> io::Result<bool> {
        let Some(listener) = Listener::take_from(&self.socket)? else {
            self.disk.device.misses_syncfs.store(true, Relaxed);
            return Ok(false);
        };
        let disk = Arc::downgrade(&self.disk);
        let serve = move || {
            while let Some(call) = listener.next_call() {
                listener.answer(&call, sync_disk(&disk, &call));
            }
        };
        std::thread::Builder::new().name("disk-syncfs".to_owned()).spawn(serve)?;
        Ok(true)
    }
}

fn sync_disk(disk: &Weak<Disk>, call: &InterceptedCall) -> io::Result<()> {
    let Some(disk) = disk.upgrade().filter(|disk| covers(call, disk.directory())) else { return Ok(()) };
    disk.collect_mapped_writes();
    let (reply, replied) = channel();
    let caller = call.thread;
    let submitted = disk.execute(move |mounted| {
        let inode = mounted.layer.inode(ROOT)?;
        let request = SyncRequest { inode, call: SyncCall::Fsync, extent: Extent::Disk, caller };
        mounted.layer.sync(request, Box::new(move |result| drop(reply.send(result))));
        io::Result::Ok(())
    });
    // A sync that hangs must not keep the disk mounted.
    drop(disk);
    submitted.map_err(io::Error::other)??;
    replied.recv().unwrap_or_else(|_| Err(errno(libc::EIO)))
}

/// Returns whether the call syncs the data directory. Without the mount, it would be on its parent's file system.
fn covers(call: &InterceptedCall, directory: &Path) -> bool {
    let Some(descriptor) = call.descriptor else { return true };
    match std::fs::metadata(format!("/proc/{}/fd/{descriptor}", call.thread)) {
        Ok(file) => {
            let shares_device = |path: &Path| path.metadata().is_ok_and(|it| it.dev() == file.dev());
            directory.ancestors().take(2).any(shares_device)
        }
        Err(error) => error.kind() != io::ErrorKind::NotFound,
    }
}

#[doc(hidden)]
impl Disk {
    /// Makes the kernel pass on the changes to mapped pages. They become unsynced writes.
    pub fn collect_mapped_writes(&self) {
        // A disk that is gone has no pages.
        let files = self.execute(|mounted| mounted.layer.open_files()).unwrap_or_default();
        self.device.invalidate_pages(&files, drop);
    }

    /// Returns what the disk has failed to observe so far.
    pub fn unobserved(&self) -> Vec<Unobserved> {
        let syncfs = self.device.misses_syncfs.load(Relaxed).then_some(Unobserved::Syncfs);
        let range = self.device.misses_ranges.load(Relaxed).then_some(Unobserved::SyncRange);
        syncfs.into_iter().chain(range).collect()
    }
}
