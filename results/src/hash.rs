//! A hash map for lookups that happen once per operation or message.
//!
//! The standard hasher resists chosen keys, which costs time. These keys come from the user's own run.

use std::collections::HashMap;
use std::hash::{BuildHasherDefault, Hasher};

pub(crate) type FastMap<K, V> = HashMap<K, V, BuildHasherDefault<FoldHasher>>;

/// Folds the halves of a product, so that every bit of a key affects the low bits, which choose the bucket.
#[derive(Default)]
pub(crate) struct FoldHasher(u64);

impl Hasher for FoldHasher {
    fn write(&mut self, bytes: &[u8]) {
        let mut word = 1u64;
        for byte in bytes {
            word = word << 8 | u64::from(*byte);
            if word >> 56 != 0 {
                self.write_u64(word);
                word = 1;
            }
        }
        self.write_u64(word);
    }

    fn write_u64(&mut self, word: u64) {
        let product = u128::from(self.0 ^ word) * 0x9e37_79b9_7f4a_7c15;
        self.0 = product as u64 ^ (product >> 64) as u64;
    }

    fn finish(&self) -> u64 {
        self.0
    }
}
