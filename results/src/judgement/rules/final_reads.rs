//! Lost writes are ruled out only if the final reads of a run succeeded.

use std::collections::BTreeMap;

use checkers::{CheckResult, EventType, History, OpStatus, ValueRef};

use super::unknown_after_wait;
use crate::evidence::measure::ProgressRules;
use crate::record::hash::FastMap;
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::{OperationsEvent, phase};
use crate::record::stored_plan::StoredPlan;

const MIN_REPETITIONS: usize = 5;

/// Returns `unknown` if the final reads failed.
pub(crate) fn check(history: &History, log: &NemesisLog, plan: &StoredPlan) -> Option<CheckResult> {
    let what = if has_final_read(history, log)? {
        let attempts = match plan.workload_definition {
            Some(_) => 1,
            // A key that the run had no time to read again only lowers the share that it claims.
            None if has_many_keys(plan) => plan.nodes.len() + MIN_REPETITIONS,
            None => return None,
        };
        format!("the final {} failed at every attempt", unserved_read(history, log, attempts)?)
    } else {
        "none of the final reads succeeded".to_owned()
    };
    Some(unknown_after_wait("final reads failed", format!("{what}, so lost writes cannot be ruled out")))
}

fn start(log: &NemesisLog) -> Option<usize> {
    Some(log.phases.iter().find(|phase| phase.name == phase::FINAL_READS)?.position)
}

/// Returns whether a final read succeeded, or `None` if the run had no such phase.
pub fn has_final_read(history: &History, log: &NemesisLog) -> Option<bool> {
    let mut events = history.events().skip(start(log)?);
    Some(events.any(|event| !event.process.is_nemesis() && event.event_type == EventType::Ok))
}

/// Describes a final read of which every attempt failed, at all nodes.
pub fn failed_final_read(history: &History, log: &NemesisLog) -> Option<String> {
    unserved_read(history, log, 1)
}

fn unserved_read(history: &History, log: &NemesisLog, min_attempts: usize) -> Option<String> {
    let start = start(log)?;
    // A read that has succeeded has no count.
    let mut failures = BTreeMap::new();
    let rules = ProgressRules::new(log.first::<OperationsEvent>().unwrap_or_default());
    for operation in history.operations().filter(|operation| operation.call > start) {
        let (f, value) = (operation.invocation.f.as_str(), operation.invocation.value.to_value());
        if !rules.is_attempt(f, || &value) {
            let is_ok = operation.completion.is_some_and(|(_, event)| event.event_type == EventType::Ok);
            let count = failures.entry((f, value)).or_insert(Some(0));
            *count = count.filter(|_| !is_ok).map(|count| count + 1);
        }
    }
    let ((f, value), _) = failures.into_iter().find(|(_, count)| *count >= Some(min_attempts))?;
    Some(format!("`{f}` of {}", value.to_string().chars().take(60).collect::<String>()))
}

fn has_many_keys(plan: &StoredPlan) -> bool {
    ["register", "append", "rw-register", "long-fork", "write-skew"].contains(&plan.workload.as_str())
}

/// Returns how many of the keys with an acknowledged write the final reads saw, and how many there are. Returns `None`
/// unless a built-in workload has moved on from key to key.
pub(crate) fn share_of_keys<'h>(
    history: &'h History,
    log: &NemesisLog,
    plan: &StoredPlan,
) -> Option<(usize, usize)> {
    let start = start(log).filter(|_| has_many_keys(plan) && plan.workload_definition.is_none())?;
    let mut is_read: FastMap<(Option<&str>, &[u8]), bool> = FastMap::default();
    for operation in history.operations().filter(|operation| operation.status() == OpStatus::Ok) {
        let request = operation.invocation;
        let grouped = request.value.as_pair().filter(|_| request.f == "txn");
        let grouped = grouped.and_then(|(group, steps)| Some((group.as_str()?, steps)));
        let (group, value) = grouped.map_or((None, request.value), |(group, steps)| (Some(group), steps));
        let mut note = |key: ValueRef<'h>, is_write: bool| match is_read.get_mut(&(group, key.as_bytes())) {
            Some(is_read) => *is_read |= operation.call > start,
            None if is_write => _ = is_read.insert((group, key.as_bytes()), false),
            None => {}
        };
        match (request.f.as_str(), request.value.as_pair()) {
            ("txn", _) => {
                let steps = value.as_list().into_iter().flatten().filter_map(ValueRef::as_triple);
                steps.for_each(|(kind, key, _)| note(key, kind.as_str() != Some("r")));
            }
            (f @ ("read" | "write" | "cas"), Some((key, _))) => note(key, f != "read"),
            _ => {}
        }
    }
    Some((is_read.values().filter(|is_read| **is_read).count(), is_read.len()))
}
