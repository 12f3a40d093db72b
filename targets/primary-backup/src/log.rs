//! Log positions and the backlog of recent changes.
//!
//! As in Raft (Ongaro and Ousterhout 2014, §5.3), two servers that have a change at the same position
//! agree on all earlier changes. A position therefore identifies a server's state, and old changes can
//! be discarded.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

#[doc(hidden)]
pub use crate::compat::log::*;

/// The term of one primary. Epoch 0 precedes the first primary.
///
/// Epochs are assigned to members round-robin, so two servers never start the same epoch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Epoch(pub u64);

impl Epoch {
    /// Returns a later epoch that belongs to the member with this rank.
    pub fn next(self, rank: usize, members: usize) -> Epoch {
        let members = members.max(1) as u64;
        Epoch((self.0 / members + 1) * members + rank as u64)
    }

    /// Returns the rank of the member that owns this epoch, or `None` for epoch 0.
    pub fn rank(self, members: usize) -> Option<usize> {
        (self.0 > 0).then(|| (self.0 % members.max(1) as u64) as usize)
    }
}

/// The position of a change in the log. A greater position is newer, and includes every change that was
/// confirmed before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    /// The epoch of the primary that ordered the change.
    pub epoch: Epoch,
    /// The sequence number, starting at 1.
    pub number: u64,
}

/// A modification of the store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// A no-op. A new primary appends one so that members can confirm a change of its own epoch.
    Nothing,
    /// Sets the value of a key.
    Put {
        /// The key to write.
        key: String,
        /// The new value.
        value: String,
    },
    /// Deletes a key.
    Delete {
        /// The key to delete.
        key: String,
    },
}

/// A change and its position.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// The position in the log.
    pub place: Position,
    /// The modification to apply.
    pub change: Change,
}

/// A bounded backlog of the latest changes.
#[derive(Debug)]
pub struct Log {
    /// The position before the oldest retained entry.
    before: Position,
    entries: VecDeque<Entry>,
    limit: usize,
}

impl Log {
    /// Creates an empty log that starts after `before` and retains at most `limit` entries.
    pub fn from(before: Position, limit: usize) -> Self {
        Log { before, entries: VecDeque::new(), limit }
    }

    /// Returns the position of the latest change.
    pub fn last(&self) -> Position {
        self.entries.back().map_or(self.before, |entry| entry.place)
    }

    /// Appends an entry, which must directly follow the last one.
    pub fn push(&mut self, entry: Entry) {
        self.entries.push_back(entry);
        if self.entries.len() > self.limit
            && let Some(oldest) = self.entries.pop_front()
        {
            self.before = oldest.place;
        }
    }

    /// Returns the entries after a position, or `None` if the position was discarded or is not in this
    /// log.
    pub fn after(&self, place: Position) -> Option<Vec<Entry>> {
        if place == self.before {
            return Some(self.entries.iter().cloned().collect());
        }
        let position = place.number.checked_sub(self.before.number + 1)? as usize;
        let is_known = self.entries.get(position).is_some_and(|entry| entry.place == place);
        is_known.then(|| self.entries.range(position + 1..).cloned().collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn position(epoch: u64, number: u64) -> Position {
        Position { epoch: Epoch(epoch), number }
    }

    #[test]
    fn epochs_increase_and_belong_to_one_member() {
        let mut taken = vec![Epoch(0)];
        for rank in [0, 2, 2, 1, 0] {
            let newest = taken[taken.len() - 1];
            let next = newest.next(rank, 3);
            assert!(next > newest && next.rank(3) == Some(rank));
            taken.push(next);
        }
        assert_eq!(Epoch(0).rank(3), None);
    }

    #[test]
    fn returns_entries_only_after_known_positions() {
        let mut log = Log::from(position(3, 10), 3);
        for (epoch, number) in [(3, 11), (4, 12), (4, 13), (4, 14)] {
            log.push(Entry { place: position(epoch, number), change: Change::Nothing });
        }
        let after = |epoch, number| log.after(position(epoch, number)).map(|entries| entries.len());
        assert_eq!(log.last(), position(4, 14));
        assert_eq!([after(3, 11), after(4, 12), after(4, 14)], [Some(3), Some(2), Some(0)]);
        assert_eq!([after(3, 10), after(3, 12), after(4, 15), after(0, 0)], [None; 4]);
    }
}
