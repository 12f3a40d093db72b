//! The seeded bugs of this store. See [`serving::bugs`].

use serving::bugs::BugInfo;

/// A seeded bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bug {
    /// The primary acknowledges a write before replicating it, so a failover can lose it.
    AsyncFailover,
    /// Backups accept changes from any primary, regardless of its epoch.
    NoFencing,
    /// The primary serves reads without confirming that it is still the primary.
    StalePrimaryReads,
    /// A member votes for a candidate that lacks some of the member's changes.
    PromotesLaggard,
    /// A restarted server resets its epoch to 0.
    ForgetsEpoch,
    /// Writes are acknowledged without an fsync.
    ReplyBeforeFsync,
    /// A write that times out is reported as a definite failure.
    TimeoutIsFailure,
}

/// The set of enabled bugs.
pub type Bugs = serving::bugs::Bugs<Bug>;

impl serving::bugs::Bug for Bug {
    const CATALOGUE: &'static [BugInfo<Self>] = &[
        BugInfo {
            bug: Bug::AsyncFailover,
            name: "backup.async-failover",
            summary: "a write is acknowledged before any backup has it, and a backup without it becomes \
                 primary",
            precedent: "Jepsen: Redis (2013), asynchronous replication with Sentinel; GitHub's incident of October 2018",
            workload: "register",
            faults: "partition",
            run: "--workload register --faults partition --fault-interval 2s --time-limit 20s",
            anomaly: "lost-write|stale-read: acknowledged writes are lost after a failover",
        },
        BugInfo {
            bug: Bug::NoFencing,
            name: "backup.no-fencing",
            summary: "backups accept changes from an old primary even after they have seen its successor",
            precedent: "Jepsen: Elasticsearch (2014), two primaries under intersecting partitions; Kleppmann, \"How to do distributed locking\" (2016), fencing tokens",
            workload: "register",
            faults: "partition:rolling",
            run: "--workload register --faults partition:rolling --fault-interval 3s --time-limit 20s",
            anomaly: "lost-write|stale-read: split brain; two primaries acknowledge writes, and one \
                 primary's writes are lost",
        },
        BugInfo {
            bug: Bug::StalePrimaryReads,
            name: "backup.stale-primary-reads",
            summary: "a primary serves reads without confirming that it is still the primary",
            precedent: "Jepsen: MongoDB stale reads (2015), SERVER-17975",
            workload: "register",
            faults: "partition",
            run: "--workload register --faults partition --fault-interval 2s --time-limit 20s",
            anomaly: "stale-read: a deposed primary returns old values",
        },
        BugInfo {
            bug: Bug::PromotesLaggard,
            name: "backup.promotes-laggard",
            summary: "a backup becomes primary although it lacks changes that its voters have acknowledged",
            precedent: "Kafka's unclean leader election; Jepsen: Kafka (2013)",
            workload: "register",
            faults: "partition:majority,kill@primaries",
            run: "--workload register --faults partition:majority,kill@primaries --fault-interval 1s --time-limit 25s",
            anomaly: "lost-write|stale-read: acknowledged writes are lost after a failover",
        },
        BugInfo {
            bug: Bug::ForgetsEpoch,
            name: "backup.forgets-epoch",
            summary: "a restarted server resets its epoch, so old changes are mistaken for newer ones",
            precedent: "Viewstamped Replication Revisited §4.3 (a recovering replica must not forget its view); camunda/zeebe #1068",
            workload: "register",
            faults: "isolate-leader-kill-rest",
            run: "--workload register --faults isolate-leader-kill-rest --fault-interval 1s --time-limit 25s",
            anomaly: "lost-write|stale-read: two servers have different changes at the same log position",
        },
        BugInfo {
            bug: Bug::ReplyBeforeFsync,
            name: "backup.reply-before-fsync",
            summary: "a server acknowledges a change that is only in its page cache",
            precedent: "Redis' appendfsync everysec; Kafka, which leaves flushing to the kernel",
            workload: "register",
            faults: "disk:lose-unsynced@all",
            run: "--workload register --faults disk:lose-unsynced@all --fault-interval 3s --time-limit 15s",
            anomaly: "lost-write|stale-read: acknowledged writes are lost",
        },
        BugInfo {
            bug: Bug::TimeoutIsFailure,
            name: "backup.timeout-is-failure",
            summary: "a write that times out is reported as failed, but takes effect later",
            precedent: "MongoDB's write concern timeouts, when treated as failures",
            workload: "register",
            faults: "partition",
            run: "--workload register --faults partition --fault-interval 2s --time-limit 20s",
            anomaly: "aborted-read: a read returns the value of a failed write",
        },
    ];
}
