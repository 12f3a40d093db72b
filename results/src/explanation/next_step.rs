//! Says where to look for the cause of a violation.

use std::fs;
use std::path::Path;

use checkers::Evidence;
use checkers::internal::{AnomalyFacts, System};
use checkers::registry::anomaly_name;

use super::record::Record;
use super::{Explanation, KeyOperation, Role};
use crate::evidence::roles::{Roles, Shape};
use crate::headline::{anomaly, quoted};
use crate::words::{capitalized, distinct, list, moment, sentence};

const MAX_NODES: usize = 3;

/// Returns what to check, for the parts that the tested system has.
fn advice(record: &Record<'_>, evidence: &Evidence, shape: Shape<'_>, has_release: bool) -> &'static str {
    let system = System {
        // One address can lead to several replicas.
        has_replicas: record.plan.nodes.len() != 1 || !record.plan.endpoints.is_empty(),
        // Maelstrom's protocol gives a program no disk.
        has_disk: !record.plan.is_maelstrom(),
    };
    let has = |f: &str| quoted(evidence).iter().any(|it| it.f == f);
    let is_duplicate_id = has("generate") && anomaly_name(anomaly(evidence)) == "duplicated";
    match (shape, AnomalyFacts::of(anomaly(evidence))) {
        (Shape::TwoHolders, _) if has_release || has("release") => {
            "that a release verifies the owner of the lock"
        }
        (Shape::NotInQueue(_), _) => {
            "that an element is stored safely before it is acknowledged, and kept until a consumer has finished it"
        }
        _ if is_duplicate_id && system.has_replicas => {
            "whether two nodes, or one node after a restart, can issue the same id"
        }
        _ if is_duplicate_id => "whether concurrent requests, or a restart, can lead to the same id",
        (_, Some(facts)) => facts.advice(system),
        _ if has("txn") => "that the transactions run at the isolation level that was tested",
        _ if system.has_replicas => {
            "which node answered each of these operations, and what it knew at that time"
        }
        _ => "what the server knew when it answered each of these operations",
    }
}

pub(super) fn of(
    record: &Record<'_>,
    evidence: &Evidence,
    roles: Roles<'_>,
    operations: &[KeyOperation],
    interval: Option<(u64, u64)>,
) -> String {
    // The only operation that an explanation adds to the evidence is a release by another client.
    let has_release = operations.iter().any(|it| quoted(evidence).iter().all(|own| own.call != it.call));
    let advice = advice(record, evidence, roles.shape, has_release);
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
