//! Assigns keys to nodes by consistent hashing with virtual nodes.
//!
//! Based on "Consistent Hashing and Random Trees" (Karger et al., 1997) and §4.2 of "Dynamo: Amazon's
//! Highly Available Key-value Store" (DeCandia et al., 2007).

use std::collections::BTreeSet;

use serving::NodeId;

#[doc(hidden)]
pub use crate::compat::ring::*;

/// The number of ring positions per node. With 64, the fullest of five nodes exceeds its fair share by a
/// sixth.
const VIRTUAL_NODES: u64 = 64;

/// A consistent hash ring.
#[derive(Clone, Debug, Default)]
pub struct Ring {
    /// Sorted by hash. Each virtual node owns the range from its predecessor up to itself.
    points: Vec<(u64, NodeId)>,
    /// The replication factor, N.
    copies: usize,
}

impl Ring {
    /// Creates a ring that stores each key on `copies` nodes, or on all nodes if there are fewer.
    pub fn new(nodes: impl IntoIterator<Item = NodeId>, copies: usize) -> Self {
        let points_of = |node: NodeId| {
            (0..VIRTUAL_NODES).map(move |n| (ring_hash(format!("{node}/{n}").as_bytes()), node))
        };
        let mut points: Vec<_> = nodes.into_iter().flat_map(points_of).collect();
        points.sort_unstable();
        Ring { points, copies }
    }

    /// Returns all nodes in preference order for `key`.
    pub fn preference(&self, key: &str) -> impl Iterator<Item = NodeId> {
        let at = ring_hash(key.as_bytes());
        self.from(self.points.partition_point(|(point, _)| *point < at))
    }

    /// Returns the nodes that store `key`.
    pub fn replicas(&self, key: &str) -> BTreeSet<NodeId> {
        self.preference(key).take(self.copies).collect()
    }

    /// Returns all distinct replica sets.
    pub fn replica_sets(&self) -> BTreeSet<BTreeSet<NodeId>> {
        (0..self.points.len()).map(|start| self.from(start).take(self.copies).collect()).collect()
    }

    fn from(&self, start: usize) -> impl Iterator<Item = NodeId> {
        let (before, after) = self.points.split_at(start);
        let mut passed = BTreeSet::new();
        after.iter().chain(before).map(|(_, node)| *node).filter(move |node| passed.insert(*node))
    }
}

/// Hashes bytes to a ring position with FNV-1a and the MurmurHash3 finalizer. Without the finalizer,
/// names that differ only at the end would be adjacent.
pub fn ring_hash(bytes: &[u8]) -> u64 {
    let fnv = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
    let mut hash = bytes.iter().copied().fold(0xcbf2_9ce4_8422_2325, fnv);
    for factor in [0xff51_afd7_ed55_8ccd, 0xc4ce_b9fe_1a85_ec53] {
        hash = (hash ^ (hash >> 33)).wrapping_mul(factor);
    }
    hash ^ (hash >> 33)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    fn nodes(count: usize) -> Vec<NodeId> {
        (1..=count).map(|n| format!("n{n}").parse().expect("a name")).collect()
    }

    #[test]
    fn keys_are_spread_evenly_and_few_move_when_a_node_joins() {
        let (five, six) = (Ring::new(nodes(5), 3), Ring::new(nodes(6), 3));
        let mut share: BTreeMap<NodeId, usize> = BTreeMap::new();
        let mut moved = 0;
        for key in (0..10_000).map(|n| format!("r{n}")) {
            let (before, after) = (five.replicas(&key), six.replicas(&key));
            assert_eq!((before.len(), after.len()), (3, 3));
            before.iter().for_each(|node| *share.entry(*node).or_default() += 1);
            assert!(after.difference(&before).count() <= 1, "one node joined");
            moved += after.difference(&before).count();
        }
        assert!(share.values().all(|keys| (4000..8000).contains(keys)), "{share:?}");
        assert!((3000..7000).contains(&moved), "{moved}");
    }

    #[test]
    fn small_ring_stores_every_key_on_every_node() {
        let ring = Ring::new(nodes(2), 3);
        assert_eq!(ring.replicas("x").len(), 2);
        assert_eq!(ring.replica_sets().len(), 1);
        assert_eq!(Ring::default().replicas("x").len(), 0);
    }
}
