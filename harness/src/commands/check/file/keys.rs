//! Prevents a single-object checker from mixing the operations on different keys.

use checkers::{History, registry};

use crate::commands::cli::CheckArgs;
use crate::engine::lookup::workload_by_name;
use crate::engine::workload_file::Custom;

/// Adapts a history with a `key` field to the chosen checker. For a checker of one object, a single
/// key is removed and several keys are an error.
pub(crate) fn fit_keys(history: History, args: &CheckArgs) -> Result<History, String> {
    let Some(alternative) = history.key_field().then(|| per_key_alternative(args)).flatten() else {
        return Ok(history);
    };
    let mut keys = history
        .operations()
        .map(|operation| (operation.call, operation.invocation.value.as_pair().map(|(key, _)| key)));
    let first = keys.next().and_then(|(_, key)| key);
    let other = keys.find(|(_, key)| *key != first).map(|(position, _)| position);
    drop(keys);
    let Some(position) = other else { return Ok(history.without_keys()) };
    Err(format!(
        "{}: line {}: the `key` field differs from that of the first operation, so the history has several keys; \
         choose {alternative}, or remove the field if all operations are on one object",
        args.path.display(),
        history.line(position).unwrap_or(position + 1),
    ))
}

/// Returns the flag that checks each key separately, or `None` if the selected checker accepts keys or
/// is unknown.
fn per_key_alternative(args: &CheckArgs) -> Option<String> {
    let name = args.model.as_ref().or(args.checker.as_ref()).or(args.workload.as_ref())?.as_str();
    if let Ok(Some(custom)) = Custom::named(name, None) {
        return custom.workload.checks_one_object().then(|| format!("a `per-key-` check in {name}"));
    }
    if args.workload.is_some()
        && let Ok(workload) = workload_by_name(name)
    {
        let advice = "`--checker per-key-NAME` (see `stormglass list checkers`)";
        return (!workloads::internal::is_keyed(workload.as_ref())).then(|| advice.to_owned());
    }
    if registry::accepts_keys(name) || args.consistency == ["staleness"] {
        return None;
    }
    if args.model.is_some() && registry::model_by_name(name).is_some() {
        return Some(format!("`--model per-key-{name}`"));
    }
    registry::checker_by_name(name).map(|_| format!("`--checker per-key-{name}`"))
}
