//! Checks the names of a target's processes, and the faults that aim at them.

use std::collections::BTreeSet;

use targets::target::Launch;

use super::{ClusterInfo, unavailable_message};
use crate::engine::lookup::PlanError;
use crate::faults::NodeSelector;
use crate::faults::kinds::process::ProcessFault;
use crate::faults::spec::{FaultError, other_meaning};

/// Returns the names of the processes of all nodes. It is empty if each node has only its server.
pub(super) fn names(cluster: &ClusterInfo<'_>) -> BTreeSet<String> {
    cluster.nodes.iter().flat_map(|node| cluster.target.process_names(node)).collect()
}

/// Returns whether an entry of `--faults` aims at the process `server`. That is no misspelled selector, even if the
/// nodes have no other process.
pub(super) fn names_the_server(entry: &str) -> bool {
    entry.split([':', '=', '@']).nth(1) == Some(Launch::SERVER)
}

/// Rejects a process whose name has another meaning in `--faults`.
pub(super) fn validate_names(cluster: &ClusterInfo<'_>) -> Result<(), PlanError> {
    let clash = names(cluster).into_iter().find_map(|name| Some((other_meaning(&name)?, name)));
    clash.map_or(Ok(()), |(meaning, name)| {
        Err(PlanError::Bad(format!(
            "[node.process.{name}]: `{name}` is {meaning}; give the process another name"
        )))
    })
}

/// Replaces the error for an entry of `--faults` that names a process although its class affects whole nodes.
pub(super) fn explain(error: FaultError, entry: &str, names: &BTreeSet<String>) -> PlanError {
    match entry.split(['=', '@']).next().and_then(|it| it.split_once(':')) {
        Some((_, name)) if names.contains(name) => PlanError::Bad(format!(
            "--faults {entry}: only `kill`, `pause` and `terminate` can aim at one process"
        )),
        _ => error.into(),
    }
}

/// Rejects an unknown process, and restricts the fault to the nodes that have it.
pub(super) fn complete(fault: &mut ProcessFault, cluster: &ClusterInfo<'_>) -> Result<(), PlanError> {
    let ProcessFault { class, process, aim, nodes, .. } = fault;
    let label = format!("{}:{process}", class.name());
    let unavailable = |why: &str| Err(PlanError::Bad(unavailable_message(&label, why)));
    let names = names(cluster);
    if names.is_empty() || !cluster.backend().manages_servers() {
        return unavailable(
            "the nodes have no named processes; omit the name, or define [node.process.NAME] in the target file",
        );
    }
    if !names.contains(process) {
        let selectors = NodeSelector::ALL.map(NodeSelector::name);
        let known: Vec<&str> = names.iter().map(String::as_str).chain(selectors).collect();
        return Err(PlanError::unknown("process or node selector", process, &known));
    }
    let has_it = |node: &&String| cluster.target.process_names(node).contains(process);
    if let Some(node) = nodes.iter().flatten().find(|node| !has_it(node)) {
        return unavailable(&format!("{node} has no such process"));
    }
    if nodes.is_none() && !aim.is_resolved_at_injection() {
        *nodes = Some(cluster.nodes.iter().filter(has_it).cloned().collect());
    }
    Ok(())
}
