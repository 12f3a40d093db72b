//! The inode table.

use std::collections::HashMap;
use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use nix::sys::stat::{FileStat, SFlag};

use super::backing_file::{BackingFile, FileId, kind};
use super::calls::Place;
use super::content::{Content, Journal};

/// The root's inode number in the FUSE protocol.
pub(super) const ROOT: u64 = 1;
/// The first synthetic inode number. Lower numbers come from the backing file system.
const FIRST_SYNTHETIC: u64 = 1 << 63;

/// After this many new inodes, the kernel is made to evict unused ones. Each inode costs a descriptor,
/// and the kernel would otherwise evict them only under memory pressure.
const MAX_CACHED: usize = 1024;
/// The number of evicted inodes kept for their unsynced changes. The oldest excess ones are written back
/// in batches.
const MAX_EVICTED: usize = 2048;

/// One file, directory or link.
#[derive(Debug)]
pub(super) struct Inode {
    /// The inode number reported to the kernel.
    pub number: u64,
    pub key: FileId,
    pub backing: BackingFile,
    pub is_directory: bool,
    pub is_file: bool,
    /// Whether this is a scratch file, hidden from the server.
    pub is_scratch: bool,
    content: Mutex<Content>,
    synchronous_writes: Mutex<HashMap<u32, Range<u64>>>,
    /// Whether the file has been changed through a mapping.
    pub has_mapped_writes: AtomicBool,
    /// The generation of the conditions under which an fsync of this file last failed.
    pub failed_generation: AtomicU64,
    /// Its path, and the number of renames on the disk when that was read.
    pub place: Mutex<Option<(u64, Arc<Place>)>>,
}

impl Inode {
    pub(super) fn new(number: u64, backing: BackingFile, stat: &FileStat, journal: &Arc<Journal>) -> Self {
        Inode {
            number,
            key: FileId::of(stat),
            backing,
            is_directory: kind(stat) == SFlag::S_IFDIR,
            is_file: kind(stat) == SFlag::S_IFREG,
            is_scratch: false,
            content: Mutex::new(Content::new(journal)),
            synchronous_writes: Mutex::default(),
            has_mapped_writes: AtomicBool::new(false),
            failed_generation: AtomicU64::new(0),
            place: Mutex::default(),
        }
    }

    /// Locks the range that each thread has written with `O_SYNC` or `O_DSYNC`, and that its next fsync request
    /// stands for.
    pub(super) fn synchronous_writes(&self) -> MutexGuard<'_, HashMap<u32, Range<u64>>> {
        self.synchronous_writes.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks the undo log. The lock must be held to modify the file.
    pub(super) fn content(&self) -> MutexGuard<'_, Content> {
        // The log is still a valid list of changes after a panic.
        self.content.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The inodes that the kernel has cached or that have unsynced changes.
///
/// Each entry's descriptor keeps its backing file alive, so the inode number cannot be reused.
#[derive(Debug)]
pub(super) struct Inodes {
    journal: Arc<Journal>,
    root_device: u64,
    known: HashMap<u64, Known>,
    numbers: HashMap<FileId, u64>,
    last_synthetic: u64,
    /// The number of inodes that the kernel has cached, excluding the root.
    cached: usize,
    /// The number of inodes cached since the last forced eviction.
    newly_cached: usize,
}

#[derive(Debug)]
struct Known {
    inode: Arc<Inode>,
    /// The FUSE lookup count.
    lookups: u64,
}

impl Inodes {
    pub(super) fn new(root: Arc<Inode>, journal: Arc<Journal>) -> Self {
        let mut inodes = Inodes {
            journal,
            root_device: root.key.0,
            known: HashMap::new(),
            numbers: HashMap::from([(root.key, ROOT)]),
            last_synthetic: FIRST_SYNTHETIC,
            cached: 0,
            newly_cached: 0,
        };
        inodes.known.insert(ROOT, Known { inode: root, lookups: 1 });
        inodes
    }

    pub(super) fn get(&self, number: u64) -> io::Result<Arc<Inode>> {
        match self.known.get(&number) {
            Some(known) => Ok(Arc::clone(&known.inode)),
            None => Err(io::Error::from_raw_os_error(libc::ESTALE)),
        }
    }

