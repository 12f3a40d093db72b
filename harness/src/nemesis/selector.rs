//! Which nodes a fault strikes.

use std::fmt;

use rand::Rng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

#[doc(hidden)]
pub use crate::compat::faults::selector::*;

/// Which nodes a fault strikes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeSelector {
    /// One random node.
    One,
    /// A random minority, of the largest size.
    Minority,
    /// A random majority, of the smallest size.
    Majority,
    /// Whoever says it is primary when the fault begins.
    Primaries,
    /// Whoever does not say so when the fault begins.
    Followers,
    /// Whoever was started within the last moments when the fault begins.
    Recovering,
    /// Every node.
    All,
}

impl NodeSelector {
    /// All aims, in the order of documentation.
    pub const ALL: [NodeSelector; 7] = [
        NodeSelector::One,
        NodeSelector::Minority,
        NodeSelector::Majority,
        NodeSelector::Primaries,
        NodeSelector::Followers,
        NodeSelector::Recovering,
        NodeSelector::All,
    ];

    /// The name on the command line and in files.
    pub const fn name(self) -> &'static str {
        match self {
            NodeSelector::One => "one",
            NodeSelector::Minority => "minority",
            NodeSelector::Majority => "majority",
            NodeSelector::Primaries => "primaries",
            NodeSelector::Followers => "followers",
            NodeSelector::Recovering => "recovering",
            NodeSelector::All => "all",
        }
    }

    /// The aim of this name.
    pub fn named(name: &str) -> Option<Self> {
        NodeSelector::ALL.into_iter().find(|selector| selector.name() == name)
    }

    /// Whether the nodes are known only when the fault begins.
    pub const fn is_resolved_at_injection(self) -> bool {
        matches!(self, NodeSelector::Primaries | NodeSelector::Followers | NodeSelector::Recovering)
    }

    /// Whether it asks who is primary.
    pub const fn depends_on_primaries(self) -> bool {
        matches!(self, NodeSelector::Primaries | NodeSelector::Followers)
    }

    /// The nodes, drawn from `rng`; `None` for those that are known only when the fault begins.
    pub fn draw(self, nodes: &[String], rng: &mut ChaCha8Rng) -> Option<Vec<String>> {
        let n = nodes.len();
        let count = match self {
            NodeSelector::One => 1,
            NodeSelector::Minority => (n - 1) / 2,
            NodeSelector::Majority => n / 2 + 1,
            NodeSelector::All => n,
            NodeSelector::Primaries | NodeSelector::Followers | NodeSelector::Recovering => return None,
        };
        let mut order = nodes.to_vec();
        order.shuffle(rng);
        order.truncate(count.max(1));
        order.sort();
        Some(order)
    }

    /// Any aim: primaries most often, everything at once least.
    pub fn any(rng: &mut ChaCha8Rng) -> Self {
        match rng.random_range(0..8) {
            0 | 1 => NodeSelector::One,
            2 => NodeSelector::Minority,
            3 => NodeSelector::Majority,
            4..=6 => NodeSelector::Primaries,
            _ => NodeSelector::All,
        }
    }

    /// One that leaves a majority in peace.
    pub fn any_minority(rng: &mut ChaCha8Rng) -> Self {
        if rng.random() { NodeSelector::One } else { NodeSelector::Minority }
    }
}

impl fmt::Display for NodeSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
