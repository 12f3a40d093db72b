//! The names of anomalies, with summaries for non-specialists.

use super::entry::{Entry, Listed, find, listing};
use crate::transactions::consistency::Anomaly;

/// What the rest of a run can change about an anomaly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Standing {
    /// Whether no later event can undo or rename it, so that a run may end at once.
    pub is_final: bool,
    /// Whether a node shows it while it catches up, so that the final reads are worth repeating.
    pub may_be_lag: bool,
    /// Whether only final reads prove it, if its checker allows data to be missing for a while.
    pub needs_final_reads: bool,
}

const OPEN: Standing = Standing { is_final: false, may_be_lag: false, needs_final_reads: false };
const FINAL: Standing = Standing { is_final: true, ..OPEN };
/// Final, unless a wrapper lets replicas catch up during the final reads.
const FINAL_OR_LAG: Standing = Standing { may_be_lag: true, ..FINAL };
const LAG: Standing = Standing { may_be_lag: true, ..OPEN };
const MISSING: Standing = Standing { needs_final_reads: true, ..LAG };
const LATE: Standing = Standing { needs_final_reads: true, ..OPEN };

impl Standing {
    /// Returns the standing of an anomaly in evidence.
    pub fn of(reported: &str) -> Standing {
        let name = anomaly_name(reported);
        // Adya's phenomena are dependencies between committed transactions, which later ones cannot remove.
        let unlisted = if name.starts_with('G') { FINAL } else { OPEN };
        find(TABLE, name).or_else(|| find(FAMILIES, name)).map_or(unlisted, |entry| entry.facts)
    }
}

type Row = Entry<(), Standing>;

const fn anomaly(name: &'static str, standing: Standing, summary: &'static str) -> Row {
    Entry::name_only(name, summary, standing)
}

/// The anomalies that checkers report, except for the transaction anomalies in [`Anomaly`].
pub const ANOMALIES: &[Listed] = &listing::<_, _, { TABLE.len() }>(TABLE);

