//! Says where to look for the cause of a violation.

use std::fs;
use std::path::Path;

use checkers::Evidence;
use checkers::registry::anomaly_name;

use super::record::Record;
use super::{Explanation, KeyOperation, Role};
use crate::evidence::roles::{Roles, Shape};
use crate::headline::anomaly;
use crate::words::{capitalized, distinct, list, moment, sentence};

const MAX_NODES: usize = 3;

/// Anomalies, separated by spaces, and what to check for them.
const ADVICE: &[(&str, &str)] = &[
    (
        "stale-read stale non-monotonic-read wrong-value",
        "how a node makes sure that its data is current before it answers a read",
    ),
    (
        "lost lost-write lost-append",
        "that a write is on disk and on enough replicas before it is acknowledged",
    ),
    ("lost-update", "that the comparison and the write of an update are one atomic step on one leader"),
    (
        "aborted-read aborted-event revived G1a dirty-update precommitted-read",
        "that a write is reported as failed only if it cannot take effect, and is visible only after its commit",
    ),
    ("not-linearizable", "which node applied each of these operations, and whether two nodes led at once"),
    (
        "duplicated duplicate-elements",
        "whether a request that is retried or delivered again is applied twice",
    ),
    (
        "never-sent unwritten-value unexpected-element unexpected-key unexpected-write wrong-initial-value \
         garbage-read future-read",
        "where the value came from: an earlier run, a failed request, another key or damaged data",
    ),
    (
        "unseen poll-skip int-poll-skip",
        "whether a consumer's position moves past messages that it did not receive",
    ),
    ("gap", "whether the server drops events for a slow watcher or during a change of leader"),
    (
        "gap-after-resume replayed",
        "at which revision a watch resumes, and whether its node has that revision",
    ),
    (
        "out-of-order nonmonotonic-poll int-nonmonotonic-poll nonmonotonic-send int-nonmonotonic-send",
        "whether a retry or a reconnection lets a later message overtake an earlier one",
    ),
    (
        "inconsistent-offsets disagreement incompatible-order",
        "whether two leaders wrote at the same place, or a new leader truncated entries that clients had seen",
    ),
    ("above-upper-bound", "whether an update is applied twice when it is retried or replicated"),
    (
        "below-lower-bound",
        "whether concurrent updates overwrite each other, or a node answers before it has them all",
    ),
    ("impossible-sum", "whether an update is applied twice, in part or not at all"),
    ("false-mismatch", "that a cas compares with the current value, and reports a conflict as another error"),
    ("wrong-echo", "that the server copies the value of each request into its answer"),
    ("hung-operation", "whether the server got the request, and whether the client library lost its answer"),
    ("low-availability", "which errors the operations had, and under which faults"),
    ("value-order timestamp-order", "how timestamps are assigned when the clocks of the nodes differ"),
    (
        "broken-link causal-reverse long-fork",
        "whether a replica makes a write visible before the writes that precede it",
    ),
    (
        "wrong-total wrong-final-balance unexplained-balance nil-balance",
        "that both halves of a transfer are applied exactly once, and that a read sees both or neither",
    ),
    ("negative-value", "that a transfer checks the balance and withdraws in one atomic step"),
    ("two-holders too-many-holders reader-with-writer", "how the first grant could expire early or be lost"),
    ("held-twice", "whether a request of the holder is granted instead of refused"),
    ("renewed-after-loss", "that a renewal verifies the owner of the lock"),
    ("deadlock", "that a lock expires when its holder stops, even directly after the grant"),
    (
        "stale-token-accepted unissued-token",
        "that the resource compares each token with the highest that it has seen",
    ),
    ("token-not-increasing token-reused", "that the counter of tokens survives a restart and a failover"),
    ("two-leaders term-decreased", "that a node has its term and its vote on disk before it answers"),
    (
        "diverged",
        "how a replica learns of the updates and deletions that it missed; if the nodes only need more time, \
         `--opt settle=SECONDS` gives it",
    ),
    (
        "stuck-transaction",
        "how a prepared participant learns the decision; if the nodes only need more time, \
         `--opt settle=SECONDS` gives it",
    ),
    (
        "split-decision decision-changed acknowledged-but-aborted",
        "whether a participant decides alone after it voted yes, or the coordinator forgets its decision",
    ),
    ("committed-despite-no", "that the coordinator commits only after every participant has voted yes"),
    (
        "refused-but-committed",
        "that the coordinator reports an abort only after it has recorded that decision",
    ),
    (
        "G2-item G2 g2 write-skew",
        "that the transactions run as serializable, because snapshot isolation allows write skew",
    ),
];

