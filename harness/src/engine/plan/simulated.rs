//! Refuses what a simulated run cannot do.

use targets::adapter::Adapter;

use crate::engine::flags::RunArgs;
use crate::engine::lookup::PlanError;
use crate::engine::workload_file::Custom;

pub(super) fn validate(
    args: &RunArgs,
    target: &dyn Adapter,
    custom: Option<&Custom>,
    has_programs: bool,
) -> Result<(), PlanError> {
    let bad = |message: String| Err(PlanError::Bad(message));
    if target.capabilities().embedded.is_none() {
        let all = targets::internal::built_in_targets();
        let possible = all.iter().filter(|target| target.capabilities().embedded.is_some());
        let names: Vec<&str> = possible.map(|target| target.name()).collect();
        return bad(format!(
            "{} cannot be simulated; choose one of {}, or see docs/own/simulation.md for your own server",
            target.name(),
            names.join(", ")
        ));
    }
    if has_programs || custom.is_some_and(|custom| custom.workload.generator_program().is_some()) {
        return bad(
            "client and generator programs run in real time, so they cannot be simulated; use real nodes"
                .to_owned(),
        );
    }
    let given = [
        ("--node", !args.hosts.is_empty()),
        ("--image", args.image.is_some()),
        ("--pcap", args.pcap.is_some()),
        ("--mtu", args.mtu.is_some()),
    ];
    match given.iter().find(|(_, is_given)| *is_given) {
        Some((flag, _)) => bad(format!("{flag} needs real nodes; remove it for a simulated run")),
        None => Ok(()),
    }
}
