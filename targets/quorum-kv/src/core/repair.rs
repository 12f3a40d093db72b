//! Anti-entropy: replicas compare Merkle trees to repair keys that are never read.
//!
//! Based on §4.7 of the Dynamo paper (Merkle, 1987). Two nodes compare their shared keys in three steps:
//! the hashes of 16 branches, the hashes of the 16 leaves of each differing branch, and the versions in
//! each differing leaf.

use std::collections::BTreeMap;
use std::time::Duration;

use rand::seq::IndexedRandom;
use serde::{Deserialize, Serialize};
use serving::{NodeId, wire};

use super::replica::MAX_BATCH_BYTES;
use super::{Call, Data, Node};
use crate::ring::ring_hash;

/// The time between anti-entropy exchanges.
pub(super) const INTERVAL: Duration = Duration::from_secs(1);

/// One level of the Merkle tree comparison.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Summary {
    /// The hashes of all branches that have keys.
    Branches(BTreeMap<u8, u64>),
    /// The hashes of the leaves of some branches.
    Leaves {
        /// The branches that differ.
        branches: Vec<u8>,
        /// The hashes of their non-empty leaves.
        leaves: BTreeMap<u8, u64>,
    },
    /// All versions of some leaves.
    Versions {
        /// The leaves that differ.
        leaves: Vec<u8>,
        /// The keys and versions in those leaves.
        data: Data,
        /// Whether the receiver should reply with its own versions.
        wants_answer: bool,
    },
}

fn leaf_of(key: &str) -> u8 {
    (ring_hash(key.as_bytes()) >> 56) as u8
}

fn branch_of(leaf: u8) -> u8 {
    leaf >> 4
}

impl Node {
    /// Starts an exchange with a random live member.
    pub(super) fn begin_repair(&mut self) {
        let others = self.layout.views().now.members.keys();
        let others: Vec<NodeId> =
            others.copied().filter(|id| *id != self.config.id && !self.detector.is_down(*id)).collect();
        if let Some(other) = others.choose(&mut self.rng).copied()
            && self.is_member()
        {
            let branches = branches(&self.leaves(other));
            self.call(other, Call::Compare(Summary::Branches(branches)));
        }
    }

    pub(super) fn on_compare(&mut self, from: NodeId, summary: Summary) {
        let answer = match summary {
            Summary::Branches(remote) => {
                let leaves = self.leaves(from);
                let branches = differing(&branches(&leaves), &remote);
                let leaves = leaves.into_iter().filter(|(leaf, _)| branches.contains(&branch_of(*leaf)));
                Summary::Leaves { leaves: leaves.collect(), branches }
            }
            Summary::Leaves { branches, leaves: remote } => {
                let mut local = self.leaves(from);
                local.retain(|leaf, _| branches.contains(&branch_of(*leaf)));
                let (leaves, data) = self.some_leaves(from, differing(&local, &remote));
                Summary::Versions { leaves, data, wants_answer: true }
            }
            Summary::Versions { leaves, data, wants_answer } => {
                self.replica.merge(data, &mut self.out);
                if !wants_answer {
                    return;
                }
                Summary::Versions { data: self.shared(from, &leaves), leaves, wants_answer: false }
            }
        };
        let has_something = match &answer {
            Summary::Branches(_) => true,
            Summary::Leaves { branches: which, .. } | Summary::Versions { leaves: which, .. } => {
                !which.is_empty()
            }
        };
        if has_something {
            self.call(from, Call::Compare(answer));
        }
    }

    /// Returns the leaf hashes of the keys that this node shares with `other`.
    fn leaves(&self, other: NodeId) -> BTreeMap<u8, u64> {
        let mut leaves = BTreeMap::new();
        for (key, versions) in self.replica.all().iter().filter(|(key, _)| self.share(other, key)) {
            // A sum is independent of the key order.
            let hash = leaves.entry(leaf_of(key)).or_insert(0u64);
            *hash = hash.wrapping_add(ring_hash(&wire::encode(&(key, versions))));
        }
        leaves
    }

    /// Returns as many of `leaves` as fit in one message, with their versions.
    fn some_leaves(&self, other: NodeId, leaves: Vec<u8>) -> (Vec<u8>, Data) {
        let (mut some, mut data, mut bytes) = (Vec::new(), Data::new(), 0);
        for leaf in leaves {
            let versions = self.shared(other, &[leaf]);
            bytes += versions.iter().map(|(key, versions)| key.len() + versions.size()).sum::<usize>();
            if bytes > MAX_BATCH_BYTES && !some.is_empty() {
                break;
            }
            some.push(leaf);
            data.extend(versions);
        }
        (some, data)
    }

    fn shared(&self, other: NodeId, leaves: &[u8]) -> Data {
        let all = self.replica.all().iter();
        let some = all.filter(|(key, _)| leaves.contains(&leaf_of(key)) && self.share(other, key));
        some.map(|(key, versions)| (key.clone(), versions.clone())).collect()
    }

    fn share(&self, other: NodeId, key: &str) -> bool {
        self.layout.belongs_to(key, other) && self.layout.belongs_to(key, self.config.id)
    }
}

fn branches(leaves: &BTreeMap<u8, u64>) -> BTreeMap<u8, u64> {
    let mut branches = BTreeMap::new();
    for (leaf, hash) in leaves {
        let branch = branches.entry(branch_of(*leaf)).or_insert(0u64);
        *branch = ring_hash(&wire::encode(&(*branch, leaf, hash)));
    }
    branches
}

fn differing(local: &BTreeMap<u8, u64>, remote: &BTreeMap<u8, u64>) -> Vec<u8> {
    (0..=u8::MAX).filter(|which| local.get(which) != remote.get(which)).collect()
}
