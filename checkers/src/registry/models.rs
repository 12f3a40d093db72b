//! The models by name.
//!
//! A new model needs an entry here, `checkers/src/objects/models/{NAME,mod}.rs` and `checkers/src/basics/state.rs`.

use super::entry::{Entry, Listed, build, listing};
use super::facts::{Facts, Keys, Requests};
use crate::objects::models::{
    AnyModel, CasRegister, Counter, FencedLock, FifoQueue, Kv, Log, MultiRegister, Multiset, Mutex, PerKey,
    PriorityQueue, Register, Semaphore, Set, Stack, UnorderedQueue, VersionedKv,
};

/// All models. Any name can take the prefix `per-key-` for one object per key, with `[key, value]`
/// operations. Only the two most common per-key models are listed.
pub const MODELS: &[Listed] = &listing::<_, { TABLE.len() }>(TABLE);

const REGISTER: Requests = Requests::of("write cas put", "read cas get").bare_reads();
const SET: Requests = Requests::of("add", "read contains count remove");
const QUEUE: Requests = Requests::of("enqueue", "dequeue drain");

pub(super) const TABLE: &[Entry<AnyModel>] = &[
    Entry::new("register", "`read` returns the last `write`", Facts::model(Keys::One, REGISTER), || {
        AnyModel::new(Register)
    }),
    Entry::new("cas-register", "a register with `cas` [from, to]", Facts::model(Keys::One, REGISTER), || {
        AnyModel::new(CasRegister::default())
    }),
    Entry::name_only(
        "per-key-register",
        "a register per key; every value is [key, value]",
        Facts::model(Keys::Pairs, REGISTER),
    ),
    Entry::name_only(
        "per-key-cas-register",
        "a cas-register per key; every value is [key, value]",
        Facts::model(Keys::Pairs, REGISTER),
    ),
    Entry::new(
        "multi-register",
        "several registers that `txn` reads and writes atomically",
        Facts::model(Keys::One, Requests::of("w write", "r read").in_steps()),
        || AnyModel::new(MultiRegister),
    ),
    Entry::new(
        "kv",
        "`get`, `put`, `append`, `delete`, `cas`, `increment` of [key, value]",
        Facts::model(Keys::Pairs, Requests::of("", "get read cas increment")),
        || AnyModel::new(Kv::kv()),
    ),
    Entry::new(
        "versioned-kv",
        "an etcd-like store with revisions, comparisons and transactions",
        Facts::model(Keys::Within, Requests::ANY.pair_reads()),
        || AnyModel::new(VersionedKv),
    ),
    Entry::new(
        "mutex",
        "`acquire` and `release`; any process may release",
        Facts::model(Keys::One, Requests::ANY),
        || AnyModel::new(Mutex { owned: false }),
    ),
    Entry::new(
        "owned-mutex",
        "a mutex that only its holder may release",
        Facts::model(Keys::One, Requests::ANY),
        || AnyModel::new(Mutex { owned: true }),
    ),
    Entry::name_only(
        "semaphore-2",
        "a semaphore with 2 permits; replace 2 with any number",
        Facts::model(Keys::One, Requests::ANY),
    ),
    Entry::new(
        "fenced-lock",
        "a mutex whose `acquire` returns increasing tokens",
        Facts::model(Keys::One, Requests::ANY),
        || AnyModel::new(FencedLock),
    ),
    Entry::new(
        "set",
        "`add`, `remove`, `contains` and `read` of elements",
        Facts::model(Keys::One, SET.bare_reads()),
        || AnyModel::new(Set),
    ),
    Entry::new(
        "multiset",
        "a set that allows duplicates, with `count`",
        Facts::model(Keys::One, SET),
        || AnyModel::new(Multiset),
    ),
    Entry::new("fifo-queue", "`enqueue` and `dequeue`, in order", Facts::model(Keys::One, QUEUE), || {
        AnyModel::new(FifoQueue)
    }),
    Entry::new(
        "unordered-queue",
        "`enqueue` and `dequeue`, in any order",
        Facts::model(Keys::One, QUEUE),
        || AnyModel::new(UnorderedQueue),
    ),
    Entry::new(
        "priority-queue",
        "`insert`, and `dequeue` of the smallest or largest element",
        Facts::model(Keys::One, Requests::ANY),
        || AnyModel::new(PriorityQueue),
    ),
    Entry::new("stack", "`push` and `pop`", Facts::model(Keys::One, Requests::of("push", "pop")), || {
        AnyModel::new(Stack)
    }),
    Entry::new(
        "log",
        "`append`, and `read`, `range` and `poll` by offset",
        Facts::model(Keys::One, Requests::ANY.pair_reads()),
        || AnyModel::new(Log),
    ),
    Entry::new(
        "counter",
        "`add`, `read`, `fetch-and-add`",
        Facts::model(Keys::One, Requests::of("", "read fetch-and-add").bare_reads()),
        || AnyModel::new(Counter),
    ),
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
