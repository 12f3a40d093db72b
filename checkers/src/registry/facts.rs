//! What a run, a workload file and a report must know about a checker.
//!
//! Each entry of the registry states all of its [`Facts`], so a new checker does not compile without them. They are
//! looked up by name, which every wrapper forwards and every stored result has.
//!
//! # How to add
//!
//! - **Checker.** `checkers/src/invariants/{NAME,mod}.rs` and an entry in `checkers/src/registry/checkers.rs`. The
//!   compiler demands its `Facts` (`registry/facts.rs`), including its guarantee in words, which runs, workload
//!   files and reports follow. For workload files with built-in clients, name it in `workloads/src/capability.rs`.
//!   Tests require a row in `checkers/tests/suite/untested.rs`. Test it against a brute-force oracle: 5,000
//!   histories in `ci/test`, 100,000 in `ci/nightly`.

/// The properties of a checker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Facts {
    /// What a result says was checked.
    pub guarantee: Guarantee,
    /// What it judges.
    pub subject: Subject,
    /// Whether it tells several objects apart.
    pub keys: Keys,
    /// Which later events can refute its violations.
    pub undone_by: UndoneBy,
    /// What it needs from the final phase of a run.
    pub final_reads: FinalReads,
    /// Where clients may send a request, and how often.
    pub clients: Clients,
    /// The operations without which its verdict would be wrong or empty.
    pub requests: Requests,
}

impl Facts {
    /// The facts of a checker that is not in the registry. Nothing is demanded for it.
    pub const UNKNOWN: Facts = Facts::model(Keys::One, Requests::ANY);

    /// Returns the facts of any check against a model. Only the keys and the requests depend on the model.
    pub(super) const fn model(keys: Keys, requests: Requests) -> Self {
        Facts {
            guarantee: Guarantee::Unknown,
            subject: Subject::Other,
            keys,
            undone_by: UndoneBy::Nothing,
            final_reads: FinalReads::Unused,
            clients: Clients::Free,
            requests,
        }
    }

    /// Returns whether the final phase must read every key.
    pub fn needs_final_reads(&self) -> bool {
        match self.final_reads {
            FinalReads::Decide | FinalReads::Classify | FinalReads::Drain => true,
            FinalReads::Unused | FinalReads::DecideIfPresent | FinalReads::DecideIfSettling => false,
        }
    }

    /// Returns what another round of final reads can change, or `None` if the checker does not judge the last read
    /// of each node.
    pub fn stake(&self) -> Option<Stake> {
        match self.final_reads {
            FinalReads::Decide | FinalReads::DecideIfPresent => Some(Stake::Verdict),
            FinalReads::DecideIfSettling => (self.undone_by == UndoneBy::Anything).then_some(Stake::Verdict),
            FinalReads::Classify => Some(Stake::Name),
            FinalReads::Unused | FinalReads::Drain => None,
        }
    }
}

/// What a checker checks, in words that follow `checked for`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Guarantee {
    /// Always this.
    Of(&'static str),
    /// The isolation levels that it was given.
    Isolation,
    /// This, as far as the isolation levels that it was given require.
    UpToIsolation(&'static str),
    /// The promise of delivery that it was given.
    Delivery,
    /// The promise about jobs that it was given.
    Execution,
    /// It judges the test, or what the servers reported.
    Nothing,
    /// The checker is not built in.
    Unknown,
}

/// What a checker judges. It selects the picture in a report, and what a reference store can show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Subject {
    /// The state of an object at points in real time.
    State,
    /// The elements in every read of a set.
    Elements,
    /// The elements in the final reads of a set.
    FinalElements,
    /// Sums, which depend on the amounts at the start.
    Totals,
    /// The holders of locks, which depend on the system's leases.
    Holders,
    /// Whether locks become free again.
    Progress,
    /// The decisions of the participants in a commit.
    Commits,
    /// The messages in partitioned logs.
    Logs,
    /// The events that watchers receive.
    Watches,
    /// The attempts of workers at jobs, which no operation of a client shows.
    Jobs,
    /// The outcomes of a service's own requests.
    Scenarios,
    /// How far reads lag. Without a bound, nothing is a violation.
    Lag,
    /// Whether operations succeeded, whatever their answers.
    Coverage,
    /// Any other guarantee.
    Other,
}

