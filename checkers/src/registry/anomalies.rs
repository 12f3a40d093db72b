//! What can be found to be wrong, by name, with what it means to somebody who does not know the field's names.

use super::Listed;
use crate::transactions::consistency::Anomaly;

const fn listed(name: &'static str, summary: &'static str) -> Listed {
    Listed { name, summary }
}

/// Everything that checkers report but anomalies of transactions, of which [`Anomaly`] knows the names.
pub const ANOMALIES: &[Listed] = &[
    // Registers: `linearizability::symptoms`.
    listed("lost-write", "an acknowledged write was lost"),
    listed("stale-read", "a read found an old value"),
    listed("lost-update", "an update was lost"),
    listed("aborted-read", "a read found what had failed"),
    listed("non-monotonic-read", "a value came back after it had been replaced"),
    listed("not-linearizable", "no order explains what was seen"),
    // Sets, queues, logs and streams.
    listed("lost", "something acknowledged is gone"),
    listed("stale", "something acknowledged was not there for a while"),
    listed("duplicate", "something was given out twice"),
    listed("duplicated", "something was there twice"),
    listed("never-added", "something was there that nobody had put there"),
    listed("never-sent", "something was received that nobody had sent"),
    listed("never-written", "something was read that nobody had written"),
    listed("unwritten-value", "something was read that nobody had written"),
    listed("unexpected", "something was there that nobody had put there"),
    listed("unexpected-key", "there was a key that nobody had made"),
    listed("unexpected-write", "a write was seen that nobody had asked for"),
    listed("unseen", "something acknowledged was never delivered"),
    listed("gap", "something in between was left out"),
    listed("gap-after-resume", "what happened while nobody watched was left out"),
    listed("replayed", "something was delivered again"),
    listed("revived", "something deleted came back"),
    listed("out-of-order", "things came in another order than they were sent in"),
    listed("inconsistent-offsets", "one place of a log held two things"),
    listed("precommitted-read", "something was read that was not committed yet"),
    listed("aborted-event", "something was delivered that had been rolled back"),
    // Counters, ids, values.
    listed("above-upper-bound", "a counter was higher than it can have been"),
    listed("below-lower-bound", "a counter was lower than it can have been"),
    listed("wrong-value", "a value was not what had been written"),
    listed("wrong-initial-value", "a value was wrong before anybody wrote it"),
    listed("value-order", "values came in another order than they were made in"),
    listed("timestamp-order", "timestamps came in another order than transactions"),
    listed("broken-link", "something was seen without what it follows from"),
    listed("causal-reverse", "a later write was seen without an earlier one"),
    listed("g2", "two inserts that exclude each other were both committed"),
    listed("long-fork", "two reads saw two writes in opposite orders"),
    // Accounts.
    listed("wrong-total", "money appeared or vanished"),
    listed("negative-value", "an account was overdrawn"),
    listed("nil-balance", "an account had no balance"),
    listed("unexplained-balance", "a balance was one that no transfers lead to"),
    // Locks and leaders.
    listed("two-holders", "two clients held one lock"),
    listed("held-twice", "a lock was given to somebody who had it"),
    listed("renewed-after-loss", "a client renewed a lock that another client had held in between"),
    listed("deadlock", "clients waited for each other for ever"),
    listed("stale-token-accepted", "somebody wrote who had lost the lock"),
    listed("token-not-increasing", "a fencing token was not higher than the one before"),
    listed("token-reused", "a fencing token was given out twice"),
    listed("unissued-token", "a fencing token was used that nobody had been given"),
    listed("two-leaders", "two nodes were leader in one term"),
    listed("term-decreased", "a term went back"),
    // Replicas and commits.
    listed("diverged", "replicas hold different data"),
    listed("disagreement", "participants decided differently"),
    listed("split-decision", "participants decided differently"),
    listed("decision-changed", "a decision was changed"),
    listed("committed-despite-no", "a transaction committed though somebody had voted against it"),
    listed("acknowledged-but-aborted", "a transaction was acknowledged and rolled back"),
    listed("refused-but-committed", "a transaction was refused and committed"),
];

/// The families of transaction anomalies; the first whose name begins a name says what that means.
const FAMILIES: &[Listed] = &[
    listed("G0", "writes of transactions were mixed"),
    listed("G1a", "a transaction read what was rolled back"),
    listed("G1b", "a transaction read what another one had not finished"),
    listed("G1c", "transactions saw each other in a circle"),
    listed("G-single", "a transaction saw only some of what another one did"),
    listed("G-nonadjacent", "transactions missed each other's writes"),
    listed("G2", "transactions missed each other's writes"),
    listed("incompatible-order", "two reads saw writes in different orders"),
    listed("dirty-update", "a transaction built on what was rolled back"),
    listed("garbage-read", "something was read that nobody had written"),
    listed("duplicate-elements", "something was there twice"),
    listed("lost-append", "an acknowledged write was lost"),
    listed("internal", "a transaction did not see its own writes"),
    listed("future-read", "a client read what was written only later"),
    listed("cyclic-versions", "values replaced each other in a circle"),
];

/// What an anomaly is, in half a sentence that begins with a small letter; `None` for an unknown name.
pub fn anomaly_summary(name: &str) -> Option<&'static str> {
    let exactly = ANOMALIES.iter().find(|listed| listed.name == name);
    // Real time is what makes these one of a kind: what was missed had been committed before.
    let late = name.ends_with("-realtime")
        && ["G-single", "G2", "G-nonadjacent"].iter().any(|of| name.starts_with(of));
    if late {
        return Some("a transaction missed what had been committed before it began");
    }
    let family = || FAMILIES.iter().find(|family| name.starts_with(family.name));
    let known = exactly.or_else(family).map(|listed| listed.summary);
    known.or_else(|| Anomaly::by_name(name).map(|_| "transactions were not as isolated as promised"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_anomaly_has_a_meaning_and_nothing_else_has() {
        for anomaly in Anomaly::all() {
            assert!(anomaly_summary(anomaly.name()).is_some(), "{anomaly}");
        }
        assert_eq!(anomaly_summary("lost-write"), Some("an acknowledged write was lost"));
        assert_eq!(anomaly_summary("G0-process"), Some("writes of transactions were mixed"));
        assert_eq!(anomaly_summary("lost-wirte"), None);
    }
}
