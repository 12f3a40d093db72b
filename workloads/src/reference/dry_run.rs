//! Runs a workload against the reference store in virtual time, without a cluster or a nemesis.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use checkers::internal::{JOB_EVENT, cold};
use checkers::{Budget, CheckResult, Checker, Event, EventType, History, Name, Process, Verdict, to_value};

use super::{Behavior, Request, Store};
use crate::client::CRASH;
use crate::generator::awaited::awaited;
use crate::generator::simulate::{End, Response, Simulation};
use crate::generator::{Generator, GeneratorExt, nothing, phases};
use crate::{Workload, WorkloadOptions};

/// The length of the load. A broken store departs from a correct one some twenty times within it.
pub(crate) const OPERATIONS: u64 = 300;
/// The most operations that the set-up and the final phase may have together.
const OTHER_OPERATIONS: u64 = 2_000;
const CHECK_STEPS_PER_OPERATION: u64 = 500;
const NODES: u32 = 3;
/// The mean time between two operations of the load.
const INTERVAL: Duration = Duration::from_millis(5);
const LATENCY: Duration = Duration::from_millis(1);
const TIMEOUT: Duration = Duration::from_secs(1);
/// The time that the workers get after the last operation. It exceeds every delay of an awkward store.
const FINAL_WAIT: Duration = Duration::from_secs(60);

/// Whether a workload detects a broken store.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Detection {
    /// How the store is broken.
    pub behavior: Behavior,
    /// Whether a checker found a violation.
    pub is_detected: bool,
}

/// The generators of a workload.
pub(crate) struct Phases {
    /// The name of a built-in workload, or an empty one.
    pub(crate) name: &'static str,
    pub(crate) setup: Option<Box<dyn Generator>>,
    pub(crate) load: Option<Box<dyn Generator>>,
    pub(crate) finals: Option<Box<dyn Generator>>,
}

pub(crate) struct DryRun {
    pub(crate) history: History,
    /// Whether the final phase came to its end.
    pub(crate) is_complete: bool,
}

pub(crate) fn options(concurrency: u32) -> WorkloadOptions {
    WorkloadOptions { concurrency, nodes: NODES.min(concurrency).max(1), compare_and_set: true }
}

impl Phases {
    fn of(workload: &dyn Workload, options: &WorkloadOptions) -> Self {
        Phases {
            name: workload.name(),
            setup: workload.setup_generator(options),
            load: Some(workload.generator(options)),
            finals: workload.final_generator(options),
        }
    }

    /// Runs the phases, with that many `operations` in the load.
    pub(crate) fn run(self, behavior: Behavior, options: &WorkloadOptions, operations: u64) -> DryRun {
        let is_set_up = Arc::new(AtomicBool::new(false));
        let flag = Arc::clone(&is_set_up);
        let load = self.load.unwrap_or_else(|| nothing().boxed()).limit(operations).stagger(INTERVAL);
        let load = load.inspect(move |_, _, _| flag.store(true, Relaxed)).boxed();
        let all = [self.setup, Some(load), self.finals].into_iter().flatten().map(awaited).collect();

        let node_of = |process: u32| (process % options.concurrency.max(1) % options.nodes) as usize;
        let mut store = Store::new(behavior, options.nodes as usize, 1).serving(self.name);
        let max_operations = operations + OTHER_OPERATIONS;
        let simulation = Simulation { max_operations, ..Simulation::with_clients(options.concurrency) };
        let mut trace = simulation.run(&mut phases(all), |call, _| {
            if call.op.f == CRASH {
                return Response::info_after_ms(1);
            }
            let (now, client) = (Duration::from_nanos(call.time), call.process.number().unwrap_or(0));
            let request = Request { now, node: node_of(client), client, op: call.op };
            let answer =
                if is_set_up.load(Relaxed) { store.perform(&request) } else { store.prepare(&request) };
            match answer.outcome {
                Some(outcome) => Response::new(LATENCY + answer.delay, outcome),
                None => Response::info_after_ms(TIMEOUT.as_millis() as u64),
            }
        });
        let names: Vec<Name> = (1..=options.nodes).map(|number| format!("n{number}").into()).collect();
        for event in trace.events.iter_mut().filter(|event| !event.is_invoke()) {
            event.node = event.process.number().map(|process| names[node_of(process)].clone());
        }
        add_reports(&mut trace.events, &mut store);
        DryRun {
            is_complete: trace.end == End::Done,
            history: History::new(trace.events).unwrap_or_default(),
        }
    }
}

