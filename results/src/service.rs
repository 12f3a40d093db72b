//! Counts successful operations during the load and under each fault class, and decides whether the
//! faults tested the system.
//!
//! A system that rejects every request has a consistent history. But a correct system is also
//! unavailable while a majority is down or an election is in progress. A fault therefore counts as a
//! test if changes succeeded while it was active, or both before and after it.

mod contention;
pub(crate) mod locks;
mod measure;
mod successes;
mod windows;

use std::collections::BTreeMap;

use checkers::{CheckResult, History};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::check_results::PROGRESS;
pub use crate::check_results::SERVICE;
use crate::coverage::{Coverage, CoverageVerdict, Requirements, capitalized, installed};
use crate::nemesis::NemesisLog;
use crate::run_results::RunResults;
pub(crate) use contention::is_contention;
pub use measure::{ProgressMeasure, ProgressRules};
use successes::{Load, Success};
use windows::Window;

#[doc(hidden)]
pub use crate::compat::service::*;

const BY_FAULT: &str = "by_fault";
/// The detail that counts the seconds of the load in which a lock service worked.
pub(crate) const LOCK_SECONDS: &str = "lock_seconds";

const SECOND: u64 = 1_000_000_000;
/// A system may pause for this long, or for one operation timeout, when a fault removes its leader.
const FAILOVER: u64 = 2 * SECOND;
/// A change must succeed once a majority has been unaffected for this long, excluding failovers.
const PROGRESS_DEADLINE: u64 = 3 * SECOND;
/// A fault hit a working system if a change succeeded at most this long before it.
const RECENT_PROGRESS: u64 = 5 * SECOND;

/// Successful operations in some part of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Served {
    pub(crate) ok: u64,
    pub(crate) changes: u64,
}

impl Served {
    fn count<'a>(successes: impl Iterator<Item = &'a Success>) -> Self {
        successes.fold(Served::default(), |sum, success| Served {
            ok: sum.ok + 1,
            changes: sum.changes + u64::from(success.is_change),
        })
    }

    /// Returns the stored counts for a fault class. Imported histories and runs of earlier versions have
    /// none.
    pub(crate) fn under(class: &str, results: &RunResults) -> Option<Self> {
        Served::deserialize(results.checker(SERVICE)?.details.get(BY_FAULT)?.get(class)?).ok()
    }
}

/// The successful operations of a run's load phase.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Service {
    load: Served,
    under_faults: Served,
    by_fault: BTreeMap<String, Served>,
    progress: usize,
    lock_seconds: Option<u64>,
    /// The reason why the successes are insufficient for `valid`.
    shortfall: Option<String>,
}

impl Service {
    /// Analyzes the history of a run. Returns `None` if the load never began. `plan` holds the contents
    /// of `plan.json`.
    pub fn of(history: &History, log: &NemesisLog, requirements: &Requirements, plan: &Json) -> Option<Self> {
        let load = Load::of(history, log)?;
        let windows = Window::all(history, log, load.end);
        let under = |class: Option<&str>| {
            let chosen = windows.iter().filter(|w| w.is_installed && class.is_none_or(|c| c == w.class()));
            Served::count(windows::union(chosen).into_iter().flat_map(|span| load.within(span)))
        };
        let mut by_fault = BTreeMap::new();
        for window in windows.iter().filter(|window| window.is_installed) {
            by_fault.entry(window.class().to_owned()).or_insert_with(|| under(Some(window.class())));
        }
        let shortfall =
            too_few(&load, requirements).or_else(|| untested(&load, &windows, requirements, plan));
        let shortfall = shortfall.map(|shortfall| match load.most_frequent_error(history) {
            Some(error) => format!("{shortfall} (most frequent error: {error})"),
            None => shortfall,
        });
        Some(Service {
            load: Served::count(load.successes.iter()),
            under_faults: under(None),
            by_fault,
            progress: load.progress().count(),
            lock_seconds: locks::served_seconds(history, &load),
            shortfall,
        })
    }

    /// Returns `valid` or `unknown`, with the counts as details.
    pub fn check_result(&self) -> CheckResult {
        let check_result = match &self.shortfall {
            Some(shortfall) => CheckResult::unknown("counting", shortfall),
            None => CheckResult::valid("counting"),
        };
        let check_result = match self.lock_seconds {
            Some(seconds) => check_result.with(LOCK_SECONDS, seconds),
            None => check_result,
        };
        check_result
            .with(PROGRESS, self.progress)
            .with("load", self.load)
            .with("under_faults", self.under_faults)
            .with(BY_FAULT, &self.by_fault)
    }

