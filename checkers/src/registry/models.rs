//! The models by name.

use super::entry::{Entry, Listed, build, listing};
use crate::models::{
    AnyModel, CasRegister, Counter, FencedLock, FifoQueue, Kv, Log, MultiRegister, Multiset, Mutex, PerKey,
    PriorityQueue, Register, Semaphore, Set, Stack, UnorderedQueue, VersionedKv,
};

/// All models. Any name can take the prefix `per-key-` for one object per key, with `[key, value]`
/// operations. Only the two most common per-key models are listed.
pub const MODELS: &[Listed] = &listing::<_, { TABLE.len() }>(TABLE);

pub(super) const TABLE: &[Entry<AnyModel>] = &[
    Entry::new("register", "`read` returns the last `write`", || AnyModel::new(Register)),
    Entry::new("cas-register", "a register with `cas` [from, to]", || AnyModel::new(CasRegister::default())),
    Entry::name_only("per-key-register", "a register per key; every value is [key, value]"),
    Entry::name_only("per-key-cas-register", "a cas-register per key; every value is [key, value]"),
    Entry::new("multi-register", "several registers that `txn` reads and writes atomically", || {
        AnyModel::new(MultiRegister)
    }),
    Entry::keyed("kv", "`get`, `put`, `append`, `delete`, `cas`, `increment` of [key, value]", || {
        AnyModel::new(Kv::kv())
    }),
    Entry::keyed("versioned-kv", "an etcd-like store with revisions, comparisons and transactions", || {
        AnyModel::new(VersionedKv)
    }),
    Entry::new("mutex", "`acquire` and `release`; any process may release", || {
        AnyModel::new(Mutex { owned: false })
    }),
    Entry::new("owned-mutex", "a mutex that only its holder may release", || {
        AnyModel::new(Mutex { owned: true })
    }),
    Entry::name_only("semaphore-2", "a semaphore with 2 permits; replace 2 with any number"),
    Entry::new("fenced-lock", "a mutex whose `acquire` returns increasing tokens", || {
        AnyModel::new(FencedLock)
    }),
    Entry::new("set", "`add`, `remove`, `contains` and `read` of elements", || AnyModel::new(Set)),
    Entry::new("multiset", "a set that allows duplicates, with `count`", || AnyModel::new(Multiset)),
    Entry::new("fifo-queue", "`enqueue` and `dequeue`, in order", || AnyModel::new(FifoQueue)),
    Entry::new("unordered-queue", "`enqueue` and `dequeue`, in any order", || AnyModel::new(UnorderedQueue)),
    Entry::new("priority-queue", "`insert`, and `dequeue` of the smallest or largest element", || {
        AnyModel::new(PriorityQueue)
    }),
    Entry::new("stack", "`push` and `pop`", || AnyModel::new(Stack)),
    Entry::new("log", "`append`, and `read`, `range` and `poll` by offset", || AnyModel::new(Log)),
    Entry::new("counter", "`add`, `read`, `fetch-and-add`", || AnyModel::new(Counter)),
];

/// Returns the named model, or `None` if the name is unknown.
pub fn model_by_name(name: &str) -> Option<AnyModel> {
    match name.strip_prefix("per-key-") {
        // The prefix cannot be repeated; use a composite key instead.
        Some(inner) => Some(AnyModel::new(PerKey::new(base_model(inner)?))),
        None => base_model(name),
    }
}

fn base_model(name: &str) -> Option<AnyModel> {
    match name.strip_prefix("semaphore-") {
        Some(permits) => Some(AnyModel::new(Semaphore::new(permits.parse().ok()?))),
        None => build(TABLE, name),
    }
}
