//! Lists checkers, models, consistency levels, anomalies and formats, and looks them up by name.

use crate::checker::Checker;
use crate::invariants::{self, SetGuarantee};
use crate::linearizability::Linearizability;
use crate::models::{CasRegister, PerKey};
use crate::sequential::{Scope, Sequential};
use crate::staleness::Staleness;
use crate::stats::StatsChecker;
use crate::transactions;
use crate::transactions::history::Holds;
use crate::transactions::isolation::{Isolation, Level};

mod anomalies;
mod consistency;
mod formats;
mod models;

pub use anomalies::{ANOMALIES, anomaly_summary};
pub use consistency::{OBJECT_CONSISTENCY, TRANSACTION_CONSISTENCY};
pub use formats::FORMATS;
pub use models::{MODELS, model_by_name};

/// The name and summary of a registry entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Listed {
    /// The name used on the command line.
    pub name: &'static str,
    /// A one-line description.
    pub summary: &'static str,
}

/// All checkers.
pub const CHECKERS: &[Listed] = &[
    Listed {
        name: "linearizable",
        summary: "every operation appears to take effect atomically while it runs; needs a model",
    },
    Listed {
        name: "sequential",
        summary: "all operations fit one order that respects each process's order; needs a model",
    },
    Listed {
        name: "sequential-per-key",
        summary: "sequential consistency of each key separately, which is weaker; needs a model",
    },
    Listed { name: "staleness", summary: "measures how far reads lag, in writes and milliseconds" },
    Listed { name: "set-full", summary: "no read of a set shows lost, duplicated or unexpected elements" },
    Listed {
        name: "set-full-per-element",
        summary: "set-full, and each read contains all elements acknowledged before it began",
    },
    Listed {
        name: "set-full-linearizable",
        summary: "set-full-per-element, and all adds and reads take effect in one order",
    },
    Listed {
        name: "set",
        summary: "the final read contains every acknowledged element and no unexpected one",
    },
    Listed { name: "queue", summary: "every dequeued element was enqueued, and is dequeued only once" },
    Listed { name: "total-queue", summary: "every acknowledged enqueue is dequeued or drained at the end" },
    Listed { name: "counter", summary: "every read lies within the bounds set by the updates" },
    Listed { name: "unique-ids", summary: "no id is issued twice" },
    Listed { name: "bank", summary: "transfers never change the sum of all balances" },
    Listed { name: "long-fork", summary: "no two reads see two writes in opposite orders" },
    Listed { name: "causal", summary: "a register's reads and writes keep their causal order" },
    Listed { name: "causal-reverse", summary: "writes become visible in real-time order" },
    Listed { name: "comments", summary: "CockroachDB's name for causal-reverse" },
    Listed { name: "adya-g2", summary: "at most one of two conflicting conditional inserts commits" },
    Listed { name: "monotonic", summary: "values increase in timestamp order" },
    Listed { name: "sequential-writes", summary: "the writes of one client become visible in order" },
    Listed { name: "kafka", summary: "partitioned logs do not lose, duplicate, reorder or skip messages" },
    Listed {
        name: "lock-safety",
        summary: "a lock has at most one holder, and stale fencing tokens are rejected",
    },
    Listed { name: "lock-progress", summary: "a lock becomes available again after its holder crashes" },
    Listed { name: "lock-waits", summary: "clients that take several locks do not deadlock" },
    Listed { name: "leader-election", summary: "each term has at most one leader, and terms never decrease" },
    Listed { name: "convergence", summary: "all replicas return the same value after the last update" },
    Listed { name: "durability", summary: "acknowledged writes survive until the final reads" },
    Listed {
        name: "atomic-commit",
        summary: "all participants of a transaction reach the same, final decision",
    },
    Listed { name: "watch", summary: "watchers receive every change once and in order" },
    Listed {
        name: "list-append",
        summary: "finds Elle's anomalies in transactions on lists; strict serializability by default",
    },
    Listed {
        name: "rw-register",
        summary: "like list-append, for transactions that read and write registers",
    },
    Listed {
        name: "closed-predicate",
        summary: "like list-append, for predicate reads over a known set of keys",
    },
    Listed {
        name: "stats",
        summary: "counts, latencies and errors; every function must succeed at least once",
    },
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
    Some(match name {
        "stats" => Box::new(StatsChecker),
        "staleness" => Box::new(Staleness::default()),
        "set-full" => Box::new(invariants::SetFull { promise: SetGuarantee::Durable }),
        "set-full-per-element" => Box::new(invariants::SetFull { promise: SetGuarantee::PerElement }),
        "set-full-linearizable" => Box::new(invariants::SetFull { promise: SetGuarantee::Linearizable }),
        "list-append" => Box::new(transactions::ListAppend::default()),
        "rw-register" => Box::new(transactions::RwRegister::default()),
        "closed-predicate" => Box::new(transactions::ClosedPredicate::default()),
        "set" => Box::new(invariants::FinalSet),
        "queue" => Box::new(invariants::Queue),
        "total-queue" => Box::new(invariants::TotalQueue::default()),
        "counter" => Box::new(invariants::CounterBounds::default()),
        "unique-ids" => Box::new(invariants::UniqueIds),
        "bank" => Box::new(invariants::Bank::default()),
        "long-fork" => Box::new(invariants::LongFork::default()),
        "causal" => Box::new(invariants::Causal),
        "causal-reverse" => Box::new(invariants::CausalReverse::CAUSAL_REVERSE),
        "comments" => Box::new(invariants::CausalReverse::COMMENTS),
        "adya-g2" => Box::new(invariants::AdyaG2),
        "monotonic" => Box::new(invariants::Monotonic::default()),
        "sequential-writes" => Box::new(invariants::SequentialWrites),
        "kafka" => Box::new(invariants::Kafka::default()),
        "lock-safety" => Box::new(invariants::LockSafety::default()),
        "lock-progress" => Box::new(invariants::LockProgress::default()),
        "lock-waits" => Box::new(invariants::LockWaits),
        "leader-election" => Box::new(invariants::LeaderElection::default()),
        "convergence" => Box::new(invariants::Convergence::default()),
        "durability" => Box::new(invariants::Durability),
        "atomic-commit" => Box::new(invariants::AtomicCommit),
        "watch" => Box::new(invariants::WatchDelivery::default()),
        _ => return None,
    })
}

