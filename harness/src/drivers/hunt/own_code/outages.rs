//! Outages that outlast the retries, watchdogs and leases of a library.

use std::time::Duration;

use super::layout::Layout;
use super::parts::Part;
use crate::engine::flags::Concurrency;
use crate::faults::{FaultClass, FaultSpec, JobPoint, NodeSelector, PartitionKind, Step, Trigger};

/// In seconds: the outages of one run.
const LENGTHS: [u64; 3] = [1, 10, 40];
/// In seconds, the longest first: each outlasts a common timeout of one, two or three minutes.
const LONG: [u64; 3] = [200, 130, 70];
/// A long outage takes at most this many times the load of a usual run, which is two fifths of the budget.
const LOADS_PER_LONG: f64 = 2.4;
/// In ms: the time in which running operations and jobs end.
const IDLE: u64 = 1000;
/// In seconds: how much longer than its outage a holder keeps the lock.
const HOLD_MARGIN: u64 = 2;
const RIVALS: u32 = 2;
/// The most holders that one run cuts off.
const MAX_HOLDERS: usize = 4;

/// How a dependency is taken away.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Way {
    /// Connections end, and new ones are refused.
    Killed,
    /// The same, after the errors that a server sends when it shuts down.
    Stopped,
    /// Connections open, but nothing answers.
    Paused,
    /// No packet arrives.
    CutOff,
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Load {
    Busy,
    Idle,
}

/// These have a killed and a silent dependency under both loads.
pub(super) const FIRST: [(Way, Load); 4] = [
    (Way::Killed, Load::Busy),
    (Way::Killed, Load::Idle),
    (Way::Paused, Load::Busy),
    (Way::CutOff, Load::Idle),
];
pub(super) const LATER: [(Way, Load); 4] = [
    (Way::CutOff, Load::Busy),
    (Way::Stopped, Load::Busy),
    (Way::Stopped, Load::Idle),
    (Way::Paused, Load::Idle),
];

pub(super) fn lay_out(layout: &mut Layout<'_>, part: &Part, way: Way, load: Load) {
    add(layout, part, way, load, &LENGTHS);
}

/// Adds the longest outage for which the budget has room, if there is one.
pub(super) fn lay_out_long(layout: &mut Layout<'_>, part: &Part, way: Way) {
    let most = LOADS_PER_LONG * layout.drawer.longest;
    if let Some(seconds) =
        LONG.into_iter().find(|seconds| *seconds as f64 <= most && layout.make_room(*seconds))
    {
        add(layout, part, way, Load::Busy, &[seconds]);
    }
}

fn add(layout: &mut Layout<'_>, part: &Part, way: Way, load: Load, lengths: &[u64]) {
    let menu = layout.drawer.menu;
    // A holder that gets no operations cannot renew.
    if load == Load::Idle && layout.has_locks() {
        return;
    }
    let aim = layout.usual_or_drawn(&[part.serving(), NodeSelector::All]);
    let after = (layout.has_jobs() && load == Load::Busy).then_some(Trigger::Job(JobPoint::Start));
    let idle_ms = if load == Load::Idle { IDLE } else { 0 };
    // A write that the dependency loses in its first outage must not end the run.
    layout.scenario.args.keep_going |= part.has_primary;
    for seconds in lengths {
        let mut fault = |class| {
            let mut promised = |aim| part.fault(menu, (class, None), aim, &mut layout.random);
            promised(aim).or_else(|| promised(NodeSelector::One))
        };
        let step = match way {
            Way::Killed => fault(FaultClass::Kill),
            Way::Stopped => fault(FaultClass::Terminate),
            Way::Paused => fault(FaultClass::Pause),
            Way::CutOff => part.isolation(menu),
        };
        let Some(step) = step else { return };
        layout.add(Step { for_ms: seconds * 1000, after: after.clone(), idle_ms, ..step }, 0);
    }
}

/// Lets each holder keep its lock for longer than it is cut off, while a rival asks for it.
pub(super) fn cut_off_holders(layout: &mut Layout<'_>) {
    let drawer = layout.drawer;
    let partition = FaultSpec::Partition(PartitionKind::OneClient);
    let workload = drawer.menu.workloads.iter().position(|(name, _)| name == "lock");
    let Some(workload) = workload.filter(|_| drawer.menu.promised(&partition).is_some()) else { return };
    layout.use_workload(workload);
    // The shortest outlasts the fewest leases, so it comes last.
    let seconds = LENGTHS[(layout.round as usize + 1) % LENGTHS.len()];
    let hold = seconds + HOLD_MARGIN;
    layout.set("hold", &format!("{hold}s"));
    let args = &mut layout.scenario.args;
    args.min_operations = drawer.base.args.min_operations;
    if drawer.is_free("concurrency") {
        args.concurrency = Concurrency::Clients(RIVALS);
    }
    if drawer.is_free("op_timeout") {
        args.op_timeout += Duration::from_secs(hold) * RIVALS;
    }
    let fault = partition.draw(&layout.plan.nodes, 1, &[], &mut layout.random);
    let step = Step { after: Some(Trigger::Lock), optional: true, ..Step::new(0, 0, seconds * 1000, fault) };
    for _ in 0..MAX_HOLDERS {
        layout.add(step.clone(), HOLD_MARGIN * 1000);
    }
}
