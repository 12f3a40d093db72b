//! Derives from a plan which parts a run checks after each fault, and records a part that has failed.

use std::time::Duration;

use std::collections::BTreeSet;
use std::sync::Arc;

use checkers::internal::{Facts, Stake};
use machines::interrupt::Interrupt;
use machines::nodes::cluster::LongerWait;
use results::internal::{Awaited, FailedUpgradeEvent, Sought, StuckPart, StuckPartEvent};
use targets::internal::Role;
use workloads::Capability;

use crate::engine::gather::waits;
use crate::engine::patience::Patience;
use crate::engine::plan::Plan;
use crate::faults::FaultRunner;
use crate::faults::runner::parts::{Baseline, Delivery, PartFailure, PartSettings, Parts};
use crate::faults::runner::record_event;
use crate::recorder::Recorder;

pub(in crate::engine) fn of(plan: &Plan, patience: &Arc<Patience>, recorder: &Arc<Recorder>) -> Parts {
    if !plan.gathers_evidence {
        return Parts::default();
    }
    let delivery = delivery(plan);
    let job_time = workloads::internal::job_duration(&plan.settings);
    Parts::new(PartSettings {
        delivery,
        needs_every_client: !plan.target.about().may_serve_on_one_node,
        has_own_code: plan.has_own_code(),
        baseline: Baseline::of(&plan.schedule.steps, plan.time_limit),
        limit: plan.quiet_limit(),
        slow_limit: plan.slow_limit,
        job_time: if delivery == Some(Delivery::Jobs) { job_time } else { Duration::ZERO },
        stoppable: stoppable(plan),
        longer_wait: longer_wait(Awaited::Delivery, patience, recorder),
    })
}

/// Lets code without the run's context ask its hunt for more time.
pub(in crate::engine) fn longer_wait(
    awaited: Awaited,
    patience: &Arc<Patience>,
    recorder: &Arc<Recorder>,
) -> LongerWait {
    let patience = Arc::clone(patience);
    let recorder = Arc::clone(recorder);
    Arc::new(move || {
        let patience = Arc::clone(&patience);
        let recorder = Arc::clone(&recorder);
        Box::pin(async move { patience.longer_wait(awaited, &recorder, &Interrupt::default()).await })
    })
}

/// Returns how the system delivers its work, if it is a service that does so after its answer.
pub(in crate::engine) fn delivery(plan: &Plan) -> Option<Delivery> {
    let needs = plan.workload.requires();
    if needs.contains(&Capability::Jobs) {
        // The workers of the reference store are no processes.
        return (plan.target.name() != "reference").then_some(Delivery::Jobs);
    }
    // The elements of a workload file may have any shape.
    if plan.custom.is_some() || !has_several_parts(plan) {
        return None;
    }
    let checkers = plan.workload.checkers();
    let allows_lag = checkers.iter().any(|it| Facts::of(it.as_ref()).stake() == Some(Stake::Verdict));
    match plan.workload.name() {
        "set" if allows_lag => Some(Delivery::Set),
        "queue" => Some(Delivery::Queue),
        _ => None,
    }
}

/// Returns whether the user's own code runs in a process that may answer no client.
pub(in crate::engine) fn has_several_parts(plan: &Plan) -> bool {
    if plan.backend.kind().has_virtual_time() {
        return false;
    }
    let roles = plan.target.roles();
    let has_own_role = roles.len() > 1 && roles.iter().any(|role| role.is_own);
    let is_built_in =
        || targets::internal::built_in_targets().iter().any(|it| it.name() == plan.target.name());
    let has_processes = plan.nodes.iter().any(|node| plan.target.process_names(node).len() > 1);
    has_own_role || roles.is_empty() && has_processes && !is_built_in()
}

/// Returns the nodes that run only the user's workers, and that the user has not protected from faults.
fn stoppable(plan: &Plan) -> BTreeSet<String> {
    let is_spared = |name: &String| plan.fault_definitions.spared.contains(name);
    let serving = &plan.nodes[..plan.serving_nodes()];
    let is_open = |role: &&Role| role.is_own && !role.is_spared && !is_spared(&role.name);
    let nodes = plan.target.roles().iter().filter(is_open).flat_map(|role| &role.nodes);
    nodes.filter(|node| !is_spared(node) && !serving.contains(node)).cloned().collect()
}

/// Records the failure of a part, if one has failed.
pub(in crate::engine) fn record_failure(runner: &FaultRunner, recorder: &Recorder) {
    match runner.parts.failure() {
        Some(PartFailure::Upgrade(event)) => record_upgrade(event, recorder),
        Some(PartFailure::Stuck(event)) => {
            let upgrade = stuck_workers(runner).iter().find_map(|node| runner.upgrade_of(node));
            match upgrade {
                Some(upgrade) => record_upgrade(&upgrade, recorder),
                None => record_stuck(event, recorder),
            }
        }
        None => {}
    }
}

fn record_upgrade(event: &FailedUpgradeEvent, recorder: &Recorder) {
    record_event(recorder, event);
    waits::record(recorder, None, Sought::Upgrade(event.clone()));
}

pub(in crate::engine) fn record_stuck(event: &StuckPartEvent, recorder: &Recorder) {
    record_event(recorder, event);
    waits::record(recorder, Some(event.seconds), Sought::Part(event.clone()));
}

/// Returns the nodes whose workers have failed, and may hold jobs.
pub(in crate::engine) fn stuck_workers(runner: &FaultRunner) -> Vec<String> {
    match runner.parts.failure() {
        Some(PartFailure::Upgrade(event)) => vec![event.node.clone()],
        Some(PartFailure::Stuck(StuckPartEvent { part: StuckPart::Workers(nodes), .. })) => nodes.clone(),
        _ => Vec::new(),
    }
}
