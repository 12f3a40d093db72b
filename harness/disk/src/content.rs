//! The undo log of a file's content. Changes are written through and logged until they are fsynced.
//!
//! Each change saves the bytes it overwrites. A power failure walks the log backwards: a lost change
//! restores its saved bytes, and a surviving change protects its range from older entries. Appends, the
//! most common database write, overwrite nothing and need only a few words each.
#![allow(clippy::single_range_in_vec_init, reason = "a list with one range is intended")]

mod partial;

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use nix::errno::Errno;
use nix::fcntl::{FallocateFlags, fallocate};
use nix::unistd::{Whence, lseek};

use super::ranges::Ranges;
use super::survivors::Survivors;

/// The memory limit for the undo logs of one disk.
const MEMORY_BYTES: u64 = 128 << 20;
/// The size of a log entry, excluding the saved bytes.
const CHANGE_BYTES: u64 = size_of::<Change>() as u64;
/// The chunk size for writing zeros if the file system cannot punch holes.
const CHUNK_BYTES: usize = 64 << 10;
/// The unit of `st_blocks`.
const BLOCK: u64 = 512;

/// The state shared by all undo logs of a disk: sequence numbers and memory accounting.
#[derive(Debug, Default)]
pub(super) struct Journal {
    sequences: AtomicU64,
    /// The sequence number of the last journal commit. The journal covers names and sizes.
    committed: AtomicU64,
    held_bytes: AtomicU64,
    /// The number of files made durable to stay within the memory limit.
    pub written_back: AtomicU64,
}

impl Journal {
    /// Allocates the sequence number of a new change.
    pub(super) fn next(&self) -> u64 {
        self.sequences.fetch_add(1, Relaxed) + 1
    }

    /// Returns the sequence number of the latest change.
    fn now(&self) -> u64 {
        self.sequences.load(Relaxed)
    }

    /// Makes all changes to names and sizes so far durable.
    pub(super) fn commit(&self) {
        self.committed.fetch_max(self.now(), Relaxed);
    }

    /// Returns whether the undo logs exceed the memory limit.
    pub(super) fn is_full(&self) -> bool {
        self.held_bytes.load(Relaxed) > MEMORY_BYTES
    }

    /// Returns the sequence number up to which names and sizes are durable.
    pub(super) fn committed(&self) -> u64 {
        self.committed.load(Relaxed)
    }
}

/// The unsynced changes to one file.
#[derive(Debug)]
pub(super) struct Content {
    journal: Arc<Journal>,
    /// Cached on first use. Only this layer modifies the file.
    size: Option<u64>,
    /// The sequence number of the creation, or of the last truncate or fallocate.
    mapped: u64,
    /// The sequence number of the last change, which has updated the timestamps.
    modified: u64,
    /// Whether writes need new blocks or a new size. These enter the journal only when the data is synced.
    has_delayed_allocation: bool,
    /// The ranges preallocated with fallocate.
    allocated: Ranges,
    changes: Vec<Change>,
    held_bytes: u64,
}

#[derive(Debug)]
struct Change {
    /// The first and last sequence numbers, which differ if appends were merged.
    sequences: (u64, u64),
    kind: ChangeKind,
    /// In the first change, this is the durable size.
    size_before: u64,
    /// The previous content of the range, up to the previous end of the file.
    overwritten: Box<[u8]>,
}

#[derive(Debug)]
enum ChangeKind {
    /// These bytes were written.
    Write(Range<u64>),
    /// The file was truncated or extended to this size.
    Resize(u64),
}

impl Change {
    /// Returns the file offset of `overwritten`.
    fn start(&self) -> u64 {
        match &self.kind {
            ChangeKind::Write(range) => range.start,
            ChangeKind::Resize(size) => *size,
        }
    }
}

/// The changes to one file that a power failure discarded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct LostContent {
    pub bytes: u64,
    /// The number of truncations and extensions undone.
    pub resizes: u64,
}

impl Content {
    pub(super) fn new(journal: &Arc<Journal>) -> Self {
        Content {
            mapped: 0,
            modified: 0,
            has_delayed_allocation: false,
            journal: Arc::clone(journal),
            size: None,
            allocated: Ranges::default(),
            changes: Vec::new(),
            held_bytes: 0,
        }
    }

    /// Returns the size of `file`, which must be the file that this log belongs to.
    pub(super) fn size(&mut self, file: &File) -> io::Result<u64> {
        match self.size {
            Some(size) => Ok(size),
            None => Ok(*self.size.insert(file.metadata()?.len())),
        }
    }

