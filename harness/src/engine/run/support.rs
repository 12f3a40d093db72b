//! Compares the operations that a client program lists with those that the workload needs.

use targets::clients::external::Programs;
use workloads::{Operation, WorkloadOptions};

use crate::engine::plan::Plan;

/// The warning for a run that goes without `cas` because of its client.
const WITHOUT_CAS: &str = "the client does not support `cas`, so compare-and-set is not tested";

/// The operations that a setting of a built-in workload turns off.
const SWITCHES: [(&str, &str); 2] = [("cas", "cas=false"), ("renew", "renew-one-in=0")];

/// Returns the workload's operations, except those that the user has turned off.
pub(crate) fn wanted(plan: &Plan) -> Vec<Operation> {
    // A program gets the functions that the steps name, and not the steps.
    if plan.scenarios.is_some() {
        return Vec::new();
    }
    let is_off = |operation: &Operation| {
        switch(plan, operation).is_some_and(|switch| plan.settings.iter().any(|setting| setting == switch))
            || operation.optional && operation.name() == "cas" && !plan.workload_options().compare_and_set
    };
    plan.workload.operations().into_iter().filter(|operation| !is_off(operation)).collect()
}

fn switch(plan: &Plan, operation: &Operation) -> Option<&'static str> {
    let (_, switch) = SWITCHES.into_iter().find(|(f, _)| *f == operation.name())?;
    let (name, _) = switch.split_once('=')?;
    plan.workload.settings().iter().any(|setting| setting.name == name).then_some(switch)
}

/// Returns the options for the generators, and a warning if they leave an operation out.
///
/// # Errors
/// Fails if the program, which has answered `hello`, lacks a required operation.
pub(crate) fn adapt(
    plan: &Plan,
    programs: &Programs,
) -> Result<(WorkloadOptions, Option<&'static str>), String> {
    let missing = wanted(plan).into_iter().filter(|operation| !programs.supports(operation.name()));
    let (optional, required): (Vec<_>, Vec<_>) = missing.partition(|operation| operation.optional);
    if let [first, rest @ ..] = &required[..] {
        let names: Vec<_> = required.iter().map(Operation::name).collect();
        let switch = switch(plan, first).filter(|_| rest.is_empty());
        return Err(format!(
            "the workload `{}` needs `{}`, which the client does not list in `operations`; add {} to the client, or {}",
            plan.workload.name(),
            names.join("`, `"),
            if rest.is_empty() { "it" } else { "them" },
            switch
                .map_or_else(|| "choose another workload".to_owned(), |switch| format!("use --opt {switch}")),
        ));
    }
    let lacks_cas = optional.iter().any(|operation| operation.name() == "cas");
    let mut options = plan.workload_options();
    options.compare_and_set &= !lacks_cas;
    Ok((options, lacks_cas.then_some(WITHOUT_CAS)))
}