    /// Refines coverage that was computed from the totals of the whole history.
    pub fn refine(&self, coverage: &mut Coverage) {
        match (coverage.verdict, &self.shortfall) {
            (CoverageVerdict::Sufficient, Some(shortfall)) => {
                coverage.verdict = CoverageVerdict::Thin;
                coverage.reason = format!("{}.", capitalized(shortfall));
            }
            (CoverageVerdict::Sufficient, None) if !self.by_fault.is_empty() => {
                coverage.reason = format!(
                    "{} of {} operations succeeded, {} of them under {}.",
                    coverage.operations.ok,
                    coverage.operations.total(),
                    self.under_faults.ok,
                    installed(&coverage.faults)
                );
            }
            _ => {}
        }
    }
}

/// Returns a reason if too few load operations succeeded. Successes during recovery and final reads do
/// not count.
fn too_few(load: &Load, requirements: &Requirements) -> Option<String> {
    let noun = load.noun();
    if load.progress().next().is_none() {
        return Some(format!("no {noun} succeeded during the load"));
    }
    let (ok, tried) = load.success_ratio();
    ((ok as f64) < requirements.ok_share * tried as f64).then(|| {
        let percent = 100.0 * requirements.ok_share;
        format!("only {ok} of {tried} {noun}s succeeded during the load; the minimum is {percent} %")
    })
}

/// Returns a reason if the faults did not test the system.
fn untested(load: &Load, windows: &[Window<'_>], requirements: &Requirements, plan: &Json) -> Option<String> {
    let noun = load.noun();
    let faults: Vec<&Window<'_>> = windows.iter().filter(|window| window.is_installed).collect();
    let first_fault = faults.iter().map(|fault| fault.span.start).min()?;
    let mut completions: Vec<u64> = load.progress().map(|success| success.completed).collect();
    completions.sort_unstable();
    let (first, last) = (*completions.first()?, *completions.last()?);
    let last_invoked = load.progress().next_back()?.invoked;

    let served_under =
        |fault: &Window<'_>| load.within(fault.span.clone()).any(|success| success.is_progress);
    let served_around = |fault: &Window<'_>| {
        first <= fault.span.start && (last >= fault.span.end || last_invoked >= fault.span.start)
    };
    if !faults.iter().any(|fault| served_under(fault)) {
        if !faults.iter().any(|fault| served_around(fault)) {
            return Some(if first <= first_fault {
                format!("no {noun} succeeded between the first fault and the end of the load")
            } else {
                format!("no {noun} succeeded before the first fault or while faults were active")
            });
        }
        let nodes: Vec<&str> =
            plan["nodes"].as_array().into_iter().flatten().filter_map(Json::as_str).collect();
        let failover = FAILOVER.max(plan["op_timeout_ms"].as_u64().unwrap_or(0).saturating_mul(1_000_000));
        let intervals = windows::with_untouched_majority(windows, &nodes);
        if intervals.iter().map(|length| length.saturating_sub(failover)).sum::<u64>() >= PROGRESS_DEADLINE {
            let seconds = intervals.iter().sum::<u64>() as f64 / 1e9;
            return Some(format!(
                "no {noun} succeeded while faults were active, although they left a majority of the \
                 nodes untouched for {seconds:.1} s"
            ));
        }
    }

    // The load may end while the only fault of a class is active. Recovery and final reads then reveal
    // its effect.
    let hit_working_system = |fault: &Window<'_>| {
        let before = &completions[..completions.partition_point(|time| *time <= fault.span.start)];
        before.last().is_some_and(|time| fault.span.start - time <= RECENT_PROGRESS)
    };
    let class = requirements.faults.iter().find(|class| {
        let mut of_class = faults.iter().filter(|fault| fault.class() == *class).peekable();
        of_class.peek().is_some()
            && !of_class.any(|fault| served_under(fault) || served_around(fault) || hit_working_system(fault))
    })?;
    Some(format!("the fault `{class}` tested nothing: no {noun} succeeded during it or shortly before it"))
}

#[cfg(test)]
mod tests;
