//! What the kernel and programs know as one file, whatever its names.

use std::collections::HashMap;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use nix::sys::stat::{FileStat, SFlag};

use super::backing_file::{BackingFile, FileId, kind};
use super::content::{Content, Journal};

/// The number of the root, by the protocol.
pub(super) const ROOT: u64 = 1;
/// Numbers from here on are of our own choice: those below have them already.
const FIRST_SYNTHETIC: u64 = 1 << 63;

/// When the kernel has learnt of so many files, it is made to forget those that nobody uses: each of them
/// costs a descriptor, and by itself it forgets them only when memory is short.
const MAX_CACHED: usize = 1024;
/// So many files that the kernel has forgotten are kept for what they may lose, and a few more until it is
/// worth while to look for the oldest. Those are taken for written back.
const MAX_EVICTED: usize = 2048;

/// One file, directory or link.
#[derive(Debug)]
pub(super) struct Inode {
    /// What the kernel calls it.
    pub number: u64,
    pub key: FileId,
    pub backing: BackingFile,
    pub is_directory: bool,
    pub is_file: bool,
    /// Whether it is ours, and no node sees it.
    pub is_scratch: bool,
    content: Mutex<Content>,
    /// The number of the conditions under which its fsync has failed already.
    pub failed_generation: AtomicU64,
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
            failed_generation: AtomicU64::new(0),
        }
    }

    /// What it contains; whoever holds this is the only one who changes it.
    pub(super) fn content(&self) -> MutexGuard<'_, Content> {
        // A thread that panicked has left what is still a list of changes.
        self.content.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// All that the kernel knows, and whatever has changes that are not durable.
///
/// As long as one of them is here, its descriptor keeps the file alive; so no other file gets its number.
#[derive(Debug)]
pub(super) struct Inodes {
    journal: Arc<Journal>,
    root_device: u64,
    known: HashMap<u64, Known>,
    numbers: HashMap<FileId, u64>,
    last_synthetic: u64,
    /// How many the kernel has not forgotten, beside the root.
    cached: usize,
    /// How many it has learnt of since it was last made to forget.
    newly_cached: usize,
}

#[derive(Debug)]
struct Known {
    inode: Arc<Inode>,
    /// How many answers of ours the kernel has not yet forgotten.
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

    /// The one that `backing` is, whether it was known or not.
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

    /// Adds one that no directory has.
    pub(super) fn add_scratch(&mut self, backing: BackingFile, stat: &FileStat) -> Arc<Inode> {
        let number = self.next_synthetic();
        let inode = Arc::new(Inode { is_scratch: true, ..Inode::new(number, backing, stat, &self.journal) });
        self.known.insert(number, Known { inode: Arc::clone(&inode), lookups: 0 });
        inode
    }

    /// Notes that the kernel is told of this one, and returns whether it must now be made to forget others.
    #[must_use]
    pub(super) fn add_lookup(&mut self, number: u64) -> bool {
        let Some(known) = self.known.get_mut(&number) else { return false };
        known.lookups += 1;
        if known.lookups == 1 {
            self.cached += 1;
            self.newly_cached += 1;
        }
        // Those in use may be more, and stay; so it is not asked again before there are as many new ones.
        let too_many = self.cached.min(self.newly_cached) > MAX_CACHED;
        if too_many {
            self.newly_cached = 0;
        }
        too_many
    }

    /// Notes that the kernel has forgotten so many of our answers.
    pub(super) fn forget(&mut self, number: u64, lookups: u64) {
        let kept = self.known.len() - self.cached;
        let Some(known) = self.known.get_mut(&number) else { return };
        known.lookups = known.lookups.saturating_sub(lookups);
        if known.lookups > 0 || number == ROOT {
            return;
        }
        self.cached = self.cached.saturating_sub(1);
        // What is gone is kept by whoever may bring it back.
        let is_there = known.inode.backing.stat().is_ok_and(|stat| stat.st_nlink > 0);
        let content = known.inode.content();
        let has_failed = known.inode.failed_generation.load(Relaxed) > 0;
        if is_there && (has_failed || !content.is_synced()) {
            drop(content);
            // Whoever may bring back one of their names has them still.
            if kept > MAX_EVICTED + MAX_EVICTED / 8 {
                self.write_back_the_oldest();
            }
            return;
        }
        drop(content);
        self.remove(number);
    }

    /// Takes for written back what the kernel has forgotten, the oldest first, until no more than [`MAX_EVICTED`] are
    /// left.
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
        // The directory of our own files is the root by another number.
        if self.numbers.get(&known.inode.key) == Some(&number) {
            self.numbers.remove(&known.inode.key);
        }
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Arc<Inode>> {
        self.known.values().map(|known| &known.inode)
    }

    /// The number that a file of this device and number has here. It is the one it has below wherever that
    /// is free, so that directories need not look at each file to tell its number.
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