/// Waits for the store's jobs, and merges the reports of its workers into the events.
fn add_reports(events: &mut Vec<Event>, store: &mut Store) {
    let end = Duration::from_nanos(events.last().map_or(0, |event| event.time));
    let reports = store.reports(end + FINAL_WAIT);
    if reports.is_empty() {
        return;
    }
    events.extend(reports.iter().map(|(time, report)| {
        Event::new(time.as_nanos() as u64, Process::NEMESIS, EventType::Info, JOB_EVENT, to_value(report))
    }));
    cold::sort_by_key(events, |event| event.time);
}

impl DryRun {
    /// Returns the result of a checker if it finds a violation.
    pub(crate) fn violation(&self, checker: &dyn Checker) -> Option<CheckResult> {
        let max_steps = self.history.len() as u64 * CHECK_STEPS_PER_OPERATION;
        let result = checker.check(&self.history, &Budget { max_steps, ..Budget::default() });
        (result.verdict == Verdict::Invalid).then_some(result)
    }
}

/// Returns the broken stores that only a checker can detect. Every run notices a store that stops answering. A
/// deposed primary needs clients that follow the primary, a blocked one needs a cut, and skipped messages need a
/// consumer group.
pub(crate) fn broken() -> impl Iterator<Item = Behavior> {
    let needs_run = |it: &Behavior| {
        matches!(
            it,
            Behavior::StopsAnswering
                | Behavior::DeposedPrimary
                | Behavior::BlockedPrimary
                | Behavior::SkipsMessages
        )
    };
    Behavior::ALL.iter().copied().filter(move |it| it.is_broken() && !needs_run(it))
}

/// Applies `is_rejected` to each broken store. Returns `None` if it also rejects the correct one.
pub(crate) fn try_all(is_rejected: impl Fn(Behavior) -> bool) -> Option<Vec<Detection>> {
    let detection = |behavior| Detection { behavior, is_detected: is_rejected(behavior) };
    (!is_rejected(Behavior::Correct)).then(|| broken().map(detection).collect())
}

/// Tries a built-in workload on each broken store. Returns `None` if the store lacks what its options demand.
///
/// It restarts the workload's generators, so the workload must not be in use.
pub fn detections(workload: &dyn Workload, concurrency: u32) -> Option<Vec<Detection>> {
    let options = options(concurrency);
    try_all(|behavior| {
        let run = Phases::of(workload, &options).run(behavior, &options, OPERATIONS);
        workload.checkers().iter().any(|checker| run.violation(checker.as_ref()).is_some())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_built_in_workload_accepts_the_correct_store_and_detects_a_broken_one() {
        for entry in crate::all() {
            let (workload, options) = ((entry.build)(), options(6));
            let correct =
                Phases::of(workload.as_ref(), &options).run(Behavior::Correct, &options, OPERATIONS);
            let violation =
                workload.checkers().iter().find_map(|checker| correct.violation(checker.as_ref()));
            assert_eq!(violation.map(|result| result.reason), None, "{}", entry.name);
            let detections = detections(workload.as_ref(), 6).unwrap();
            let detects = |behavior| detections.iter().any(|it| it.behavior == behavior && it.is_detected);
            let otherwise = match entry.name {
                "echo" => Behavior::InventsValues,
                // If no job ever runs, the verdict is `unknown`.
                "jobs" => Behavior::LosesWrites,
                _ => Behavior::GrantsTwice,
            };
            assert!(detects(Behavior::ForgetsWrites) || detects(otherwise), "{}", entry.name);
        }
    }
}
