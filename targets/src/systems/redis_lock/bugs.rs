//! The seeded bugs of the lock client, enabled with `--bug`.

use serving::bugs::BugInfo;

/// A seeded bug in the client. The Redis servers are unmodified.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockBug {
    /// A release deletes the lock regardless of its owner.
    ReleasesWithoutOwnerCheck,
    /// The resource accepts any token.
    ResourceIgnoresTokens,
    /// The lock is created without a TTL, and a second command sets it later.
    ExpirySetLater,
    /// The lease is measured from the response, with no allowance for clock drift.
    NoDriftAllowance,
    /// A grant from a single server counts as success.
    MajorityNotChecked,
    /// A renewal extends the lock regardless of its owner.
    RenewsWithoutOwnerCheck,
}

/// The set of enabled bugs.
pub type Bugs = serving::bugs::Bugs<LockBug>;

impl serving::bugs::Bug for LockBug {
    const CATALOGUE: &'static [BugInfo<Self>] = &[
        BugInfo {
            bug: LockBug::ReleasesWithoutOwnerCheck,
            name: "lock.releases-without-owner-check",
            summary: "a release deletes the lock even if the lease has expired and another client holds it",
            precedent: "Redis, Distributed locks, \"Correct implementation with a single instance\"",
            workload: "lock",
            faults: "none",
            run: "--workload lock --faults none --time-limit 15s",
            anomaly: "two-holders: a third client acquires the lock while the second still holds it",
        },
        BugInfo {
            bug: LockBug::ResourceIgnoresTokens,
            name: "lock.resource-ignores-tokens",
            summary: "the resource accepts writes from former lock holders",
            precedent: "M. Kleppmann, How to do distributed locking (2016); HBase had this bug",
            workload: "lock",
            faults: "none",
            run: "--workload lock --faults none --time-limit 15s --opt stall-one-in=4",
            anomaly: "stale-token-accepted: a stalled holder overwrites a later holder's write",
        },
        BugInfo {
            bug: LockBug::ExpirySetLater,
            name: "lock.expiry-set-later",
            summary: "the client acquires with SETNX and sets the TTL later, in a second command",
            precedent: "Redis, SETNX, \"Design pattern: locking with SETNX\": a client crashes between the \
                 commands",
            workload: "lock",
            faults: "none",
            run: "--workload lock --faults none --time-limit 15s --recovery-limit 6s --opt crash-one-in=10",
            anomaly: "deadlock: the lock never expires if its holder crashes before setting the TTL",
        },
        BugInfo {
            bug: LockBug::NoDriftAllowance,
            name: "lock.no-drift-allowance",
            summary: "a holder measures its lease from the response and does not allow for fast server clocks",
            precedent: "Redis, Distributed locks, \"Is the algorithm asynchronous?\": MIN_VALIDITY",
            workload: "lock",
            faults: "clock:drift=30000ppm@all",
            run: "--workload lock --faults clock:drift=30000ppm@all --fault-interval 1s --time-limit 20s --opt stall-one-in=4",
            anomaly: "two-holders: holds overlap at the end of a lease",
        },
        BugInfo {
            bug: LockBug::MajorityNotChecked,
            name: "lock.majority-not-checked",
            summary: "a client treats a grant from a single server as holding the lock",
            precedent: "Redis, Distributed locks, \"The Redlock algorithm\", step 3",
            workload: "lock",
            faults: "none",
            run: "--workload lock --faults none --time-limit 15s",
            anomaly: "two-holders: each client locks a different server",
        },
        BugInfo {
            bug: LockBug::RenewsWithoutOwnerCheck,
            name: "lock.renews-without-owner-check",
            summary: "a watchdog renews the lock without checking the owner, so a former holder continues \
                 to use it",
            precedent: "watchdogs that only call PEXPIRE; Redisson checks the owner to avoid this",
            workload: "lock",
            faults: "none",
            run: "--workload lock --faults none --time-limit 15s",
            anomaly: "two-holders: a stalled client renews another client's lock",
        },
    ];
}
