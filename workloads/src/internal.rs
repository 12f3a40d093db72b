//! Items for the other crates of Stormglass. They can change in any release.

use checkers::Value;

use crate::WORKLOADS;
use crate::action::Action;
use crate::client::Op;
use crate::workload::Workload;

/// The names of all workloads, with `register` first.
pub const WORKLOAD_NAMES: &[&str] = &{
    let mut names = [""; WORKLOADS.len()];
    let mut at = 0;
    while at < names.len() {
        names[at] = WORKLOADS[at].name;
        at += 1;
    }
    names
};

/// Returns whether the values of a built-in workload are `[key, value]`.
pub fn is_keyed(workload: &dyn Workload) -> bool {
    workload.requires().iter().any(|capability| capability.has_named_objects())
}

/// Returns the value to record for the `answer` with which a client program completed `action`, the request of `op`.
///
/// # Errors
/// Describes a valid answer.
pub fn recorded_answer(op: &Op, action: Action<'_>, answer: Option<&Value>) -> Result<Value, &'static str> {
    action.recorded(op, answer)
}
