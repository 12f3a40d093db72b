//! The kinds of state that checkers have.

/// What a checker's system holds, and so what an [initial value](super::Initial) means. Null always means empty.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum State {
    /// Any value, as `write` sets it.
    Register,
    /// One register, or one per key if every value of the history is `[key, value]`.
    Registers,
    /// An integer, as `add` changes it.
    Counter,
    /// A list of elements, in the order in which the function of this name would have added them.
    Elements(&'static str),
    /// A list of the ids that `generate` has returned.
    Ids,
    /// `"free"` or `"held"`.
    Mutex,
    /// `"free"`, or the number of the process that holds it.
    OwnedMutex,
    /// How many of this many permits are taken.
    Semaphore(u32),
    /// The last fencing token, or `{"held": token}`.
    FencedLock,
    /// The last fencing token.
    Token,
    /// A value per key, as in the model `multi-register`.
    MultiRegister,
    /// A value per key, as in the model `versioned-kv`.
    VersionedKv,
    /// A balance per account.
    Accounts,
    /// A list of messages per partition, which consumers may or may not poll.
    Partitions,
    /// A value per key, read by transactions.
    TransactionRegisters,
    /// A list per key, read by transactions.
    TransactionLists,
    /// One state per key of values `[key, value]`.
    PerKey(Box<State>),
}

impl State {
    /// One such state per key.
    #[must_use]
    pub fn per_key(self) -> Self {
        State::PerKey(Box::new(self))
    }

    /// That of a built-in model. Other models choose their own [initial state](crate::model::Model::initial).
    pub(crate) fn of_model(name: &str) -> Option<Self> {
        if let Some(inner) = name.strip_prefix("per-key-") {
            return Self::of_model(inner).map(Self::per_key);
        }
        Some(match name {
            "register" | "cas-register" => State::Register,
            "multi-register" => State::MultiRegister,
            "kv" => State::Register.per_key(),
            "versioned-kv" => State::VersionedKv,
            "mutex" => State::Mutex,
            "owned-mutex" => State::OwnedMutex,
            "fenced-lock" => State::FencedLock,
            "set" | "multiset" => State::Elements("add"),
            "fifo-queue" | "unordered-queue" | "priority-queue" => State::Elements("enqueue"),
            "stack" => State::Elements("push"),
            "log" => State::Elements("append"),
            "counter" => State::Counter,
            _ => State::Semaphore(name.strip_prefix("semaphore-")?.parse().ok()?),
        })
    }

    /// The state of one object.
    pub(super) fn innermost(&self) -> &State {
        match self {
            State::PerKey(inner) => inner.innermost(),
            other => other,
        }
    }
}
