//! A small sample of the keys that were retired long ago, spread evenly from the first one.
//!
//! A server can lose all its data early in a run. If clients overwrite the active keys before they read them, only an
//! older key shows that.

use checkers::Value;

const MAX_KEYS: usize = 16;

#[derive(Debug, Default)]
pub(super) struct OlderKeys {
    sample: Vec<Value>,
    offered: u64,
    halvings: u32,
}

impl OlderKeys {
    pub(super) fn offer(&mut self, key: Value) {
        if self.offered.is_multiple_of(1 << self.halvings) {
            self.sample.push(key);
        }
        self.offered += 1;
        if self.sample.len() > MAX_KEYS {
            self.sample = self.sample.iter().step_by(2).cloned().collect();
            self.halvings += 1;
        }
    }

    pub(super) fn sample(&self) -> &[Value] {
        &self.sample
    }
}