    pub(super) fn is_synced(&self) -> bool {
        self.changes.is_empty()
    }

    /// Returns whether reading the data back depends on uncommitted metadata.
    pub(super) fn needs_journal(&self) -> bool {
        self.has_delayed_allocation || self.mapped > self.journal.committed()
    }

    /// Returns whether the content has changed since the last commit of the journal.
    pub(super) fn has_new_timestamp(&self) -> bool {
        self.modified > self.journal.committed()
    }

    pub(super) fn note_creation(&mut self) {
        self.mapped = self.journal.next();
    }

    /// Returns whether disk space is already allocated for `range`.
    pub(super) fn is_allocated(&mut self, file: &File, range: &Range<u64>) -> io::Result<bool> {
        let size = self.size(file)?;
        let rest = self.allocated.missing_from(range.clone());
        let is_inside = rest.iter().all(|rest| rest.end <= size);
        // Space preallocated before the file was loaded looks like a hole, unless the whole file is
        // dense.
        Ok(is_inside && (is_dense(file)? || rest.iter().all(|rest| is_written(file, rest))))
    }

    /// Returns the sequence numbers of the unsynced changes.
    pub(super) fn sequences(&self) -> impl Iterator<Item = u64> {
        self.changes.iter().map(|change| change.sequences.0)
    }

    pub(super) fn unsynced_bytes(&self) -> u64 {
        let written = |change: &Change| match &change.kind {
            ChangeKind::Write(range) => range.end - range.start,
            ChangeKind::Resize(_) => 0,
        };
        self.changes.iter().map(written).sum()
    }

    pub(super) fn write(&mut self, file: &File, at: u64, data: &[u8]) -> io::Result<()> {
        let range = at..at + data.len() as u64;
        self.has_delayed_allocation =
            self.has_delayed_allocation || range.end > self.size(file)? || !is_written(file, &range);
        self.record(file, ChangeKind::Write(range.clone()))?;
        if let Err(error) = file.write_all_at(data, at) {
            // The write may be partial. The log treats it as complete.
            self.size = None;
            return Err(error);
        }
        self.size = self.size.map(|size| size.max(range.end));
        Ok(())
    }

    /// Truncates the file or extends it with a hole.
    pub(super) fn resize(&mut self, file: &File, to: u64) -> io::Result<()> {
        self.record(file, ChangeKind::Resize(to))?;
        file.set_len(to)?;
        self.size = Some(to);
        self.mapped = self.journal.now();
        self.allocated.remove(to..u64::MAX);
        Ok(())
    }

    /// Implements fallocate(2).
    pub(super) fn allocate(&mut self, file: &File, range: Range<u64>, how: FallocateFlags) -> io::Result<()> {
        let size = self.size(file)?;
        let size_after =
            if how.contains(FallocateFlags::FALLOC_FL_KEEP_SIZE) { size } else { size.max(range.end) };
        let clears =
            how.intersects(FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_ZERO_RANGE);
        let cleared = range.start..range.end.min(size_after);
        if clears && !cleared.is_empty() {
            self.record(file, ChangeKind::Write(cleared))?;
        } else if size_after > size {
            self.record(file, ChangeKind::Resize(size_after))?;
        }
        let length = range.end - range.start;
        let done = fallocate(file, how, range.start as libc::off_t, length as libc::off_t);
        self.size = None;
        self.mapped = self.journal.next();
        done?;
        if how.contains(FallocateFlags::FALLOC_FL_PUNCH_HOLE) {
            self.allocated.remove(range);
        } else {
            self.allocated.insert(range);
        }
        Ok(())
    }

    /// Makes everything durable.
    pub(super) fn sync(&mut self) {
        self.has_delayed_allocation = false;
        self.clear();
    }

    /// Empties the log. Unlike after a sync, new blocks may still wait for a commit of the journal.
    fn clear(&mut self) {
        self.changes = Vec::new();
        self.journal.held_bytes.fetch_sub(std::mem::take(&mut self.held_bytes), Relaxed);
    }

