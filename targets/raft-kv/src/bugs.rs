//! The seeded bugs of this store. See [`serving::bugs`].

use serving::bugs::BugInfo;

/// A seeded bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bug {
    /// The term and vote are not persisted when a vote is requested or granted.
    VoteNotPersisted,
    /// A leader commits entries of earlier terms by counting replicas (figure 8).
    CommitOldTermByCounting,
    /// A follower keeps conflicting entries and only appends after them.
    NoTruncateOnConflict,
    /// A leader serves reads without confirming its leadership.
    LeaderReadsLocally,
    /// A leader acknowledges a command as soon as it has appended it to its own log.
    ReplyBeforeCommit,
    /// Votes are granted to candidates whose log lacks committed entries.
    NoLogUpToDateCheck,
    /// Sessions do not recognise a retried command.
    RetryExecutesTwice,
    /// Half of the members are enough to commit.
    MinorityCommits,
    /// Log entries are acknowledged without an fsync.
    ReplyBeforeFsync,
    /// Log entries are acknowledged although their fsync failed.
    IgnoresFsyncError,
}

/// A seeded bug in membership changes. [`Bug`] is exported and exhaustive, so it cannot gain variants.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum MembershipBug {
    /// A new leader changes the membership before it has committed an entry.
    ChangeBeforeCommit,
}

impl serving::bugs::Bug for MembershipBug {
    const CATALOGUE: &'static [BugInfo<Self>] = &[BugInfo {
        bug: MembershipBug::ChangeBeforeCommit,
        name: "raft.change-before-commit",
        summary: "a new leader changes the membership before it has committed an entry, so its change can \
             compete with one of the previous leader",
        precedent: "thesis §4.1 before its erratum; Ongaro, \"bug in single-server membership changes\", raft-dev, 2015",
        workload: "set",
        faults: "drill:resize,partition:rolling,network:delay=20ms@all",
        run: "--workload set --faults drill:resize,partition:rolling,network:delay=20ms@all --backend simulated \
             --nodes 4 --rate 100 --opt election-timeout=150ms --fault-interval 5s --time-limit 15s",
        anomaly: "lost|stale: two majorities without a common server commit different entries",
    }];
}

/// The set of enabled bugs.
pub type Bugs = serving::bugs::Bugs<Bug>;

impl serving::bugs::Bug for Bug {
    const CATALOGUE: &'static [BugInfo<Self>] = &[
        BugInfo {
            bug: Bug::VoteNotPersisted,
            name: "raft.vote-not-persisted",
            summary: "the term and vote are not persisted during an election, so a restarted server votes \
                 twice in one term",
            precedent: "Raft §5.2 and figure 2 (persistent state); camunda/zeebe #1068 (two votes in one term)",
            workload: "set",
            faults: "isolate-leader-kill-rest",
            run: "--workload set --faults isolate-leader-kill-rest --fault-interval 1s --time-limit 25s",
            anomaly: "lost: logs have different entries with the same index and term, and acknowledged \
                 elements disappear",
        },
        BugInfo {
            bug: Bug::CommitOldTermByCounting,
            name: "raft.commit-old-term-by-counting",
            summary: "a leader commits entries of earlier terms by counting replicas, and starts its term without a no-op",
            precedent: "Raft §5.4.2 and figure 8; logcabin #44",
            workload: "set",
            faults: "partition:rolling",
            run: "--workload set --faults partition:rolling --fault-interval 5s --rate 100 --opt election-timeout=150ms --time-limit 55s",
            anomaly: "lost|stale: a committed entry, which may already have been read, is overwritten",
        },
        BugInfo {
            bug: Bug::NoTruncateOnConflict,
            name: "raft.no-truncate-on-conflict",
            summary: "a follower acknowledges the leader's entries but keeps its own conflicting ones",
            precedent: "atomix/copycat #265 and scylladb #9965, whose followers committed such entries",
            workload: "set",
            faults: "partition:rolling",
            run: "--workload set --faults partition:rolling --fault-interval 3s --time-limit 30s",
            anomaly: "lost|stale: a diverged replica becomes leader",
        },
        BugInfo {
            bug: Bug::LeaderReadsLocally,
            name: "raft.leader-reads-locally",
            summary: "a leader serves reads from its local state and does not notice that it has lost its \
                 quorum",
            precedent: "etcd #741",
            workload: "register",
            faults: "partition:primaries",
            run: "--workload register --faults partition:primaries --fault-interval 2s --time-limit 20s",
            anomaly: "stale-read: a deposed leader returns old values",
        },
        BugInfo {
            bug: Bug::ReplyBeforeCommit,
            name: "raft.reply-before-commit",
            summary: "a leader acknowledges a command as soon as its own log has it",
            precedent: "Raft §5.3 (apply, then respond); any system with asynchronous replication",
            workload: "register",
            faults: "partition:primaries",
            run: "--workload register --faults partition:primaries --fault-interval 2s --time-limit 10s",
            anomaly: "stale-read|lost-write: a read misses an acknowledged write, even without faults",
        },
        BugInfo {
            bug: Bug::NoLogUpToDateCheck,
            name: "raft.no-log-up-to-date-check",
            summary: "a vote is granted without comparing logs, so a lagging server becomes leader and overwrites committed entries",
            precedent: "Raft §5.4.1",
            workload: "set",
            faults: "partition:rolling",
            run: "--workload set --faults partition:rolling --fault-interval 3s --time-limit 30s",
            anomaly: "lost|stale: the new leader lacks committed entries",
        },
        BugInfo {
            bug: Bug::RetryExecutesTwice,
            name: "raft.retry-executes-twice",
            summary: "a retried command executes again, because sessions are not consulted",
            precedent: "Raft §8, thesis §6.3; FoundationDB commit_unknown_result; jetcd 0.8.2",
            workload: "set",
            faults: "partition:primaries,pause:primaries",
            run: "--workload set --faults partition:primaries,pause:primaries --fault-interval 1s --time-limit 20s",
            anomaly: "duplicated: an element appears twice",
        },
        BugInfo {
            bug: Bug::MinorityCommits,
            name: "raft.minority-commits",
            summary: "n/2 servers count as a majority when committing, confirming reads and checking the \
                 quorum",
            precedent: "redisraft #17 (quorum from a wrong member count)",
            workload: "register",
            faults: "partition:primary-minority",
            run: "--workload register --faults partition:primary-minority --fault-interval 2s --time-limit 20s",
            anomaly: "lost-write|stale-read: split brain",
        },
        BugInfo {
            bug: Bug::ReplyBeforeFsync,
            name: "raft.reply-before-fsync",
            summary: "log entries are acknowledged without an fsync",
            precedent: "thesis §3.8 and §10.2.1; etcd #14370; NATS JetStream by default",
            workload: "set",
            faults: "disk:lose-unsynced@all",
            run: "--workload set --faults disk:lose-unsynced@all --fault-interval 3s --time-limit 10s",
            anomaly: "lost: a power failure on a majority loses entries; killing processes does not",
        },
        BugInfo {
            bug: Bug::IgnoresFsyncError,
            name: "raft.ignores-fsync-error",
            summary: "a server ignores a failed fsync and treats its log as durable",
            precedent: "Rebello et al., ATC 2020; PostgreSQL's fsyncgate of 2018",
            workload: "set",
            faults: "disk:fsync-error,disk:lose-unsynced",
            run: "--workload set --faults disk:fsync-error,disk:lose-unsynced --fault-interval 3s --time-limit 30s",
            anomaly: "lost: a power failure after a disk error loses entries",
        },
    ];
}