/// Whether a checker tells several objects apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Keys {
    /// It takes all operations to be on one object. Several need the prefix `per-key-`.
    One,
    /// Every value must be `[key, value]`.
    Pairs,
    /// It accepts `[key, value]`, and other shapes too.
    Accepted,
    /// Its operations name keys within one object, such as rows. A `key` field may hold those keys, except with a
    /// workload file, whose steps show the whole value.
    Within,
}

/// The later events that can refute a violation. A run that did not finish reports such a violation as `unknown`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum UndoneBy {
    /// Every violation stands, although its name may change.
    Nothing,
    /// Final reads can show that missing data was only late. The other violations stand.
    FinalReads,
    /// Only a complete history proves a violation. [`Checker::needs_the_end`](crate::Checker::needs_the_end) must
    /// say so too.
    Anything,
}

/// What a checker needs from the final phase of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FinalReads {
    /// It treats final reads like any others.
    Unused,
    /// It needs them, and a node that is still catching up makes the verdict `invalid`.
    Decide,
    /// It needs them to tell a loss from a stale read. Both are violations.
    Classify,
    /// Like `Decide`, but it also reaches a verdict without them.
    DecideIfPresent,
    /// Like `DecideIfPresent` if a wrapper lets replicas catch up during the final reads, and otherwise `Unused`.
    DecideIfSettling,
    /// It needs the final phase to empty a queue.
    Drain,
}

/// What another round of final reads can change about a checker's result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Stake {
    /// The name of the anomaly: a stale read is a violation too, but it is no loss.
    Name,
    /// The verdict.
    Verdict,
}

/// Where clients may send a request, and how often, without making a correct system look `invalid`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Clients {
    /// They may retry, and hedge at another node.
    Free,
    /// They may retry, but only at their own node.
    OwnNode,
    /// Every node needs a client, which sends each request once and only there. The text says why a retry is wrong.
    OnceAtEveryNode(&'static str),
}

/// The operations that a checker needs. A list has names of operations, or of a transaction's steps, with spaces
/// between them. An empty list accepts any name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Requests {
    /// The load must have one of these.
    pub changes: &'static str,
    /// The load or the final phase must have one of these.
    pub reads: &'static str,
    /// What no two changes may share.
    pub unique: Unique,
    /// Whether a value is a list of steps.
    pub has_steps: bool,
    /// What the checker does with the argument of a read.
    pub read_argument: ReadArgument,
}

impl Requests {
    pub(super) const ANY: Requests = Requests::of("", "");

    pub(super) const fn of(changes: &'static str, reads: &'static str) -> Self {
        Requests {
            changes,
            reads,
            unique: Unique::Nothing,
            has_steps: false,
            read_argument: ReadArgument::Other,
        }
    }

    pub(super) const fn unique(self, unique: Unique) -> Self {
        Requests { unique, ..self }
    }

    pub(super) const fn in_steps(self) -> Self {
        Requests { has_steps: true, ..self }
    }

    pub(super) const fn bare_reads(self) -> Self {
        Requests { read_argument: ReadArgument::Ignored, ..self }
    }

    pub(super) const fn pair_reads(self) -> Self {
        Requests { read_argument: ReadArgument::MayBePair, ..self }
    }
}

/// What no two changes may share.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Unique {
    /// Changes may repeat.
    Nothing,
    /// Each value is written to a key once.
    Values,
    /// Each key is written once, whatever the value.
    Keys,
}

/// What a checker does with the argument of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReadArgument {
    /// It ignores the argument, so a read that names an object would be misread.
    Ignored,
    /// It understands `[x, null]`.
    MayBePair,
    /// It may use the argument, but would take `[key, null]` for a read of its only object.
    Other,
}
