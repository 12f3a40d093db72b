//! The checkers by name.

use super::entry::{Entry, Listed, build, listing};
use crate::checker::Checker;
use crate::invariants::{self, SetGuarantee};
use crate::staleness::Staleness;
use crate::stats::StatsChecker;
use crate::transactions;

/// All checkers.
pub const CHECKERS: &[Listed] = &listing::<_, { TABLE.len() }>(TABLE);

pub(super) const TABLE: &[Entry<Box<dyn Checker>>] = &[
    Entry::name_only(
        "linearizable",
        "every operation appears to take effect atomically while it runs; needs a model",
    ),
    Entry::name_only(
        "sequential",
        "all operations fit one order that respects each process's order; needs a model",
    ),
    Entry::name_only(
        "sequential-per-key",
        "sequential consistency of each key separately, which is weaker; needs a model",
    ),
    Entry::keyed("staleness", "measures how far reads lag, in writes and milliseconds", || {
        Box::new(Staleness::default())
    }),
    Entry::new("set-full", "no read of a set shows lost, duplicated or unexpected elements", || {
        Box::new(invariants::SetFull { promise: SetGuarantee::Durable })
    }),
    Entry::new(
        "set-full-per-element",
        "set-full, and each read contains all elements acknowledged before it began",
        || Box::new(invariants::SetFull { promise: SetGuarantee::PerElement }),
    ),
    Entry::new(
        "set-full-linearizable",
        "set-full-per-element, and all adds and reads take effect in one order",
        || Box::new(invariants::SetFull { promise: SetGuarantee::Linearizable }),
    ),
    Entry::new("set", "the final read contains every acknowledged element and no unexpected one", || {
        Box::new(invariants::FinalSet)
    }),
    Entry::new("queue", "every dequeued element was enqueued, and is dequeued only once", || {
        Box::new(invariants::Queue)
    }),
    Entry::new("total-queue", "every acknowledged enqueue is dequeued or drained at the end", || {
        Box::new(invariants::TotalQueue::default())
    }),
    Entry::new("counter", "every read lies within the bounds set by the updates", || {
        Box::new(invariants::CounterBounds::default())
    }),
    Entry::new("unique-ids", "no id is issued twice", || Box::new(invariants::UniqueIds)),
    Entry::new("bank", "transfers never change the sum of all balances", || {
        Box::new(invariants::Bank::default())
    }),
    Entry::new("long-fork", "no two reads see two writes in opposite orders", || {
        Box::new(invariants::LongFork::default())
    }),
    Entry::new("causal", "a register's reads and writes keep their causal order", || {
        Box::new(invariants::Causal)
    }),
    Entry::new("causal-reverse", "writes become visible in real-time order", || {
        Box::new(invariants::CausalReverse::CAUSAL_REVERSE)
    }),
    Entry::new("comments", "CockroachDB's name for causal-reverse", || {
        Box::new(invariants::CausalReverse::COMMENTS)
    }),
    Entry::keyed("adya-g2", "at most one of two conflicting conditional inserts commits", || {
        Box::new(invariants::AdyaG2)
    }),
    Entry::new("monotonic", "values increase in timestamp order", || {
        Box::new(invariants::Monotonic::default())
    }),
    Entry::keyed("sequential-writes", "the writes of one client become visible in order", || {
        Box::new(invariants::SequentialWrites)
    }),
    Entry::new("kafka", "partitioned logs do not lose, duplicate, reorder or skip messages", || {
        Box::new(invariants::Kafka::default())
    }),
    Entry::new("lock-safety", "a lock has at most one holder, and stale fencing tokens are rejected", || {
        Box::new(invariants::LockSafety::default())
    }),
    Entry::new("lock-progress", "a lock becomes available again after its holder crashes", || {
        Box::new(invariants::LockProgress::default())
    }),
    Entry::keyed("lock-waits", "clients that take several locks do not deadlock", || {
        Box::new(invariants::LockWaits)
    }),
    Entry::new("leader-election", "each term has at most one leader, and terms never decrease", || {
        Box::new(invariants::LeaderElection::default())
    }),
    Entry::new("convergence", "all replicas return the same value after the last update", || {
        Box::new(invariants::Convergence::default())
    }),
    Entry::new("durability", "acknowledged writes survive until the final reads", || {
        Box::new(invariants::Durability)
    }),
    Entry::new("atomic-commit", "all participants of a transaction reach the same, final decision", || {
        Box::new(invariants::AtomicCommit)
    }),
    Entry::new("watch", "watchers receive every change once and in order", || {
        Box::new(invariants::WatchDelivery::default())
    }),
    Entry::new(
        "list-append",
        "finds Elle's anomalies in transactions on lists; strict serializability by default",
        || Box::new(transactions::ListAppend::default()),
    ),
    Entry::new("rw-register", "like list-append, for transactions that read and write registers", || {
        Box::new(transactions::RwRegister::default())
    }),
    Entry::new("closed-predicate", "like list-append, for predicate reads over a known set of keys", || {
        Box::new(transactions::ClosedPredicate::default())
    }),
    Entry::keyed("stats", "counts, latencies and errors; every function must succeed at least once", || {
        Box::new(StatsChecker)
    }),
];

/// Returns the named checker, or `None` if the name is unknown or the checker needs a model.
///
/// The prefix `per-key-` checks each key of `[key, value]` operations separately.
pub fn checker_by_name(name: &str) -> Option<Box<dyn Checker>> {
    if let Some(inner) = name.strip_prefix("per-key-") {
        // The prefix cannot be repeated; use a composite key instead.
        let inner = checker_by_name(inner).filter(|_| !inner.starts_with("per-key-"))?;
        return Some(Box::new(invariants::PerKeyChecker::new(inner)));
    }
    build(TABLE, name)
}
