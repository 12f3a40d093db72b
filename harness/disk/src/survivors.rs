//! What a power failure leaves of changes that were not fsynced.
#![allow(clippy::single_range_in_vec_init, reason = "a list of ranges is what is meant")]

use std::collections::HashMap;
use std::ops::Range;

use rand::Rng;
use rand_chacha::ChaCha8Rng;

use super::fault::PowerFailure;

/// The unit in which the kernel writes back what was written.
const PAGE: u64 = 4096;
/// The unit that a disk writes whole or not at all.
const SECTOR: u64 = 512;

/// Decides, change by change, what is left. Changes are known by their moment, a number that grows with
/// each change of the disk.
pub(super) struct Survivors<'a> {
    /// Names and sizes are kept in a journal, which breaks off here.
    journal_end: u64,
    writes: Writes,
    /// When there were changes, in order.
    sequences: Vec<u64>,
    /// When the kernel wrote the pages of this file back.
    written_back: HashMap<u64, u64>,
    rng: &'a mut ChaCha8Rng,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Writes {
    /// None is left.
    None,
    /// Those before this moment, and a part of the one at this moment.
    Until(u64),
    /// Those to each page before the kernel wrote that one back, which it did when it liked.
    ByPage,
}

impl<'a> Survivors<'a> {
    /// Draws what is left of changes at these moments. The journal was `committed` until one of them.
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

    /// Begins with the pages of another file.
    pub(super) fn next_file(&mut self) {
        self.written_back.clear();
    }

    /// Whether a change of names or of a size is left.
    pub(super) fn keep_entry(&self, sequence: u64) -> bool {
        sequence < self.journal_end
    }

    /// Whether a write that reached beyond the end of the file may have moved it: the size is in the
    /// journal, and comes there after what was written.
    pub(super) fn keep_growth(&self, sequence: u64) -> bool {
        sequence < self.journal_end || self.writes == Writes::Until(sequence)
    }

    /// Which parts of a write are left.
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

    /// When the kernel wrote this page back: it held all that was written to it before, and nothing later.
    fn written_back(&mut self, page: u64) -> u64 {
        let (sequences, rng) = (&self.sequences, &mut *self.rng);
        *self.written_back.entry(page).or_insert_with(|| random_sequence(sequences, rng))
    }

    /// The sectors up to one of them.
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

/// One of these moments, or later than all of them.
fn random_sequence(sequences: &[u64], rng: &mut ChaCha8Rng) -> u64 {
    sequences.get(rng.random_range(0..=sequences.len())).copied().unwrap_or(u64::MAX)
}

/// A range cut where pages begin.
fn pages(range: &Range<u64>) -> impl Iterator<Item = Range<u64>> + use<> {
    let (start, end) = (range.start, range.end);
    (start / PAGE..end.div_ceil(PAGE)).map(move |page| (page * PAGE).max(start)..((page + 1) * PAGE).min(end))
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    #[test]
    fn a_torn_write_ends_where_a_sector_does() {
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
    fn a_page_holds_no_write_without_those_before_it() {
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
    fn pages_cover_a_write_and_nothing_else() {
        let cut: Vec<_> = pages(&(100..9000)).collect();
        assert_eq!(cut, [100..4096, 4096..8192, 8192..9000]);
        assert_eq!(pages(&(4096..4096)).count(), 0);
    }
}
