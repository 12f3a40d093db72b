//! File operations: read, write and resize, subject to the active conditions.
//!
//! All changes are written through to the backing files, so they can be inspected even if the harness
//! crashes. Durability is tracked only in memory.

use std::collections::HashMap;
use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, RwLockReadGuard};

use nix::fcntl::{FallocateFlags, OFlag, openat};
use nix::sys::stat::Mode;
use nix::unistd::{Whence, lseek};
use rand::Rng;

use super::backing_file::{BackingFile, DirEntry, permissions};
use super::conditions::{DiskConditions, DiskState, Event};
use super::content::Journal;
use super::helper_thread::HelperThread;
use super::inode::{Inode, Inodes, ROOT};
use super::names::Names;
use super::pending::{Cause, PendingRequests};
use super::remount;
use super::sightings::Sightings;
use super::watch::Watch;

/// The state of a disk that persists across power failures.
#[derive(Debug)]
pub(super) struct Device {
    pub state: DiskState,
    pub journal: Arc<Journal>,
    /// Whether an fsync commits all directory changes, or only those that POSIX guarantees.
    pub is_journaled: AtomicBool,
    /// The hidden name of the scratch directory in the root.
    pub scratch: OsString,
    /// The open scratch directory. It is in the process's main descriptor table, so the disk's threads
    /// must not close it.
    pub scratch_directory: Mutex<Option<Arc<File>>>,
    /// Runs system calls that may block on this file system.
    pub helper_thread: HelperThread,
    /// Closes the files that [`Layer::invalidate_pages`] has opened.
    closer: HelperThread,
    /// The number of fsyncs of scratch files that have had to wait. It never falls, so that the release of an
    /// earlier one cannot hide the arrival of the next.
    pub delayed_probes: AtomicUsize,
    watch: Mutex<Watch>,
    pub sightings: Sightings,
    /// Whether a process may have called `sync` or `syncfs` unobserved.
    pub misses_syncfs: AtomicBool,
    /// Whether a sync has covered its whole file because its range could not be read.
    pub misses_ranges: AtomicBool,
}

impl Device {
    /// Creates a healthy disk. The calling thread must not have `/dev/fuse` open.
    pub(super) fn new(seed: u64) -> io::Result<Self> {
        let state = DiskState::new(seed);
        let scratch = state.with_rng(|rng| format!(".stormglass-scratch-{:016x}", rng.random::<u64>()));
        Ok(Device {
            state,
            journal: Arc::default(),
            is_journaled: AtomicBool::new(true),
            scratch: OsString::from(scratch),
            scratch_directory: Mutex::default(),
            helper_thread: HelperThread::start()?,
            closer: HelperThread::start()?,
            delayed_probes: AtomicUsize::new(0),
            watch: Mutex::default(),
            sightings: Sightings::default(),
            misses_syncfs: AtomicBool::new(false),
            misses_ranges: AtomicBool::new(false),
        })
    }

    /// Drops these files from the page cache by opening them, which first writes back their mapped pages. The
    /// calling thread must not have `/dev/fuse` open, which rules out FUSE's notification for this.
    pub(super) fn invalidate_pages(&self, files: &[u64], close: impl Fn(OwnedFd)) {
        let Some(directory) = self.shared_scratch() else { return };
        let flags = OFlag::O_RDONLY | OFlag::O_NONBLOCK | OFlag::O_CLOEXEC;
        for file in files {
            // A file that no longer exists has no cached pages.
            if let Ok(opened) = openat(&*directory, file.to_string().as_str(), flags, Mode::empty()) {
                close(opened);
            }
        }
    }

