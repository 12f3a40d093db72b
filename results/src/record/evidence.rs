//! The parts that every kind of evidence has.

use checkers::evidence::QuotedOperation;
use checkers::internal::{AnomalyFacts, Picture};
use checkers::{Evidence, Value};

/// The algorithm in the result of a checker program.
pub const PROGRAM: &str = "program";
/// The anomaly name for a linearizability violation that has no more specific name.
pub const NOT_LINEARIZABLE: &str = "not-linearizable";

/// Returns the name of the anomaly that the evidence shows.
pub fn anomaly(evidence: &Evidence) -> &str {
    match evidence {
        Evidence::SetElement(element) => &element.problem,
        Evidence::Finding(finding) => &finding.problem,
        Evidence::TransactionCycle(cycle) => &cycle.anomaly,
        _ => NOT_LINEARIZABLE,
    }
}

pub(crate) fn picture(evidence: &Evidence) -> Picture {
    AnomalyFacts::of(anomaly(evidence)).map_or(Picture::Operations, |facts| facts.picture)
}

/// Returns the operations that the evidence quotes.
pub fn quoted(evidence: &Evidence) -> &[QuotedOperation] {
    match evidence {
        Evidence::Linearizability(found) => &found.window,
        Evidence::SetElement(element) => &element.operations,
        Evidence::Finding(finding) => &finding.operations,
        Evidence::TransactionCycle(cycle) => &cycle.transactions,
        _ => &[],
    }
}

pub(crate) fn key(evidence: &Evidence) -> Option<&Value> {
    match evidence {
        Evidence::Linearizability(found) => found.key.as_ref(),
        Evidence::Finding(finding) => finding.key.as_ref(),
        Evidence::TransactionCycle(cycle) => {
            let mut keys = cycle.steps.iter().filter_map(|step| step.key.as_ref());
            keys.next().filter(|first| keys.all(|key| key == *first))
        }
        _ => None,
    }
}

pub(crate) fn end(operation: &QuotedOperation) -> usize {
    operation.ret.unwrap_or(operation.call)
}

/// Returns the nodes that have granted a lock together.
pub(crate) fn granted_by(operation: &QuotedOperation) -> Option<String> {
    let nodes = operation.output.as_ref()?.get(model::names::GRANTED_BY)?.as_list()?;
    Some(Vec::from_iter(nodes.iter().filter_map(|node| node.as_str())).join(", "))
}