    /// Undoes the changes that do not survive a power failure and makes the rest durable.
    pub(super) fn lose(&mut self, file: &File, survivors: &mut Survivors<'_>) -> io::Result<LostContent> {
        survivors.next_file();
        let mut size = self.changes.first().map_or(0, |change| change.size_before);
        let mut lost = LostContent::default();
        // Writes that follow a lost resize have no blocks on disk, so they are lost too.
        let mut journal_ended = false;
        let mut kept = Vec::with_capacity(self.changes.len());
        for change in &self.changes {
            let sequence = change.sequences.0;
            let parts = match &change.kind {
                ChangeKind::Write(_) if journal_ended => Vec::new(),
                ChangeKind::Write(range) if survivors.keep_growth(sequence) => {
                    survivors.keep_parts(sequence, range)
                }
                ChangeKind::Write(range) => {
                    survivors.keep_parts(sequence, &(range.start.min(size)..range.end.min(size)))
                }
                ChangeKind::Resize(to) if !journal_ended && survivors.keep_entry(sequence) => {
                    size = *to;
                    vec![*to..u64::MAX]
                }
                ChangeKind::Resize(_) => {
                    journal_ended = true;
                    lost.resizes += 1;
                    Vec::new()
                }
            };
            if let ChangeKind::Write(range) = &change.kind {
                size = parts.iter().fold(size, |size, part| size.max(part.end));
                let left: u64 = parts.iter().map(|part| part.end - part.start).sum();
                lost.bytes += range.end - range.start - left;
            }
            kept.push(parts);
        }
        self.undo(file, kept, size)?;
        self.sync();
        Ok(lost)
    }

    /// Undoes all unsynced writes but keeps the size, so appended data reads as zeros. This models the
    /// kernel dropping dirty pages after a failed fsync.
    pub(super) fn drop_pages(&mut self, file: &File) -> io::Result<()> {
        let size = self.size(file)?;
        let kept = self.changes.iter().map(|change| match &change.kind {
            ChangeKind::Write(_) => Vec::new(),
            ChangeKind::Resize(to) => vec![*to..u64::MAX],
        });
        self.undo(file, kept.collect(), size)?;
        self.clear();
        Ok(())
    }

    /// Restores overwritten data, except for the ranges in `kept`, which has one entry per change.
    fn undo(&mut self, file: &File, kept: Vec<Vec<Range<u64>>>, size: u64) -> io::Result<()> {
        let mut settled = Ranges::default();
        // A fully allocated file keeps its blocks even if the data is lost.
        let clearing = if is_dense(file)? {
            FallocateFlags::FALLOC_FL_ZERO_RANGE
        } else {
            FallocateFlags::FALLOC_FL_PUNCH_HOLE
        };
        for (change, parts) in self.changes.iter().zip(kept).rev() {
            let end = match &change.kind {
                ChangeKind::Write(range) => range.end,
                ChangeKind::Resize(to) => change.size_before.max(*to),
            };
            for part in parts {
                settled.insert(part);
            }
            for range in settled.missing_from(change.start()..end.min(size).max(change.start())) {
                restore_saved(file, change, range, clearing)?;
            }
        }
        file.set_len(size)?;
        self.size = Some(size);
        Ok(())
    }

    fn record(&mut self, file: &File, kind: ChangeKind) -> io::Result<()> {
        let size = self.size(file)?;
        let sequence = self.journal.next();
        self.modified = sequence;
        let affected = match &kind {
            ChangeKind::Write(range) => range.start.min(size)..range.end.min(size),
            ChangeKind::Resize(to) => (*to).min(size)..size,
        };
        if affected.is_empty() && self.merge_append(sequence, &kind) {
            return Ok(());
        }
        if affected.end - affected.start > MEMORY_BYTES {
            // The change is too large to log, so it and all earlier changes become durable.
            self.clear();
            self.journal.written_back.fetch_add(1, Relaxed);
            return Ok(());
        }
        let mut overwritten = vec![0; (affected.end - affected.start) as usize];
        file.read_exact_at(&mut overwritten, affected.start)?;
        let cost = CHANGE_BYTES + overwritten.len() as u64;
        self.held_bytes += cost;
        self.journal.held_bytes.fetch_add(cost, Relaxed);
        let overwritten = overwritten.into_boxed_slice();
        self.changes.push(Change { sequences: (sequence, sequence), kind, size_before: size, overwritten });
        Ok(())
    }

    /// Merges an append into the previous one if no other change to the disk came between them.
    fn merge_append(&mut self, sequence: u64, kind: &ChangeKind) -> bool {
        let (Some(last), ChangeKind::Write(range)) = (self.changes.last_mut(), kind) else { return false };
        let ChangeKind::Write(before) = &mut last.kind else { return false };
        let follows =
            last.sequences.1 + 1 == sequence && before.end == range.start && last.overwritten.is_empty();
        if follows {
            before.end = range.end;
            last.sequences.1 = sequence;
        }
        follows
    }