pub(super) fn advice(anomaly: &str) -> Option<&'static str> {
    let lists = |names: &str| names.split(' ').any(|it| it == anomaly_name(anomaly));
    ADVICE.iter().find(|(names, _)| lists(names)).map(|(_, advice)| *advice)
}

pub(super) fn of(
    record: &Record<'_>,
    evidence: &Evidence,
    roles: Roles<'_>,
    operations: &[KeyOperation],
    interval: Option<(u64, u64)>,
) -> String {
    let has = |f: &str| operations.iter().any(|it| it.text.starts_with(f));
    let advice = match (roles.shape, advice(anomaly(evidence))) {
        (Shape::TwoHolders, _) if has("release") => "that a release verifies the owner of the lock",
        (Shape::NotInQueue(_), _) => {
            "that an element is stored safely before it is acknowledged, and kept until a consumer has finished it"
        }
        _ if has("generate") && anomaly_name(anomaly(evidence)) == "duplicated" => {
            "whether two nodes, or one node after a restart, can issue the same id"
        }
        (_, Some(advice)) => advice,
        _ if matches!(evidence, Evidence::TransactionCycle(_)) || has("txn") => {
            "that the transactions run at the isolation level that was tested"
        }
        _ => "which node answered each of these operations, and what it knew at that time",
    };
    let Some((from, to)) = interval.filter(|_| record.is_run()) else {
        return sentence(&format!("check {advice}"));
    };
    let involved =
        operations.iter().rev().filter(|it| roles.contradicts.is_none() || it.role != Role::Context);
    let nodes = distinct(involved.filter_map(|it| it.node.clone()));
    let logs = match nodes.len() {
        1 => format!("the log of {}", nodes[0]),
        2..=MAX_NODES => format!("the logs of {}", list(&nodes)),
        _ => "the server logs".to_owned(),
    };
    let when = match to.saturating_sub(from) {
        0..100_000_000 => format!("around {}", moment(to)),
        _ => format!("from {} to {}", moment(from), moment(to)),
    };
    format!("Read {logs} {when}, and check {advice}.")
}

impl Explanation {
    /// Rewords a next step that points to server logs which are empty in the run directory `dir`.
    pub(crate) fn avoid_empty_logs(&mut self, dir: &Path) {
        let Some(step) = &mut self.next_step else { return };
        let size = |node: fs::DirEntry| {
            Some((
                node.file_name().into_string().ok()?,
                fs::metadata(node.path().join("server.log")).ok()?.len(),
            ))
        };
        // Existing servers have no log here, but their operator can read them.
        let mut logs: Vec<_> =
            fs::read_dir(dir.join("nodes")).into_iter().flatten().flatten().filter_map(size).collect();
        if step.starts_with("Read the log") {
            logs.retain(|(node, _)| step.split([' ', ',', '.']).any(|word| word == node));
        }
        if !logs.is_empty() && logs.iter().all(|(_, bytes)| *bytes == 0) {
            *step = without_logs(step, self.time).unwrap_or_else(|| step.clone());
        }
    }
}

fn without_logs(step: &str, time: Option<u64>) -> Option<String> {
    if let Some(rest) = step.strip_prefix("Read the errors and the server logs") {
        return Some(format!("Read the errors{rest}"));
    }
    if !step.starts_with("Read the log") && !step.starts_with("Read the server logs") {
        return None;
    }
    let around = time.map(|time| format!(" around {}", moment(time))).unwrap_or_default();
    Some(match step.split_once(", and ") {
        Some((_, advice)) => capitalized(advice),
        None => format!(
            "The server logged nothing. Look at the faults and the errors{around}, and turn on its logging."
        ),
    })
}
