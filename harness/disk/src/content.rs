//! The content of one file: changed at once, and remembered until it is fsynced.
//!
//! Each change keeps what stood there before. What a power failure takes is found from the last change
//! to the first: where a change is lost, what stood there before is put back; where it is left, no older
//! one may touch the bytes any more. Appending, which most databases do most of the time, overwrites
//! nothing and is remembered in a few words.
#![allow(clippy::single_range_in_vec_init, reason = "a list of ranges is what is meant")]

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

/// How much of what was overwritten is remembered for one disk.
const MEMORY_BYTES: u64 = 128 << 20;
/// What a change costs beside what it overwrote.
const CHANGE_BYTES: u64 = size_of::<Change>() as u64;
/// Zeros are written in pieces of this size where a hole cannot be made.
const CHUNK_BYTES: usize = 64 << 10;
/// The unit in which the kernel tells how much room a file has.
const BLOCK: u64 = 512;

/// What all files of a disk share: the order of their changes, and the memory for them.
#[derive(Debug, Default)]
pub(super) struct Journal {
    sequences: AtomicU64,
    /// The journal, which has names and sizes, was committed last at this moment.
    committed: AtomicU64,
    held_bytes: AtomicU64,
    /// How many files were taken for written back, for want of memory.
    pub written_back: AtomicU64,
}

impl Journal {
    /// The moment of a new change.
    pub(super) fn next(&self) -> u64 {
        self.sequences.fetch_add(1, Relaxed) + 1
    }

    /// The moment of the last change.
    fn now(&self) -> u64 {
        self.sequences.load(Relaxed)
    }

    /// Makes whatever happened to names and sizes until now durable.
    pub(super) fn commit(&self) {
        self.committed.fetch_max(self.now(), Relaxed);
    }

    /// Whether more is remembered than there should be.
    pub(super) fn is_full(&self) -> bool {
        self.held_bytes.load(Relaxed) > MEMORY_BYTES
    }

    /// Until when names and sizes are durable.
    pub(super) fn committed(&self) -> u64 {
        self.committed.load(Relaxed)
    }
}

/// The content of a file, and what of it is not yet durable.
#[derive(Debug)]
pub(super) struct Content {
    journal: Arc<Journal>,
    /// Known once it was asked for: nobody else changes the file.
    size: Option<u64>,
    /// When its size or the places of its blocks last changed.
    mapped: u64,
    /// Where it was given room before it wrote anything.
    allocated: Ranges,
    changes: Vec<Change>,
    held_bytes: u64,
}

#[derive(Debug)]
struct Change {
    /// When it was made, and if several were joined, when the last of them was.
    sequences: (u64, u64),
    kind: ChangeKind,
    size_before: u64,
    /// What stood there, as far as the file reached.
    overwritten: Box<[u8]>,
}

#[derive(Debug)]
enum ChangeKind {
    /// These bytes were written.
    Write(Range<u64>),
    /// The file was cut or extended to this size.
    Resize(u64),
}

impl Change {
    /// Where `overwritten` stood.
    fn start(&self) -> u64 {
        match &self.kind {
            ChangeKind::Write(range) => range.start,
            ChangeKind::Resize(size) => *size,
        }
    }
}

/// What is gone of a file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct LostContent {
    /// Bytes written that are not there.
    pub bytes: u64,
    /// Cuts and extensions that did not happen.
    pub resizes: u64,
}

impl Content {
    pub(super) fn new(journal: &Arc<Journal>) -> Self {
        Content {
            // A file that the kernel has just met is for its journal one that has changed.
            mapped: journal.next(),
            journal: Arc::clone(journal),
            size: None,
            allocated: Ranges::default(),
            changes: Vec::new(),
            held_bytes: 0,
        }
    }

    /// The size of `file`, which this is the content of.
    pub(super) fn size(&mut self, file: &File) -> io::Result<u64> {
        match self.size {
            Some(size) => Ok(size),
            None => Ok(*self.size.insert(file.metadata()?.len())),
        }
    }

    /// Whether everything is durable.
    pub(super) fn is_synced(&self) -> bool {
        self.changes.is_empty()
    }

    /// Whether there is something in the journal without which its data could not be found again.
    pub(super) fn needs_journal(&self) -> bool {
        self.mapped > self.journal.committed()
    }

    /// Whether this part of the file has its place on the disk already.
    pub(super) fn is_allocated(&mut self, file: &File, range: &Range<u64>) -> io::Result<bool> {
        let size = self.size(file)?;
        let rest = self.allocated.missing_from(range.clone());
        let is_inside = rest.iter().all(|rest| rest.end <= size);
        // Room that it was given before we knew it looks like a hole, unless there is none in all of it.
        Ok(is_inside && (is_dense(file)? || rest.iter().all(|rest| is_written(file, rest))))
    }

