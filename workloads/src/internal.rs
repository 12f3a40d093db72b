//! Items for the other crates of Stormglass. They can change in any release.

use checkers::Value;

use crate::WORKLOADS;
use crate::action::Action;
use crate::client::Op;
use crate::workload::Workload;

pub use crate::document::{Data, Field, FileError, Location, Parsed, Text, plain};
pub use crate::file::field::MAX_MIB;
pub use crate::jobs::{FIRST_FINAL_JOB, job_duration};
pub use crate::needs::Needs;
pub use crate::outcome::{ErrorCause, OpError, Outcome};
pub use crate::perform::Perform;
pub use crate::refusal::{LOCK_LOST, STALE_TOKEN, is_contention};

/// A store with broken and awkward behaviors, against which workloads are tested.
pub mod reference {
    pub use crate::reference::*;
}

/// The workload for a service's own requests.
pub mod scenarios {
    pub use crate::scenarios::{Conditions, Director, Nemesis, ONLY, Phase, Scenarios, TRIES, Wish};
}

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

/// Names the checks of a run that [`Workload::checkers_of_others`] leaves out.
pub fn left_out(workload: &dyn Workload) -> Vec<String> {
    let kept = workload.checkers_of_others();
    let is_kept = |name: &str| kept.iter().any(|checker| checker.name() == name);
    let whole = workload.checkers().into_iter().filter(|checker| !is_kept(checker.name()));
    let part = match workload.name() {
        "bank" => Some("the final balances, unless the history has initial balances and final reads"),
        "watch" => Some("that every watcher received the last write"),
        "queue" if is_kept("total-queue") => Some("that a last dequeue found the queue empty"),
        "rw-register" if is_kept("rw-register") => Some("the orders of writes that the level implies"),
        _ => None,
    };
    let whole = whole.map(|checker| match checker.name() {
        "per-key-counter" => "the reads before the final ones".to_owned(),
        "stats" => "that every kind of operation succeeded (`stats`)".to_owned(),
        name => format!("`{name}`"),
    });
    part.map(str::to_owned).into_iter().chain(whole).collect()
}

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