/// Returns a sequential consistency checker for the named model, or `None` if the model is unknown.
pub fn sequential_by_name(model: &str, scope: Scope) -> Option<Box<dyn Checker>> {
    let registers = ["register", "cas-register"].contains(&model.trim_start_matches("per-key-"));
    let model = model_by_name(model)?;
    Some(Box::new(if registers {
        Sequential::of_registers_by_name(model, scope)
    } else {
        Sequential::new(model, scope)
    }))
}

/// Returns a linearizability checker for the named model, or `None` if the model is unknown.
///
/// Use [`Checker::understands`] to test whether the model supports a history.
pub fn linearizable_by_name(model: &str) -> Option<Box<dyn Checker>> {
    // Only the most common models get a specialised search, because each adds ten seconds of compile
    // time.
    Some(match model {
        "cas-register" => Box::new(Linearizability::new(CasRegister::default())),
        "per-key-cas-register" => Box::new(Linearizability::new(PerKey::new(CasRegister::default()))),
        _ => Box::new(Linearizability::new(model_by_name(model)?)),
    })
}

/// Returns a checker for the named isolation level, or `None` if it is not in [`Level::all`].
pub fn isolation_by_name(level: &str, holds: Holds) -> Option<Box<dyn Checker>> {
    Some(Box::new(Isolation::new(Level::by_name(level)?, holds)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::Model;

    #[test]
    fn listed_names_resolve() {
        for listed in MODELS {
            assert!(linearizable_by_name(listed.name).is_some(), "{}", listed.name);
            let lifted = format!("per-key-{}", listed.name.trim_start_matches("per-key-"));
            for name in [listed.name, &lifted] {
                assert_eq!(model_by_name(name).unwrap().name(), name);
            }
        }
        let with_model = ["linearizable", "sequential", "sequential-per-key"];
        let alone = CHECKERS.iter().filter(|listed| !with_model.contains(&listed.name));
        for listed in alone {
            assert_eq!(checker_by_name(listed.name).unwrap().name(), listed.name);
        }
        assert!(linearizable_by_name("queue").is_none() && checker_by_name("no-such").is_none());
        assert_eq!(checker_by_name("per-key-bank").unwrap().name(), "per-key-bank");
        assert!(checker_by_name("per-key-per-key-bank").is_none() && checker_by_name("per-key-").is_none());
    }
}
