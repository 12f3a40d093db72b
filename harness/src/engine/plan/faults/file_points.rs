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
    problem.or_else(|| schedule.steps.iter().find_map(mistake)).map_or(Ok(()), |it| Err(PlanError::Bad(it)))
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
        (None, _) if step.within_ms.is_some() => {
            format!("step {}: `within_ms` needs a file operation in `after`", step.id)
        }
        _ => return None,
    })
}