    pub(super) fn watch(&self) -> MutexGuard<'_, Watch> {
        self.watch.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the scratch directory, or `None` while the disk is unmounted.
    pub(super) fn shared_scratch(&self) -> Option<Arc<File>> {
        self.scratch_directory.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// One mount of the disk, which lasts until the next power failure.
#[derive(Debug)]
pub(super) struct Layer {
    pub device: Arc<Device>,
    inodes: Mutex<Inodes>,
    names: Mutex<Names>,
    open: RwLock<HashMap<u64, Arc<OpenFile>>>,
    handles: AtomicU64,
    /// Set by a power failure. Every request fails from then on.
    off: AtomicBool,
    pub pending: Arc<PendingRequests>,
    /// Inspects the callers of syncs. Reading their mappings can wait for a page fault, which the FUSE threads must
    /// be free to serve. SIGKILL ends that wait, so this thread may share `/dev/fuse`.
    pub inspector: HelperThread,
    /// The path of the backing directory.
    pub location: std::path::PathBuf,
    /// Counts the renames, which outdate the paths that inodes have cached.
    pub renames: AtomicU64,
    /// Every modification holds this for reading. Snapshots and power failures hold it for writing to
    /// exclude modifications.
    pub mutation_lock: RwLock<()>,
}

/// The kind of sync requested.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SyncCall {
    Fsync,
    /// Skips metadata that is not needed to read the data back, such as timestamps.
    Fdatasync,
}

/// The data that a sync covers.
#[derive(Clone, Debug)]
pub(super) enum Extent {
    /// The pages of the file that these ranges touch.
    Ranges(Vec<Range<u64>>),
    File,
    Disk,
}

/// How a server has written data.
#[derive(Clone, Copy, Debug)]
pub(super) enum WriteMode {
    Buffered,
    /// The kernel writes back mapped pages.
    Mapped,
    /// With `O_SYNC`, `O_DSYNC` or their flags for one write.
    Synchronous {
        call: SyncCall,
        caller: u32,
    },
}

/// An open file or directory.
#[derive(Debug)]
pub(super) struct OpenFile {
    pub inode: Arc<Inode>,
    file: Option<File>,
    /// The directory's entries as of the last read from offset 0.
    pub listing: Mutex<Vec<DirEntry>>,
}

pub(super) fn errno(code: i32) -> io::Error {
    io::Error::from_raw_os_error(code)
}

impl Layer {
    /// Creates a layer on top of `root`.
    pub(super) fn new(device: Arc<Device>, root: BackingFile) -> io::Result<Self> {
        let (stat, location) = (root.stat()?, root.location());
        let root = Arc::new(Inode::new(ROOT, root, &stat, &device.journal));
        let inspector = HelperThread::start()?;
        let pending = PendingRequests::open()?;
        // Conditions persist across a power failure.
        if device.state.conditions().fsync_hangs {
            pending.block(Cause::Conditions);
        }
        Ok(Layer {
            inodes: Mutex::new(Inodes::new(root, Arc::clone(&device.journal))),
            names: Mutex::new(Names::new(&device.journal)),
            device,
            open: RwLock::default(),
            handles: AtomicU64::new(0),
            off: AtomicBool::new(false),
            pending,
            inspector,
            location,
            renames: AtomicU64::new(0),
            mutation_lock: RwLock::new(()),
        })
    }

    pub(super) fn inodes(&self) -> MutexGuard<'_, Inodes> {
        self.inodes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks the directory log. The lock must be held to modify any directory.
    pub(super) fn names(&self) -> MutexGuard<'_, Names> {
        self.names.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn inode(&self, number: u64) -> io::Result<Arc<Inode>> {
        self.require_power()?;
        self.inodes().get(number)
    }

    /// Waits for modifications in progress, then makes all further requests fail.
    pub(super) fn turn_off(&self) {
        let exclusive = self.mutation_lock.write().unwrap_or_else(PoisonError::into_inner);
        self.off.store(true, Relaxed);
        drop(exclusive);
        self.pending.close();
    }

    fn require_power(&self) -> io::Result<()> {
        if self.off.load(Relaxed) { Err(errno(libc::EIO)) } else { Ok(()) }
    }

