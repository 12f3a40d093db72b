//! The titles of anomalies. Each reads well before `on key k`.

use checkers::registry::{anomaly_name, anomaly_summary};

use crate::words::{capitalized, clean};

const TITLES: &[(&str, &str)] = &[
    // Registers.
    ("lost-write", "Lost write"),
    ("stale-read", "Stale read"),
    ("lost-update", "Lost update"),
    ("aborted-read", "Read of a failed write"),
    ("non-monotonic-read", "Read went back to an older value"),
    ("not-linearizable", "Operations are not linearizable"),
    ("not-k-atomic", "Read was staler than allowed"),
    // Sets, queues, logs and streams.
    ("lost", "Acknowledged data was lost"),
    ("stale", "Acknowledged element was temporarily missing"),
    ("duplicated", "Duplicate element"),
    ("incomparable", "Two reads each lacked an element of the other"),
    ("overtaken", "Later element was visible before an earlier one"),
    ("never-sent", "Delivery of a message that was never sent"),
    ("unwritten-value", "Read of a value that was never written"),
    ("unexpected-element", "Element appeared without a successful add"),
    ("unexpected-key", "Read of an account that does not exist"),
    ("unexpected-write", "Write out of sequence"),
    ("unseen", "Acknowledged message was never delivered"),
    ("gap", "Watcher missed an event"),
    ("gap-after-resume", "Resumed watcher missed an event"),
    ("replayed", "Watch received an event from before its start"),
    ("revived", "Failed insert took effect"),
    ("out-of-order", "Writes were seen out of order"),
    ("inconsistent-offsets", "Two messages at one offset"),
    ("precommitted-read", "Read of an uncommitted message"),
    ("aborted-event", "Watcher received a failed write"),
    ("poll-skip", "Consumer skipped a message"),
    ("int-poll-skip", "Consumer skipped a message within one operation"),
    ("nonmonotonic-poll", "Consumer went back in the log"),
    ("int-nonmonotonic-poll", "Consumer went back within one operation"),
    ("int-send-skip", "Messages of one operation were not adjacent"),
    ("nonmonotonic-send", "Messages of one producer were reordered"),
    ("int-nonmonotonic-send", "Messages of one operation were reordered"),
    // Counters, ids, values and accounts.
    ("above-upper-bound", "Counter was too high"),
    ("below-lower-bound", "Counter was too low"),
    ("impossible-sum", "Counter does not match its updates"),
    ("false-mismatch", "Compare-and-set reported a false mismatch"),
    ("wrong-echo", "Echo differed from the request"),
    ("wrong-value", "Read missed the latest write"),
    ("wrong-initial-value", "Wrong initial value"),
    ("value-order", "Values decreased in timestamp order"),
    ("timestamp-order", "Rows were out of timestamp order"),
    ("broken-link", "Operation missed its causal predecessor"),
    ("causal-reverse", "Later write was visible without an earlier one"),
    ("g2", "Write skew between two inserts"),
    ("long-fork", "Two reads saw writes in opposite orders"),
    ("wrong-total", "Account balances do not add up"),
    ("negative-value", "Overdrawn account"),
    ("nil-balance", "Missing account balance"),
    ("wrong-final-balance", "Final balance does not match the transfers"),
    ("unexplained-balance", "Balance does not match the transfers"),
    // Locks and leaders.
    ("two-holders", "Two clients held the same lock"),
    ("too-many-holders", "Semaphore had too many holders"),
    ("reader-with-writer", "A reader and a writer held the same lock"),
    ("held-twice", "Non-reentrant lock was acquired twice"),
    ("renewed-after-loss", "Lost lock was renewed"),
    ("deadlock", "Deadlock"),
    ("stale-token-accepted", "Stale fencing token was accepted"),
    ("token-not-increasing", "Fencing token decreased"),
    ("token-reused", "Fencing token was issued twice"),
    ("unissued-token", "Unknown fencing token was accepted"),
    ("two-leaders", "Two leaders in one term"),
    ("term-decreased", "A node's term decreased"),
    // Replicas and commits.
    ("diverged", "Replicas hold different data"),
    ("disagreement", "Two values for one revision"),
    ("split-decision", "Transaction both committed and aborted"),
    ("decision-changed", "Participant changed its decision"),
    ("stuck-transaction", "Transaction undecided after the recovery"),
    ("committed-despite-no", "Commit despite a vote to abort"),
    ("acknowledged-but-aborted", "Acknowledged transaction was rolled back"),
    ("refused-but-committed", "Rejected transaction was committed"),
    // Service.
    ("hung-operation", "Operation hung"),
    ("low-availability", "Too few operations succeeded"),
    // Transactions and sessions.
    ("write-skew", "Write skew"),
    ("incompatible-order", "Two reads saw writes in different orders"),
    ("dirty-update", "Update of an aborted write"),
    ("garbage-read", "Read of a value that was never written"),
    ("duplicate-elements", "Duplicate list element"),
    ("lost-append", "Lost append"),
    ("split-append", "Appends of one transaction were separated"),
    ("internal", "Transaction contradicted its own reads or writes"),
    ("future-read", "Read of a value that was written later"),
    ("intermediate-read", "Read of an intermediate write"),
    ("fractured-read", "Read saw only part of a transaction"),
    ("non-repeatable-read", "Non-repeatable read"),
    ("predicate-read-miss", "Predicate read missed a row"),
    ("cyclic-versions", "Versions have no valid order"),
    ("non-monotonic-write", "Writes of one client were seen out of order"),
    ("stale-own-write", "Client missed its own write"),
    ("stale-initial-read", "Stale read of the initial value"),
    ("write-before-read", "Write was visible without the write that it followed"),
    ("write-co-read", "Read missed a causally earlier write"),
    ("write-co-init-read", "Read missed all causally earlier writes"),
    ("write-hb-init-read", "Read missed all writes that happened before it"),
    ("cyclic-co", "Cycle in the causal order"),
    ("cyclic-hb", "Cycle in a client's order of writes"),
    ("cyclic-cf", "Clients disagree about the order of writes"),
    ("no-order", "Operations have no valid order"),
    ("no-order-of-writes", "Writes have no valid order"),
    ("cycle-search-incomplete", "Incomplete search for cycles"),
    ("empty-transaction-graph", "No dependencies between transactions"),
    ("duplicate-appends", "Clients appended the same value twice"),
    ("duplicate-writes", "Clients wrote the same value twice"),
];

