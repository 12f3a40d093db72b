//! What the kernel and programs know as one file, whatever its names.

use std::collections::HashMap;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use nix::sys::stat::{FileStat, SFlag};

use super::below::{Below, Key, kind};
use super::content::{Content, Ledger};

/// The number of the root, by the protocol.
pub(super) const ROOT: u64 = 1;
/// Numbers from here on are of our own choice: those below have them already.
const OWN_NUMBERS: u64 = 1 << 63;

/// When the kernel has learnt of so many files, it is made to forget those that nobody uses: each of them
/// costs a descriptor, and by itself it forgets them only when memory is short.
const REMEMBERED: usize = 1024;
/// So many files that the kernel has forgotten are kept for what they may lose, and a few more until it is
/// worth while to look for the oldest. Those are taken for written back.
const KEPT: usize = 2048;

/// One file, directory or link.
#[derive(Debug)]
pub(super) struct Inode {
    /// What the kernel calls it.
    pub number: u64,
    pub key: Key,
    pub below: Below,
    pub is_directory: bool,
    pub is_file: bool,
    /// Whether it is ours, and no node sees it.
    pub is_scratch: bool,
    content: Mutex<Content>,
    /// The number of the conditions under which its fsync has failed already.
    pub failed_under: AtomicU64,
}

impl Inode {
    pub(super) fn new(number: u64, below: Below, stat: &FileStat, ledger: &Arc<Ledger>) -> Self {
        Inode {
            number,
            key: Key::of(stat),
            below,
            is_directory: kind(stat) == SFlag::S_IFDIR,
            is_file: kind(stat) == SFlag::S_IFREG,
            is_scratch: false,
            content: Mutex::new(Content::new(ledger)),
            failed_under: AtomicU64::new(0),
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
    ledger: Arc<Ledger>,
    root_device: u64,
    known: HashMap<u64, Known>,
    numbers: HashMap<Key, u64>,
    own_numbers: u64,
    /// How many the kernel has not forgotten, beside the root.
    remembered: usize,
    /// How many it has learnt of since it was last made to forget.
    learnt: usize,
}

#[derive(Debug)]
struct Known {
    inode: Arc<Inode>,
    /// How many answers of ours the kernel has not yet forgotten.
    lookups: u64,
}

impl Inodes {
    pub(super) fn new(root: Arc<Inode>, ledger: Arc<Ledger>) -> Self {
        let mut inodes = Inodes {
            ledger,
            root_device: root.key.0,
            known: HashMap::new(),
            numbers: HashMap::from([(root.key, ROOT)]),
            own_numbers: OWN_NUMBERS,
            remembered: 0,
            learnt: 0,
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

    /// The one that `below` is, whether it was known or not.
    pub(super) fn meet(&mut self, below: Below, stat: &FileStat) -> Arc<Inode> {
        let key = Key::of(stat);
        if let Some(known) = self.numbers.get(&key).and_then(|number| self.known.get(number)) {
            return Arc::clone(&known.inode);
        }
        let number = self.number_of(key);
        let inode = Arc::new(Inode::new(number, below, stat, &self.ledger));
        self.numbers.insert(key, number);
        self.known.insert(number, Known { inode: Arc::clone(&inode), lookups: 0 });
        inode
    }

    /// Adds one that no directory has.
    pub(super) fn add_scratch(&mut self, below: Below, stat: &FileStat) -> Arc<Inode> {
        let number = self.own_number();
        let inode = Arc::new(Inode { is_scratch: true, ..Inode::new(number, below, stat, &self.ledger) });
        self.known.insert(number, Known { inode: Arc::clone(&inode), lookups: 0 });
        inode
    }

    /// Notes that the kernel is told of this one, and returns whether it must now be made to forget others.
    #[must_use]
    pub(super) fn tell(&mut self, number: u64) -> bool {
        let Some(known) = self.known.get_mut(&number) else { return false };
        known.lookups += 1;
        if known.lookups == 1 {
            self.remembered += 1;
            self.learnt += 1;
        }
        // Those in use may be more, and stay; so it is not asked again before there are as many new ones.
        let too_many = self.remembered.min(self.learnt) > REMEMBERED;
        if too_many {
            self.learnt = 0;
        }
        too_many
    }

    /// Notes that the kernel has forgotten so many of our answers.
    pub(super) fn forget(&mut self, number: u64, lookups: u64) {
        let kept = self.known.len() - self.remembered;
        let Some(known) = self.known.get_mut(&number) else { return };
        known.lookups = known.lookups.saturating_sub(lookups);
        if known.lookups > 0 || number == ROOT {
            return;
        }
        self.remembered = self.remembered.saturating_sub(1);
        // What is gone is kept by whoever may bring it back.
        let is_there = known.inode.below.stat().is_ok_and(|stat| stat.st_nlink > 0);
        let content = known.inode.content();
        let has_failed = known.inode.failed_under.load(Relaxed) > 0;
        if is_there && (has_failed || !content.is_synced()) {
            drop(content);
            // Whoever may bring back one of their names has them still.
            if kept > KEPT + KEPT / 8 {
                self.write_back_the_oldest();
            }
            return;
        }
        drop(content);
        self.remove(number);
    }

    /// Takes for written back what the kernel has forgotten, the oldest first, until no more than [`KEPT`] are
    /// left.
    fn write_back_the_oldest(&mut self) {
        let kept = self.known.iter().filter(|(number, known)| known.lookups == 0 && **number != ROOT);
        let mut kept: Vec<(u64, u64)> = kept
            .filter(|(_, known)| !known.inode.is_scratch)
            .map(|(number, known)| (known.inode.content().moments().next().unwrap_or_default(), *number))
            .collect();
        kept.sort_unstable();
        for (_, number) in &kept[..kept.len().saturating_sub(KEPT)] {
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
    pub(super) fn number_of(&mut self, key: Key) -> u64 {
        match self.numbers.get(&key) {
            Some(&number) => number,
            None if key.0 == self.root_device && (ROOT + 1..OWN_NUMBERS).contains(&key.1) => key.1,
            None => self.own_number(),
        }
    }

    fn own_number(&mut self) -> u64 {
        self.own_numbers += 1;
        self.own_numbers
    }
}
