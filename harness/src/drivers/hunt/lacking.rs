//! The faults that this machine lacks. A hunt leaves out those of its defaults, and cannot pass without a named one.

use std::collections::BTreeMap;

use crate::drivers::flags::hunt::HuntArgs;
use crate::engine::backend::BackendKind;
use crate::engine::doctor;
use crate::engine::plan::Plan;
use crate::faults::choice::Choice;
use crate::faults::{FaultClass, FaultSpec};

/// Returns the classes of a plan that another machine could inject, each with what this one lacks.
pub(super) fn lacking_classes(plan: &Plan) -> BTreeMap<String, String> {
    if plan.impossible.is_empty() {
        return BTreeMap::new();
    }
    let lack =
        |class: &FaultClass| Some((class.to_string(), doctor::lack_of_machine(*class, plan.backend.kind())?));
    plan.fault_classes.iter().filter(|class| applies(**class, plan)).filter_map(lack).collect()
}

fn applies(class: FaultClass, plan: &Plan) -> bool {
    class != FaultClass::Disk || plan.target.about().uses_disk
}

/// Returns whether the plan has no sandbox, and could have the fault in one.
pub(super) fn needs_sandbox(choice: &Choice, plan: &Plan) -> bool {
    let FaultSpec::OnNodes(spec) = &choice.spec else { return false };
    let lacks = |backend| doctor::lack_of_backend(spec.class, spec.kind.as_deref(), backend).is_some();
    let backend = plan.backend.kind();
    backend == BackendKind::Loopback
        && applies(spec.class, plan)
        && lacks(backend)
        && !lacks(BackendKind::Local)
}

/// Returns whether the user has asked for the fault, and not only for the defaults.
pub(super) fn is_demanded(choice: &Choice, survives: &[String], args: &HuntArgs) -> bool {
    if args.run.require_faults {
        return true;
    }
    // The user has not written the promises of a built-in target.
    if targets::internal::built_in_targets().iter().any(|target| target.name() == args.run.target) {
        return false;
    }
    let names_it = |entry: &str| {
        let choices = Choice::expand(entry).unwrap_or_default();
        // As in --faults, a bare `network` stands for the varieties that work.
        let is_whole_network = choices.len() > 1 && choice.class() == Some(FaultClass::Network);
        entry != "default" && !is_whole_network && choices.iter().any(|it| it.entry == choice.entry)
    };
    survives.iter().flat_map(|entries| entries.split(',')).map(str::trim).any(names_it)
}
