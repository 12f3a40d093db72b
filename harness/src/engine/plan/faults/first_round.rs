//! Describes a system to the first round of a default run: its parts, its promises and its limits.

use std::time::Duration;

use results::internal::Limit;
use targets::internal::Role;

use super::places::Places;
use super::{ClusterInfo, intervals, optional_roles};
use crate::engine::flags::RunArgs;
use crate::faults::choice::Choice;
use crate::faults::runner::FIRST_ROUND_LIMIT;
use crate::faults::schedule::first_round::{Kind, Part, RoundOptions};
use crate::faults::{Fault, FaultClass, Schedule, Step};

/// The rest of the round's limit is for the waits that a plan cannot know.
const BUDGET_SHARE: f64 = 0.9;
/// Within a given limit, the system must also be available for half of the load.
const SHARE_OF_GIVEN_LIMIT: f64 = 0.7;
/// The time in which running operations and jobs end.
const IDLE_MS: u64 = 300;

/// Returns whether the run has real servers for itself. A simulation covers the pairs with its many seeds.
fn applies(args: &RunArgs, cluster: &ClusterInfo<'_>) -> bool {
    let backend = cluster.backend();
    !backend.has_virtual_time() && !backend.is_shared() && !args.is_driven && !cluster.has_scenarios
}

/// Returns whether a cut may keep the changes away from the primary. The user's own roles choose its requests themselves.
pub(super) fn may_withhold_writes(args: &RunArgs, cluster: &ClusterInfo<'_>) -> bool {
    let has_callers = cluster.target.roles().iter().any(|role| role.is_own);
    cluster.may_withhold_writes && applies(args, cluster) && !has_callers
}

/// Begins the default faults with a first round. Returns those of its steps that the target promises to survive.
pub(super) fn prepend(
    schedule: &mut Schedule,
    classes: &[FaultClass],
    args: &RunArgs,
    cluster: &ClusterInfo<'_>,
    places: &Places<'_>,
) -> Vec<Step> {
    let is_default = args.has_default_faults() && cluster.sequences.is_empty() && applies(args, cluster);
    let Some(interval) = intervals(args).next().filter(|_| is_default) else { return Vec::new() };
    let budget = match args.has_time_limit() {
        true => args.time_limit.mul_f64(SHARE_OF_GIVEN_LIMIT),
        false => FIRST_ROUND_LIMIT.mul_f64(BUDGET_SHARE),
    };
    let survives = cluster.target.hunt_settings(cluster.options).survives;
    let lowest =
        |of: fn(&Limit) -> Option<f64>| cluster.limits.iter().filter_map(of).map(|ms| ms as u64).min();
    let options = RoundOptions {
        parts: parts(args, cluster, places),
        serving: serving(cluster).to_vec(),
        classes: classes.to_vec(),
        // A hunt reports an entry that is not valid.
        promises: survives.iter().flat_map(|entry| Choice::expand(entry)).flatten().collect(),
        interval_ms: milliseconds(interval),
        budget_ms: milliseconds(budget),
        max_outage_ms: lowest(|limit| if let Limit::MaxOutage { ms } = limit { Some(*ms) } else { None }),
        lowest_limit_ms: lowest(|limit| match limit {
            Limit::MaxOutage { ms } | Limit::MaxLatency { ms, .. } => Some(*ms),
            _ => None,
        }),
        has_jobs: cluster.has_jobs,
        has_own_code: has_own_code(cluster),
        may_idle: may_idle(cluster),
        may_withhold_writes: may_withhold_writes(args, cluster),
        holds_calls: holds_calls(cluster),
    };
    *schedule = schedule.clone().with_first_round(&options, milliseconds(args.time_limit), cluster.seed);
    // A hunt has runs of its own for the calls.
    RoundOptions { holds_calls: false, ..options }.draw(cluster.seed)
}