    /// Returns the guard to hold during a modification. It fails after a power failure, so that a
    /// process that is still exiting cannot modify the surviving data.
    pub(super) fn begin_mutation(&self) -> io::Result<RwLockReadGuard<'_, ()>> {
        let guard = self.mutation_lock.read().unwrap_or_else(PoisonError::into_inner);
        self.require_power()?;
        Ok(guard)
    }

    /// Fails with ENOSPC while the disk is full.
    pub(super) fn require_space(&self, inode: &Inode) -> io::Result<()> {
        if self.device.state.conditions().full {
            self.device.state.count(inode, Event::NoSpace);
            return Err(errno(libc::ENOSPC));
        }
        Ok(())
    }

    pub(super) fn opened(&self, inode: Arc<Inode>, file: Option<File>) -> u64 {
        let handle = self.handles.fetch_add(1, Relaxed) + 1;
        let open = Arc::new(OpenFile { inode, file, listing: Mutex::default() });
        self.open.write().unwrap_or_else(PoisonError::into_inner).insert(handle, open);
        handle
    }

    pub(super) fn handle(&self, handle: u64) -> io::Result<Arc<OpenFile>> {
        self.require_power()?;
        let open = self.open.read().unwrap_or_else(PoisonError::into_inner);
        open.get(&handle).cloned().ok_or_else(|| errno(libc::EBADF))
    }

    pub(super) fn release(&self, handle: u64) {
        let closed = self.open.write().unwrap_or_else(PoisonError::into_inner).remove(&handle);
        drop(closed);
    }

    pub(super) fn read(&self, handle: u64, at: u64, length: usize) -> io::Result<Vec<u8>> {
        let open = self.handle(handle)?;
        self.device.state.read(&open.inode, || {
            let mut data = vec![0; length];
            let length = read_fully(open.file()?, &mut data, at)?;
            data.truncate(length);
            Ok(data)
        })
    }

    /// Writes data, and makes it durable if the file was opened with `O_SYNC` or `O_DSYNC`.
    pub(super) fn write(&self, handle: u64, at: u64, data: &[u8], mode: WriteMode) -> io::Result<()> {
        let open = self.handle(handle)?;
        if open.inode.is_scratch && matches!(mode, WriteMode::Mapped) {
            self.note_write_back(data);
            return Ok(());
        }
        let _guard = self.begin_mutation()?;
        let conditions = self.device.state.conditions();
        self.device.state.before_write(&open.inode, conditions)?;
        let file = open.file()?;
        let mut content = open.inode.content();
        let range = at..at + data.len() as u64;
        if conditions.full && !content.is_allocated(file, &range)? {
            self.require_space(&open.inode)?;
        }
        content.write(file, at, data)?;
        drop(content);
        self.enforce_memory_limit();
        match mode {
            WriteMode::Buffered => {}
            WriteMode::Mapped => open.inode.has_mapped_writes.store(true, Relaxed),
            WriteMode::Synchronous { call, caller } => {
                // A large write arrives in several requests.
                let mut writes = open.inode.synchronous_writes();
                let whole = writes.entry(caller).or_insert(range.clone());
                *whole = whole.start.min(range.start)..whole.end.max(range.end);
                drop(writes);
                // Recent kernels follow a synchronous write with an fsync, but older ones do not. Sync here
                // unless a fault has to affect that fsync.
                if !conditions.affects_fsync() {
                    self.make_durable(&open.inode, call, &Extent::Ranges(vec![range]));
                }
            }
        }
        Ok(())
    }

    pub(super) fn resize(&self, inode: &Inode, handle: Option<u64>, size: u64) -> io::Result<()> {
        let _guard = self.begin_mutation()?;
        // An open handle stays writable even if the file's permissions have changed.
        let resized = match handle {
            Some(handle) => inode.content().resize(self.handle(handle)?.file()?, size),
            None => inode.content().resize(&inode.backing.open(true)?, size),
        };
        self.enforce_memory_limit();
        resized
    }

