//! The keys that were retired long ago, with a small sample that is spread evenly from the first one.
//!
//! A server can lose all its data early in a run. If clients overwrite the active keys before they read them, only an
//! older key shows that.

use checkers::Value;

const MAX_KEYS: usize = 16;

#[derive(Debug, Default)]
pub(super) struct OlderKeys {
    sample: Vec<Value>,
    all: Vec<Value>,
    halvings: u32,
}

impl OlderKeys {
    pub(super) fn offer(&mut self, key: Value) {
        if self.all.len().is_multiple_of(1 << self.halvings) {
            self.sample.push(key.clone());
        }
        self.all.push(key);
        if self.sample.len() > MAX_KEYS {
            self.sample = self.sample.iter().step_by(2).cloned().collect();
            self.halvings += 1;
        }
    }

    pub(super) fn all(&self) -> &[Value] {
        &self.all
    }

    pub(super) fn sample(&self) -> &[Value] {
        &self.sample
    }
}
