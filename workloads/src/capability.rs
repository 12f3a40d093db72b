//! The groups of operations that systems support and workloads require.
//!
//! # How to add
//!
//! - **Workload.** `workloads/src/NAME.rs` and `workloads/src/lib.rs`. Every target with the required capabilities
//!   then offers it. Tests require a section in `harness/src/drivers/reference_table/table.txt`, a case in
//!   `targets/tests/it/program_workloads.rs`, a row in `targets/helpers/README.md`, a mention in
//!   `docs/reference/workloads.md`, and a file in `examples/workloads/built-in/`. If its anomalies need certain
//!   sizes, state them in `needs`.
//! - **Workload with a new operation.** Also `workloads/src/{capability,action}.rs`, and the capability in the
//!   `DRIVER` of each client that offers it, such as in `targets/src/clients/redis/mod.rs`. Clients with transactions
//!   and the reference store perform any `Action` on registers; one on other data needs a case in each.
//! - **Behavior of the reference store.** `workloads/src/reference/{behavior,store}.rs`, and a line in each section
//!   of `harness/src/drivers/reference_table/table.txt`.

use checkers::Value;

use crate::operation::Operation;

/// A group of operations that a system supports and a workload requires.
///
/// `targets/helpers/README.md` specifies the operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Capability {
    /// `read`, `write` and optionally `cas` on named registers.
    Registers,
    /// `add` and `read` on one set.
    Set,
    /// `increment` and `read` on named counters.
    Counters,
    /// `enqueue` and `dequeue` on one queue.
    Queue,
    /// `txn`, which atomically reads and appends to lists.
    Transactions,
    /// `write` and `watch` on one key with revisions.
    Watch,
    /// `final-read` of a register through each node, to compare replicas.
    ReplicaReads,
    /// `acquire`, `renew` and `release` on one lock, and `write` to the resource that it protects.
    Lock,
    /// `acquire`, `renew` and `release` on several named locks.
    NamedLocks,
    /// `leader`, which returns the current leader and term.
    Election,
    /// `txn`, which atomically reads and writes registers with integer keys.
    RegisterTransactions,
    /// `insert`, which adds a row to one of two tables if neither has its key.
    ConditionalInserts,
    /// `open`, `transfer` and `read` on bank accounts.
    Accounts,
    /// `add` and `read` on a table of increasing values.
    Rows,
    /// `generate`, which returns a new id.
    Ids,
    /// `send` and `poll` on named logs.
    Logs,
    /// `submit` and optionally `pending` and `effects` on a job queue, whose workers report their attempts.
    Jobs,
}

impl Capability {
    /// Every capability.
    pub const ALL: &[Capability] = &[
        Capability::Registers,
        Capability::Set,
        Capability::Counters,
        Capability::Queue,
        Capability::Transactions,
        Capability::Watch,
        Capability::ReplicaReads,
        Capability::Lock,
        Capability::NamedLocks,
        Capability::Election,
        Capability::RegisterTransactions,
        Capability::ConditionalInserts,
        Capability::Accounts,
        Capability::Rows,
        Capability::Ids,
        Capability::Logs,
        Capability::Jobs,
    ];

