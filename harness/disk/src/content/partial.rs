//! Makes a part of a file durable, by removing it from the undo log.

use std::ops::Range;
use std::sync::atomic::Ordering::Relaxed;

use super::{CHANGE_BYTES, Change, ChangeKind, Content};
use crate::survivors::PAGE;

impl Content {
    /// Makes the pages that `range` touches durable, with the size that is needed to read them.
    pub(crate) fn sync_pages(&mut self, range: &Range<u64>) {
        let pages = range.start / PAGE * PAGE..range.end.next_multiple_of(PAGE);
        let mut durable_size = self.changes.first().map_or(0, |first| first.size_before);
        let mut left: Vec<Change> = Vec::with_capacity(self.changes.len());
        for change in std::mem::take(&mut self.changes) {
            match &change.kind {
                // Sizes are in the journal, which has no ranges.
                ChangeKind::Resize(size) => {
                    durable_size = *size;
                    left = left.iter().filter_map(|write| write.part(0..*size)).collect();
                }
                ChangeKind::Write(written) if written.start < pages.end && pages.start < written.end => {
                    durable_size = durable_size.max(written.end.min(pages.end));
                    left.extend(change.part(0..pages.start));
                    left.extend(change.part(pages.end..u64::MAX));
                }
                ChangeKind::Write(_) => left.push(change),
            }
        }
        let Some(first) = left.first_mut() else { return self.sync() };
        first.size_before = durable_size;
        self.clear();
        self.held_bytes = left.iter().map(|change| CHANGE_BYTES + change.overwritten.len() as u64).sum();
        self.journal.held_bytes.fetch_add(self.held_bytes, Relaxed);
        self.changes = left;
    }
}

impl Change {
    /// Returns the part of a write that lies within `bounds`.
    fn part(&self, bounds: Range<u64>) -> Option<Change> {
        let ChangeKind::Write(written) = &self.kind else { return None };
        let part = written.start.max(bounds.start)..written.end.min(bounds.end);
        if part.is_empty() {
            return None;
        }
        let index = |offset: u64| ((offset - written.start) as usize).min(self.overwritten.len());
        let overwritten = self.overwritten[index(part.start)..index(part.end)].into();
        Some(Change { kind: ChangeKind::Write(part), overwritten, ..*self })
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;
    use crate::PowerFailure;
    use crate::survivors::Survivors;

    proptest! {
        #[test]
        fn exactly_the_synced_pages_survive(
            steps in prop::collection::vec((0..5, 0_usize..20_000, 1_usize..9000), 1..20),
        ) {
            let file = tempfile::NamedTempFile::new().unwrap();
            let journal = Arc::default();
            let mut content = Content::new(&journal);
            let mut durable = Vec::new();
            let mut dirty = vec![None; 10 * PAGE as usize];
            let mut resizes = Vec::new();
            for ((kind, at, length), byte) in steps.into_iter().zip(1_u8..) {
                match kind {
                    0 => {
                        content.resize(file.as_file(), at as u64).unwrap();
                        dirty[at..].fill(None);
                        resizes.push(at);
                    }
                    1 | 2 => {
                        content.write(file.as_file(), at as u64, &vec![byte; length]).unwrap();
                        dirty[at..at + length].fill(Some(byte));
                    }
                    _ => {
                        content.sync_pages(&(at as u64..(at + length) as u64));
                        resizes.drain(..).for_each(|size| durable.resize(size, 0));
                        let end = (at + length).next_multiple_of(4096);
                        for (offset, byte) in dirty.iter_mut().enumerate().take(end).skip(at / 4096 * 4096) {
                            let Some(byte) = byte.take() else { continue };
                            durable.resize(durable.len().max(offset + 1), 0);
                            durable[offset] = byte;
                        }
                    }
                }
            }
            if !content.is_synced() {
                let mut rng = ChaCha8Rng::seed_from_u64(1);
                let mut survivors = Survivors::draw(PowerFailure::LoseUnsynced, Vec::new(), 0, &mut rng);
                content.lose(file.as_file(), &mut survivors).unwrap();
            }
            prop_assert!(std::fs::read(file.path()).unwrap() == durable);
            prop_assert_eq!(journal.held_bytes.load(Relaxed), 0);
        }
    }
}
