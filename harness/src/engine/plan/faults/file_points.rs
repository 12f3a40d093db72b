//! Rejects faults at file operations that cannot work.

use disk::internal::Fate;

use super::{ClusterInfo, unavailable_reason};
use crate::engine::lookup::PlanError;
use crate::faults::kinds::disk::fate;
use crate::faults::{Fault, FaultClass, Schedule, Step};

pub(super) fn validate(schedule: &Schedule, cluster: &ClusterInfo<'_>) -> Result<(), PlanError> {
    let unavailable = |point| {
        let why = match cluster.backend().has_local_processes() {
            true => unavailable_reason(FaultClass::Disk, None, cluster)?,
            false => "only local nodes show their file operations; use `--backend local`".to_owned(),
        };
        Some(format!("the trigger `{point}` is unavailable: {why}"))
    };
    let problem = schedule.steps.iter().find_map(Step::file_point).and_then(unavailable);
    let problem = problem.or_else(|| schedule.steps.iter().find_map(mistake));
    let problem = problem.or_else(|| schedule.steps.iter().find_map(|step| misplaced(step, cluster)));
    let again = schedule.steps.iter().filter(|step| step.is_at_first_start()).nth(1);
    let problem = problem
        .or_else(|| Some(format!("step {}: a server has only one first start; use `@restart`", again?.id)));
    problem.map_or(Ok(()), |it| Err(PlanError::Bad(it)))
}

/// Returns why a step that uses the data directory itself does not suit its fault or the cluster.
fn misplaced(step: &Step, cluster: &ClusterInfo<'_>) -> Option<String> {
    let id = step.id;
    let is_crash = step.fault.brings_down() && matches!(step.fault, Fault::Kill { .. } | Fault::Disk { .. });
    if step.keep_data && !(step.fault.brings_down() && cluster.backend().has_local_processes()) {
        return Some(format!("step {id}: `keep_data` needs a fault that stops local servers; remove it"));
    }
    let point = step.file_point().filter(|_| step.is_at_first_start())?;
    let formation = cluster.target.capabilities().formation;
    let creates_files = formation.is_some_and(|it| it.server_creates_files(cluster.options));
    if cluster.nodes.len() > 1 || !creates_files {
        return Some(format!(
            "the trigger `{point}` needs one node of a target file whose server creates its own files, without \
             `init`, `bootstrap`, `restart`, other processes or [cluster]; use `@restart`"
        ));
    }
    (!is_crash).then(|| {
        format!("the trigger `{point}` needs `kill` or a power failure, not `{}`", step.fault.label())
    })
}

fn mistake(step: &Step) -> Option<String> {
    let fate = if let Fault::Disk { kind, .. } = &step.fault { fate(kind) } else { None };
    let label = || step.fault.label();
    Some(match (step.file_point(), fate) {
        (None, Some(_)) => {
            format!("`{}` needs a call to act on; add, for example, `--when before:fsync`", label())
        }
        (Some(point), Some(Fate::Fail)) if point.is_after => {
            format!("`{}` cannot fail a call that has taken effect; write `before:` in `{point}`", label())
        }
        (Some(point), _) if step.delay_ms > 0 => {
            format!("step {}: the server waits at `{point}` for the fault; remove `delay_ms`", step.id)
        }
        (None, _) if step.within_ms.is_some() && !step.has_point() => {
            format!("step {}: `within_ms` needs a file operation or a network call in `after`", step.id)
        }
        _ => return None,
    })
}