/// Adya's phenomena, by the first prefix that matches.
const PHENOMENA: &[(&str, &str)] = &[
    ("G0", "Write cycle"),
    ("G1a", "Read of an aborted write"),
    ("G1b", "Read of an intermediate write"),
    ("G1c", "Circular information flow"),
    ("G-single", "Read skew"),
    ("G-nonadjacent", "Transactions missed each other's writes"),
    ("G2", "Write skew"),
    ("G", "Isolation violation"),
];

/// Returns the title of an anomaly, such as `Stale read` or `Write skew (G2-item)`.
pub fn anomaly_title(name: &str) -> String {
    let name = clean(anomaly_name(name), 60);
    listed_title(&name).unwrap_or_else(|| capitalized(&name.replace('-', " ")))
}

/// Returns whether a built-in checker reports this name. The registry lacks the rarer ones.
pub fn is_built_in_anomaly(name: &str) -> bool {
    anomaly_summary(name).is_some() || TITLES.iter().any(|(known, _)| *known == name)
}

pub(super) fn listed_title(name: &str) -> Option<String> {
    if let Some((_, title)) = TITLES.iter().find(|(known, _)| *known == name) {
        return Some((*title).to_owned());
    }
    let misses_write = ["G-single", "G2", "G-nonadjacent"].iter().any(|family| name.starts_with(family));
    let title = if name.ends_with("-cycle-exists") {
        "Dependency cycle"
    } else if misses_write && (name.ends_with("-realtime") || name.ends_with("-process")) {
        // The cycle needs the order in time, so it is not a skew.
        "Transaction missed an earlier write"
    } else {
        PHENOMENA.iter().find(|(prefix, _)| name.starts_with(prefix))?.1
    };
    Some(format!("{title} ({name})"))
}
