//! Versioned values and their order.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serving::NodeId;

#[doc(hidden)]
pub use crate::compat::version::*;

/// The number of writes seen from each coordinator.
pub type VersionVector = BTreeMap<NodeId, u64>;

/// Orders the versions of a key, either totally or causally.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Stamp {
    /// A position in a total order, for last-write-wins.
    Last {
        /// Microseconds since the Unix epoch, or a logical timestamp.
        time: u64,
        /// Breaks ties between writes with the same time.
        nonce: u64,
    },
    /// A causal stamp, as in "Dotted Version Vectors: Logical Clocks for Optimistic Replication"
    /// (Preguiça et al., 2010).
    Causal {
        /// The node that coordinated the write.
        by: NodeId,
        /// The coordinator's write counter for this key.
        count: u64,
        /// The writes that this one replaces.
        seen: VersionVector,
    },
}

impl Stamp {
    /// Returns whether this stamp supersedes `other`.
    fn replaces(&self, other: &Stamp) -> bool {
        match (self, other) {
            (Stamp::Last { .. }, Stamp::Last { .. }) => self > other,
            (Stamp::Causal { seen, .. }, Stamp::Causal { by, count, .. }) => {
                seen.get(by).is_some_and(|seen| seen >= count)
            }
            // A cluster never mixes the two kinds of stamp.
            _ => false,
        }
    }
}

/// A value with its stamp.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    /// Orders this version relative to others.
    pub stamp: Stamp,
    /// The value, or `None` for a tombstone.
    pub value: Option<String>,
}

/// The current versions of a key. There are several if writes were concurrent.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versions(Vec<Version>);

impl Versions {
    /// Creates a set with a single version.
    pub fn one(version: Version) -> Self {
        Versions(vec![version])
    }

    /// Adds the versions of `other` that are not superseded. Returns whether anything changed.
    pub fn merge(&mut self, other: &Versions) -> bool {
        let mut changed = false;
        for new in &other.0 {
            let is_old = |old: &Version| old.stamp == new.stamp || old.stamp.replaces(&new.stamp);
            if !self.0.iter().any(is_old) {
                self.0.retain(|old| !new.stamp.replaces(&old.stamp));
                self.0.push(new.clone());
                changed = true;
            }
        }
        // Sort so that equal sets compare equal.
        self.0.sort_by(|a, b| a.stamp.cmp(&b.stamp));
        changed
    }

    /// Returns whether every version in `other` is present or superseded here.
    pub fn covers(&self, other: &Versions) -> bool {
        let is_known =
            |new: &Version| self.0.iter().any(|old| old.stamp == new.stamp || old.stamp.replaces(&new.stamp));
        other.0.iter().all(is_known)
    }

    /// Returns the values, skipping tombstones.
    pub fn values(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|version| version.value.as_deref())
    }

    /// Returns the approximate encoded size in bytes.
    pub fn size(&self) -> usize {
        let size = |version: &Version| {
            let stamp = match &version.stamp {
                Stamp::Last { .. } => 24,
                Stamp::Causal { seen, .. } => 48 * (seen.len() + 1),
            };
            stamp + version.value.as_ref().map_or(0, String::len)
        };
        self.0.iter().map(size).sum()
    }

    /// Returns whether there are no versions, not even tombstones.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns whether there are no versions other than tombstones.
    pub fn is_deleted(&self) -> bool {
        self.values().next().is_none()
    }

    /// Returns the highest time of a [`Stamp::Last`], or 0 if there is none.
    pub fn time(&self) -> u64 {
        let time = |version: &Version| match version.stamp {
            Stamp::Last { time, .. } => time,
            Stamp::Causal { .. } => 0,
        };
        self.0.iter().map(time).max().unwrap_or_default()
    }

    /// Returns a version vector that covers these versions and their causal past.
    pub fn seen(&self) -> VersionVector {
        let mut clock = VersionVector::new();
        let mut see = |by: NodeId, count: u64| {
            let known = clock.entry(by).or_default();
            *known = count.max(*known);
        };
        for version in &self.0 {
            if let Stamp::Causal { by, count, seen } = &version.stamp {
                see(*by, *count);
                seen.iter().for_each(|(by, count)| see(*by, *count));
            }
        }
        clock
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(name: &str) -> NodeId {
        name.parse().expect("a name")
    }

    fn last(time: u64, nonce: u64, value: &str) -> Versions {
        let stamp = Stamp::Last { time, nonce };
        Versions::one(Version { stamp, value: Some(value.to_owned()) })
    }

    fn causal(by: &str, count: u64, seen: &[(&str, u64)], value: &str) -> Versions {
        let seen = seen.iter().map(|(by, count)| (node(by), *count)).collect();
        let stamp = Stamp::Causal { by: node(by), count, seen };
        Versions::one(Version { stamp, value: Some(value.to_owned()) })
    }

    /// Merges the versions and asserts that the reverse order gives the same result.
    fn merged(versions: &[Versions]) -> Vec<String> {
        let (mut forwards, mut backwards) = (Versions::default(), Versions::default());
        for (first, last) in versions.iter().zip(versions.iter().rev()) {
            forwards.merge(first);
            backwards.merge(last);
        }
        assert_eq!(forwards, backwards);
        assert!(versions.iter().all(|v| forwards.covers(v)));
        forwards.values().map(str::to_owned).collect()
    }

    #[test]
    fn last_write_wins_and_nonce_breaks_ties() {
        assert_eq!(merged(&[last(1, 9, "a"), last(2, 1, "b"), last(2, 3, "c")]), ["c"]);
    }

    #[test]
    fn concurrent_writes_become_siblings() {
        let (a1, b1) = (causal("a", 1, &[], "x"), causal("b", 1, &[], "y"));
        assert_eq!(merged(&[a1.clone(), b1.clone()]), ["x", "y"]);
        let both = causal("a", 2, &[("a", 1), ("b", 1)], "z");
        assert_eq!(merged(&[a1.clone(), b1.clone(), both]), ["z"]);
        // Two writes with the same coordinator and context supersede that context, but not each other.
        let (a2, a3) = (causal("a", 2, &[("a", 1)], "p"), causal("a", 3, &[("a", 1)], "q"));
        assert_eq!(merged(&[a1, a2, a3]), ["p", "q"]);
    }

    #[test]
    fn tombstone_supersedes_older_write() {
        let mut versions = last(5, 0, "a");
        let deleted = Versions::one(Version { stamp: Stamp::Last { time: 6, nonce: 0 }, value: None });
        assert!(versions.merge(&deleted));
        assert!(!versions.merge(&last(5, 0, "a")));
        assert!(versions.is_deleted() && !versions.is_empty());
    }
}
