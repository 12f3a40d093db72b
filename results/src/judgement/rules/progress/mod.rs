//! Counts successful operations during the load and under each fault class, and decides whether the
//! faults tested the system.
//!
//! A system that rejects every request has a consistent history. But a correct system is also
//! unavailable while a majority is down or an election is in progress. A fault therefore counts as a
//! test if changes succeeded while it was active, or both before and after it. An election that is
//! seen to have ended is no excuse.

pub(crate) mod locks;
mod successes;
mod windows;

use std::collections::BTreeMap;

use checkers::{CheckResult, History};
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use crate::evidence::thresholds::progress::{
    FAILOVER, PART_AFTER_FAILOVER, PROGRESS_DEADLINE, RECENT_PROGRESS,
};
use crate::judgement::rules::coverage::{Requirements, installed};
use crate::record::check_results::PROGRESS;
use crate::record::check_results::{CONFLICTS, SERVICE};
use crate::record::coverage::{Coverage, CoverageVerdict};
use crate::record::fault_classes::Effect;
use crate::record::nemesis::NemesisLog;
use crate::record::nemesis::events::phase;
use crate::record::run_results::RunResults;
use crate::record::stored_plan::StoredPlan;
use crate::record::upgrade::contention::is_contention;
use crate::text::words::{clean, upper_first};
use successes::{Load, Success};
use windows::{Tolerable, Window};

const BY_FAULT: &str = "by_fault";
const LOAD: &str = "load";
/// The detail with the start and the end of the load, in ns.
const LOAD_SPAN: &str = "load_span";
/// The detail that counts the seconds of the load in which a lock service worked.
pub(crate) const LOCK_SECONDS: &str = "lock_seconds";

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

impl RunResults {
    /// Returns the start and the end of the load in seconds. Earlier versions did not store them.
    pub(crate) fn load_span(&self) -> Option<[f64; 2]> {
        let span = <[u64; 2]>::deserialize(self.checker(SERVICE)?.details.get(LOAD_SPAN)?).ok()?;
        Some(span.map(|ns| ns as f64 / 1e9))
    }

    /// Returns the successful operations per second of the load, or of the whole history if it has no load.
    pub(crate) fn success_rate(&self) -> f64 {
        let all = &self.stats.operations;
        let served = self.checker(SERVICE).and_then(|it| Served::deserialize(it.details.get(LOAD)?).ok());
        let seconds = self.load_span().map(|[from, to]| to - from).or(self.stats.effort.map(|it| it.seconds));
        let (ok, seconds) = match served.zip(seconds) {
            Some((served, seconds)) => (served.ok as f64, seconds),
            None => (all.all.ok.count as f64, all.duration_ms / 1e3),
        };
        if seconds > 0.0 { ok / seconds } else { 0.0 }
    }
}

/// A load that was cut short ends with the last event of a client.
fn load_span(history: &History, log: &NemesisLog) -> Option<[u64; 2]> {
    let at = log.phases.iter().position(|it| it.name == phase::LOAD)?;
    let last = || Some(history.events().rfind(|event| !event.process.is_nemesis())?.time);
    let from = log.phases[at].time;
    Some([from, log.phases.get(at + 1).map(|next| next.time).or_else(last)?.max(from)])
}

/// The successful operations of a run's load phase.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Service {
    load: Served,
    span: Option<[u64; 2]>,
    hits_single_server: bool,
    /// The roles that faults hit as a whole. It is empty if some fault hit none.
    whole_roles: Vec<String>,
    under_faults: Served,
    by_fault: BTreeMap<String, Served>,
    progress: usize,
    lock_seconds: Option<u64>,
    conflicts: usize,
    /// The reason why the successes are insufficient for `valid`.
    shortfall: Option<String>,
}

