//! Tells the errors of competing clients from those of a system that does not work.

/// Parts of the errors with which a working system answers clients that compete with each other.
const CONTENTION: [&str; 11] = [
    "insufficient funds",
    "expected value",
    "different value",
    "different version",
    "conflict",
    "concurrent",
    "deadlock",
    "could not serialize",
    "the lock was lost",
    "newer fencing token",
    "no client is the leader",
];

pub(crate) fn is_contention(error: &str) -> bool {
    error.starts_with("held") || CONTENTION.iter().any(|part| error.contains(part))
}
