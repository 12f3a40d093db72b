//! Consistency models and isolation levels by name.

use super::entry::Listed;

/// The consistency models for operations on objects. The first is the default.
pub const OBJECT_CONSISTENCY: &[Listed] = &[
    Listed {
        name: "linearizable",
        summary: "every operation appears to take effect atomically while it runs",
    },
    Listed {
        name: "sequential",
        summary: "all operations fit one order that respects each process's order; ignores real time",
    },
    Listed {
        name: "sequential-per-key",
        summary: "sequential consistency of each key separately, which is weaker",
    },
    Listed { name: "staleness", summary: "measures how far reads lag, in writes and milliseconds" },
];

/// The levels that [`isolation_by_name`](super::isolation_by_name) accepts, from weaker to stronger.
/// `snapshot-isolation` and the levels after it use a bounded search.
pub const TRANSACTION_CONSISTENCY: &[Listed] = &[
    Listed {
        name: "read-your-writes",
        summary: "a session reads its own last write to a key, or a later one",
    },
    Listed {
        name: "monotonic-reads",
        summary: "a session never reads an older version of a key than before",
    },
    Listed { name: "monotonic-writes", summary: "a session's writes become visible in order" },
    Listed {
        name: "writes-follow-reads",
        summary: "a write is only visible together with the writes that its session had read",
    },
    Listed { name: "pram", summary: "each session sees every other session's writes in order" },
    Listed {
        name: "read-committed",
        summary: "after reading from transaction T, a reader sees no value that T overwrote",
    },
    Listed {
        name: "read-atomic",
        summary: "a transaction sees all or none of another's writes, and all of its session's",
    },
    Listed { name: "weak-causal", summary: "causes are seen before effects" },
    Listed {
        name: "causal-memory",
        summary: "weak-causal, and each session has one order that explains all its reads",
    },
    Listed { name: "causal", summary: "weak-causal, and all sessions agree on the order of writes" },
    Listed {
        name: "snapshot-isolation",
        summary: "each transaction reads from one snapshot; concurrent ones write different keys",
    },
    Listed {
        name: "strong-session-snapshot-isolation",
        summary: "snapshot isolation, with snapshots that include the session's earlier transactions",
    },
    Listed {
        name: "strong-snapshot-isolation",
        summary: "snapshot isolation, with snapshots that include all completed transactions",
    },
    Listed { name: "serializable", summary: "some serial order of the transactions explains all reads" },
    Listed {
        name: "strong-session-serializable",
        summary: "serializable, in an order that respects each session",
    },
    Listed { name: "strict-serializable", summary: "serializable, in an order that respects real time" },
];
