//! Mounts and unmounts the file system.
//!
//! This runs on threads with a separate descriptor table. A FUSE connection lasts while any process has
//! its `/dev/fuse` descriptor open, and until then a process waiting for a reply cannot be killed. The
//! descriptor must therefore not reach a child that is being spawned when the controller dies, or a
//! thread that uses the disk. Calls that may block run on the [`helper_thread`](super::helper_thread).

use std::fs::OpenOptions;
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use fuser::{BackgroundSession, Config, MountOption, Session, SessionACL};
use nix::errno::Errno;
use nix::mount::{MntFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use nix::unistd::{getegid, geteuid};

use super::backing_file::BackingFile;
use super::error::DiskError;
use super::layer::{Device, Layer};
use super::remount::FLAGS;
use super::server::Server;
use super::snapshot::Snapshot;

/// More than one, so that a slow read from the backing disk does not block other requests.
const THREADS: usize = 2;

/// A mounted disk.
pub(super) struct Mounted {
    directory: PathBuf,
    /// The backing directory underneath the mount.
    root: BackingFile,
    device: Arc<Device>,
    pub layer: Arc<Layer>,
    session: BackgroundSession,
    /// The snapshot for rollbacks.
    pub snapshot: Option<Snapshot>,
}

impl Mounted {
    /// Mounts the disk on `directory`. The calling thread must have a separate descriptor table.
    pub(super) fn new(directory: &Path, device: Arc<Device>) -> Result<Self, DiskError> {
        let unusable = |source| DiskError::Directory { path: directory.to_owned(), source };
        let directory = directory.canonicalize().map_err(unusable)?;
        let root = BackingFile::at(&directory).map_err(unusable)?;
        let (layer, session) = mount_layer(&directory, &root, &device)?;
        Ok(Mounted { directory, root, device, layer, session, snapshot: None })
    }

    /// Returns the backing directory.
    pub(super) fn root(&self) -> &BackingFile {
        &self.root
    }

    /// Unmounts the disk, runs `work` on the backing files, and mounts the disk again.
    ///
    /// This discards the kernel's caches. Files that are still open fail permanently.
    pub(super) fn while_unmounted<T>(
        &mut self,
        work: impl FnOnce(&Layer, &BackingFile) -> Result<T, DiskError>,
    ) -> Result<T, DiskError> {
        self.layer.turn_off();
        self.unmount()?;
        let done = work(&self.layer, &self.root);
        (self.layer, self.session) = mount_layer(&self.directory, &self.root, &self.device)?;
        done
    }

    /// Unmounts lazily. The mount disappears when its last user closes it.
    fn unmount(&self) -> Result<(), DiskError> {
        match detach(&self.directory, &self.device) {
            // The disk is already unmounted because an earlier remount failed.
            Err(Errno::EINVAL) => Ok(()),
            taken => taken.map_err(|error| DiskError::Mount(error.into())),
        }
    }
}

impl Drop for Mounted {
    fn drop(&mut self) {
        self.layer.turn_off();
        // Another process may have unmounted it already.
        let _ = self.unmount();
    }
}

/// Unmounts on the helper thread, because the kernel may flush mapped pages and wait for FUSE replies.
fn detach(directory: &Path, device: &Device) -> nix::Result<()> {
    let directory = directory.to_owned();
    let detached = device.helper_thread.wait_for(move || umount2(&directory, MntFlags::MNT_DETACH));
    detached.unwrap_or(Err(Errno::EIO))
}

fn mount_layer(
    directory: &Path,
    root: &BackingFile,
    device: &Arc<Device>,
) -> Result<(Arc<Layer>, BackgroundSession), DiskError> {
    let backing = |source| DiskError::Directory { path: directory.to_owned(), source };
    let root = root.child(".".as_ref()).map_err(backing)?;
    let layer = Arc::new(Layer::new(Arc::clone(device), root).map_err(backing)?);
    let connection: OwnedFd =
        OpenOptions::new().read(true).write(true).open("/dev/fuse").map_err(DiskError::Device)?.into();
    let options = format!(
        "fd={},rootmode=40000,user_id={},group_id={},default_permissions,allow_other",
        connection.as_raw_fd(),
        geteuid(),
        getegid()
    );
    mount(Some("stormglass"), directory, Some("fuse.stormglass"), FLAGS, Some(options.as_str()))
        .map_err(|error| DiskError::Mount(error.into()))?;
    let serve = || {
        let mut config = Config::default();
        config.mount_options = vec![MountOption::DefaultPermissions];
        config.acl = SessionACL::All;
        config.n_threads = Some(THREADS);
        let server = Server(Arc::clone(&layer));
        Session::from_fd(server, connection, SessionACL::All, config)?.spawn()
    };
    match serve() {
        Ok(session) => Ok((layer, session)),
        Err(error) => {
            let _ = detach(directory, device);
            Err(DiskError::Mount(error))
        }
    }
}

/// Gives the calling thread, and the threads it spawns, a separate descriptor table that contains only
/// the standard streams.
pub(super) fn unshare_descriptors() -> io::Result<()> {
    unshare(CloneFlags::CLONE_FILES)?;
    let mut others = Vec::new();
    for entry in std::fs::read_dir("/proc/thread-self/fd")? {
        others.extend(entry?.file_name().to_str().and_then(|name| name.parse::<i32>().ok()));
    }
    for descriptor in others.into_iter().filter(|descriptor| *descriptor > libc::STDERR_FILENO) {
        // SAFETY: nothing on this thread owns the copied descriptors. The one used to list the directory
        // is already closed, and closing an unused number is harmless.
        match Errno::result(unsafe { libc::close(descriptor) }) {
            Ok(_) | Err(Errno::EBADF | Errno::EINTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

/// Raises the open file limit. The disk needs two descriptors for each file that the server has open,
/// plus a few thousand for cached inodes.
pub(super) fn raise_file_limit() -> io::Result<()> {
    const ENOUGH: u64 = 65_536;
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: `limit` is valid for writes.
    Errno::result(unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &mut limit) })?;
    let wanted = limit.rlim_max.min(ENOUGH);
    if limit.rlim_cur < wanted {
        limit.rlim_cur = wanted;
        // SAFETY: `limit` is valid for reads.
        Errno::result(unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &limit) })?;
    }
    Ok(())
}
