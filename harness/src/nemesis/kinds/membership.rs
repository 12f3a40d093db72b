//! Varieties of the `membership` fault.

use serde::{Deserialize, Serialize};

use crate::nemesis::class::Variety;

/// A membership change. Each of its steps waits until the cluster confirms it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Change {
    /// Removes and stops the node. When the fault is healed, the node rejoins with its data wiped.
    Remove,
    /// Removes the node, wipes it and adds it back at once, as when a broken machine is replaced.
    Replace,
    /// Adds a node that was excluded before the load began. When the fault is healed, the node leaves
    /// again.
    Add,
}

impl Change {
    /// Returns the name of the variety.
    pub const fn name(self) -> &'static str {
        match self {
            Change::Remove => "remove",
            Change::Replace => "replace",
            Change::Add => "add",
        }
    }
}

/// The varieties of `membership`.
pub const VARIETIES: &[Variety] = &[
    Variety {
        name: "remove",
        summary: "removes a member, which later rejoins without data",
        amount: None,
        fair: true,
    },
    Variety {
        name: "replace",
        summary: "replaces a member with an empty node of the same name",
        amount: None,
        fair: true,
    },
    Variety {
        name: "add",
        summary: "adds the last node, which starts outside the cluster, and later removes it",
        amount: None,
        // The rest of the run would have one node less.
        fair: false,
    },
];

/// Looks up a change by the name of its variety.
pub fn named(variety: &str) -> Change {
    [Change::Remove, Change::Add]
        .into_iter()
        .find(|change| change.name() == variety)
        .unwrap_or(Change::Replace)
}
