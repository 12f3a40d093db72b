//! The names of anomalies, with summaries for non-specialists.

use super::entry::Listed;
use crate::transactions::consistency::Anomaly;

const fn listed(name: &'static str, summary: &'static str) -> Listed {
    Listed { name, summary }
}

/// The anomalies that checkers report, except for the transaction anomalies in [`Anomaly`].
pub const ANOMALIES: &[Listed] = &[
    // Registers: `linearizability::symptoms`.
    listed("lost-write", "an acknowledged write was lost"),
    listed("stale-read", "a read returned an outdated value"),
    listed("lost-update", "an update was lost"),
    listed("aborted-read", "a read returned the value of a failed write"),
    listed("non-monotonic-read", "a value reappeared after it was overwritten"),
    listed("not-linearizable", "no order of the operations explains the results"),
    // Sets, queues, logs and streams.
    listed("lost", "acknowledged data was lost"),
    listed("stale", "acknowledged data was temporarily missing"),
    listed("duplicated", "an element appeared twice"),
    listed("never-sent", "a message was received that no client had sent"),
    listed("unwritten-value", "a read returned a value that no client had written"),
    listed("unexpected-element", "an element appeared that no client had added"),
    listed("unexpected-key", "a read returned an account that does not exist"),
    listed("unexpected-write", "a client wrote a value out of sequence"),
    listed("unseen", "an acknowledged message was never delivered"),
    listed("gap", "a watcher missed an event"),
    listed("gap-after-resume", "a watcher missed an event when it resumed"),
    listed("replayed", "a watch received an event from before its start"),
    listed("revived", "a row appeared although its insert had failed"),
    listed("out-of-order", "writes were observed out of order"),
    listed("inconsistent-offsets", "one log offset held two different messages"),
    listed("precommitted-read", "a message was read before it was committed"),
    listed("aborted-event", "a watcher received a failed write"),
    // Counters, ids, values.
    listed("above-upper-bound", "a counter was higher than its updates allow"),
    listed("below-lower-bound", "a counter was lower than its updates allow"),
    listed("wrong-value", "a read did not return the latest written value"),
    listed("wrong-initial-value", "a read returned the wrong initial value"),
    listed("value-order", "values decreased in timestamp order"),
    listed("timestamp-order", "rows were not in timestamp order"),
    listed("broken-link", "an operation did not follow its causal predecessor"),
    listed("causal-reverse", "a later write was seen without an earlier one"),
    listed("g2", "two mutually exclusive inserts both committed"),
    listed("long-fork", "two reads saw two writes in opposite orders"),
    // Accounts.
    listed("wrong-total", "money appeared or vanished"),
    listed("negative-value", "an account was overdrawn"),
    listed("nil-balance", "an account had no balance"),
    listed("wrong-final-balance", "a node ends with a balance that the transfers cannot have left"),
    listed("unexplained-balance", "no combination of transfers explains a balance"),
    // Locks and leaders.
    listed("two-holders", "two clients held one lock"),
    listed("too-many-holders", "more clients held a semaphore than it has permits"),
    listed("reader-with-writer", "a reader and a writer held a read-write lock at once"),
    listed("held-twice", "a client acquired a non-reentrant lock that it already held"),
    listed("renewed-after-loss", "a client renewed a lock that another client had held in between"),
    listed("deadlock", "clients waited indefinitely for a lock"),
    listed("stale-token-accepted", "a write with a stale fencing token was accepted"),
    listed("token-not-increasing", "a fencing token was lower than an earlier one"),
    listed("token-reused", "a fencing token was issued twice"),
    listed("unissued-token", "a fencing token was accepted that was never issued"),
    listed("two-leaders", "two nodes were leader in one term"),
    listed("term-decreased", "a node's term decreased"),
    // Replicas and commits.
    listed("diverged", "replicas hold different data"),
    listed("disagreement", "one revision had two different values"),
    listed("split-decision", "one participant committed and another aborted"),
    listed("decision-changed", "a participant changed its decision"),
    listed("committed-despite-no", "a transaction committed although a participant voted no"),
    listed("acknowledged-but-aborted", "an acknowledged transaction was rolled back"),
    listed("refused-but-committed", "a rejected transaction was committed"),
    listed("stuck-transaction", "a transaction was still undecided after the recovery"),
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
const FAMILIES: &[Listed] = &[
    listed("G0", "transactions overwrote each other's writes in a cycle"),
    listed("G1a", "a transaction read an aborted write"),
    listed("G1b", "a transaction read another's intermediate write"),
    listed("G1c", "transactions depended on each other's writes in a cycle"),
    listed("G-single", "a transaction saw only some of another's effects"),
    listed("G-nonadjacent", "transactions missed each other's writes"),
    listed("G2", "transactions missed each other's writes"),
    listed("incompatible-order", "two reads saw writes in different orders"),
    listed("dirty-update", "a transaction built on an aborted write"),
    listed("garbage-read", "a read returned a value that no client had written"),
    listed("duplicate-elements", "a list contained an element twice"),
    listed("lost-append", "an acknowledged write was lost"),
    listed("internal", "a transaction did not see its own writes"),
    listed("future-read", "a client read a value before it was written"),
    listed("cyclic-versions", "the versions of a key formed a cycle"),
    listed("cycle-search-incomplete", "the search for cycles did not finish"),
    listed("empty-transaction-graph", "no transaction depends on another, so nothing was checked"),
    listed("duplicate-appends", "clients appended the same value twice"),
    listed("duplicate-writes", "clients wrote the same value twice"),
    listed("write-skew", "two transactions each overwrote a value that the other read"),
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
    let family = || FAMILIES.iter().find(|family| name.starts_with(family.name));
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
