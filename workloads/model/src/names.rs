//! The names under which one crate stores what another reads.

/// The key in a heal event's evidence that explains why an active fault had no effect. Such a fault
/// counts as skipped.
pub const NO_EFFECT: &str = "no_effect";
/// The directory of a run that has one subdirectory per node.
pub const NODES: &str = "nodes";

/// The field of a lock's grant with the nodes that have agreed, if it needs several.
pub const GRANTED_BY: &str = "granted_by";

/// The varieties of `network` that break single connections.
pub const CONNECTION_FAULTS: [&str; 6] = ["cut", "reset", "half-open", "late", "close", "status"];
