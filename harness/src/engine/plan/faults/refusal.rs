//! Recognizes a run that its unavailable faults make impossible or pointless.

use std::collections::BTreeSet;

use super::{ClusterInfo, FaultPlan, unavailable_message, unavailable_reason};
use crate::engine::backend::BackendKind;
use crate::engine::doctor;
use crate::faults::{FaultClass, simulated};

/// Returns why the run must not start, with the remedy.
pub(in crate::engine::plan) fn reason(planned: &FaultPlan, cluster: &ClusterInfo<'_>) -> Option<String> {
    if planned.impossible.is_empty() || planned.schedule.steps.is_empty() {
        return None;
    }
    // The nodes would not start, because their data directories are mounted through FUSE.
    if cluster.backend().has_local_processes()
        && planned.classes.contains(&FaultClass::Disk)
        && let Some(why) = doctor::unavailable_reason(FaultClass::Disk, None, cluster.backend_kind)
    {
        return Some(format!("{}; or choose other --faults", unavailable_message("disk", &why)));
    }
    // Each kind is probed once. A named fault that cannot work on real nodes is an error of the plan.
    let standard = planned.schedule.faults().filter(|fault| fault.is_standard());
    let kinds: BTreeSet<_> = standard.map(|fault| (fault.class(), fault.kind())).collect();
    let mut named = planned.schedule.faults().filter(|fault| !fault.is_standard());
    let is_simulated = cluster.backend().has_virtual_time();
    let has_no_fault = named.all(|fault| is_simulated && simulated::refusal(fault).is_some())
        && kinds.iter().all(|(class, kind)| unavailable_reason(*class, Some(kind), cluster).is_some());
    has_no_fault.then(|| without_any_fault(&planned.impossible))
}

/// Returns the first fault of the schedule that local nodes have only in a sandbox, with the reason.
pub(in crate::engine::plan) fn needs_sandbox(planned: &FaultPlan) -> Option<String> {
    let mut on_nodes =
        planned.schedule.faults().filter(|fault| fault.is_standard() && !fault.acts_on_connections());
    on_nodes.find_map(|fault| {
        let lack = |backend| doctor::lack_of_backend(fault.class(), Some(&fault.kind()), backend);
        let why = lack(BackendKind::Loopback).filter(|_| lack(BackendKind::Local).is_none())?;
        let name = if fault.class() == FaultClass::Disk { fault.class().to_string() } else { fault.label() };
        Some(unavailable_message(&name, &why))
    })
}

/// Formats the reason for a run all of whose faults are unavailable. Such a run cannot be `valid`.
pub(in crate::engine::plan) fn without_any_fault(impossible: &[String]) -> String {
    format!("{}. The run would inject no fault; choose other --faults, or `none`", impossible.join("; "))
}
