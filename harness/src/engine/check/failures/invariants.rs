//! Reads the broken invariants that a simulation has recorded in its history.

use results::internal::{BrokenInvariantEvent, Failure, FailureKind};
use results::nemesis::NemesisLog;

pub(super) fn find(log: &NemesisLog) -> Vec<Failure> {
    let describe = |event: BrokenInvariantEvent| Failure {
        nodes: event.nodes,
        subject: event.fact,
        values: event.values,
        time: event.time,
        ..Failure::new(FailureKind::BrokenInvariant, &event.invariant, event.text)
    };
    log.marks.iter().filter_map(BrokenInvariantEvent::read).map(describe).collect()
}