    /// When the changes were made that are not durable.
    pub(super) fn sequences(&self) -> impl Iterator<Item = u64> {
        self.changes.iter().map(|change| change.sequences.0)
    }

    pub(super) fn write(&mut self, file: &File, at: u64, data: &[u8]) -> io::Result<()> {
        let range = at..at + data.len() as u64;
        let is_mapped = self.needs_journal() || (range.end <= self.size(file)? && is_written(file, &range));
        self.record(file, ChangeKind::Write(range.clone()))?;
        if let Err(error) = file.write_all_at(data, at) {
            // A part may be written; it is remembered as if all were.
            self.size = None;
            return Err(error);
        }
        self.size = self.size.map(|size| size.max(range.end));
        if !is_mapped {
            self.mapped = self.journal.now();
        }
        Ok(())
    }

    /// Cuts the file off, or lets it end in a hole.
    pub(super) fn resize(&mut self, file: &File, to: u64) -> io::Result<()> {
        self.record(file, ChangeKind::Resize(to))?;
        file.set_len(to)?;
        self.size = Some(to);
        self.mapped = self.journal.now();
        self.allocated.remove(to..u64::MAX);
        Ok(())
    }

    /// Does what fallocate(2) does.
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
        self.mapped = self.journal.now();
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
        self.changes = Vec::new();
        self.journal.held_bytes.fetch_sub(std::mem::take(&mut self.held_bytes), Relaxed);
    }

    /// Takes away what does not survive; the rest is durable.
    pub(super) fn lose(&mut self, file: &File, survivors: &mut Survivors<'_>) -> io::Result<LostContent> {
        survivors.next_file();
        let mut size = self.changes.first().map_or(0, |change| change.size_before);
        let mut lost = LostContent::default();
        // Pages that belong behind a cut which did not happen have no place on the disk.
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

    /// Takes everything away that is not durable, except the size: what was appended reads as zeros. So
    /// it is after an fsync that failed, once the kernel has dropped the pages.
    pub(super) fn drop_pages(&mut self, file: &File) -> io::Result<()> {
        let size = self.size(file)?;
        let kept = self.changes.iter().map(|change| match &change.kind {
            ChangeKind::Write(_) => Vec::new(),
            ChangeKind::Resize(to) => vec![*to..u64::MAX],
        });
        self.undo(file, kept.collect(), size)?;
        self.sync();
        Ok(())
    }

    /// Puts back what was overwritten, except for the parts that each change keeps.
    fn undo(&mut self, file: &File, kept: Vec<Vec<Range<u64>>>, size: u64) -> io::Result<()> {
        let mut settled = Ranges::default();
        // A file that had room for all of it keeps that, though nothing was written there.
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
        let affected = match &kind {
            ChangeKind::Write(range) => range.start.min(size)..range.end.min(size),
            ChangeKind::Resize(to) => (*to).min(size)..size,
        };
        if affected.is_empty() && self.merge_append(sequence, &kind) {
            return Ok(());
        }
        if affected.end - affected.start > MEMORY_BYTES {
            // Too much to remember: it is durable at once, and what came before it as well.
            self.sync();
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

    /// Appends that follow each other, with nothing else between them on the whole disk, are one.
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

    /// Takes everything for durable, since there is no room to remember what is not.
    pub(super) fn write_back(&mut self) {
        if !self.is_synced() {
            self.sync();
            self.journal.written_back.fetch_add(1, Relaxed);
        }
    }
}

impl Drop for Content {
    fn drop(&mut self) {
        self.sync();
    }
}

/// Puts back what stood in `range` before `change`: bytes as far as the file reached, zeros beyond.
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

/// Whether a file has no holes, as far as its size and its blocks can tell.
fn is_dense(file: &File) -> io::Result<bool> {
    let metadata = file.metadata()?;
    Ok(metadata.blocks() * BLOCK >= metadata.len())
}

/// Whether something was written to each block of this part of a file.
fn is_written(file: &File, range: &Range<u64>) -> bool {
    lseek(file, range.start as i64, Whence::SeekHole).is_ok_and(|hole| hole as u64 >= range.end)
}

/// Makes these bytes zeros by `how`, without changing the size where that can be helped.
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
    fn what_was_not_fsynced_is_lost_and_nothing_else() {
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
    fn appends_in_a_row_are_one_change() {
        let (file, _, mut content) = new();
        for at in 0..1000 {
            content.write(&file, at, b".").unwrap();
        }
        assert_eq!(content.sequences().count(), 1);
    }

    #[test]
    fn memory_is_bounded_whatever_is_overwritten() {
        let (file, journal, mut content) = new();
        file.set_len(4 * MEMORY_BYTES).unwrap();
        content.resize(&file, 0).unwrap();
        assert!(content.is_synced(), "too much at once is written back at once");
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
