//! The seeded bugs of this store. See [`serving::bugs`].

use serving::bugs::BugInfo;

/// A seeded bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bug {
    /// Quorums are one replica too small.
    OneReplicaShort,
    /// Fallback nodes count toward strict quorums.
    HintsCount,
    /// A read does not write its result back to lagging replicas.
    NoWriteBack,
    /// A write is stamped with the local wall clock instead of a logical timestamp.
    StampsFromWallClock,
    /// Writes with equal timestamps have no tie-breaker.
    TiesByArrival,
    /// Compare-and-set is a non-atomic read followed by a write.
    CasByReadThenWrite,
    /// A write that times out is reported as a definite failure.
    TimeoutIsFailure,
    /// Writes are acknowledged without an fsync.
    ReplyBeforeFsync,
    /// A membership change takes effect before the keys have been transferred.
    NoHandOver,
}

/// The set of enabled bugs.
pub type Bugs = serving::bugs::Bugs<Bug>;

impl serving::bugs::Bug for Bug {
    const CATALOGUE: &'static [BugInfo<Self>] = &[
        BugInfo {
            bug: Bug::OneReplicaShort,
            name: "quorum.one-replica-short",
            summary: "quorums are one replica too small, so read and write quorums may not overlap",
            precedent: "Dynamo §4.5 (R + W > N); Cassandra with consistency level ONE",
            workload: "register",
            faults: "partition",
            run: "--workload register --faults partition --fault-interval 2s --time-limit 20s",
            anomaly: "stale-read|lost-write: a read misses an earlier write",
        },
        BugInfo {
            bug: Bug::HintsCount,
            name: "quorum.hints-count",
            summary: "fallback nodes count toward the quorum, so both sides of a partition accept writes",
            precedent: "Dynamo §4.6 (sloppy quorum); Jepsen: Riak (2013)",
            workload: "register",
            faults: "partition",
            run: "--workload register --faults partition --fault-interval 2s --time-limit 20s",
            anomaly: "stale-read|lost-write: one side misses the other side's writes",
        },
        BugInfo {
            bug: Bug::NoWriteBack,
            name: "quorum.no-write-back",
            summary: "a read returns the newest value without writing it back, so a later read may miss it",
            precedent: "Attiya, Bar-Noy and Dolev 1995, §3 (the reader writes too)",
            workload: "register",
            faults: "network:burst-loss=20%@all",
            run: "--workload register --faults network:burst-loss=20%@all --concurrency 6n --fault-interval 2s --time-limit 25s",
            anomaly: "non-monotonic-read|stale-read: a read returns the new value, and a later read \
                 returns the old one",
        },
        BugInfo {
            bug: Bug::StampsFromWallClock,
            name: "quorum.stamps-from-wall-clock",
            summary: "writes are ordered by the coordinator's wall clock",
            precedent: "Jepsen: Cassandra (2013); \"The trouble with timestamps\"",
            workload: "register",
            faults: "clock",
            run: "--workload register --faults clock --fault-interval 2s --time-limit 15s",
            anomaly: "lost-write|stale-read: an acknowledged write is never seen",
        },
        BugInfo {
            bug: Bug::TiesByArrival,
            name: "quorum.ties-by-arrival",
            summary: "when two writes have the same timestamp, each replica keeps the one that arrived first",
            precedent: "Lynch and Shvartsman 1997 (numbers are made unique by the writer's name)",
            workload: "register",
            faults: "none",
            run: "--workload register --faults none --time-limit 15s",
            anomaly: "non-monotonic-read|stale-read|lost-write: replicas never converge, so reads \
                 alternate between values",
        },
        BugInfo {
            bug: Bug::CasByReadThenWrite,
            name: "quorum.cas-by-read-then-write",
            summary: "compare-and-set is a read followed by a write, and is not atomic",
            precedent: "Herlihy, \"Wait-Free Synchronization\", 1991: read/write registers cannot solve \
                 consensus",
            workload: "register",
            faults: "none",
            run: "--workload register --faults none --time-limit 15s",
            anomaly: "lost-update: two compare-and-sets from the same value both succeed",
        },
        BugInfo {
            bug: Bug::TimeoutIsFailure,
            name: "quorum.timeout-is-failure",
            summary: "a write that times out is reported as failed, but takes effect later",
            precedent: "Cassandra's WriteTimeoutException, when treated as a failure",
            workload: "register",
            faults: "partition",
            run: "--workload register --faults partition --fault-interval 2s --time-limit 35s",
            anomaly: "aborted-read: a read returns the value of a failed write",
        },
        BugInfo {
            bug: Bug::ReplyBeforeFsync,
            name: "quorum.reply-before-fsync",
            summary: "a replica acknowledges a write that is only in its page cache",
            precedent: "Cassandra's commitlog_sync: periodic, the default",
            workload: "register",
            faults: "disk:lose-unsynced@all",
            run: "--workload register --faults disk:lose-unsynced@all --fault-interval 3s --time-limit 15s",
            anomaly: "lost-write|stale-read: acknowledged writes are lost",
        },
        BugInfo {
            bug: Bug::NoHandOver,
            name: "quorum.no-hand-over",
            summary: "after a membership change, new replicas serve keys before they have received them",
            precedent: "Cassandra: CASSANDRA-2434 (range movements without consistency)",
            workload: "register",
            faults: "membership:replace",
            run: "--workload register --faults membership:replace --fault-interval 1s --time-limit 30s",
            anomaly: "lost-write|stale-read: acknowledged writes are lost, some only temporarily",
        },
    ];
}
