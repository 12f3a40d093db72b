//! The ways in which the reference store can behave.

/// Declares the enum together with the lists of its values and names, so that none can be left out.
macro_rules! behaviors {
    ($($variant:ident $name:literal $summary:literal,)*) => {
        /// A way in which the reference store behaves.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum Behavior {
            $(#[doc = $summary] $variant,)*
        }

        impl Behavior {
            /// The correct store, the awkward ones, and then the broken ones.
            pub const ALL: &[Behavior] = &[$(Behavior::$variant),*];
            /// The names, in the same order.
            pub const NAMES: &[&str] = &[$($name),*];
            const SUMMARIES: &[&str] = &[$($summary),*];
        }
    };
}

behaviors! {
    Correct "correct" "is linearizable",

    LaggingReplica "lagging-replica" "has one node whose reads are 12 s behind",
    LateRequests "late-requests" "applies some requests up to 8 s after their timeout",
    HoldsMessages "holds-messages" "holds some messages for a dead connection for 10 s",
    LongHolds "long-holds" "keeps the lock of a silent holder for five leases",
    RepeatsAndDeletes "repeats-and-deletes" "delivers some messages again, and deletes old revisions",
    AnyOrder "any-order" "returns elements and rows in any order",

    ForgetsWrites "forgets-writes" "acknowledges every change and applies none",
    LosesWrites "loses-writes" "loses one acknowledged change in seven",
    NeverReplicates "never-replicates" "applies a change only on the node that received it",
    EmptyNode "empty-node" "has one node whose reads find nothing",
    StaleNode "stale-node" "has one node that serves an old state for ever",
    AppliesTwice "applies-twice" "applies some requests again a little later",
    AppliesRefused "applies-refused" "applies some requests that it refuses",
    InventsValues "invents-values" "stores values that no client sent",
    ReordersLog "reorders-log" "swaps entries when it returns a log or a list",
    NoIsolation "no-isolation" "reads first, and writes later and key by key",
    GrantsTwice "grants-twice" "grants a held lock, and names two leaders in a term",
    StopsAnswering "stops-answering" "stops answering after a while",
    NeverFinishes "never-finishes" "leaves some distributed transactions undecided",
    DeposedPrimary "deposed-primary" "has a former primary that keeps its role for 1 s, reads old data and lets writes hang",
    SkipsMessages "skips-messages" "moves a consumer group past messages that it has not received",
    BlockedPrimary "blocked-primary" "has a primary that reads old data for 1 s after a cut has deposed it, but not while a write waits",
}

impl Behavior {
    /// Returns the behavior with this name.
    pub fn by_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|behavior| behavior.name() == name)
    }

    /// Returns the value for `--opt behavior`.
    pub fn name(self) -> &'static str {
        Self::NAMES[self as usize]
    }

    /// Completes the sentence "The store …".
    pub fn summary(self) -> &'static str {
        Self::SUMMARIES[self as usize]
    }

    /// Returns whether no sensible system behaves like this.
    pub fn is_broken(self) -> bool {
        self >= Behavior::ForgetsWrites
    }

    /// Returns whether a store of one node is correct despite this behavior.
    pub fn needs_replicas(self) -> bool {
        use Behavior::{
            BlockedPrimary, DeposedPrimary, EmptyNode, LaggingReplica, NeverReplicates, StaleNode,
        };
        matches!(
            self,
            LaggingReplica | NeverReplicates | EmptyNode | StaleNode | DeposedPrimary | BlockedPrimary
        )
    }
}
