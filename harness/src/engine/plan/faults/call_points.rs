//! Rejects faults at network calls that cannot work.

use calls::{CallPoint, Prelude, Stage};
use network::{CLIENTS, client_number};

use super::ClusterInfo;
use crate::engine::lookup::PlanError;
use crate::faults::call_links::{CallLinks, is_of_client};
use crate::faults::kinds::network_fault::NetworkFault::{Close, Status};
use crate::faults::{Schedule, Step};

pub(super) fn validate(
    schedule: &Schedule,
    spared: &[String],
    cluster: &ClusterInfo<'_>,
) -> Result<(), PlanError> {
    for step in &schedule.steps {
        if matches!(step.network_fault(), Some(Close | Status)) && !step.acts_on_one_call() {
            let problem = format!(
                "`{}` needs a call to act on; add, for example, `--when after:call`",
                step.fault.label()
            );
            return Err(PlanError::Bad(problem));
        }
        if step.status.is_some_and(|status| !(400..600).contains(&status)) {
            return Err(PlanError::Bad(
                "`network:status` takes a status from 400 to 599, as in `network:status=429`".to_owned(),
            ));
        }
        if let Some(point) = step.call_point()
            && let Some(problem) = problem(step, point, spared, cluster)
        {
            return Err(PlanError::Bad(format!("the trigger `{point}` {problem}")));
        }
    }
    Ok(())
}

fn problem(step: &Step, point: &CallPoint, spared: &[String], cluster: &ClusterInfo<'_>) -> Option<String> {
    let backend = cluster.backend();
    let all = CallLinks {
        nodes: cluster.nodes.to_vec(),
        roles: cluster.target.roles().to_vec(),
        clients: cluster.clients,
        spared: spared.to_vec(),
        sees_roles: backend.sees_calls_between_roles(),
    };
    let roles = all.roles.iter().map(|role| role.name.as_str());
    let known =
        Vec::from_iter([CLIENTS].into_iter().chain(roles).chain(all.nodes.iter().map(String::as_str)));
    let is_unknown =
        |end: &&String| !end.is_empty() && !known.contains(&end.as_str()) && client_number(end).is_none();
    let links = all.of_step(step, point);
    let has_policy = links.iter().any(|ends| {
        all.nodes.contains(&ends.caller) && !cluster.target.restart_policies(&ends.caller).is_empty()
    });
    Some(if !backend.has_sockets() {
        "needs TCP connections, which these servers do not have; use real servers".to_owned()
    } else if let Some(end) = [&point.caller, &point.callee].into_iter().find(is_unknown) {
        format!("names `{end}`, which does not exist; use one of {}", known.join(", "))
    } else if links.is_empty() && !all.sees_roles {
        "needs local nodes or --compose; here, Stormglass sees only the calls of `clients`".to_owned()
    } else if point.prelude == Prelude::Restart && !has_policy {
        "needs a caller with a restart policy that is not spared; set `restart` for its role, or use `@reconnect`".to_owned()
    } else if links.is_empty() {
        format!(
            "has no connection that `{}` can act on; a call goes from a client to a node, or from one role to another",
            step.fault.label()
        )
    } else if step.network_fault() == Some(Status) && point.stage == Stage::During {
        "comes too late for a status; use `before:` or `after:`".to_owned()
    } else if step.network_fault() == Some(Status)
        && point.stage == Stage::Before
        && !backend.has_local_processes()
        && !links.iter().all(is_of_client)
    {
        "cannot answer a request between containers; use `after:`, local nodes, or the caller `clients`"
            .to_owned()
    } else if step.delay_ms > 0 {
        format!("holds the call for the fault; remove `delay_ms` from step {}", step.id)
    } else {
        return None;
    })
}
