//! What is kept under a key, and which of two versions replaces the other.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serving::NodeId;

#[doc(hidden)]
pub use crate::compat::version::*;

/// How many changes of each coordinator are covered.
pub type VersionVector = BTreeMap<NodeId, u64>;

/// When a version was written, in one of the two senses of the word.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Stamp {
    /// A place in one order of all versions of the key: the last write wins.
    Last {
        /// Microseconds since 1970, or a number higher than all that were seen.
        time: u64,
        /// Makes two writes of the same time different.
        nonce: u64,
    },
    /// What its writer knew. After "Dotted Version Vectors: Logical Clocks for Optimistic
    /// Replication" (Preguiça et al., 2010).
    Causal {
        /// The node that coordinated the write.
        by: NodeId,
        /// Its how-manieth write of the key.
        count: u64,
        /// The writes that this one replaces.
        seen: VersionVector,
    },
}

impl Stamp {
    /// Whether a version with this stamp replaces one with the other.
    fn replaces(&self, other: &Stamp) -> bool {
        match (self, other) {
            (Stamp::Last { .. }, Stamp::Last { .. }) => self > other,
            (Stamp::Causal { seen, .. }, Stamp::Causal { by, count, .. }) => {
                seen.get(by).is_some_and(|seen| seen >= count)
            }
            // A cluster stamps in one way only.
            _ => false,
        }
    }
}

/// A value with its stamp.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Version {
    /// When it was written.
    pub stamp: Stamp,
    /// The value; `None` is a tombstone, which says that the key was deleted, and when.
    pub value: Option<String>,
}

/// The versions of a key that nothing has replaced: one, or several that know nothing of each other.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Versions(Vec<Version>);

impl Versions {
    /// This version alone.
    pub fn one(version: Version) -> Self {
        Versions(vec![version])
    }

    /// Takes over what `other` has and nothing here replaces. Whether that was anything.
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
        // So that equal sets are equal.
        self.0.sort_by(|a, b| a.stamp.cmp(&b.stamp));
        changed
    }

    /// Whether `other` has nothing that is not here, or replaced here.
    pub fn covers(&self, other: &Versions) -> bool {
        let is_known =
            |new: &Version| self.0.iter().any(|old| old.stamp == new.stamp || old.stamp.replaces(&new.stamp));
        other.0.iter().all(is_known)
    }

    /// The values, without tombstones.
    pub fn values(&self) -> impl Iterator<Item = &str> {
        self.0.iter().filter_map(|version| version.value.as_deref())
    }

    /// About how many bytes they take.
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

    /// Whether nothing was ever written.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether there are only tombstones, or nothing.
    pub fn is_deleted(&self) -> bool {
        self.values().next().is_none()
    }

    /// The highest time of a [`Stamp::Last`]; 0 if there is none.
    pub fn time(&self) -> u64 {
        let time = |version: &Version| match version.stamp {
            Stamp::Last { time, .. } => time,
            Stamp::Causal { .. } => 0,
        };
        self.0.iter().map(time).max().unwrap_or_default()
    }

    /// All writes that these versions know of, their own among them.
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

    /// Whatever the order in which they arrive.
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
        // Two clients of one coordinator that read the same replace the same, and not each other.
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
