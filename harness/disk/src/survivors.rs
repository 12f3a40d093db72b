//! Chooses which unsynced changes survive a power failure.
#![allow(clippy::single_range_in_vec_init, reason = "a list with one range is intended")]

use std::collections::HashMap;
use std::ops::Range;

use rand::Rng;
use rand_chacha::ChaCha8Rng;

use super::fault::PowerFailure;

/// The unit of kernel writeback.
pub(super) const PAGE: u64 = 4096;
/// The unit of atomic disk writes.
const SECTOR: u64 = 512;

/// Decides whether each change survives. Changes are identified by a disk-wide sequence number.
pub(super) struct Survivors<'a> {
    /// Changes to names and sizes survive if their sequence number is lower than this.
    journal_end: u64,
    writes: Writes,
    /// The sorted sequence numbers of all unsynced changes.
    sequences: Vec<u64>,
    /// The sequence number at which each page of the current file was written back.
    written_back: HashMap<u64, u64>,
    rng: &'a mut ChaCha8Rng,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Writes {
    /// No write survives.
    None,
    /// Writes before this sequence number survive, and the write at it survives in part.
    Until(u64),
    /// Each page keeps the writes made before its randomly timed writeback.
    ByPage,
}

impl<'a> Survivors<'a> {
    /// Draws the survivors among the given changes. The journal is durable up to `committed`.
    pub(super) fn draw(
        failure: PowerFailure,
        mut sequences: Vec<u64>,
        committed: u64,
        rng: &'a mut ChaCha8Rng,
    ) -> Self {
        sequences.sort_unstable();
        let end = match failure {
            PowerFailure::LoseUnsynced => 0,
            PowerFailure::Torn | PowerFailure::Reordered => random_sequence(&sequences, rng),
        };
        let writes = match failure {
            PowerFailure::LoseUnsynced => Writes::None,
            PowerFailure::Torn => Writes::Until(end),
            PowerFailure::Reordered => Writes::ByPage,
        };
        let journal_end = end.max(committed + 1);
        Survivors { journal_end, writes, sequences, written_back: HashMap::new(), rng }
    }

    /// Resets the per-page state for the next file.
    pub(super) fn next_file(&mut self) {
        self.written_back.clear();
    }

    /// Returns whether a change to a name or size survives.
    pub(super) fn keep_entry(&self, sequence: u64) -> bool {
        sequence < self.journal_end
    }

    /// Returns whether a write past the end of the file may extend it. The new size is journaled after
    /// the data is written.
    pub(super) fn keep_growth(&self, sequence: u64) -> bool {
        sequence < self.journal_end || self.writes == Writes::Until(sequence)
    }

    /// Returns the surviving parts of a write.
    pub(super) fn keep_parts(&mut self, sequence: u64, written: &Range<u64>) -> Vec<Range<u64>> {
        match self.writes {
            Writes::None => Vec::new(),
            Writes::Until(end) if sequence < end => vec![written.clone()],
            Writes::Until(end) if sequence == end => self.tear(written),
            Writes::Until(_) => Vec::new(),
            Writes::ByPage => {
                pages(written).filter(|part| sequence < self.written_back(part.start / PAGE)).collect()
            }
        }
    }

    /// Returns the sequence number at which this page was written back. Exactly the earlier writes
    /// survive.
    fn written_back(&mut self, page: u64) -> u64 {
        let (sequences, rng) = (&self.sequences, &mut *self.rng);
        *self.written_back.entry(page).or_insert_with(|| random_sequence(sequences, rng))
    }

    /// Returns a prefix of the write that ends at a random sector boundary.
    fn tear(&mut self, written: &Range<u64>) -> Vec<Range<u64>> {
        let first = written.start / SECTOR + 1;
        let last = written.end.saturating_sub(1) / SECTOR;
        if first > last {
            return Vec::new();
        }
        let torn_at = self.rng.random_range(first..=last) * SECTOR;
        vec![written.start..torn_at]
    }
}

/// Picks one of the sequence numbers, or a value after all of them.
fn random_sequence(sequences: &[u64], rng: &mut ChaCha8Rng) -> u64 {
    sequences.get(rng.random_range(0..=sequences.len())).copied().unwrap_or(u64::MAX)
}

/// Splits a range at page boundaries.
fn pages(range: &Range<u64>) -> impl Iterator<Item = Range<u64>> + use<> {
    let (start, end) = (range.start, range.end);
    (start / PAGE..end.div_ceil(PAGE)).map(move |page| (page * PAGE).max(start)..((page + 1) * PAGE).min(end))
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn torn_write_ends_at_sector_boundary() {
        let mut rng = ChaCha8Rng::seed_from_u64(3);
        let mut survivors = Survivors::draw(PowerFailure::Torn, vec![7], 0, &mut rng);
        survivors.writes = Writes::Until(7);
        for _ in 0..100 {
            let [left] = survivors.keep_parts(7, &(100..3000)).try_into().expect("one part");
            assert!(
                left.start == 100 && left.end % SECTOR == 0 && (SECTOR..3000).contains(&left.end),
                "{left:?}"
            );
        }
        assert_eq!(survivors.keep_parts(7, &(100..200)), []);
        assert_eq!(survivors.keep_parts(6, &(100..200)), [100..200]);
        assert_eq!(survivors.keep_parts(8, &(100..200)), []);
    }

    #[test]
    fn page_keeps_a_prefix_of_its_writes() {
        let mut rng = ChaCha8Rng::seed_from_u64(3);
        let mut survivors = Survivors::draw(PowerFailure::Reordered, (1..=9).collect(), 0, &mut rng);
        let mut left = [0; 10];
        for _ in 0..1000 {
            survivors.next_file();
            let kept: Vec<bool> =
                (1..=9).map(|sequence| !survivors.keep_parts(sequence, &(0..100)).is_empty()).collect();
            let first = kept.iter().take_while(|kept| **kept).count();
            assert!(kept[first..].iter().all(|kept| !kept), "{kept:?}");
            left[first] += 1;
        }
        assert!(left.iter().all(|times| *times > 0), "{left:?}");
    }

    #[test]
    fn pages_cover_exactly_the_write() {
        let cut: Vec<_> = pages(&(100..9000)).collect();
        assert_eq!(cut, [100..4096, 4096..8192, 8192..9000]);
        assert_eq!(pages(&(4096..4096)).count(), 0);
    }
}