    pub(super) fn allocate(&self, handle: u64, at: u64, length: u64, mode: i32) -> io::Result<()> {
        let open = self.handle(handle)?;
        let _guard = self.begin_mutation()?;
        let how = FallocateFlags::from_bits(mode).ok_or_else(|| errno(libc::EOPNOTSUPP))?;
        if !how.contains(FallocateFlags::FALLOC_FL_PUNCH_HOLE) {
            self.require_space(&open.inode)?;
        }
        let allocated = open.inode.content().allocate(open.file()?, at..at + length, how);
        self.enforce_memory_limit();
        allocated
    }

    /// Writes back files, oldest changes first, until the undo logs fit their memory limit. The kernel
    /// does the same under memory pressure.
    fn enforce_memory_limit(&self) {
        let journal = &self.device.journal;
        if !journal.is_full() {
            return;
        }
        let all: Vec<Arc<Inode>> = self.inodes().all().cloned().collect();
        let waits_since = |inode: &Arc<Inode>| inode.content().sequences().next();
        let mut waiting: Vec<_> = all.iter().filter_map(|inode| Some((waits_since(inode)?, inode))).collect();
        waiting.sort_unstable_by_key(|(since, _)| *since);
        for (_, inode) in waiting {
            inode.content().write_back();
            if !journal.is_full() {
                return;
            }
        }
    }

    pub(super) fn seek(&self, handle: u64, at: u64, whence: Whence) -> io::Result<u64> {
        let found = lseek(self.handle(handle)?.file()?, at.cast_signed(), whence)?;
        Ok(found.cast_unsigned())
    }

    /// Clears the setuid and setgid bits, as required when another user modifies the file.
    pub(super) fn drop_privileges(&self, inode: &Inode) -> io::Result<()> {
        let mode = permissions(&inode.backing.stat()?);
        inode.backing.set_permissions(mode - Mode::S_ISUID - Mode::S_ISGID)
    }

    /// Fails an fsync and discards the dirty pages, so the next fsync has nothing to write.
    pub(super) fn fail_fsync(&self, inode: &Inode) -> io::Error {
        self.device.state.count(inode, Event::FsyncFailed);
        if !inode.is_directory {
            let dropped = self.begin_mutation().and_then(|_guard| {
                let file = inode.backing.open(true)?;
                inode.content().drop_pages(&file)
            });
            if let Err(error) = dropped {
                return error;
            }
            self.invalidate_pages(vec![inode.number]);
        }
        errno(libc::EIO)
    }

    /// Does not wait until the files are closed again. On kernels such as Linux 6.1, `close` waits for every fsync
    /// of the file, including one that is answered only after this returns.
    fn invalidate_pages(&self, files: Vec<u64>) {
        let device = Arc::clone(&self.device);
        self.device.helper_thread.wait_for(move || {
            device.invalidate_pages(&files, |opened| device.closer.submit(move || drop(opened)));
        });
    }

    /// Returns the server's files that are open or mapped.
    pub(super) fn open_files(&self) -> Vec<u64> {
        let open = self.open.read().unwrap_or_else(PoisonError::into_inner);
        let files = open.values().map(|it| &it.inode).filter(|inode| inode.is_file && !inode.is_scratch);
        files.map(|inode| inode.number).collect()
    }

    /// Makes the kernel evict unused inodes. This is asynchronous, because eviction may wait for FUSE
    /// replies.
    pub(super) fn evict_unused(&self) {
        let device = Arc::clone(&self.device);
        self.device.helper_thread.submit(move || {
            // A failure only means that more descriptors stay open, which is harmless below the limit.
            let _ = device.shared_scratch().map(|directory| remount::evict_unused(&directory));
        });
    }

    /// Drops all files from the page cache.
    pub(super) fn invalidate_all_pages(&self) {
        let files = |inodes: &Inodes| {
            inodes
                .all()
                .filter(|inode| inode.is_file && !inode.is_scratch)
                .map(|inode| inode.number)
                .collect()
        };
        let files = files(&self.inodes());
        self.invalidate_pages(files);
    }

