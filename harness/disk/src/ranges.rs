//! A set of file offsets, stored as ranges.

use std::collections::BTreeMap;
use std::ops::Range;

/// Disjoint, non-adjacent ranges, as a map from start to end.
#[derive(Debug, Default)]
pub(super) struct Ranges(BTreeMap<u64, u64>);

impl Ranges {
    /// Adds `range`, merging it with adjacent and overlapping ranges.
    pub(super) fn insert(&mut self, range: Range<u64>) {
        if range.is_empty() {
            return;
        }
        let (mut start, mut end) = (range.start, range.end);
        let touched: Vec<u64> = self
            .0
            .range(..=end)
            .rev()
            .take_while(|(_, old_end)| **old_end >= start)
            .map(|(s, _)| *s)
            .collect();
        for old_start in touched {
            let old_end = self.0.remove(&old_start).unwrap_or(end);
            start = start.min(old_start);
            end = end.max(old_end);
        }
        self.0.insert(start, end);
    }

    pub(super) fn remove(&mut self, range: Range<u64>) {
        if range.is_empty() {
            return;
        }
        // After the insert, a single stored range contains `range` and can be split.
        self.insert(range.clone());
        let Some((start, end)) = self.0.range(..=range.start).next_back().map(|(start, end)| (*start, *end))
        else {
            return;
        };
        self.0.remove(&start);
        self.insert(start..range.start);
        self.insert(range.end..end);
    }

    /// Returns the parts of `range` that are not in the set.
    pub(super) fn missing_from(&self, range: Range<u64>) -> Vec<Range<u64>> {
        let mut missing = Vec::new();
        let mut at = range.start;
        let first = self.0.range(..=range.start).next_back().map_or(range.start, |(start, _)| *start);
        for (&start, &end) in self.0.range(first..range.end) {
            if start > at {
                missing.push(at..start);
            }
            at = at.max(end);
        }
        if at < range.end {
            missing.push(at..range.end);
        }
        missing
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn ranges_match_a_bitmap(
            changed in prop::collection::vec((0u64..60, 0u64..20, prop::bool::weighted(0.7)), 0..12),
            asked in (0u64..60, 0u64..40),
        ) {
            let mut ranges = Ranges::default();
            let mut bytes = [false; 128];
            for (start, length, inserted) in changed {
                let range = start..start + length;
                if inserted { ranges.insert(range) } else { ranges.remove(range) }
                bytes[start as usize..(start + length) as usize].fill(inserted);
            }
            let asked = asked.0..asked.0 + asked.1;
            let missing: Vec<u64> = ranges.missing_from(asked.clone()).into_iter().flatten().collect();
            let expected: Vec<u64> = asked.filter(|byte| !bytes[*byte as usize]).collect();
            prop_assert_eq!(missing, expected);
            let pairs: Vec<_> = ranges.0.iter().collect();
            prop_assert!(pairs.windows(2).all(|pair| pair[0].1 < pair[1].0), "{:?}", pairs);
        }
    }
}
