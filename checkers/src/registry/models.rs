//! The models by name.

use super::Listed;
use crate::models::{
    AnyModel, CasRegister, Counter, FencedLock, FifoQueue, Kv, Log, MultiRegister, Multiset, Mutex, PerKey,
    PriorityQueue, Register, Semaphore, Set, Stack, UnorderedQueue, VersionedKv,
};

/// All models. Any name can take the prefix `per-key-` for one object per key, with `[key, value]`
/// operations. Only the two most common per-key models are listed.
pub const MODELS: &[Listed] = &[
    Listed { name: "register", summary: "`read` returns the last `write`" },
    Listed { name: "cas-register", summary: "a register with `cas` [from, to]" },
    Listed { name: "per-key-register", summary: "a register per key; every value is [key, value]" },
    Listed { name: "per-key-cas-register", summary: "a cas-register per key; every value is [key, value]" },
    Listed { name: "multi-register", summary: "several registers that `txn` reads and writes atomically" },
    Listed { name: "kv", summary: "`get`, `put`, `append`, `delete`, `cas`, `increment` of [key, value]" },
    Listed {
        name: "versioned-kv",
        summary: "an etcd-like store with revisions, comparisons and transactions",
    },
    Listed { name: "mutex", summary: "`acquire` and `release`; any process may release" },
    Listed { name: "owned-mutex", summary: "a mutex that only its holder may release" },
    Listed { name: "semaphore-2", summary: "a semaphore with 2 permits; replace 2 with any number" },
    Listed { name: "fenced-lock", summary: "a mutex whose `acquire` returns increasing tokens" },
    Listed { name: "set", summary: "`add`, `remove`, `contains` and `read` of elements" },
    Listed { name: "multiset", summary: "a set that allows duplicates, with `count`" },
    Listed { name: "fifo-queue", summary: "`enqueue` and `dequeue`, in order" },
    Listed { name: "unordered-queue", summary: "`enqueue` and `dequeue`, in any order" },
    Listed { name: "priority-queue", summary: "`insert`, and `dequeue` of the smallest or largest element" },
    Listed { name: "stack", summary: "`push` and `pop`" },
    Listed { name: "log", summary: "`append`, and `read`, `range` and `poll` by offset" },
    Listed { name: "counter", summary: "`add`, `read`, `fetch-and-add`" },
];

/// Returns the named model, or `None` if the name is unknown.
pub fn model_by_name(name: &str) -> Option<AnyModel> {
    match name.strip_prefix("per-key-") {
        // The prefix cannot be repeated; use a composite key instead.
        Some(inner) => Some(AnyModel::new(PerKey::new(one(inner)?))),
        None => one(name),
    }
}

fn one(name: &str) -> Option<AnyModel> {
    Some(match name {
        "register" => AnyModel::new(Register),
        "cas-register" => AnyModel::new(CasRegister::default()),
        "multi-register" => AnyModel::new(MultiRegister),
        "kv" => AnyModel::new(Kv::kv()),
        "versioned-kv" => AnyModel::new(VersionedKv),
        "mutex" => AnyModel::new(Mutex { owned: false }),
        "owned-mutex" => AnyModel::new(Mutex { owned: true }),
        "fenced-lock" => AnyModel::new(FencedLock),
        "set" => AnyModel::new(Set),
        "multiset" => AnyModel::new(Multiset),
        "fifo-queue" => AnyModel::new(FifoQueue),
        "unordered-queue" => AnyModel::new(UnorderedQueue),
        "priority-queue" => AnyModel::new(PriorityQueue),
        "stack" => AnyModel::new(Stack),
        "log" => AnyModel::new(Log),
        "counter" => AnyModel::new(Counter),
        _ => AnyModel::new(Semaphore::new(name.strip_prefix("semaphore-")?.parse().ok()?)),
    })
}