impl Service {
    /// Analyzes the history of a run. Returns `None` if the load never began. `plan` holds the contents
    /// of `plan.json`.
    pub fn of(history: &History, log: &NemesisLog, requirements: &Requirements, plan: &Json) -> Option<Self> {
        let plan = StoredPlan::read(plan);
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
            too_few(&load, requirements).or_else(|| untested(&load, &windows, log, requirements, &plan));
        let shortfall = shortfall.map(|shortfall| match load.most_frequent_error(history) {
            Some(error) => format!("{shortfall} (most frequent error: {error})"),
            None => shortfall,
        });
        Some(Service {
            load: Served::count(load.successes.iter()),
            span: load_span(history, log),
            hits_single_server: plan.nodes.len() == 1 && windows.iter().all(Window::names_nodes),
            whole_roles: windows::whole_roles(&windows, &plan.roles),
            under_faults: under(None),
            by_fault,
            progress: load.progress().count(),
            lock_seconds: locks::served_seconds(history, &load),
            conflicts: history
                .events()
                .filter(|it| is_contention(it.event_type, it.extra) && *it.f != *"acquire")
                .count(),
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
            .with(CONFLICTS, self.conflicts)
            .with(LOAD, self.load)
            .with(LOAD_SPAN, self.span)
            .with("under_faults", self.under_faults)
            .with(BY_FAULT, &self.by_fault)
    }

    /// Returns whether nothing succeeded under faults, all of which stop servers.
    fn was_stopped(&self) -> bool {
        let stops = |class: &String| Effect::of(class) != Effect::Other;
        self.under_faults.ok == 0 && !self.by_fault.is_empty() && self.by_fault.keys().all(stops)
    }

    /// Refines coverage that was computed from the totals of the whole history.
    pub fn refine(&self, coverage: &mut Coverage) {
        match (coverage.verdict, &self.shortfall) {
            (CoverageVerdict::Sufficient, Some(shortfall)) => {
                coverage.verdict = CoverageVerdict::Thin;
                coverage.reason = format!("{}.", upper_first(shortfall));
            }
            (CoverageVerdict::Sufficient, None) if self.was_stopped() && self.hits_single_server => {
                coverage.reason = format!(
                    "{} of {} operations succeeded. None did during {}, because the only server was down.",
                    coverage.operations.ok,
                    coverage.operations.total(),
                    installed(&coverage.faults)
                );
            }
            (CoverageVerdict::Sufficient, None) if self.was_stopped() && !self.whole_roles.is_empty() => {
                coverage.reason = format!(
                    "{} of {} operations succeeded. None did during {}, while {} was down.",
                    coverage.operations.ok,
                    coverage.operations.total(),
                    installed(&coverage.faults),
                    clean(&self.whole_roles.join(" or "), 200)
                );
            }
            (CoverageVerdict::Sufficient, None) if !self.by_fault.is_empty() => {
                coverage.reason = format!(
                    "{} of {} operations succeeded, {} of them during {}.",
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
fn untested(
    load: &Load,
    windows: &[Window<'_>],
    log: &NemesisLog,
    requirements: &Requirements,
    plan: &StoredPlan,
) -> Option<String> {
    let noun = load.noun();
    let faults: Vec<&Window<'_>> = windows.iter().filter(|window| window.is_installed).collect();
    let first_fault = faults.iter().map(|fault| fault.span.start).min()?;
    let mut completions: Vec<u64> = load.progress().map(|success| success.completed).collect();
    completions.sort_unstable();
    let (first, last) = (*completions.first()?, *completions.last()?);
    let last_invoked = load.progress().next_back()?.invoked;

    let served_under =
        |fault: &Window<'_>| load.within(fault.span.clone()).any(|success| success.is_progress);
    let load_start = log.phases.iter().find(|it| it.name == phase::LOAD).map_or(0, |it| it.time);
    let served_around = |fault: &Window<'_>| {
        // No client can precede a fault at the first start of a server.
        let hit_working_system = first <= fault.span.start || fault.span.end <= load_start;
        hit_working_system && (last >= fault.span.end || last_invoked >= fault.span.start)
    };
    if !faults.iter().any(|fault| served_under(fault)) {
        if !faults.iter().any(|fault| served_around(fault)) {
            return Some(if first <= first_fault {
                format!("no {noun} succeeded between the first fault and the end of the load")
            } else {
                format!("no {noun} succeeded before the first fault or while faults were active")
            });
        }
        let nodes: Vec<&str> = plan.nodes.iter().map(String::as_str).collect();
        let failover = FAILOVER.max(plan.op_timeout_ms.unwrap_or(0).saturating_mul(1_000_000));
        let intervals = windows::with_untouched_majority(windows, &nodes, &plan.roles);
        let tolerable: u64 = intervals.iter().map(Tolerable::length).sum();
        if intervals.iter().map(|it| it.length().saturating_sub(failover)).sum::<u64>() >= PROGRESS_DEADLINE {
            let seconds = tolerable as f64 / 1e9;
            return Some(format!(
                "no {noun} succeeded while faults were active, although they left a majority of the \
                 nodes untouched for {seconds:.1} s"
            ));
        }
        let led: u64 = intervals.iter().map(|it| it.after_failover(&log.primaries)).sum();
        if led > tolerable / PART_AFTER_FAILOVER {
            return Some(format!(
                "no {noun} succeeded while faults were active, although a majority had a new primary for {:.2} s; \
                 if the clients were waiting at the old one, lower --op-timeout or raise --fault-interval",
                led as f64 / 1e9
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
