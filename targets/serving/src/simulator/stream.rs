//! Random numbers and hashes that are the same on every machine and with every version of a library.

use std::hash::{Hash, Hasher};
use std::ops::Range;

/// A stream of random numbers (SplitMix64; Steele, Lea and Flood, 2014).
#[derive(Clone, Debug)]
pub struct Stream(u64);

impl Stream {
    /// Creates the stream that `name` has under `seed`.
    pub fn new(seed: u64, name: impl Hash) -> Self {
        Stream(Digest::of((seed, name)))
    }

    /// Returns 64 random bits.
    pub fn bits(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        scramble(self.0)
    }

    /// Returns a number in `range`, or its start if it is empty.
    pub fn within(&mut self, range: Range<u64>) -> u64 {
        let width = u128::from(range.end.saturating_sub(range.start));
        range.start + ((u128::from(self.bits()) * width) >> 64) as u64
    }

    /// Returns one of the options, if there are any.
    pub(super) fn pick<T: Copy>(&mut self, options: &[T]) -> Option<T> {
        options.get(self.within(0..options.len() as u64) as usize).copied()
    }

    /// The same for options with weights.
    pub(super) fn weighted<T: Copy>(&mut self, options: &[(T, u64)]) -> Option<T> {
        let mut left = self.within(0..options.iter().map(|(_, weight)| weight).sum());
        for &(option, weight) in options {
            match left.checked_sub(weight) {
                Some(rest) => left = rest,
                None => return Some(option),
            }
        }
        None
    }

    /// Returns the items in a random order.
    pub(super) fn shuffled<T>(&mut self, items: impl IntoIterator<Item = T>) -> Vec<T> {
        let mut all = Vec::new();
        for item in items {
            all.insert(self.within(0..all.len() as u64 + 1) as usize, item);
        }
        all
    }

    /// Returns a number above 0 and at most 1.
    pub(super) fn fraction(&mut self) -> f64 {
        ((self.bits() >> 11) + 1) as f64 / (1u64 << 53) as f64
    }

    /// Returns `true` with this probability. A probability of 0 draws nothing.
    pub(super) fn chance(&mut self, probability: f64) -> bool {
        probability > 0.0 && self.fraction() <= probability
    }
}

fn scramble(mut bits: u64) -> u64 {
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

/// A fast hasher without a random key. It does not resist deliberate collisions.
#[derive(Clone, Copy, Debug, Default)]
pub struct Digest(u64);

impl Digest {
    /// Returns the hash of a value.
    pub fn of(value: impl Hash) -> u64 {
        let mut digest = Digest::default();
        value.hash(&mut digest);
        digest.finish()
    }
}

impl Hasher for Digest {
    fn finish(&self) -> u64 {
        scramble(self.0)
    }

    fn write(&mut self, bytes: &[u8]) {
        for chunk in bytes.chunks(8) {
            self.write_u64(chunk.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)));
        }
    }

    fn write_u64(&mut self, word: u64) {
        self.0 = (self.0.rotate_left(23) ^ word).wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    }

    fn write_usize(&mut self, word: usize) {
        self.write_u64(word as u64);
    }
}
