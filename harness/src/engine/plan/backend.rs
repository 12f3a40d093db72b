//! Turns the flags that concern the backend into its options.

use std::sync::Arc;

use disk::NameRule;
use machines::backend::local::LocalOptions;
use machines::backend::ssh::SshOptions;
use machines::backend::{attached, docker, loopback};
use targets::TargetOptions;
use targets::adapter::Adapter;
use targets::internal::maelstrom::{Maelstrom, Settings};

use super::faults::{ClusterInfo, FaultPlan, containers};
use crate::engine::backend::{Backend, BackendKind, routed, simulated};
use crate::engine::flags::RunArgs;
use crate::engine::lookup::PlanError;
use crate::faults::{Fault, FaultClass};

/// Returns the names of the nodes. Fails if the target and the flags do not agree on a router.
pub(super) fn node_names(
    args: &RunArgs,
    backend_kind: BackendKind,
    target: &dyn Adapter,
    options: &TargetOptions,
) -> Result<Vec<String>, PlanError> {
    let bad = |message: &str| Err(PlanError::Bad(message.to_owned()));
    match backend_kind {
        BackendKind::Routed if args.pcap.is_some() || args.mtu.is_some() || args.client.is_some() => {
            bad("Maelstrom programs have no sockets; remove --pcap, --mtu and --client")
        }
        BackendKind::Routed => Ok(router_settings(options)?.names),
        _ if Maelstrom::of(target).is_some() => bad(
            "Maelstrom programs run as local processes in real time; use `run` or `hunt` without another backend",
        ),
        _ if let given @ [_, ..] = target.existing_servers().given() => {
            Ok(given.iter().map(|it| it.name.clone()).collect())
        }
        _ if !target.roles().is_empty() => {
            Ok(target.roles().iter().flat_map(|role| role.nodes.clone()).collect())
        }
        _ => Ok((1..=options.nodes).map(|n| format!("n{n}")).collect()),
    }
}

fn router_settings(options: &TargetOptions) -> Result<Settings, PlanError> {
    Settings::of(options).map_err(|error| PlanError::Bad(error.to_string()))
}

/// Validates the backend's flags and builds its configuration.
pub(super) fn configure(
    args: &RunArgs,
    backend_kind: BackendKind,
    target: &Arc<dyn Adapter>,
    options: &TargetOptions,
    workload: &'static str,
    fault_plan: &FaultPlan,
    partitioned_clients: u32,
) -> Result<Backend, PlanError> {
    let bad = |message: &str| Err(PlanError::Bad(message.to_owned()));
    match backend_kind {
        BackendKind::Ssh if args.hosts.is_empty() => {
            bad("--backend ssh: specify a host for each node, such as `--node root@db1 --node root@db2`")
        }
        BackendKind::Local | BackendKind::Loopback | BackendKind::Routed | BackendKind::Docker
            if !args.hosts.is_empty() =>
        {
            bad("--node requires `--backend ssh`; remove --node or change the backend")
        }
        BackendKind::Local | BackendKind::Loopback | BackendKind::Routed | BackendKind::Ssh
            if args.image.is_some() =>
        {
            bad("--image requires `--backend docker`; remove --image or change the backend")
        }
        BackendKind::Docker | BackendKind::Ssh if args.pcap.is_some() || args.mtu.is_some() => {
            bad("--pcap and --mtu require `--backend local`")
        }
        BackendKind::Endpoints => Ok(Backend::Endpoints),
        BackendKind::Compose | BackendKind::RunningContainers | BackendKind::Pods => {
            unreachable!("these backends have their options from the deployment")
        }
        BackendKind::Simulated => Ok(Backend::Simulated(simulated::Options {
            target: Arc::clone(target),
            target_options: options.clone(),
            has_log_trigger: fault_plan.has_log_trigger(),
        })),
        BackendKind::Docker => Ok(Backend::Docker(docker::Options { image: args.image.clone() })),
        BackendKind::Ssh => {
            let mut seen = std::collections::HashSet::new();
            if let Some(host) = args.hosts.iter().find(|host| !seen.insert((&host.host, host.port))) {
                return bad(&format!("--node {host} is given twice; each node needs its own host"));
            }
            let options = SshOptions { host_clock: args.allow_host_clock, ..SshOptions::from(&args.login) };
            Ok(Backend::Ssh { hosts: args.hosts.clone(), options })
        }
        BackendKind::Local => Ok(Backend::Local(local(args, options.seed, fault_plan, partitioned_clients))),
        BackendKind::Loopback => Ok(Backend::Loopback(loopback::Options {
            local: local(args, options.seed, fault_plan, partitioned_clients),
            needs: target.without_sandbox(options),
            direct_client: None,
        })),
        BackendKind::Routed => Ok(Backend::Routed(routed::Options {
            local: local(args, options.seed, fault_plan, partitioned_clients),
            target: Arc::clone(target),
            settings: router_settings(options)?,
            workload,
        })),
    }
}

/// Completes the options of containers or pods with what the run needs.
pub(super) fn of_containers(
    options: attached::Options,
    fault_plan: &FaultPlan,
    cluster: &ClusterInfo<'_>,
) -> Backend {
    Backend::Attached(attached::Options {
        needs: containers::needs(&fault_plan.schedule, cluster),
        ..options
    })
}

fn local(args: &RunArgs, seed: u64, fault_plan: &FaultPlan, partitioned_clients: u32) -> LocalOptions {
    let schedule = &fault_plan.schedule;
    let mut lone_clients = fault_plan.lone_clients();
    if partitioned_clients > 0 {
        lone_clients.get_or_insert_default().extend(0..partitioned_clients);
    }
    let loses_names = schedule.faults().any(|fault| fault.name_rule() == NameRule::Posix);
    LocalOptions {
        seed,
        mtu: args.mtu,
        capture: args.pcap.clone(),
        disks: fault_plan.classes.contains(&FaultClass::Disk) || schedule.needs_disks(),
        disk_copies: schedule.faults().any(Fault::needs_copies),
        disk_names: if loses_names { NameRule::Posix } else { NameRule::Journaled },
        lone_clients,
    }
}