    /// Replaces the active conditions.
    pub(super) fn set_conditions(&self, conditions: DiskConditions) {
        // This order ensures that a concurrent fsync blocks only if a later heal will release it.
        if conditions.fsync_hangs {
            self.pending.block(Cause::Conditions);
        }
        let before = self.device.state.change(conditions);
        if !conditions.fsync_hangs {
            self.pending.release(Cause::Conditions);
        }
        // Cached pages would hide a new read fault or prolong a healed one.
        if before.affects_reads() || conditions.affects_reads() {
            self.invalidate_all_pages();
        }
    }
}

impl Drop for Layer {
    fn drop(&mut self) {
        // `turn_off` is not called if the layer was never mounted.
        self.pending.close();
    }
}

impl OpenFile {
    pub(super) fn file(&self) -> io::Result<&File> {
        self.file.as_ref().ok_or_else(|| errno(libc::EISDIR))
    }
}

/// Reads until `data` is full or the file ends.
fn read_fully(file: &File, data: &mut [u8], at: u64) -> io::Result<usize> {
    let mut length = 0;
    while length < data.len() {
        match file.read_at(&mut data[length..], at + length as u64) {
            Ok(0) => break,
            Ok(more) => length += more,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(length)
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::channel;

    use fuser::Owner;

    use super::*;
    use crate::tree::NewAttributes;

    fn layer_over(directory: &std::path::Path) -> (Arc<Device>, Layer) {
        let device = Arc::new(Device::new(1).unwrap());
        let layer = Layer::new(Arc::clone(&device), BackingFile::at(directory).unwrap()).unwrap();
        (device, layer)
    }

    fn create(layer: &Layer, name: &str) -> (Arc<Inode>, u64) {
        let owner = Owner {
            uid: nix::unistd::getuid().as_raw(),
            gid: nix::unistd::getgid().as_raw(),
            supplementary_gid: None,
        };
        let (found, handle) =
            layer.create(ROOT, name.as_ref(), NewAttributes { mode: 0o600, owner }).unwrap();
        (found.inode, handle)
    }

    #[test]
    fn oldest_changes_are_written_back_first() {
        let directory = tempfile::tempdir().unwrap();
        let (device, layer) = layer_over(directory.path());
        let [(old, first), (new, second)] = ["old", "new"].map(|name| create(&layer, name));
        let overwrite = |handle| layer.write(handle, 0, &vec![1; 8 << 20], WriteMode::Buffered).unwrap();
        (0..3).for_each(|_| overwrite(first));
        while device.journal.written_back.load(Relaxed) == 0 {
            overwrite(second);
        }
        assert!(old.content().is_synced() && !new.content().is_synced());
    }

    #[test]
    fn no_writes_after_power_failure() {
        let directory = tempfile::tempdir().unwrap();
        let (device, layer) = layer_over(directory.path());
        let (inode, handle) = create(&layer, "file");
        let read = || std::fs::read(directory.path().join("file")).unwrap();
        let (left, power_failed) = channel();
        std::thread::scope(|threads| {
            let content = inode.content();
            threads.spawn(|| layer.write(handle, 0, b"late", WriteMode::Buffered).unwrap());
            while device.state.counts().writes == 0 {
                std::thread::yield_now();
            }
            // The power fails while the write is blocked on the lock held above.
            threads.spawn(|| {
                layer.turn_off();
                left.send(read()).unwrap();
            });
            let mut left_early = None;
            while left_early.is_none() && layer.mutation_lock.try_read().is_ok() {
                left_early = power_failed.try_recv().ok();
            }
            drop(content);
            let left = left_early.unwrap_or_else(|| power_failed.recv().unwrap());
            assert_eq!(left, b"late");
        });
        assert_eq!(
            layer.write(handle, 0, b"dead", WriteMode::Buffered).unwrap_err().raw_os_error(),
            Some(libc::EIO)
        );
        assert_eq!(read(), b"late");
    }
}