    /// Makes all changes durable to free their memory, as kernel writeback would.
    pub(super) fn write_back(&mut self) {
        if !self.is_synced() {
            self.clear();
            self.journal.written_back.fetch_add(1, Relaxed);
        }
    }
}

impl Drop for Content {
    fn drop(&mut self) {
        self.sync();
    }
}

/// Restores `range` to its state before `change`, with zeros beyond the previous end of the file.
fn restore_saved(
    file: &File,
    change: &Change,
    range: Range<u64>,
    clearing: FallocateFlags,
) -> io::Result<()> {
    let known_end = change.start() + change.overwritten.len() as u64;
    let known = range.start..range.end.min(known_end);
    if !known.is_empty() {
        let from = (known.start - change.start()) as usize;
        let to = (known.end - change.start()) as usize;
        file.write_all_at(&change.overwritten[from..to], known.start)?;
    }
    clear(file, range.start.max(known_end)..range.end, clearing)
}

/// Returns whether the block count suggests that the file has no holes.
fn is_dense(file: &File) -> io::Result<bool> {
    let metadata = file.metadata()?;
    Ok(metadata.blocks() * BLOCK >= metadata.len())
}

/// Returns whether `range` contains no holes.
fn is_written(file: &File, range: &Range<u64>) -> bool {
    lseek(file, range.start as i64, Whence::SeekHole).is_ok_and(|hole| hole as u64 >= range.end)
}

/// Zeroes `range` with the fallocate mode `how`, keeping the file size if possible.
fn clear(file: &File, range: Range<u64>, how: FallocateFlags) -> io::Result<()> {
    if range.is_empty() {
        return Ok(());
    }
    let how = how | FallocateFlags::FALLOC_FL_KEEP_SIZE;
    let length = range.end - range.start;
    match fallocate(file, how, range.start as libc::off_t, length as libc::off_t) {
        Err(Errno::EOPNOTSUPP | Errno::ENOSYS) => {}
        done => return Ok(done?),
    }
    let zeros = [0; CHUNK_BYTES];
    let mut at = range.start;
    while at < range.end {
        let length = (range.end - at).min(CHUNK_BYTES as u64);
        file.write_all_at(&zeros[..length as usize], at)?;
        at += length;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::PowerFailure;

    fn new() -> (File, Arc<Journal>, Content) {
        let journal = Arc::new(Journal::default());
        let content = Content::new(&journal);
        (tempfile::tempfile().unwrap(), journal, content)
    }

    fn text(file: &File) -> String {
        let mut bytes = vec![0; file.metadata().unwrap().len() as usize];
        file.read_exact_at(&mut bytes, 0).unwrap();
        String::from_utf8(bytes).unwrap()
    }

    #[test]
    fn loses_exactly_the_unsynced_changes() {
        let (file, journal, mut content) = new();
        content.write(&file, 0, b"durable").unwrap();
        content.sync();
        content.write(&file, 3, b"ATION").unwrap();
        content.resize(&file, 2).unwrap();
        content.write(&file, 4, b"!").unwrap();
        assert_eq!(text(&file), "du\0\0!");
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let sequences = content.sequences().collect();
        let mut survivors = Survivors::draw(PowerFailure::LoseUnsynced, sequences, 0, &mut rng);
        let lost = content.lose(&file, &mut survivors).unwrap();
        assert_eq!(lost, LostContent { bytes: 6, resizes: 1 });
        assert_eq!(text(&file), "durable");
        assert_eq!(journal.held_bytes.load(Relaxed), 0);
    }

    #[test]
    fn consecutive_appends_are_merged() {
        let (file, _, mut content) = new();
        for at in 0..1000 {
            content.write(&file, at, b".").unwrap();
        }
        assert_eq!(content.sequences().count(), 1);
    }

    #[test]
    fn undo_log_memory_is_bounded() {
        let (file, journal, mut content) = new();
        file.set_len(4 * MEMORY_BYTES).unwrap();
        content.resize(&file, 0).unwrap();
        assert!(content.is_synced(), "an oversized change is written back immediately");
        let chunk = vec![1; 8 << 20];
        while !journal.is_full() {
            content.write(&file, 0, &chunk).unwrap();
        }
        content.write_back();
        assert_eq!((journal.is_full(), journal.written_back.load(Relaxed)), (false, 2));
        drop(content);
        assert_eq!(journal.held_bytes.load(Relaxed), 0);
    }
}
