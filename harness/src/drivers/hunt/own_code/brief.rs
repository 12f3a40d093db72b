//! Short faults on one part, one after the other.

use rand::Rng;
use rand::seq::SliceRandom;

use super::layout::Layout;
use super::parts::Part;
use crate::drivers::hunt::draw::{log_uniform, time};
use crate::faults::{FaultClass, JobPoint, NodeSelector, Step, Trigger};

/// Each class with its least and its most seconds. The length of `terminate` is also the time to stop.
const FAULTS: [(FaultClass, f64, f64); 5] = [
    (FaultClass::Kill, 0.02, 1.0),
    (FaultClass::Terminate, 1.0, 2.0),
    (FaultClass::Replace, 0.1, 0.5),
    (FaultClass::Crash, 0.05, 0.1),
    (FaultClass::Pause, 0.1, 1.0),
];
/// In ms: the time in which running operations and jobs end.
const IDLE: u64 = 300;
const JOB_DURATIONS: [&str; 3] = ["20ms", "200ms", "1ms"];

pub(super) fn lay_out(layout: &mut Layout<'_>, part: &Part) {
    let duration = layout.usual_or_drawn(&JOB_DURATIONS);
    if layout.has_jobs() && layout.round > 0 {
        layout.set("duration", duration);
    }
    let mut faults = FAULTS.to_vec();
    // A run may have time for only a few restarts.
    if layout.round > 0 {
        faults.shuffle(&mut layout.random);
    }
    let mut turn = layout.round;
    while !layout.is_full() && !faults.is_empty() {
        faults.retain(|(class, least, most)| {
            turn += 1;
            let for_ms = time(log_uniform(&mut layout.random, *least, *most)).as_millis() as u64;
            step(layout, part, *class, turn).is_some_and(|step| layout.add(Step { for_ms, ..step }, 0))
        });
        turn += layout.random.random_range(0..2);
    }
}

/// The turns go through the start of a job, its end, idle clients and any moment.
fn step(layout: &mut Layout<'_>, part: &Part, class: FaultClass, turn: u64) -> Option<Step> {
    let aim = layout.usual_or_drawn(&[part.serving(), NodeSelector::One, NodeSelector::All]);
    let mut promised = |aim| part.fault(layout.drawer.menu, (class, None), aim, &mut layout.random);
    let step = Step { optional: true, ..promised(aim).or_else(|| promised(NodeSelector::One))? };
    Some(match (turn % 4, layout.has_jobs()) {
        (1, true) => Step { after: Some(Trigger::Job(JobPoint::Start)), ..step },
        (2, true) => Step { after: Some(Trigger::Job(JobPoint::End)), ..step },
        (2 | 3, _) if !layout.has_locks() => Step { idle_ms: IDLE, ..step },
        _ => step,
    })
}