const TABLE: &[Row] = &[
    // Registers: `linearizability::symptoms`.
    anomaly("lost-write", OPEN, "an acknowledged write was lost"),
    anomaly("stale-read", FINAL, "a read returned an outdated value"),
    anomaly("lost-update", FINAL, "an update was lost"),
    anomaly("aborted-read", FINAL, "a read returned the value of a failed write"),
    anomaly("non-monotonic-read", FINAL, "a value reappeared after it was overwritten"),
    anomaly("false-mismatch", FINAL, "a cas reported another value while the register held the expected one"),
    anomaly("not-linearizable", FINAL, "no order of the operations explains the results"),
    // Sets, queues, logs and streams.
    anomaly("lost", MISSING, "acknowledged data was lost"),
    anomaly("stale", LATE, "acknowledged data was temporarily missing"),
    anomaly("duplicated", FINAL, "an element appeared twice"),
    anomaly("never-sent", OPEN, "a message was received that no client had sent"),
    anomaly("unwritten-value", FINAL, "a read returned a value that no client had written"),
    anomaly("unexpected-element", OPEN, "an element appeared that no client had added"),
    anomaly("unexpected-key", OPEN, "a read returned an account that does not exist"),
    anomaly("unexpected-write", OPEN, "a client wrote a value out of sequence"),
    anomaly("unseen", OPEN, "an acknowledged message was never delivered"),
    anomaly("gap", OPEN, "a watcher missed an event"),
    anomaly("gap-after-resume", OPEN, "a watcher missed an event when it resumed"),
    anomaly("replayed", OPEN, "a watch received an event from before its start"),
    anomaly("revived", OPEN, "a row appeared although its insert had failed"),
    anomaly("out-of-order", OPEN, "writes were observed out of order"),
    anomaly("inconsistent-offsets", OPEN, "one log offset held two different messages"),
    anomaly("precommitted-read", OPEN, "a message was read before it was committed"),
    anomaly("aborted-event", OPEN, "a watcher received a failed write"),
    // Counters, ids, values.
    anomaly("above-upper-bound", FINAL, "a counter was higher than its updates allow"),
    anomaly("below-lower-bound", FINAL_OR_LAG, "a counter was lower than its updates allow"),
    anomaly("impossible-sum", LAG, "no combination of the updates gives a counter's final value"),
    anomaly("wrong-echo", FINAL, "a server answered an echo with another value"),
    anomaly("wrong-value", OPEN, "a read did not return the latest written value"),
    anomaly("wrong-initial-value", OPEN, "a read returned the wrong initial value"),
    anomaly("value-order", OPEN, "values decreased in timestamp order"),
    anomaly("timestamp-order", OPEN, "rows were not in timestamp order"),
    anomaly("broken-link", FINAL, "an operation did not follow its causal predecessor"),
    anomaly("causal-reverse", OPEN, "a later write was seen without an earlier one"),
    anomaly("g2", OPEN, "two mutually exclusive inserts both committed"),
    anomaly("long-fork", FINAL, "two reads saw two writes in opposite orders"),
    // Accounts.
    anomaly("wrong-total", FINAL_OR_LAG, "money appeared or vanished"),
    anomaly("negative-value", LAG, "an account was overdrawn"),
    anomaly("nil-balance", LAG, "an account had no balance"),
    anomaly("wrong-final-balance", MISSING, "a node ends with a balance that the transfers cannot have left"),
    anomaly("unexplained-balance", OPEN, "no combination of transfers explains a balance"),
    // Locks and leaders.
    anomaly("two-holders", FINAL, "two clients held one lock"),
    anomaly("too-many-holders", OPEN, "more clients held a semaphore than it has permits"),
    anomaly("reader-with-writer", OPEN, "a reader and a writer held a read-write lock at once"),
    anomaly("held-twice", OPEN, "a client acquired a non-reentrant lock that it already held"),
    anomaly("renewed-after-loss", OPEN, "a client renewed a lock that another client had held in between"),
    anomaly("deadlock", OPEN, "clients waited indefinitely for a lock"),
    anomaly("stale-token-accepted", FINAL, "a write with a stale fencing token was accepted"),
    anomaly("token-not-increasing", OPEN, "a fencing token was lower than an earlier one"),
    anomaly("token-reused", OPEN, "a fencing token was issued twice"),
    anomaly("unissued-token", OPEN, "a fencing token was accepted that was never issued"),
    anomaly("two-leaders", FINAL, "two nodes were leader in one term"),
    anomaly("term-decreased", OPEN, "a node's term decreased"),
    // Replicas and commits.
    anomaly("diverged", MISSING, "replicas hold different data"),
    anomaly("disagreement", OPEN, "one revision had two different values"),
    anomaly("split-decision", FINAL, "one participant committed and another aborted"),
    anomaly("decision-changed", FINAL, "a participant changed its decision"),
    anomaly("committed-despite-no", OPEN, "a transaction committed although a participant voted no"),
    anomaly("acknowledged-but-aborted", OPEN, "an acknowledged transaction was rolled back"),
    anomaly("refused-but-committed", OPEN, "a rejected transaction was committed"),
    anomaly("stuck-transaction", LAG, "a transaction was still undecided after the recovery"),
    // Service.
    anomaly("low-availability", OPEN, "a smaller share of the operations succeeded than required"),
    anomaly("hung-operation", OPEN, "an operation got no answer within its timeout"),
];

/// Pairs of an alias and the name of its anomaly.
///
/// Evidence keeps the alias that its checker has always used, because programs match on it. Suites can
/// tell `never-added` from `unexpected`, so neither of them can become the name that covers both.
const ALIASES: &[(&str, &str)] = &[
    ("duplicate", "duplicated"),
    ("never-written", "unwritten-value"),
    ("never-added", "unexpected-element"),
    ("unexpected", "unexpected-element"),
];

