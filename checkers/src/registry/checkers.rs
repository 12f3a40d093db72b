//! The checkers by name, and what is known about each.

use super::entry::{Entry, Listed, build, listing};
use super::facts::{Clients, Facts, FinalReads, Keys, Requests, Subject, UndoneBy, Unique};
use crate::checker::Checker;
use crate::invariants::{self, SetGuarantee};
use crate::sessions::{CausalOrder, ReadYourWrites};
use crate::staleness::Staleness;
use crate::stats::StatsChecker;
use crate::transactions;

/// All checkers.
pub const CHECKERS: &[Listed] = &listing::<_, _, { TABLE.len() }>(TABLE);

pub(super) const TABLE: &[Entry<Box<dyn Checker>>] = &[
    Entry::name_only(
        "linearizable",
        "every operation appears to take effect atomically while it runs; needs a model",
        Facts {
            subject: Subject::State,
            keys: Keys::One,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests: Requests::ANY,
        },
    ),
    Entry::name_only(
        "sequential",
        "all operations fit one order that respects each process's order; needs a model",
        Facts {
            subject: Subject::Other,
            keys: Keys::One,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests: Requests::ANY,
        },
    ),
    Entry::name_only(
        "sequential-per-key",
        "sequential consistency of each key separately, which is weaker; needs a model",
        Facts {
            subject: Subject::Other,
            keys: Keys::One,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests: Requests::ANY,
        },
    ),
    Entry::new(
        "staleness",
        "measures how far reads lag, in writes and milliseconds",
        Facts {
            subject: Subject::Lag,
            keys: Keys::Accepted,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests: Requests::of("write put", "read get").unique(Unique::Values).pair_reads(),
        },
        || Box::new(Staleness::default()),
    ),
    Entry::new(
        "read-your-writes",
        "a client never reads a register value that it has overwritten",
        Facts {
            subject: Subject::Other,
            keys: Keys::Pairs,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::OwnNode,
            requests: Requests::of("write cas put", "read get").bare_reads(),
        },
        || Box::new(ReadYourWrites),
    ),
    Entry::new(
        "causal-order",
        "a read of a set has all that the clients who added its elements had seen",
        Facts {
            subject: Subject::Other,
            keys: Keys::One,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::OwnNode,
            requests: Requests::of("add", "read").unique(Unique::Values).bare_reads(),
        },
        || Box::new(CausalOrder),
    ),
    Entry::new(
        "set-full",
        "no read of a set shows lost, duplicated or unexpected elements",
        Facts {
            subject: Subject::Elements,
            keys: Keys::One,
            undone_by: UndoneBy::FinalReads,
            final_reads: FinalReads::Decide,
            clients: Clients::Free,
            requests: Requests::of("add", "read").unique(Unique::Values).bare_reads(),
        },
        || Box::new(invariants::SetFull { promise: SetGuarantee::Durable }),
    ),
    Entry::new(
        "set-full-per-element",
        "set-full, and each read contains all elements acknowledged before it began",
        Facts {
            subject: Subject::Elements,
            keys: Keys::One,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Classify,
            clients: Clients::Free,
            requests: Requests::of("add", "read").unique(Unique::Values).bare_reads(),
        },
        || Box::new(invariants::SetFull { promise: SetGuarantee::PerElement }),
    ),
    Entry::new(
        "set-full-linearizable",
        "set-full-per-element, and all adds and reads take effect in one order",
        Facts {
            subject: Subject::Elements,
            keys: Keys::One,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Classify,
            clients: Clients::Free,
            requests: Requests::of("add", "read").unique(Unique::Values).bare_reads(),
        },
        || Box::new(invariants::SetFull { promise: SetGuarantee::Linearizable }),
    ),
    Entry::new(
        "set",
        "the final read contains every acknowledged element and no unexpected one",
        Facts {
            subject: Subject::FinalElements,
            keys: Keys::One,
            undone_by: UndoneBy::FinalReads,
            final_reads: FinalReads::Decide,
            clients: Clients::Free,
            requests: Requests::of("add", "read").unique(Unique::Values).bare_reads(),
        },
        || Box::new(invariants::FinalSet),
    ),
    Entry::new(
        "queue",
        "every dequeued element was enqueued, and is dequeued only once",
        Facts {
            subject: Subject::Other,
            keys: Keys::One,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests: Requests::of("enqueue", "dequeue drain").unique(Unique::Values).bare_reads(),
        },
        || Box::new(invariants::Queue),
    ),
    Entry::new(
        "total-queue",
        "every acknowledged enqueue is dequeued or drained at the end",
        Facts {
            subject: Subject::Other,
            keys: Keys::One,
            undone_by: UndoneBy::FinalReads,
            final_reads: FinalReads::Drain,
            clients: Clients::Free,
            requests: Requests::of("enqueue", "dequeue drain").unique(Unique::Values).bare_reads(),
        },
        || Box::new(invariants::TotalQueue::default()),
    ),
    Entry::new(
        "counter",
        "every read lies within the bounds set by the updates",
        Facts {
            subject: Subject::Totals,
            keys: Keys::One,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::DecideIfSettling,
            clients: Clients::Free,
            requests: Requests::of("add increment decrement", "read").bare_reads(),
        },
        || Box::new(invariants::CounterBounds::default()),
    ),
    Entry::new(
        "final-counter",
        "counter, but only for the last read of each node, so replicas may lag",
        Facts {
            subject: Subject::Totals,
            keys: Keys::One,
            undone_by: UndoneBy::Anything,
            final_reads: FinalReads::Decide,
            clients: Clients::Free,
            requests: Requests::of("add increment decrement", "read").bare_reads(),
        },
        || Box::new(invariants::counter::FinalCounter::default()),
    ),
    Entry::new(
        "counter-order",
        "no two reads see the increments of several counters in opposite orders",
        Facts {
            subject: Subject::Other,
            keys: Keys::One,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests: Requests::of("inc", "read"),
        },
        || Box::new(invariants::counter_order::CounterOrder),
    ),
    Entry::new(
        "unique-ids",
        "no id is issued twice",
        Facts {
            subject: Subject::Other,
            keys: Keys::One,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests: Requests::ANY,
        },
        || Box::new(invariants::UniqueIds),
    ),
    Entry::new(
        "bank",
        "transfers never change the sum of all balances",
        Facts {
            subject: Subject::Totals,
            keys: Keys::One,
            undone_by: UndoneBy::FinalReads,
            final_reads: FinalReads::DecideIfPresent,
            clients: Clients::Free,
            requests: Requests::of("transfer", "read"),
        },
        || Box::new(invariants::Bank::default()),
    ),
    Entry::new(
        "growing-bank",
        "bank, but the answer to a transfer may name a new account as the destination",
        Facts {
            subject: Subject::Totals,
            keys: Keys::One,
            undone_by: UndoneBy::FinalReads,
            final_reads: FinalReads::DecideIfPresent,
            clients: Clients::Free,
            requests: Requests::of("transfer", "read"),
        },
        || Box::new(invariants::bank::GrowingBank::default()),
    ),
    Entry::new(
        "long-fork",
        "no two reads see two writes in opposite orders",
        Facts {
            subject: Subject::Other,
            keys: Keys::One,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests: Requests::of("w write", "r read").unique(Unique::Keys).in_steps(),
        },
        || Box::new(invariants::LongFork::default()),
    ),
    Entry::new(
        "causal",
        "a register's reads and writes keep their causal order",
        Facts {
            subject: Subject::Other,
            keys: Keys::One,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests: Requests::of("write", "read"),
        },
        || Box::new(invariants::Causal),
    ),
    Entry::new(
        "causal-reverse",
        "writes become visible in real-time order",
        Facts {
            subject: Subject::Other,
            keys: Keys::One,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests: Requests::of("write", "read").unique(Unique::Values),
        },
        || Box::new(invariants::CausalReverse::CAUSAL_REVERSE),
    ),
    Entry::new(
        "comments",
        "CockroachDB's name for causal-reverse",
        Facts {
            subject: Subject::Other,
            keys: Keys::One,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests: Requests::of("write", "read").unique(Unique::Values),
        },
        || Box::new(invariants::CausalReverse::COMMENTS),
    ),
    Entry::new(
        "adya-g2",
        "at most one of two conflicting conditional inserts commits",
        Facts {
            subject: Subject::Other,
            keys: Keys::Pairs,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests: Requests::ANY,
        },
        || Box::new(invariants::AdyaG2),
    ),
    Entry::new(
        "monotonic",
        "values increase in timestamp order",
        Facts {
            subject: Subject::Other,
            keys: Keys::One,
            undone_by: UndoneBy::FinalReads,
            final_reads: FinalReads::Decide,
            clients: Clients::Free,
            requests: Requests::of("add", "read"),
        },
        || Box::new(invariants::Monotonic::default()),
    ),
    Entry::new(
        "sequential-writes",
        "the writes of one client become visible in order",
        Facts {
            subject: Subject::Other,
            keys: Keys::Within,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests: Requests::of("write", "read").pair_reads(),
        },
        || Box::new(invariants::SequentialWrites),
    ),
    Entry::new(
        "kafka",
        "partitioned logs do not lose, duplicate, reorder or skip messages",
        Facts {
            subject: Subject::Other,
            keys: Keys::One,
            undone_by: UndoneBy::Anything,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests: Requests::of("send", "poll").unique(Unique::Values).in_steps(),
        },
        || Box::new(invariants::Kafka::default()),
    ),
    Entry::new(
        "lock-safety",
        "a lock has at most one holder, and stale fencing tokens are rejected",
        Facts {
            subject: Subject::Holders,
            keys: Keys::One,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests: Requests::of("acquire", ""),
        },
        || Box::new(invariants::LockSafety::default()),
    ),
    Entry::new(
        "lock-progress",
        "a lock becomes available again after its holder crashes",
        Facts {
            subject: Subject::Progress,
            keys: Keys::One,
            undone_by: UndoneBy::Anything,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests: Requests::of("acquire", ""),
        },
        || Box::new(invariants::LockProgress::default()),
    ),
    Entry::new(
        "lock-waits",
        "clients that take several locks do not deadlock",
        Facts {
            subject: Subject::Progress,
            keys: Keys::Pairs,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests: Requests::of("acquire", ""),
        },
        || Box::new(invariants::LockWaits),
    ),
    Entry::new(
        "leader-election",
        "each term has at most one leader, and terms never decrease",
        Facts {
            subject: Subject::Other,
            keys: Keys::One,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests: Requests::ANY,
        },
        || Box::new(invariants::LeaderElection::default()),
    ),
    Entry::new(
        "convergence",
        "all replicas return the same value after the last update",
        Facts {
            subject: Subject::Other,
            keys: Keys::One,
            undone_by: UndoneBy::FinalReads,
            final_reads: FinalReads::Decide,
            clients: Clients::Free,
            requests: Requests::of("", "read final-read").bare_reads(),
        },
        || Box::new(invariants::Convergence::default()),
    ),
    Entry::new(
        "durability",
        "acknowledged writes survive until the final reads",
        Facts {
            subject: Subject::State,
            keys: Keys::One,
            undone_by: UndoneBy::FinalReads,
            final_reads: FinalReads::Decide,
            clients: Clients::Free,
            requests: Requests::of("write", "read final-read").bare_reads(),
        },
        || Box::new(invariants::Durability),
    ),
    Entry::new(
        "atomic-commit",
        "all participants of a transaction reach the same, final decision",
        Facts {
            subject: Subject::Other,
            keys: Keys::One,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests: Requests::of("commit vote", "outcome"),
        },
        || Box::new(invariants::AtomicCommit),
    ),
    Entry::new(
        "commit-termination",
        "at the end, every transaction is decided and known at every node",
        Facts {
            subject: Subject::Other,
            keys: Keys::One,
            undone_by: UndoneBy::Anything,
            final_reads: FinalReads::Decide,
            clients: Clients::OnceAtEveryNode(
                "a retry of `commit` would start a second transaction with the same id",
            ),
            requests: Requests::of("commit vote", "outcome"),
        },
        || Box::new(invariants::CommitTermination::default()),
    ),
    Entry::new(
        "watch",
        "watchers receive every change once and in order",
        Facts {
            subject: Subject::Other,
            keys: Keys::One,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests: Requests::of("write", "watch").unique(Unique::Values),
        },
        || Box::new(invariants::WatchDelivery::default()),
    ),
    Entry::new(
        "list-append",
        "finds Elle's anomalies in transactions on lists; strict serializability by default",
        Facts {
            subject: Subject::Other,
            keys: Keys::One,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests: Requests::of("append", "r read").unique(Unique::Values).in_steps(),
        },
        || Box::new(transactions::ListAppend::default()),
    ),
    Entry::new(
        "rw-register",
        "like list-append, for transactions that read and write registers",
        Facts {
            subject: Subject::Other,
            keys: Keys::One,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests: Requests::of("w write", "r read").unique(Unique::Values).in_steps(),
        },
        || Box::new(transactions::RwRegister::default()),
    ),
    Entry::new(
        "closed-predicate",
        "like list-append, for predicate reads over a known set of keys",
        Facts {
            subject: Subject::Other,
            keys: Keys::One,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests: Requests::ANY,
        },
        || Box::new(transactions::ClosedPredicate::default()),
    ),
    Entry::new(
        "stats",
        "counts, latencies and errors; every function must succeed at least once",
        Facts {
            subject: Subject::Coverage,
            keys: Keys::Accepted,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests: Requests::ANY,
        },
        || Box::new(StatsChecker),
    ),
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