    /// Returns the inode for a backing file, adding it if necessary.
    pub(super) fn register(&mut self, backing: BackingFile, stat: &FileStat) -> Arc<Inode> {
        let key = FileId::of(stat);
        if let Some(known) = self.numbers.get(&key).and_then(|number| self.known.get(number)) {
            return Arc::clone(&known.inode);
        }
        let number = self.number_of(key);
        let inode = Arc::new(Inode::new(number, backing, stat, &self.journal));
        self.numbers.insert(key, number);
        self.known.insert(number, Known { inode: Arc::clone(&inode), lookups: 0 });
        inode
    }

    /// Adds a scratch inode, which belongs to no directory.
    pub(super) fn add_scratch(&mut self, backing: BackingFile, stat: &FileStat) -> Arc<Inode> {
        let number = self.next_synthetic();
        let inode = Arc::new(Inode { is_scratch: true, ..Inode::new(number, backing, stat, &self.journal) });
        self.known.insert(number, Known { inode: Arc::clone(&inode), lookups: 0 });
        inode
    }

    /// Increments the lookup count. Returns whether the kernel should now evict unused inodes.
    #[must_use]
    pub(super) fn add_lookup(&mut self, number: u64) -> bool {
        let Some(known) = self.known.get_mut(&number) else { return false };
        known.lookups += 1;
        if known.lookups == 1 {
            self.cached += 1;
            self.newly_cached += 1;
        }
        // Inodes in use cannot be evicted, so wait for enough new ones before trying again.
        let too_many = self.cached.min(self.newly_cached) > MAX_CACHED;
        if too_many {
            self.newly_cached = 0;
        }
        too_many
    }

    /// Handles a FUSE forget request.
    pub(super) fn forget(&mut self, number: u64, lookups: u64) {
        let kept = self.known.len() - self.cached;
        let Some(known) = self.known.get_mut(&number) else { return };
        known.lookups = known.lookups.saturating_sub(lookups);
        if known.lookups > 0 || number == ROOT {
            return;
        }
        self.cached = self.cached.saturating_sub(1);
        // A deleted file is kept alive by the log entry that can restore it.
        let is_there = known.inode.backing.stat().is_ok_and(|stat| stat.st_nlink > 0);
        let content = known.inode.content();
        let has_failed = known.inode.failed_generation.load(Relaxed) > 0;
        if is_there && (has_failed || !content.is_synced()) {
            drop(content);
            // Log entries that can restore a name hold their own references to these inodes.
            if kept > MAX_EVICTED + MAX_EVICTED / 8 {
                self.write_back_the_oldest();
            }
            return;
        }
        drop(content);
        self.remove(number);
    }

    /// Writes back evicted inodes, oldest first, until at most [`MAX_EVICTED`] remain.
    fn write_back_the_oldest(&mut self) {
        let kept = self.known.iter().filter(|(number, known)| known.lookups == 0 && **number != ROOT);
        let mut kept: Vec<(u64, u64)> = kept
            .filter(|(_, known)| !known.inode.is_scratch)
            .map(|(number, known)| (known.inode.content().sequences().next().unwrap_or_default(), *number))
            .collect();
        kept.sort_unstable();
        for (_, number) in &kept[..kept.len().saturating_sub(MAX_EVICTED)] {
            if let Some(known) = self.known.get(number) {
                known.inode.content().write_back();
            }
            self.remove(*number);
        }
    }

    fn remove(&mut self, number: u64) {
        let Some(known) = self.known.remove(&number) else { return };
        // The scratch directory has the root's key but a different number.
        if self.numbers.get(&known.inode.key) == Some(&number) {
            self.numbers.remove(&known.inode.key);
        }
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Arc<Inode>> {
        self.known.values().map(|known| &known.inode)
    }

    /// Returns the inode number to report for a backing file. It reuses the backing number when
    /// possible, so that listing a directory does not need to stat each entry.
    pub(super) fn number_of(&mut self, key: FileId) -> u64 {
        match self.numbers.get(&key) {
            Some(&number) => number,
            None if key.0 == self.root_device && (ROOT + 1..FIRST_SYNTHETIC).contains(&key.1) => key.1,
            None => self.next_synthetic(),
        }
    }

    fn next_synthetic(&mut self) -> u64 {
        self.last_synthetic += 1;
        self.last_synthetic
    }
}
