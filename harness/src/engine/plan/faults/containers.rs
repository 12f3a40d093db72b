//! Plans the faults of containers and pods that a platform has started, and protects those that have other users.

use machines::backend::attached::{Allowance, Needs};

use super::{ClusterInfo, PlanError, unavailable_message};
use crate::engine::backend::BackendKind;
use crate::engine::flags::RunArgs;
use crate::faults::place::Request;
use crate::faults::{FaultClass, FaultSpec, NodeSelector, PartitionKind, Schedule};

/// Refuses the flags that stand for faults which the user has not named.
pub(super) fn require_names(args: &RunArgs) -> Result<(), PlanError> {
    if args.profile.is_some() || args.faults.as_deref().map(str::trim) == Some("all") {
        return Err(PlanError::Bad(
            "running containers and pods get only the faults that you name; list them with --faults"
                .to_owned(),
        ));
    }
    Ok(())
}

/// Aims a fault at one node, unless the user has selected its nodes.
pub(super) fn spare_the_majority(request: &mut Request) {
    let isolated = request.isolated();
    match &mut request.spec {
        FaultSpec::AnyPartition if isolated.is_none() => {
            request.spec = FaultSpec::Partition(PartitionKind::One);
        }
        FaultSpec::OnNodes(spec) => spec.aim = spec.aim.or(Some(NodeSelector::One)),
        _ => {}
    }
}

/// Returns what the run needs of the platform.
pub(in crate::engine::plan) fn needs(schedule: &Schedule, cluster: &ClusterInfo<'_>) -> Needs {
    let has = |classes: &[FaultClass]| {
        let mut on_nodes =
            schedule.faults().filter(|fault| fault.is_on_nodes() && !fault.acts_on_connections());
        on_nodes.any(|fault| classes.contains(&fault.class()))
    };
    Needs {
        links: has(&[FaultClass::Partition, FaultClass::Network]),
        processes: has(&[FaultClass::Pause, FaultClass::Clock, FaultClass::Crash]),
        replacements: has(&[FaultClass::Replace]),
        disks: has(&[FaultClass::Disk]),
        jobs: cluster.has_jobs,
    }
}

/// Rejects a schedule that needs a consent or an image which the flags lack.
pub(super) fn validate(
    schedule: &Schedule,
    args: &RunArgs,
    cluster: &ClusterInfo<'_>,
) -> Result<(), PlanError> {
    if !cluster.backend().is_attached() {
        return Ok(());
    }
    let flags = &args.containers;
    if cluster.has_jobs && flags.is_shared() {
        return Err(PlanError::Bad(
            "workers in running containers and pods cannot report their jobs; test a private copy with --compose, or \
             use the workload `set` or `queue`".to_owned(),
        ));
    }
    if cluster.has_jobs && schedule.lone_clients().is_some() {
        return Err(PlanError::Bad(
            "a partition from the clients would also cut off the reports of workers in containers; use \
             `--faults network:cut`"
                .to_owned(),
        ));
    }
    let skews_clocks = schedule.faults().any(|fault| fault.class() == FaultClass::Clock);
    if skews_clocks && flags.is_shared() && !flags.allow.contains(&Allowance::Clock) {
        let why = format!(
            "these containers have other users; test a private copy with --compose. {}",
            Allowance::Clock.offer()
        );
        return Err(PlanError::Bad(unavailable_message(FaultClass::Clock.name(), &why)));
    }
    let Needs { links, processes, .. } = needs(schedule, cluster);
    if cluster.backend_kind == BackendKind::Pods && (links || processes) && flags.agent_image.is_none() {
        return Err(PlanError::Bad(
            "these faults need a sidecar in each pod; name an image of this version of Stormglass with --agent-image, \
             or use `--faults replace`"
                .to_owned(),
        ));
    }
    Ok(())
}