    /// Returns the name that files use, such as `replica-reads`.
    pub fn name(self) -> &'static str {
        match self {
            Capability::Registers => "registers",
            Capability::Set => "set",
            Capability::Counters => "counters",
            Capability::Queue => "queue",
            Capability::Transactions => "transactions",
            Capability::Watch => "watch",
            Capability::ReplicaReads => "replica-reads",
            Capability::Lock => "lock",
            Capability::NamedLocks => "named-locks",
            Capability::Election => "election",
            Capability::RegisterTransactions => "register-transactions",
            Capability::ConditionalInserts => "conditional-inserts",
            Capability::Accounts => "accounts",
            Capability::Rows => "rows",
            Capability::Ids => "ids",
            Capability::Logs => "logs",
            Capability::Jobs => "jobs",
        }
    }

    /// Returns the operations of this capability.
    pub fn operations(self) -> Vec<Operation> {
        let change = |f: &str, json: &str| {
            Operation::new(f, serde_json::from_str::<Value>(json).expect("each example is valid JSON"))
        };
        let read = |f: &str, json: &str| change(f, json).read_only();
        match self {
            Capability::Registers => vec![
                change("write", r#"["r0",1]"#),
                change("cas", r#"["r0",[1,2]]"#).optional(),
                read("read", r#"["r0",null]"#),
            ],
            Capability::Set => vec![change("add", "1"), read("read", "null")],
            Capability::Counters => vec![change("increment", r#"["c0",2]"#), read("read", r#"["c0",null]"#)],
            Capability::Queue => vec![change("enqueue", "1"), change("dequeue", "null")],
            Capability::Transactions => vec![change("txn", r#"[["append","a0",1],["r","a0",null]]"#)],
            Capability::Watch => vec![change("write", "1"), read("watch", r#"{"from":1}"#)],
            Capability::ReplicaReads => vec![read("final-read", r#"["r0",null]"#)],
            Capability::Lock => vec![
                change("acquire", "null"),
                change("renew", "null"),
                change("write", r#"{"token":1,"value":1}"#).optional(),
                change("release", "null"),
            ],
            Capability::NamedLocks => {
                ["acquire", "renew", "release"].map(|f| change(f, r#"["a",null]"#)).into()
            }
            Capability::Election => vec![read("leader", "null")],
            Capability::RegisterTransactions => {
                vec![change("txn", r#"[["w",0,1],["r",0,null],["r",1,null]]"#)]
            }
            Capability::ConditionalInserts => vec![change("insert", "[0,[1,null]]")],
            Capability::Accounts => vec![
                change("open", r#"{"b0":13,"b1":13}"#).idempotent(),
                change("transfer", r#"{"from":"b0","to":"b1","amount":1}"#),
                read("read", r#"{"b0":null,"b1":null}"#),
            ],
            Capability::Rows => vec![change("add", "null"), read("read", r#""rows""#)],
            Capability::Ids => vec![change("generate", "null")],
            Capability::Jobs => vec![
                change("submit", "1"),
                read("pending", "null").optional(),
                read("effects", "null").optional(),
            ],
            Capability::Logs => {
                vec![change("send", r#"{"key":"k0","message":1}"#), read("poll", r#"{"key":"k0","from":0}"#)]
            }
        }
    }

    /// Returns the kinds of checkers that read this capability's operations as built-in clients perform them.
    /// A kind is the name of a checker, or `model:` and the name of a model.
    pub(crate) fn checkers(self) -> &'static str {
        match self {
            Capability::Registers | Capability::ReplicaReads => {
                "model:register model:cas-register model:kv staleness convergence durability causal read-your-writes"
            }
            Capability::Set => {
                "set set-full set-full-per-element set-full-linearizable model:set convergence causal-order"
            }
            Capability::Counters => "counter final-counter model:counter model:kv convergence",
            Capability::Queue => "queue total-queue model:fifo-queue model:unordered-queue",
            Capability::Transactions => "list-append",
            Capability::RegisterTransactions => "rw-register long-fork model:multi-register",
            Capability::Watch => "watch",
            Capability::Lock | Capability::NamedLocks => "lock-safety lock-progress lock-waits",
            Capability::Election => "leader-election",
            Capability::ConditionalInserts => "adya-g2",
            Capability::Accounts => "bank growing-bank",
            Capability::Rows => "monotonic",
            Capability::Ids => "unique-ids",
            Capability::Logs => "kafka",
            Capability::Jobs => "jobs",
        }
    }

    /// Returns whether every value is `[name, value]`, for one of several named objects.
    pub(crate) fn has_named_objects(self) -> bool {
        matches!(
            self,
            Capability::Registers | Capability::Counters | Capability::ReplicaReads | Capability::NamedLocks
        )
    }
}

/// Returns the operations of all `capabilities`, each name once.
pub(crate) fn operations_of(capabilities: &[Capability]) -> Vec<Operation> {
    let mut all: Vec<Operation> = Vec::new();
    for operation in capabilities.iter().flat_map(|capability| capability.operations()) {
        if all.iter().all(|known| known.name() != operation.name()) {
            all.push(operation);
        }
    }
    all
}
