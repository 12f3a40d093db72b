//! Turns the flags that concern the backend into its options.

use std::sync::Arc;

use disk::NameRule;
use machines::backend::docker;
use machines::backend::local::LocalOptions;
use machines::backend::ssh::SshOptions;
use targets::internal::maelstrom::{Maelstrom, Settings};
use targets::{Target, TargetOptions};

use super::faults::FaultPlan;
use crate::engine::backend::{Backend, BackendKind, simulated};
use crate::engine::flags::RunArgs;
use crate::engine::flags::defaults::backend_kind;
use crate::engine::lookup::PlanError;
use crate::faults::FaultClass;

/// Returns the options of a Maelstrom program, if that is the target.
pub(super) fn routed_settings(
    args: &RunArgs,
    target: &dyn Target,
    options: &TargetOptions,
) -> Result<Option<Settings>, PlanError> {
    let bad = |message: &str| Err(PlanError::Bad(message.to_owned()));
    match Maelstrom::of(target) {
        None => Ok(None),
        Some(_) if backend_kind(args) != BackendKind::Local => bad(
            "Maelstrom programs run as local processes in real time; use `run` or `hunt` without another backend",
        ),
        Some(_) if args.pcap.is_some() || args.mtu.is_some() || args.client.is_some() => {
            bad("Maelstrom programs have no sockets; remove --pcap, --mtu and --client")
        }
        Some(_) => Settings::of(options).map(Some).map_err(|error| PlanError::Bad(error.to_string())),
    }
}

/// Validates the backend's flags and builds its configuration.
pub(super) fn configure(
    args: &RunArgs,
    backend_kind: BackendKind,
    target: &Arc<dyn Target>,
    options: &TargetOptions,
    fault_plan: &FaultPlan,
    partitioned_clients: u32,
) -> Result<Backend, PlanError> {
    let bad = |message: &str| Err(PlanError::Bad(message.to_owned()));
    match backend_kind {
        BackendKind::Ssh if args.hosts.is_empty() => {
            return bad(
                "--backend ssh: specify a host for each node, such as `--node root@db1 --node root@db2`",
            );
        }
        BackendKind::Local | BackendKind::Docker if !args.hosts.is_empty() => {
            return bad("--node requires `--backend ssh`; remove --node or change the backend");
        }
        BackendKind::Local | BackendKind::Ssh if args.image.is_some() => {
            return bad("--image requires `--backend docker`; remove --image or change the backend");
        }
        BackendKind::Docker | BackendKind::Ssh if args.pcap.is_some() || args.mtu.is_some() => {
            return bad("--pcap and --mtu require `--backend local`");
        }
        BackendKind::Endpoints => return Ok(Backend::Endpoints),
        BackendKind::Simulated => {
            return Ok(Backend::Simulated(simulated::Options {
                target: Arc::clone(target),
                target_options: options.clone(),
                has_log_trigger: fault_plan.has_log_trigger(),
            }));
        }
        BackendKind::Docker => return Ok(Backend::Docker(docker::Options { image: args.image.clone() })),
        BackendKind::Ssh => {
            let mut seen = std::collections::HashSet::new();
            if let Some(host) = args.hosts.iter().find(|host| !seen.insert((&host.host, host.port))) {
                return bad(&format!("--node {host} is given twice; each node needs its own host"));
            }
            let options = SshOptions { host_clock: args.allow_host_clock, ..SshOptions::from(&args.login) };
            return Ok(Backend::Ssh { hosts: args.hosts.clone(), options });
        }
        BackendKind::Local => {}
    }
    let mut lone_clients = fault_plan.schedule.lone_clients();
    if partitioned_clients > 0 {
        lone_clients.get_or_insert_default().extend(0..partitioned_clients);
    }
    Ok(Backend::Local(LocalOptions {
        seed: options.seed,
        mtu: args.mtu,
        capture: args.pcap.clone(),
        disks: fault_plan.classes.contains(&FaultClass::Disk) || fault_plan.schedule.needs_disks(),
        disk_copies: fault_plan.schedule.steps.iter().any(|step| step.fault.needs_copies()),
        disk_names: match fault_plan
            .schedule
            .steps
            .iter()
            .any(|step| step.fault.name_rule() == NameRule::Posix)
        {
            true => NameRule::Posix,
            false => NameRule::Journaled,
        },
        lone_clients,
    }))
}
