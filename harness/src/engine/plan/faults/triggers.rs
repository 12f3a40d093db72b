//! Rejects triggers that would never fire and node selectors that would never match.

use super::{ClusterInfo, unavailable_reason};
use crate::engine::flags::RunArgs;
use crate::engine::lookup::PlanError;
use crate::faults::{FaultClass, FaultSpec, NodeFaultSpec, NodeSelector, Schedule, Trigger};

/// Returns the event that faults wait for, if any.
pub(super) fn trigger(args: &RunArgs) -> Option<Trigger> {
    args.when.clone().or(args.at_elections.then_some(Trigger::NewPrimary))
}

/// Verifies that every fault can be triggered and can select a node.
///
/// # Errors
/// Returns the reason and a suggested alternative.
pub(super) fn validate(
    specs: &[FaultSpec],
    args: &RunArgs,
    name: &str,
    has_primaries: bool,
) -> Result<(), PlanError> {
    let bad = |message: String| Err(PlanError::Bad(message));
    let trigger = trigger(args);
    if !has_primaries {
        if trigger == Some(Trigger::NewPrimary) {
            return bad(format!("--when election: {name} has no primary and holds no elections"));
        }
        if specs.iter().any(selects_primaries) {
            return bad(format!("--faults: {name} has no primary to select; use `one` or `minority`"));
        }
    }
    if trigger.is_some() && specs.iter().any(|spec| matches!(spec, FaultSpec::Pattern(_))) {
        return bad("--when cannot be combined with a pattern such as `half-open`, which has its own timing"
            .to_owned());
    }
    let is_named = |spec: &FaultSpec| matches!(spec, FaultSpec::Named(_));
    let has_restarts =
        specs.iter().any(|spec| restarts_servers(spec) && (is_named(spec) || !selects_recovering(spec)));
    let has_others = specs.iter().any(|spec| !restarts_servers(spec));
    let needs_restarts = specs.iter().any(selects_recovering);
    if needs_restarts && !has_restarts {
        return bad(
            "--faults: no node would ever be `recovering`; add a fault that restarts servers, such as \
             `kill`, or use `crash-loop`, which kills them during recovery"
                .to_owned(),
        );
    }
    if trigger == Some(Trigger::Recovery) && !(has_restarts && has_others) {
        return bad(
            "--when recovery needs a fault that restarts servers, such as `kill`, and a different fault \
             to inject when they restart"
                .to_owned(),
        );
    }
    Ok(())
}

/// Rejects a trigger on jobs if no worker reports any, and one on a lock if no client takes any.
pub(super) fn validate_workload(schedule: &Schedule, cluster: &ClusterInfo<'_>) -> Result<(), PlanError> {
    let is_real = !cluster.backend().has_virtual_time();
    for trigger in schedule.steps.iter().filter_map(|step| step.after.as_ref()) {
        let needed = match trigger {
            Trigger::Job(_) if !(cluster.has_jobs && is_real) => "the workload `jobs` and real workers",
            Trigger::Lock if !(cluster.has_locks && is_real) => "a workload with locks, and real servers",
            Trigger::Request if !cluster.has_scenarios => "a target file with [scenario.NAME] tables",
            Trigger::Write if cluster.has_scenarios => {
                "a workload other than scenarios, which have `request`"
            }
            _ => continue,
        };
        return Err(PlanError::Bad(format!("the trigger `{trigger}` needs {needed}")));
    }
    Ok(())
}

/// Rejects a trigger on links that the backend does not see, or that carry nothing.
pub(super) fn validate_links(schedule: &Schedule, cluster: &ClusterInfo<'_>) -> Result<(), PlanError> {
    let Some(trigger) =
        schedule.steps.iter().filter_map(|it| it.after.as_ref()).find(|it| it.watches_links())
    else {
        return Ok(());
    };
    let why = if !cluster.backend().sees_traffic() {
        Some(
            "Stormglass sees the traffic between nodes only with `--backend local` in a sandbox, or `simulated`".to_owned(),
        )
    } else if cluster.nodes.len() < 2 || cluster.target.about().has_independent_servers {
        Some("no server of this cluster talks to another; use another trigger, such as `log:TEXT`".to_owned())
    } else {
        unavailable_reason(FaultClass::Network, None, cluster)
    };
    why.map_or(Ok(()), |why| Err(PlanError::Bad(format!("the trigger `{trigger}` is unavailable: {why}"))))
}

pub(super) fn selects_primaries(spec: &FaultSpec) -> bool {
    match spec {
        FaultSpec::Partition(kind) => kind.depends_on_primaries(),
        FaultSpec::OnNodes(NodeFaultSpec { aim, .. }) => aim.is_some_and(NodeSelector::depends_on_primaries),
        FaultSpec::Pattern(pattern) => *pattern == crate::faults::Pattern::Coup,
        FaultSpec::Named(spec) => spec.fault.depends_on_primaries(),
        FaultSpec::AnyPartition | FaultSpec::Custom(_) => false,
    }
}

fn selects_recovering(spec: &FaultSpec) -> bool {
    let aim = match spec {
        FaultSpec::OnNodes(spec) => spec.aim,
        FaultSpec::Named(spec) => spec.fault.selector(),
        _ => None,
    };
    aim == Some(NodeSelector::Recovering)
}

/// Returns whether the fault stops and restarts servers.
fn restarts_servers(spec: &FaultSpec) -> bool {
    match spec {
        // `disk` without a variety includes power failures.
        FaultSpec::OnNodes(NodeFaultSpec { class: FaultClass::Disk, kind: Some(kind), .. }) => {
            ["lose-unsynced", "torn", "reordered"].contains(&kind.as_str())
        }
        FaultSpec::OnNodes(spec) => spec.class.restarts_servers(),
        FaultSpec::Named(spec) => spec.fault.brings_down(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::flags::rerun;

    fn rejection(words: &str) -> Option<String> {
        let args = rerun::parse(words.split_whitespace()).expect("valid arguments");
        let faults = args.faults.as_deref().unwrap_or_default().split(',');
        let specs: Vec<FaultSpec> = faults.map(|fault| fault.parse().expect("a fault")).collect();
        let target = crate::engine::lookup::target_by_name(&args.target).expect("a target");
        validate(&specs, &args, target.name(), target.about().elects_primary)
            .err()
            .map(|error| error.to_string())
    }

    #[test]
    fn rejects_triggers_and_selectors_that_never_match() {
        for (words, why) in [
            ("raft-kv --faults kill@recovering", "no node would ever be `recovering`"),
            ("raft-kv --faults kill --when recovery", "needs a fault that restarts servers"),
            ("raft-kv --faults pause --when recovery", "needs a fault that restarts servers"),
            ("raft-kv --faults coup --when election", "has its own timing"),
        ] {
            let rejection = rejection(words).unwrap_or_default();
            assert!(rejection.contains(why), "{words}: {rejection}");
        }
        for words in [
            "raft-kv --faults kill,pause@recovering",
            "raft-kv --faults kill,pause --when recovery",
            "raft-kv --faults kill:primaries --when election",
            "raft-kv --faults coup",
        ] {
            assert_eq!(rejection(words), None, "{words}");
        }
    }
}