/// Families of transaction anomalies. An anomaly belongs to the first family that is a prefix of its
/// name.
const FAMILIES: &[Row] = &[
    anomaly("G0", FINAL, "transactions overwrote each other's writes in a cycle"),
    anomaly("G1a", FINAL, "a transaction read an aborted write"),
    anomaly("G1b", FINAL, "a transaction read another's intermediate write"),
    anomaly("G1c", FINAL, "transactions depended on each other's writes in a cycle"),
    anomaly("G-single", FINAL, "a transaction saw only some of another's effects"),
    anomaly("G-nonadjacent", FINAL, "transactions missed each other's writes"),
    anomaly("G2", FINAL, "transactions missed each other's writes"),
    anomaly("incompatible-order", FINAL, "two reads saw writes in different orders"),
    anomaly("dirty-update", OPEN, "a transaction built on an aborted write"),
    anomaly("garbage-read", OPEN, "a read returned a value that no client had written"),
    anomaly("duplicate-elements", FINAL, "a list contained an element twice"),
    anomaly("lost-append", OPEN, "an acknowledged write was lost"),
    anomaly("internal", FINAL, "a transaction did not see its own writes"),
    anomaly("future-read", OPEN, "a client read a value before it was written"),
    anomaly("cyclic-versions", OPEN, "the versions of a key formed a cycle"),
    anomaly("cycle-search-incomplete", OPEN, "the search for cycles did not finish"),
    anomaly("empty-transaction-graph", OPEN, "no transaction depends on another, so nothing was checked"),
    anomaly("duplicate-appends", OPEN, "clients appended the same value twice"),
    anomaly("duplicate-writes", OPEN, "clients wrote the same value twice"),
    anomaly("write-skew", FINAL, "two transactions each overwrote a value that the other read"),
];

/// Returns the name to show for an anomaly in evidence. Anything but an alias is returned unchanged.
pub fn anomaly_name(reported: &str) -> &str {
    ALIASES.iter().find(|(alias, _)| *alias == reported).map_or(reported, |(_, name)| name)
}

/// Returns the aliases under which checkers report the named anomaly.
pub fn anomaly_aliases(name: &str) -> Vec<&'static str> {
    ALIASES.iter().filter(|(_, target)| *target == name).map(|(alias, _)| *alias).collect()
}

/// Returns whether `wanted`, given by a user, selects the `reported` anomaly. A name also selects its
/// aliases, but an alias only selects itself.
pub fn anomaly_matches(wanted: &str, reported: &str) -> bool {
    wanted == reported || wanted == anomaly_name(reported)
}

/// Returns a short lowercase description of an anomaly, or `None` if the name is unknown.
pub fn anomaly_summary(name: &str) -> Option<&'static str> {
    let exactly = ANOMALIES.iter().find(|listed| listed.name == anomaly_name(name));
    // With a real-time edge, these families all mean that an earlier commit was missed.
    let late = name.ends_with("-realtime")
        && ["G-single", "G2", "G-nonadjacent"].iter().any(|of| name.starts_with(of));
    if late {
        return Some("a transaction missed a write that committed before it began");
    }
    let family = || FAMILIES.iter().map(|family| &family.listed).find(|family| name.starts_with(family.name));
    let known = exactly.or_else(family).map(|listed| listed.summary);
    known.or_else(|| Anomaly::by_name(name).map(|_| "transactions violated their isolation level"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aliases_resolve_to_listed_names() {
        let is_listed = |name| ANOMALIES.iter().any(|listed| listed.name == name);
        for &(alias, name) in ALIASES {
            assert!(is_listed(name) && !is_listed(alias), "{alias}");
            assert_eq!(anomaly_summary(alias), anomaly_summary(name));
            assert!(anomaly_matches(name, alias) && !anomaly_matches(alias, name), "{alias}");
        }
    }

    #[test]
    fn an_alias_and_a_kind_of_cycle_have_the_standing_of_their_anomaly() {
        assert!(["duplicate", "G1c-process", "internal"].iter().all(|name| Standing::of(name).is_final));
        assert!(["lost-write", "deadlock", "no-such"].iter().all(|name| Standing::of(name) == OPEN));
    }

    #[test]
    fn only_known_anomalies_have_a_summary() {
        for anomaly in Anomaly::all() {
            assert!(anomaly_summary(anomaly.name()).is_some(), "{anomaly}");
        }
        assert_eq!(anomaly_summary("lost-write"), Some("an acknowledged write was lost"));
        assert_eq!(
            anomaly_summary("G0-process"),
            Some("transactions overwrote each other's writes in a cycle")
        );
        assert_eq!(anomaly_summary("lost-wirte"), None);
    }
}