/// Of the kills that the user has named, lets the second one of each dependency meet idle connections.
pub(super) fn idle_second_kills(
    schedule: &mut Schedule,
    args: &RunArgs,
    cluster: &ClusterInfo<'_>,
    places: &Places<'_>,
) {
    // Without load, the other faults would meet no traffic, and a limit would not be measured.
    let has_only_kills = schedule.faults().all(|fault| matches!(fault, Fault::Kill { .. }));
    if !has_only_kills || !cluster.limits.is_empty() || !applies(args, cluster) || !may_idle(cluster) {
        return;
    }
    for part in parts(args, cluster, places).iter().filter(|part| part.kind == Kind::Dependency) {
        let is_within = |nodes: &[String]| nodes.iter().all(|node| part.nodes.contains(node));
        let mut kills = schedule.steps.iter_mut().filter(|step| step.fault.nodes().is_some_and(is_within));
        if let Some(second) = kills.nth(1).filter(|step| step.after.is_none() && !step.full_length) {
            second.idle_ms = IDLE_MS;
        }
    }
}

fn milliseconds(time: Duration) -> u64 {
    time.as_millis() as u64
}

fn has_own_code(cluster: &ClusterInfo<'_>) -> bool {
    cluster.has_programs || cluster.target.roles().iter().any(|role| role.is_own)
}

/// The holder of a lock cannot renew it without operations.
fn may_idle(cluster: &ClusterInfo<'_>) -> bool {
    has_own_code(cluster) && !cluster.has_locks && cluster.backend().has_sockets()
}

/// Between containers, a watch would need agents that a default run does not start.
fn holds_calls(cluster: &ClusterInfo<'_>) -> bool {
    let roles = cluster.target.roles();
    let backend = cluster.backend();
    let has_calls = roles.len() > 1 && roles.iter().any(|role| role.is_own);
    has_calls && backend.has_local_processes() && backend.sees_calls_between_roles()
}

fn parts(args: &RunArgs, cluster: &ClusterInfo<'_>, places: &Places<'_>) -> Vec<Part> {
    let roles = cluster.target.roles();
    let about = cluster.target.about();
    // The services of a database's containers are its nodes.
    let is_service = roles.iter().any(|role| role.is_own || !cluster.backend().is_attached());
    let part = |name: &str, kind: Kind, all: &[String], elects_primary: bool| {
        let is_in_pod_of_another = |node: &String| roles.iter().any(|role| role.is_part && role.has(node));
        let whole = all.iter().filter(|node| !is_in_pod_of_another(node)).cloned();
        let (spared, nodes): (Vec<String>, Vec<String>) = whole.partition(|node| places.is_spared(node));
        Part {
            name: name.to_owned(),
            kind,
            has_primary: elects_primary && nodes.len() > 1 && spared.is_empty(),
            // The promises of a role's own target are not known here, and some clusters need an operator after this.
            may_lose_all: name.is_empty() || kind >= Kind::OwnDependency,
            is_optional: optional_roles::names(cluster.limits).any(|role| role == name),
            nodes,
            spared,
        }
    };
    let mut parts = if is_service {
        let of_role =
            |role: &Role| part(&role.name, kind_of(role, cluster), &role.nodes, role.elects_primary);
        Vec::from_iter(roles.iter().map(of_role))
    } else {
        let tests_client = args.client.is_some() && !about.has_client_program;
        let kind = if tests_client { Kind::Dependency } else { Kind::Servers };
        vec![part("", kind, cluster.nodes, about.elects_primary)]
    };
    parts.retain(|part| !part.nodes.is_empty());
    parts
}

fn serving<'a>(cluster: &ClusterInfo<'a>) -> &'a [String] {
    let count = cluster.target.serving_nodes(cluster.nodes.len());
    &cluster.nodes[..count.min(cluster.nodes.len())]
}

fn kind_of(role: &Role, cluster: &ClusterInfo<'_>) -> Kind {
    // Every container counts as ready, so that says nothing about its callers.
    let listens = role.has_readiness && !cluster.backend().is_attached();
    if !role.is_own {
        if has_own_code(cluster) { Kind::Dependency } else { Kind::Servers }
    } else if serving(cluster).iter().any(|node| role.has(node)) {
        Kind::Entrance
    } else if listens {
        Kind::OwnDependency
    } else {
        Kind::Worker
    }
}

#[cfg(test)]
mod tests;
