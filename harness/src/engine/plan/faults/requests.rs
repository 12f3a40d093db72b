//! The schedule of `--when request`: one step for each fault, which the run repeats as fast as the service recovers.

use std::collections::BTreeSet;

use crate::faults::place::Request;
use crate::faults::{FaultSpec, NodeSelector, Schedule, Trigger};

/// In ms: how long a killed process stays down.
const DOWN: u64 = 50;

/// A fault on one node goes to the node of the request.
pub(super) fn aim_at_one(request: &mut Request) {
    if let FaultSpec::OnNodes(spec) = &mut request.spec {
        spec.aim.get_or_insert(NodeSelector::One);
    }
}

pub(super) fn one_of_each(mut schedule: Schedule) -> Schedule {
    let mut seen = BTreeSet::new();
    schedule.steps.retain(|step| seen.insert(step.placed_label()));
    let mut at_ms = 0;
    for step in &mut schedule.steps {
        step.after = Some(Trigger::Request);
        step.awaits_recovery = true;
        step.delay_ms = 0;
        step.at_ms = at_ms;
        if !step.full_length && (step.fault.brings_down() || step.acts_on_one_call()) {
            step.for_ms = DOWN;
        }
        at_ms += step.for_ms + 1;
    }
    schedule
}
