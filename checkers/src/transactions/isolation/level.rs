//! The isolation levels and their names.

/// An isolation level or session guarantee, which constrains the writes that a transaction sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Level {
    /// A session reads its own last write to a key or a later one.
    ReadYourWrites,
    /// A session never reads an older version of a key than it has already seen.
    MonotonicReads,
    /// A transaction that sees a session's write also sees that session's earlier writes.
    MonotonicWrites,
    /// A transaction that sees a write also sees the writes that the writer's session had read.
    WritesFollowReads,
    /// Each session sees the writes of every other session in the order in which they were issued.
    Pram,
    /// After reading from a transaction, a transaction never reads a version that the former overwrote.
    ReadCommitted,
    /// A transaction sees all or none of another's writes, and all earlier writes of its session.
    ReadAtomic,
    /// Causes are seen before effects; sessions need not agree on anything else.
    WeakCausal,
    /// Weak causal consistency, plus one order per session that explains all its reads.
    CausalMemory,
    /// Weak causal consistency, plus one write order shared by all sessions. AWDIT calls this causal
    /// consistency.
    Causal,
    /// Every transaction reads from a snapshot. If two transactions write the same key, one sees the
    /// other.
    SnapshotIsolation,
    /// Snapshot isolation in which a snapshot includes the session's earlier transactions.
    StrongSessionSnapshotIsolation,
    /// Snapshot isolation in which a snapshot includes all transactions that completed earlier.
    StrongSnapshotIsolation,
    /// Some serial order of the transactions explains all reads.
    Serializable,
    /// Serializable in an order that respects each session.
    StrongSessionSerializable,
    /// Serializable in an order that respects real time.
    StrictSerializable,
}

/// The names of each level. Results use the first.
const NAMES: &[(Level, &[&str])] = &[
    (Level::ReadYourWrites, &["read-your-writes"]),
    (Level::MonotonicReads, &["monotonic-reads"]),
    (Level::MonotonicWrites, &["monotonic-writes"]),
    (Level::WritesFollowReads, &["writes-follow-reads"]),
    (Level::Pram, &["pram"]),
    (Level::ReadCommitted, &["read-committed"]),
    (Level::ReadAtomic, &["read-atomic"]),
    (Level::WeakCausal, &["weak-causal"]),
    (Level::CausalMemory, &["causal-memory"]),
    (Level::Causal, &["causal", "causal-convergence"]),
    (Level::SnapshotIsolation, &["snapshot-isolation"]),
    (Level::StrongSessionSnapshotIsolation, &["strong-session-snapshot-isolation"]),
    (Level::StrongSnapshotIsolation, &["strong-snapshot-isolation"]),
    (Level::Serializable, &["serializable"]),
    (Level::StrongSessionSerializable, &["strong-session-serializable"]),
    (Level::StrictSerializable, &["strict-serializable", "strong-serializable"]),
];

impl Level {
    /// Returns all levels, weaker ones first.
    pub fn all() -> impl Iterator<Item = Level> {
        NAMES.iter().map(|(level, _)| *level)
    }

    /// Looks up a level by name, such as `snapshot-isolation`.
    pub fn by_name(name: &str) -> Option<Level> {
        NAMES.iter().find(|(_, names)| names.contains(&name)).map(|(level, _)| *level)
    }

    /// Returns the name used in results.
    pub fn name(self) -> &'static str {
        NAMES.iter().find(|(level, _)| *level == self).map_or("", |(_, names)| names[0])
    }

    /// Returns whether the level is decided in polynomial time, without a search.
    pub fn is_polynomial(self) -> bool {
        !matches!(
            self,
            Level::SnapshotIsolation
                | Level::StrongSessionSnapshotIsolation
                | Level::StrongSnapshotIsolation
                | Level::Serializable
                | Level::StrongSessionSerializable
                | Level::StrictSerializable
        )
    }

    /// Returns all levels that this one implies, weaker ones first.
    pub fn all_weaker(self) -> Vec<Level> {
        let mut found: Vec<Level> = self.implies().to_vec();
        let mut at = 0;
        while at < found.len() {
            let more = found[at].implies();
            at += 1;
            for level in more {
                if !found.contains(level) {
                    found.push(*level);
                }
            }
        }
        Level::all().filter(|level| found.contains(level)).collect()
    }

    /// Returns the levels that this one directly implies.
    pub fn implies(self) -> &'static [Level] {
        match self {
            Level::ReadYourWrites
            | Level::MonotonicReads
            | Level::MonotonicWrites
            | Level::WritesFollowReads
            | Level::ReadCommitted
            | Level::SnapshotIsolation => &[],
            Level::WeakCausal => &[Level::ReadYourWrites],
            Level::Pram => &[Level::ReadYourWrites, Level::MonotonicReads, Level::MonotonicWrites],
            Level::ReadAtomic => &[Level::ReadCommitted],
            Level::CausalMemory => &[Level::Pram, Level::WritesFollowReads, Level::WeakCausal],
            Level::Causal => &[
                Level::ReadAtomic,
                Level::WeakCausal,
                Level::MonotonicReads,
                Level::MonotonicWrites,
                Level::WritesFollowReads,
            ],
            Level::StrongSessionSnapshotIsolation => {
                &[Level::SnapshotIsolation, Level::Causal, Level::CausalMemory]
            }
            Level::StrongSnapshotIsolation => &[Level::StrongSessionSnapshotIsolation],
            Level::Serializable => &[Level::SnapshotIsolation],
            Level::StrongSessionSerializable => &[Level::Serializable, Level::StrongSessionSnapshotIsolation],
            Level::StrictSerializable => &[Level::StrongSessionSerializable, Level::StrongSnapshotIsolation],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn level_names_round_trip() {
        for level in Level::all() {
            assert_eq!(Level::by_name(level.name()), Some(level));
        }
        assert_eq!(Level::by_name("causal-convergence"), Some(Level::Causal));
        assert_eq!(Level::by_name("chaos"), None);
    }
}
