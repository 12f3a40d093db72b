//! The order of changes: a place for each, and the latest of them for backups that lag.
//!
//! Two servers that have a change at the same place have the same changes before it, as in Raft (Ongaro
//! and Ousterhout 2014, §5.3). So a place says all about what a server has, and the changes themselves
//! need not be kept.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

#[doc(hidden)]
pub use crate::compat::log::*;

/// The time in office of one primary. 0 is the time before the first.
///
/// No two servers ever have the same: epochs are dealt out to members in turn.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Epoch(pub u64);

impl Epoch {
    /// The next epoch that belongs to the member with this rank, of so many.
    pub fn next(self, rank: usize, members: usize) -> Epoch {
        let members = members.max(1) as u64;
        Epoch((self.0 / members + 1) * members + rank as u64)
    }

    /// The rank of the member to whom it belongs, of so many; `None` before the first.
    pub fn rank(self, members: usize) -> Option<usize> {
        (self.0 > 0).then(|| (self.0 % members.max(1) as u64) as usize)
    }
}

/// Where a change stands. The greater of two is the newer, and whoever has it lacks nothing that was
/// confirmed before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    /// Whose primary ordered it.
    pub epoch: Epoch,
    /// How many changes there are up to it.
    pub number: u64,
}

/// What a change does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Change {
    /// Nothing: a primary begins with it, so that there is a change of its own epoch to be confirmed.
    Nothing,
    /// Puts a value under a key.
    Put {
        /// Which.
        key: String,
        /// The value.
        value: String,
    },
    /// Deletes a key.
    Delete {
        /// Which.
        key: String,
    },
}

/// A change in its place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Where it stands.
    pub place: Position,
    /// What it does.
    pub change: Change,
}

/// The latest changes.
#[derive(Debug)]
pub struct Log {
    /// The place before the first that is kept.
    before: Position,
    entries: VecDeque<Entry>,
    limit: usize,
}

impl Log {
    /// Goes on from a place, and keeps at most so many changes.
    pub fn from(before: Position, limit: usize) -> Self {
        Log { before, entries: VecDeque::new(), limit }
    }

    /// The place of the latest change.
    pub fn last(&self) -> Position {
        self.entries.back().map_or(self.before, |entry| entry.place)
    }

    /// Appends a change, which must be the next.
    pub fn push(&mut self, entry: Entry) {
        self.entries.push_back(entry);
        if self.entries.len() > self.limit
            && let Some(oldest) = self.entries.pop_front()
        {
            self.before = oldest.place;
        }
    }

    /// What follows a place; `None` if that is forgotten, or was never part of this order.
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
