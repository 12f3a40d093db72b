//! Moves a drawn fault to a later time if another one keeps all of its servers down.

use super::{Schedule, ScheduleOptions, Step};
use crate::faults::class::FaultClass;
use crate::faults::selector::NodeSelector;

impl Schedule {
    /// Returns the schedule with each such fault after the restart. One that has no room there is left out.
    pub(crate) fn without_conflicts(mut self, options: &ScheduleOptions, nodes: &[String]) -> Self {
        let limit_ms = options.time_limit.as_millis() as u64;
        let gap_ms = (options.interval.as_millis() as u64 / 5).max(1);
        // The steps before `at` are final. These are the ones among them that may still keep servers down.
        let mut outages: Vec<Step> = Vec::new();
        let mut at = 0;
        while let Some(step) = self.steps.get(at) {
            outages.retain(|outage| end_ms(outage) > step.at_ms);
            let Some(restart_ms) = first_restart(step, &outages, nodes) else {
                outages.extend(Some(step).filter(|it| it.fault.brings_down() && it.after.is_none()).cloned());
                at += 1;
                continue;
            };
            let step = self.steps.remove(at);
            let at_ms = restart_ms + gap_ms;
            let next = self.steps[at..].iter().find(|next| next.fault.class() == step.fault.class());
            let room_ms =
                next.map_or(limit_ms, |next| next.at_ms.saturating_sub(gap_ms)).saturating_sub(at_ms);
            let least_ms = if step.full_length { step.for_ms } else { step.for_ms.min(gap_ms) };
            if room_ms >= least_ms {
                let position = at + self.steps[at..].partition_point(|other| other.at_ms <= at_ms);
                self.steps.insert(position, Step { at_ms, for_ms: step.for_ms.min(room_ms), ..step });
            }
        }
        for (id, step) in self.steps.iter_mut().enumerate() {
            step.id = id as u64;
        }
        self
    }
}

fn end_ms(step: &Step) -> u64 {
    step.at_ms + step.for_ms
}

/// Returns when the first of the step's servers runs again, if that is too late for the step.
fn first_restart(step: &Step, outages: &[Step], all: &[String]) -> Option<u64> {
    let waits = step.after.is_some() || step.fault.selector() == Some(NodeSelector::Recovering);
    if waits || !step.fault.is_on_nodes() {
        return None;
    }
    let (needed, too_late_ms) = match step.fault.class() {
        // Links carry traffic as long as any server runs.
        FaultClass::Partition | FaultClass::Network => (all, end_ms(step)),
        // The runner tries again for half of the step.
        _ if step.fault.needs_servers() => {
            (step.fault.nodes().unwrap_or(candidates(step, all)), step.at_ms + step.for_ms / 2)
        }
        _ => return None,
    };
    let restart_of = |node: &String| {
        outages.iter().filter(|outage| stopped(outage, all).contains(node)).map(end_ms).max().unwrap_or(0)
    };
    needed.iter().map(restart_of).min().filter(|ms| *ms > step.at_ms && *ms >= too_late_ms)
}

/// Returns the nodes that an outage certainly stops.
fn stopped<'a>(outage: &'a Step, all: &'a [String]) -> &'a [String] {
    match (outage.fault.nodes(), candidates(outage, all)) {
        _ if !outage.fault.is_on_nodes() || outage.fault.class() == FaultClass::Crash => &[],
        (Some(nodes), _) => nodes,
        (None, only @ [_]) => only,
        (None, _) => &[],
    }
}

fn candidates<'a>(step: &'a Step, all: &'a [String]) -> &'a [String] {
    step.among.as_ref().map_or(all, |place| &place.nodes)
}
