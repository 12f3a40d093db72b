//! What to look for after a violation. The rows of anomalies name the advice that several of them share.

/// What the tested system has, as far as advice depends on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct System {
    /// Whether it may have more than one node.
    pub has_replicas: bool,
    /// Whether its servers may keep data on disk.
    pub has_disk: bool,
    /// Whether it is known to have leaders.
    pub has_leaders: bool,
}

/// Words that follow `check`. Each pair has those for a system without a disk, and those for one with a disk.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Advice {
    alone: [&'static str; 2],
    replicated: [&'static str; 2],
    /// Replaces `replicated` for a system with leaders.
    led: Option<&'static str>,
}

/// Returns advice that fits every system.
pub(super) const fn check(what: &'static str) -> Advice {
    Advice { alone: [what; 2], replicated: [what; 2], led: None }
}

impl Advice {
    const fn on_one_node(self, what: &'static str) -> Self {
        Advice { alone: [what; 2], ..self }
    }

    const fn with_leaders(self, what: &'static str) -> Self {
        Advice { led: Some(what), ..self }
    }

    pub(super) fn fitting(&self, system: System) -> &'static str {
        if let Some(led) = self.led.filter(|_| system.has_replicas && system.has_leaders) {
            return led;
        }
        let pair = if system.has_replicas { self.replicated } else { self.alone };
        pair[usize::from(system.has_disk)]
    }
}

pub(super) const FRESH_READS: Advice =
    check("how a node makes sure that its data is current before it answers a read");
pub(super) const SAFE_WRITES: Advice = Advice {
    alone: [
        "that a write is stored before it is acknowledged, and that nothing overwrites it",
        "that a write is synced to disk before it is acknowledged, and that a restart recovers it",
    ],
    replicated: [
        "that a write reaches enough replicas before it is acknowledged, or is sent again until it has",
        "that a write is on disk and on enough replicas before it is acknowledged",
    ],
    led: None,
};
pub(super) const ATOMIC_UPDATES: Advice =
    check("that the comparison and the write of an update are one atomic step across all replicas")
        .with_leaders("that the comparison and the write of an update are one atomic step on one leader")
        .on_one_node("that the comparison and the write of an update are one atomic step");
pub(super) const FAILED_WRITES: Advice = check(
    "that a write is reported as failed only if it cannot take effect, and is visible only after its commit",
);
pub(super) const ONE_ORDER: Advice =
    check("which node answered each of these operations, and what it knew at that time")
        .with_leaders("which node applied each of these operations, and whether two nodes led at once")
        .on_one_node("whether each of these operations takes effect in one atomic step before its answer");
pub(super) const RETRIES: Advice =
    check("whether a request that is retried or delivered again is applied twice");
pub(super) const ORIGIN: Advice =
    check("where the value came from: an earlier run, a failed request, another key or damaged data");
pub(super) const POSITIONS: Advice =
    check("whether a consumer's position moves past messages that it did not receive");
pub(super) const KEPT_JOBS: Advice = Advice { alone: LATE_ACKS, replicated: LATE_ACKS, led: None };
const LATE_ACKS: [&str; 2] = [
    "that the broker keeps a job from the moment it hands it out until the work is done, and that its persistence \
     keeps every job that it accepted",
    "that the broker keeps a job from the moment it hands it out until the work is done, and that it syncs a job \
     to disk before it accepts it",
];
pub(super) const DROPPED_EVENTS: Advice =
    check("whether the server drops events for a slow watcher or during a failover")
        .with_leaders("whether the server drops events for a slow watcher or during a change of leader")
        .on_one_node("whether the server drops events for a slow watcher");
pub(super) const RESUMING: Advice =
    check("at which revision a watch resumes, and whether its node has that revision");
pub(super) const OVERTAKING: Advice =
    check("whether a retry or a reconnection lets a later message overtake an earlier one");
pub(super) const ONE_LOG: Advice = check(
    "whether two nodes wrote at the same place, or a node truncated entries that clients had seen",
)
.with_leaders(
    "whether two leaders wrote at the same place, or a new leader truncated entries that clients had seen",
)
.on_one_node("whether two writes can get the same place, or entries that clients had seen can be truncated");
pub(super) const DOUBLE_UPDATES: Advice =
    check("whether an update is applied twice when it is retried or replicated")
        .on_one_node("whether an update is applied twice when it is retried");
pub(super) const MISSED_UPDATES: Advice =
    check("whether concurrent updates overwrite each other, or a node answers before it has them all")
        .on_one_node("whether concurrent updates overwrite each other, or an acknowledged one is lost");
pub(super) const TIMESTAMPS: Advice =
    check("how timestamps are assigned when the clocks of the nodes differ")
        .on_one_node("how timestamps are assigned when requests overlap or the clock jumps");
pub(super) const CAUSALITY: Advice =
    check("whether a replica makes a write visible before the writes that precede it")
        .on_one_node("whether a write becomes visible before the writes that precede it");
pub(super) const TRANSFERS: Advice =
    check("that both halves of a transfer are applied exactly once, and that a read sees both or neither");
pub(super) const GRANTS: Advice = check("how the first grant could expire early or be lost");
pub(super) const FENCING: Advice =
    check("that the resource compares each token with the highest that it has seen");
pub(super) const TOKENS: Advice = Advice {
    alone: [
        "that the counter of tokens is raised and read in one atomic step",
        "that the counter of tokens survives a restart",
    ],
    replicated: [
        "that the counter of tokens survives a failover",
        "that the counter of tokens survives a restart and a failover",
    ],
    led: None,
};
pub(super) const TERMS: Advice = Advice { alone: VOTES, replicated: VOTES, led: None };
const VOTES: [&str; 2] = [
    "that a node votes once in each term, and never returns to an earlier term",
    "that a node has its term and its vote on disk before it answers",
];
pub(super) const CATCHING_UP: Advice = check(
    "how a replica learns of the updates and deletions that it missed; if the nodes only need more time, \
     `--opt settle=SECONDS` gives it",
)
.on_one_node("whether the answer depends on the connection, as with a cache");
pub(super) const TERMINATION: Advice = check(
    "how a prepared participant learns the decision; if it only needs more time, `--opt settle=SECONDS` gives it",
);
pub(super) const DECISIONS: Advice =
    check("whether a participant decides alone after it voted yes, or the coordinator forgets its decision");
pub(super) const SERIALIZABLE: Advice =
    check("that the transactions run as serializable, because snapshot isolation allows write skew");
pub(super) const ISOLATION: Advice =
    check("that the transactions run at the isolation level that was tested");
pub(super) const UNIQUE_VALUES: Advice = check("that the workload writes each value to a key only once");
