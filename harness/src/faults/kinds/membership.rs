//! Varieties of the `membership` fault.

use serde::{Deserialize, Serialize};

use super::variety::{Definition, Variety, effect, varieties};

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
pub const VARIETIES: &[Variety] = &varieties::<_, { TABLE.len() }>(TABLE);

const TABLE: &[Definition<Change>] = &[
    Definition::fair(
        Change::Remove.name(),
        "removes a member, which later rejoins without data",
        None,
        Change::Remove,
    ),
    Definition::fair(
        Change::Replace.name(),
        "replaces a member with an empty node of the same name",
        None,
        Change::Replace,
    ),
    // Opt-in because the rest of the run has one node less.
    Definition::opt_in(
        Change::Add.name(),
        "adds the last node, which starts outside the cluster, and later removes it",
        None,
        Change::Add,
    ),
];

/// Looks up a change by the name of its variety.
///
/// # Panics
/// Panics if `variety` is not in [`VARIETIES`].
pub fn named(variety: &str) -> Change {
    *effect(TABLE, variety)
}
