//! Plans the faults that act on connections. For existing servers, those are all partitions and `network` faults.

use ::network::{Conditions, client_number};

use super::{ClusterInfo, PlanError, unavailable_message};
use crate::faults::kinds::network::{self, CLOSE, CUT, STATUS};
use crate::faults::kinds::network_fault::{Carrier, NetworkFault};
use crate::faults::place::Request;
use crate::faults::spec::CUSTOM;
use crate::faults::{Fault, FaultClass, FaultSpec, NodeFaultSpec, NodeSelector, PartitionKind, Schedule};

const BETWEEN_SERVERS: &str = "it cuts links between servers, and with --endpoint only the clients' connections \
    can be cut; use partition:unreachable, partition:no-clients, partition:one-client, \
    network:cut@primaries or a `command` fault";

const NEEDS_SWITCH: &str = "between two places it needs local nodes; use `partition` or `network:delay`, or with \
    --compose, `network:reset`, or `network:late` at the trigger `before:call`";

/// Returns whether the proxy injects this fault. It then needs only one server.
pub(super) fn uses_proxy(spec: &FaultSpec, cluster: &ClusterInfo<'_>) -> bool {
    cluster.backend().has_proxy()
        && match spec {
            FaultSpec::AnyPartition | FaultSpec::Custom(_) => true,
            FaultSpec::Partition(shape) => !shape.is_drawn(),
            FaultSpec::OnNodes(spec) => spec.class == FaultClass::Network,
            FaultSpec::Pattern(_) | FaultSpec::Named(_) => false,
        }
}

/// Returns whether the fault acts on the connections of clients, by default to every server.
pub(super) fn is_for_clients(spec: &FaultSpec, cluster: &ClusterInfo<'_>) -> bool {
    uses_proxy(spec, cluster) || matches!(spec, FaultSpec::OnNodes(spec) if spec.acts_on_connections())
}

/// Returns the specs to draw from, in which each whole class is replaced by the kinds that the proxy has.
pub(super) fn drawable(requests: &[Request], cluster: &ClusterInfo<'_>) -> Vec<Request> {
    let kinds = |spec: &FaultSpec| match spec {
        FaultSpec::AnyPartition if uses_proxy(spec, cluster) => {
            let has_sides = cluster.target.about().has_independent_servers && cluster.nodes.len() > 1;
            let shapes = PartitionKind::ALL.into_iter().filter(|shape| !shape.is_drawn());
            shapes.map(FaultSpec::Partition).chain(has_sides.then(|| spec.clone())).collect()
        }
        FaultSpec::OnNodes(on_nodes) if is_for_clients(spec, cluster) => {
            // A random server would often be a replica that no client uses.
            let aim = on_nodes.aim.or(Some(NodeSelector::All));
            let is_wanted = |name: &&str| {
                on_nodes.kind.as_deref().map_or(![CUT, CLOSE, STATUS].contains(name), |kind| kind == *name)
            };
            let narrowed =
                |name: &str| NodeFaultSpec { kind: Some(name.to_owned()), aim, ..on_nodes.clone() };
            Carrier::Proxy.varieties().filter(is_wanted).map(narrowed).map(FaultSpec::OnNodes).collect()
        }
        _ => vec![spec.clone()],
    };
    let mut all = Vec::new();
    for request in requests {
        let specs =
            if request.isolated().is_some() { vec![request.spec.clone()] } else { kinds(&request.spec) };
        all.extend(specs.into_iter().map(|spec| Request { spec, ..request.clone() }));
    }
    all
}

/// Rejects a shape that separates servers, before the number of nodes is held against it.
pub(super) fn validate_spec(spec: &FaultSpec, cluster: &ClusterInfo<'_>) -> Result<(), PlanError> {
    let needs_clients = cluster.backend().has_proxy() && !cluster.target.about().has_independent_servers;
    let name = match spec {
        FaultSpec::Partition(shape) if needs_clients && shape.is_drawn() => {
            format!("partition:{}", shape.name())
        }
        FaultSpec::Pattern(pattern) if cluster.backend().has_proxy() => {
            let why = "it partitions and kills servers; with --endpoint, use network:half-open or a `command` fault";
            return Err(PlanError::Bad(unavailable_message(pattern.name(), why)));
        }
        _ => return Ok(()),
    };
    Err(PlanError::Bad(unavailable_message(&name, BETWEEN_SERVERS)))
}

