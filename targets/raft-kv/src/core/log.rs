//! The in-memory log. A snapshot may have replaced a prefix of it.

use std::collections::VecDeque;

use crate::types::{Entry, Index, Payload, Term};

/// The entries after `base`, without gaps.
#[derive(Debug, Clone, Default)]
pub struct Log {
    base: Index,
    base_term: Term,
    entries: VecDeque<Entry>,
}

impl Log {
    /// Creates a log whose `entries` directly follow the index and term in `base`.
    pub fn new(base: (Index, Term), entries: Vec<Entry>) -> Self {
        Log { base: base.0, base_term: base.1, entries: entries.into() }
    }

    /// Returns the index and term of the last compacted entry.
    pub fn base(&self) -> (Index, Term) {
        (self.base, self.base_term)
    }

    /// Returns the index of the last entry, or of the base if the log is empty.
    pub fn last_index(&self) -> Index {
        self.base + self.entries.len() as u64
    }

    /// Returns the term of the last entry, or of the base if the log is empty.
    pub fn last_term(&self) -> Term {
        self.entries.back().map_or(self.base_term, |e| e.term)
    }

    /// Returns the entry at `index`, if the log contains it.
    pub fn get(&self, index: Index) -> Option<&Entry> {
        let position = index.checked_sub(self.base + 1)?;
        self.entries.get(position as usize)
    }

    /// Returns the term at `index`, which may be the base.
    pub fn term(&self, index: Index) -> Option<Term> {
        if index == self.base {
            return Some(self.base_term);
        }
        self.get(index).map(|e| e.term)
    }

    /// Appends an entry, which must directly follow the last one.
    pub fn push(&mut self, entry: Entry) {
        debug_assert_eq!(entry.index, self.last_index() + 1);
        self.entries.push_back(entry);
    }

    /// Removes `from` and everything after it.
    pub fn truncate_from(&mut self, from: Index) {
        let keep = from.saturating_sub(self.base + 1);
        self.entries.truncate(keep as usize);
    }

    /// Discards the entries up to and including `index`.
    pub fn compact_to(&mut self, index: Index) {
        while self.base < index
            && let Some(first) = self.entries.pop_front()
        {
            self.base = first.index;
            self.base_term = first.term;
        }
    }

    /// Discards all entries and sets the base to `index` and `term`.
    pub fn reset(&mut self, index: Index, term: Term) {
        *self = Log::new((index, term), Vec::new());
    }

    /// Returns up to `max_count` entries starting at `from`. Stops at about `max_bytes`, but never
    /// before the first entry.
    pub fn slice(&self, from: Index, max_count: usize, max_bytes: usize) -> Vec<Entry> {
        let start = from.saturating_sub(self.base + 1) as usize;
        let mut bytes = 0;
        let mut slice = Vec::new();
        for entry in self.entries.iter().skip(start).take(max_count) {
            bytes += entry.approximate_size();
            if bytes > max_bytes && !slice.is_empty() {
                break;
            }
            slice.push(entry.clone());
        }
        slice
    }

    /// Iterates over the entries after the base.
    pub fn iter(&self) -> impl Iterator<Item = &Entry> {
        self.entries.iter()
    }

    /// Returns the first index in the log that has the same term as `index`.
    pub fn first_of_term(&self, index: Index) -> Index {
        let term = self.term(index);
        let mut first = index;
        while first > self.base + 1 && self.term(first - 1) == term {
            first -= 1;
        }
        first
    }

    /// Returns the last index at or before `limit` whose term is at most `term`.
    pub fn last_at_most(&self, term: Term, limit: Index) -> Index {
        let mut index = limit.min(self.last_index());
        while index > self.base && self.term(index).is_some_and(|t| t > term) {
            index -= 1;
        }
        index
    }
}

impl Entry {
    /// Returns the approximate encoded size in bytes.
    fn approximate_size(&self) -> usize {
        32 + match &self.payload {
            Payload::Noop | Payload::Register => 0,
            Payload::Command(command) => command.command.approximate_size(),
            Payload::Members(members) => 64 * members.len(),
        }
    }
}
