//! The layer put in its place, and taken out of it.
//!
//! All of it happens on threads that share no descriptors with the rest of the process. A mount lives as
//! long as anybody has its device open, and a program that waits for an answer cannot even be killed while
//! it does. So neither a child that was being started when the controller died may have the device, nor a
//! thread of ours that itself uses the disk: what may wait is done [`helper_thread`](super::helper_thread).

use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::{AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use fuser::{BackgroundSession, Config, MountOption, Session, SessionACL};
use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use nix::unistd::{getegid, geteuid};

use super::backing_file::BackingFile;
use super::disk::DiskError;
use super::layer::{Device, Layer};
use super::server::Server;
use super::snapshot::Snapshot;

/// So that one request that reads from a slow disk below does not hold up the others.
const THREADS: usize = 2;
/// Nobody becomes somebody else, or gets at a device, by a file in a data directory.
const FLAGS: MsFlags = MsFlags::MS_NOSUID.union(MsFlags::MS_NODEV);

/// The layer over a directory, with the power on.
pub(super) struct Mounted {
    directory: PathBuf,
    /// The directory itself, under the mount.
    root: BackingFile,
    device: Arc<Device>,
    pub layer: Arc<Layer>,
    session: BackgroundSession,
    /// Kept to be put back one day.
    pub snapshot: Option<Snapshot>,
}

impl Mounted {
    /// Lays the layer over `directory`. The calling thread must have its own descriptors.
    pub(super) fn new(directory: &Path, device: Arc<Device>) -> Result<Self, DiskError> {
        let unusable = |source| DiskError::Directory { path: directory.to_owned(), source };
        let directory = directory.canonicalize().map_err(unusable)?;
        let root = BackingFile::at(&directory).map_err(unusable)?;
        let (layer, session) = mount_layer(&directory, &root, &device)?;
        Ok(Mounted { directory, root, device, layer, session, snapshot: None })
    }

    /// The data directory, past the layer.
    pub(super) fn root(&self) -> &BackingFile {
        &self.root
    }

    /// Takes the power away, lets something be done to the files below, and gives the power back.
    ///
    /// The kernel then knows nothing of before: what is still open fails for ever.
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

    /// Takes the layer off. Who still uses it may go on; it is gone when the last of them is.
    fn unmount(&self) -> Result<(), DiskError> {
        match detach(&self.directory, &self.device) {
            // It was taken off before and could not be laid over again.
            Err(Errno::EINVAL) => Ok(()),
            taken => taken.map_err(|error| DiskError::Mount(error.into())),
        }
    }
}

impl Drop for Mounted {
    fn drop(&mut self) {
        self.layer.turn_off();
        // If somebody else has taken it off, so be it.
        let _ = self.unmount();
    }
}

/// The kernel may write back what programs have changed in memory, and wait for us meanwhile.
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

/// Makes the kernel forget all files of a disk that nobody uses, as it does whenever a mount is changed, even
/// if nothing is. `scratch` is open and in the root of the disk: by the path of the root, a disk that has just
/// been taken off would be taken for what is under it.
pub(super) fn evict_unused(scratch: &File) -> nix::Result<()> {
    let root = format!("/proc/thread-self/fd/{}/..", scratch.as_raw_fd());
    let none = None::<&str>;
    mount(none, root.as_str(), none, FLAGS | MsFlags::MS_REMOUNT, none)
}

/// Gives the calling thread, and those that it starts, descriptors of their own: at first none but the
/// standard streams.
pub(super) fn unshare_descriptors() -> io::Result<()> {
    unshare(CloneFlags::CLONE_FILES)?;
    let mut others = Vec::new();
    for entry in std::fs::read_dir("/proc/thread-self/fd")? {
        others.extend(entry?.file_name().to_str().and_then(|name| name.parse::<i32>().ok()));
    }
    for descriptor in others.into_iter().filter(|descriptor| *descriptor > libc::STDERR_FILENO) {
        // SAFETY: nothing on this thread owns the copies that it got; the one that read the directory is
        // closed already, and closing a number that is free does no harm.
        match Errno::result(unsafe { libc::close(descriptor) }) {
            Ok(_) | Err(Errno::EBADF | Errno::EINTR) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(())
}

/// Lets this process hold more files open than programs usually may: two for each that the server has open,
/// and some thousands that nobody uses.
pub(super) fn raise_file_limit() -> io::Result<()> {
    const ENOUGH: u64 = 65_536;
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the structure is ours, and is filled or left as it is.
    Errno::result(unsafe { libc::getrlimit(libc::RLIMIT_NOFILE, &mut limit) })?;
    let wanted = limit.rlim_max.min(ENOUGH);
    if limit.rlim_cur < wanted {
        limit.rlim_cur = wanted;
        // SAFETY: the structure is ours, and only read.
        Errno::result(unsafe { libc::setrlimit(libc::RLIMIT_NOFILE, &limit) })?;
    }
    Ok(())
}