/// Rejects the steps that need the proxy if there is none, and those that it cannot inject if there is.
pub(super) fn validate(schedule: &Schedule, cluster: &ClusterInfo<'_>) -> Result<(), PlanError> {
    for step in schedule.steps.iter().filter(|step| step.fault.is_standard()) {
        let fault = &step.fault;
        let suits_agents = step.acts_on_one_call()
            || step.network_fault().is_some_and(|fault| Carrier::Queue.refusal(fault).is_none())
                && cluster.backend().sees_calls_between_roles();
        let needs_switch = step.is_between_places() && fault.acts_on_connections() && !suits_agents;
        let problem = match cluster.backend().has_proxy() {
            true if step.is_between_places() => Some(BETWEEN_SERVERS.to_owned()),
            false if needs_switch && !cluster.backend().has_local_processes() => {
                Some(NEEDS_SWITCH.to_owned())
            }
            true => problem_on_endpoints(fault, cluster),
            false => problem_elsewhere(fault, cluster),
        };
        if let Some(why) = unknown_end(fault, cluster).or(problem) {
            return Err(PlanError::Bad(unavailable_message(&fault.label(), &why)));
        }
    }
    Ok(())
}

fn unknown_end(fault: &Fault, cluster: &ClusterInfo<'_>) -> Option<String> {
    let ClusterInfo { nodes, clients, .. } = *cluster;
    let exists =
        |name: &String| nodes.contains(name) || client_number(name).is_some_and(|client| client < clients);
    let name = fault.nodes()?.iter().find(|name| !exists(name))?;
    Some(format!(
        "`{name}` does not exist; the nodes are {} and the last client is client-{}",
        nodes.join(", "),
        clients.saturating_sub(1)
    ))
}

fn problem_elsewhere(fault: &Fault, cluster: &ClusterInfo<'_>) -> Option<String> {
    match fault {
        _ if !fault.acts_on_connections() => None,
        Fault::Network { kind, conditions, .. } if cluster.backend().has_sockets() => {
            problem_in_proxy(kind, conditions)
        }
        _ => Some(network::NEEDS_SOCKETS.to_owned()),
    }
}

fn problem_on_endpoints(fault: &Fault, cluster: &ClusterInfo<'_>) -> Option<String> {
    match fault {
        // Clients take the side of their home server.
        Fault::Partition { kind, .. } if kind != CUSTOM && cluster.target.about().has_independent_servers => {
            None
        }
        Fault::Partition { grudge, .. } => {
            let is_server = |name: &str| cluster.nodes.iter().any(|node| node == name);
            let separates_servers = grudge.as_ref().is_none_or(|partition| {
                partition.blocked().any(|(from, to)| is_server(from) && is_server(to))
            });
            separates_servers.then(|| BETWEEN_SERVERS.to_owned())
        }
        Fault::Network { aim: NodeSelector::Recovering, .. } => Some(
            "Stormglass does not see existing servers start; use another selector than `recovering`"
                .to_owned(),
        ),
        Fault::Network { kind, conditions, .. } => problem_in_proxy(kind, conditions),
        _ => super::unavailable_reason(fault.class(), None, cluster),
    }
}

fn problem_in_proxy(kind: &str, conditions: &Conditions) -> Option<String> {
    let (Conditions { delay, loss, reorder, rate_kbit, .. }, none) = (*conditions, Conditions::default());
    use NetworkFault::*;
    let (used, names) = match NetworkFault::named(kind) {
        Cut | Reset { .. } | Close | Status | HalfOpen { .. } => (Conditions { loss, ..none }, "`loss`"),
        Late { .. } if reorder == 0.0 => {
            return Some("it needs the share of late requests in `reorder`".to_owned());
        }
        Late { .. } => (Conditions { delay, reorder, ..none }, "`reorder` and `delay`"),
        Slow(_) | Reorder(_) | Damage | Duplicate(_) | HoldLink | HoldMessages => {
            (Conditions { delay, reorder, rate_kbit, ..none }, "`delay`, `reorder` and `rate-kbit`")
        }
    };
    (used != *conditions).then(|| format!("on connections, its conditions can only be {names}"))
}
