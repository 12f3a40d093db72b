//! Chooses the call for a step that strikes just after a write of the user's code.
//!
//! A kill at a random moment seldom falls between the steps of a request. So each such step takes the write that has
//! had the fewest faults at its place. A hunt has the time to try every call; see `drivers/hunt/own_code/`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::PoisonError;

use calls::{CallPoint, Caught, Nature, Order, Stage};
use tokio::sync::watch;

use super::FaultRunner;
use crate::faults::call_links::CallLinks;
use crate::faults::{Step, Trigger};

/// A write that takes longer to recur is not worth the time of the other faults.
const WAIT_MS: u64 = 1000;
/// Bounds the memory if the names of calls contain values.
const MAX_WRITES: usize = 500;

/// The calls with one name between two roles.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Write {
    caller: String,
    callee: String,
    name: String,
    commits: bool,
}

#[derive(Default)]
struct Tally {
    calls: u64,
    /// By the role that the fault was for.
    tries: BTreeMap<String, u32>,
}

/// The writes that a run has seen so far.
#[derive(Default)]
pub(super) struct Writes(BTreeMap<Write, Tally>);

impl Writes {
    fn note(&mut self, call: &Caught, links: &CallLinks) {
        let caller = links.role_of(&call.ends.caller);
        let is_own = links.roles.iter().any(|role| role.name == caller && role.is_own);
        let may_write = matches!(call.nature(), Nature::Write | Nature::Unnamed);
        if !is_own || !may_write || call.is_one_way || call.is_empty_commit {
            return;
        }
        let write = Write {
            caller: caller.to_owned(),
            callee: links.role_of(&call.ends.callee).to_owned(),
            name: call.lasting_name().to_owned(),
            commits: call.commits(),
        };
        if self.0.len() < MAX_WRITES || self.0.contains_key(&write) {
            self.0.entry(write).or_default().calls += 1;
        }
    }

    /// Returns the next write that the role makes or gets, and counts the try.
    fn take_next(&mut self, role: &str) -> Option<Write> {
        let ends = |write: &Write| (write.caller.clone(), write.callee.clone());
        let with_transactions = BTreeSet::from_iter(self.0.keys().filter(|write| write.commits).map(ends));
        let of_role = self.0.iter_mut().filter(|(write, _)| write.caller == role || write.callee == role);
        let (write, tally) = of_role.min_by_key(|(write, tally)| {
            // A write inside a transaction is only rolled back, and a rare one may not recur in time.
            let may_roll_back = !write.commits && with_transactions.contains(&ends(write));
            let tries = tally.tries.get(role).copied().unwrap_or(0) + u32::from(may_roll_back);
            (tries, may_roll_back, !write.commits, Reverse(tally.calls))
        })?;
        *tally.tries.entry(role.to_owned()).or_default() += 1;
        Some(write.clone())
    }
}

impl FaultRunner {
    /// Begins to list the calls.
    pub(super) async fn watch_writes(&self) {
        self.order(Order::TakeTrace).await;
    }

    /// Holds the answer to a write of the step's place. Without one, the fault strikes at any moment.
    pub(super) async fn catch_write(&self, step: &mut Step, stop: &watch::Receiver<bool>) -> Option<Caught> {
        step.after = None;
        let mut caught = None;
        if let Some(point) = self.next_write(step).await {
            let after = Some(Trigger::Call(point.clone()));
            let mut aimed = Step { after, within_ms: Some(WAIT_MS), ..step.clone() };
            caught = self.catch_call(&mut aimed, &point, stop).await.ok();
            if caught.is_some() {
                *step = aimed;
            }
        }
        // A replay of the actual schedule waits for the same call.
        if let Some(begun) = self.begun().iter_mut().rfind(|begun| begun.id == step.id) {
            begun.after.clone_from(&step.after);
            begun.within_ms = step.within_ms;
        }
        caught
    }

    async fn next_write(&self, step: &Step) -> Option<CallPoint> {
        let links = self.call_links();
        let trace = self.order(Order::TakeTrace).await.trace;
        let mut writes = self.call_points.writes.lock().unwrap_or_else(PoisonError::into_inner);
        trace.iter().for_each(|call| writes.note(call, links));
        let nodes = step.fault.nodes().unwrap_or(links.exposed_to(step));
        let role = links.role_of(nodes.first()?);
        let Write { caller, callee, name, .. } = writes.take_next(role)?;
        // The nodes of a role take turns, so the call must not move the fault to another one.
        let end = |of_call: String| match nodes {
            [only] if of_call == role => only.clone(),
            _ => of_call,
        };
        Some(CallPoint {
            stage: Stage::After,
            caller: end(caller),
            callee: end(callee),
            name,
            ..CallPoint::any()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_role_gets_faults_at_its_writes_in_turn_and_later_at_those_inside_a_transaction() {
        let mut writes = Writes::default();
        for (callee, name, calls) in [("db", "INSERT", 9), ("db", "COMMIT", 5), ("cache", "SET", 7)] {
            let commits = name == "COMMIT";
            let write =
                Write { caller: "api".to_owned(), callee: callee.to_owned(), name: name.to_owned(), commits };
            writes.0.insert(write, Tally { calls, ..Tally::default() });
        }
        let mut next =
            |role, count| Vec::from_iter((0..count).filter_map(|_| Some(writes.take_next(role)?.name)));
        assert_eq!(next("db", 3), ["COMMIT", "COMMIT", "INSERT"]);
        assert_eq!(next("api", 5), ["COMMIT", "SET", "COMMIT", "SET", "INSERT"]);
        assert!(next("worker", 1).is_empty());
    }
}
