//! Node selectors, which choose the nodes that a fault affects.

use std::fmt;

use rand::Rng;
use rand::seq::SliceRandom;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

/// Chooses the nodes that a fault affects. It is written after `@` in `--faults`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NodeSelector {
    /// One random node.
    One,
    /// A random minority of the largest possible size.
    Minority,
    /// A random majority of the smallest possible size.
    Majority,
    /// The nodes that report being primary when the fault is injected.
    Primaries,
    /// The nodes that do not report being primary when the fault is injected.
    Followers,
    /// The nodes whose server was started shortly before the fault is injected.
    Recovering,
    /// Every node.
    All,
}

impl NodeSelector {
    /// All selectors, in documentation order.
    pub const ALL: [NodeSelector; 7] = [
        NodeSelector::One,
        NodeSelector::Minority,
        NodeSelector::Majority,
        NodeSelector::Primaries,
        NodeSelector::Followers,
        NodeSelector::Recovering,
        NodeSelector::All,
    ];

    /// Returns the name used on the command line and in files.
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

    /// Looks up a selector by name.
    pub fn named(name: &str) -> Option<Self> {
        NodeSelector::ALL.into_iter().find(|selector| selector.name() == name)
    }

    /// Returns whether the nodes are known only when the fault is injected.
    pub const fn is_resolved_at_injection(self) -> bool {
        matches!(self, NodeSelector::Primaries | NodeSelector::Followers | NodeSelector::Recovering)
    }

    /// Returns whether the selection depends on which nodes are primary.
    pub const fn depends_on_primaries(self) -> bool {
        matches!(self, NodeSelector::Primaries | NodeSelector::Followers)
    }

    /// Draws the nodes from `rng`. Returns `None` for selectors that are resolved at injection.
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

    /// Draws a random selector, favouring `primaries` and `one`.
    pub fn any(rng: &mut ChaCha8Rng) -> Self {
        match rng.random_range(0..8) {
            0 | 1 => NodeSelector::One,
            2 => NodeSelector::Minority,
            3 => NodeSelector::Majority,
            4..=6 => NodeSelector::Primaries,
            _ => NodeSelector::All,
        }
    }

    /// Draws a random selector that leaves a majority unaffected.
    pub fn any_minority(rng: &mut ChaCha8Rng) -> Self {
        if rng.random() { NodeSelector::One } else { NodeSelector::Minority }
    }
}

impl fmt::Display for NodeSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
