//! What a run did: the faults that took effect, and how fast the system served.

use std::collections::BTreeMap;
use std::time::Duration;

use checkers::{EventType, History};
use results::internal::{Cell, ClassAttempts, FaultEffect, Hunt, NO_FAULTS};
use results::nemesis::events::phase;
use results::nemesis::{Attempt, NemesisLog, Outcome};

use crate::faults::choice::variety;
use crate::faults::spec::CUSTOM;
use crate::faults::{FaultClass, PartitionKind};

#[derive(Default)]
pub(crate) struct Activity {
    /// One run's part of each variety's cell in the table of a hunt, and of the total.
    pub(crate) cells: BTreeMap<String, Cell>,
    pub(crate) attempts: BTreeMap<String, ClassAttempts>,
    /// The time from the last success to the last event of a client.
    pub(crate) final_outage_seconds: f64,
    /// The successes from the first fault to the end of the load.
    pub(crate) served_under_faults: u64,
    pub(crate) start_seconds: f64,
    pub(crate) load_seconds: f64,
    /// The longest time for which a fault kept a node stopped, paused or cut off.
    pub(crate) longest_outage_seconds: f64,
    /// For each variety, the longest time for which one fault may have been in force.
    pub(crate) longest_faults: BTreeMap<String, Duration>,
    /// The successes before the first fault.
    pub(crate) operations_per_second: f64,
    /// Their 99th percentile.
    pub(crate) latency_seconds: f64,
    /// The time from the first fault until the system served again and had replaced a primary that the fault hit.
    /// `None` if that did not happen before the fault was healed.
    pub(crate) failover_seconds: Option<f64>,
}

/// Returns the row that counts the faults which were aimed at a role.
pub(crate) fn role_row(role: &str) -> String {
    format!("@{role}")
}

fn seconds(nanoseconds: u64) -> f64 {
    nanoseconds as f64 / 1e9
}

impl Activity {
    pub(crate) fn of(history: &History, log: &NemesisLog) -> Self {
        let start = |name| log.phases.iter().find(|phase| phase.name == name).map(|phase| phase.time);
        let Some(load) = start(phase::LOAD) else { return Activity::default() };
        let end = start(phase::HEAL).or(history.events().next_back().map(|event| event.time)).unwrap_or(load);
        // Both lists are in the order of the history, and so of time.
        let (mut served, mut latencies) = (Vec::new(), Vec::new());
        for (position, event) in history.events().enumerate() {
            if event.event_type == EventType::Ok && !event.process.is_nemesis() && event.time >= load {
                served.push(event.time);
                let invoked = history.partner(position).map_or(event.time, |call| history.event(call).time);
                latencies.push(event.time.saturating_sub(invoked));
            }
        }
        let after = |time: u64| (served.len() - served.partition_point(|at| *at < time)) as u64;
        let installed: Vec<_> = log.attempts.iter().filter(|it| it.outcome == Outcome::Installed).collect();
        let whole = Cell { runs: 1, faults: installed.len() as u64, operations: after(0), failed: 0 };
        let mut cells = BTreeMap::from([(Hunt::ANY.to_owned(), whole)]);
        if installed.is_empty() {
            cells.insert(NO_FAULTS.to_owned(), whole);
        }
        for fault in &installed {
            let first = Cell { runs: 1, operations: after(fault.time), ..Cell::default() };
            let is_between_roles = fault.place().is_some() && fault.kind.as_deref() == Some(CUSTOM);
            // The prelude of a point is of no class.
            let has_row = !is_between_roles && FaultClass::named(&fault.class).is_some();
            let of_variety = has_row.then(|| variety(&fault.class, fault.kind.as_deref()));
            let of_roles = fault.place().into_iter().flat_map(|place| place.split('+')).map(role_row);
            for row in of_variety.into_iter().chain(of_roles) {
                cells.entry(row).or_insert(first).faults += 1;
            }
        }
        // A slow system may have had few successes by then, but it has had one.
        let calm_end = installed.first().map_or(end, |fault| fault.time).max(load);
        let calm_operations = after(load) - after(calm_end);
        if !installed.is_empty() {
            latencies.truncate(calm_operations as usize);
        }
        let rank = latencies.len() * 99 / 100;
        let load_seconds = seconds(end.saturating_sub(load));
        let last_request =
            history.events().rfind(|event| !event.process.is_nemesis()).map_or(0, |it| it.time);
        let last_success = served.last().copied().unwrap_or(load);
        Activity {
            attempts: attempts(log),
            final_outage_seconds: seconds(last_request.saturating_sub(last_success)),
            cells,
            served_under_faults: installed
                .first()
                .map_or(0, |fault| after(fault.time).saturating_sub(after(end))),
            start_seconds: seconds(load),
            load_seconds,
            longest_outage_seconds: seconds(
                installed.iter().filter_map(|it| outage(it, history)).max().unwrap_or(0),
            ),
            longest_faults: longest_faults(history, log),
            operations_per_second: calm_operations as f64 / seconds(calm_end - load).max(0.001),
            latency_seconds: if latencies.is_empty() {
                0.0
            } else {
                seconds(*latencies.select_nth_unstable(rank).1)
            },
            failover_seconds: installed.first().and_then(|fault| failover(fault, log, &served)).map(seconds),
        }
    }
}

/// Returns for how long a fault has taken its nodes away, without the time of their restart.
fn outage(fault: &Attempt, history: &History) -> Option<u64> {
    let is_outage =
        fault.class == FaultClass::Partition.name() || FaultEffect::of(&fault.class) != FaultEffect::Other;
    healing_began(fault, history).filter(|_| is_outage)?.checked_sub(fault.time)
}

fn healing_began(fault: &Attempt, history: &History) -> Option<u64> {
    let heal = fault.heal.as_ref()?;
    let began = history.get(heal.position)?.value.to_value()["began"].as_int();
    Some(began.map_or(heal.time, |time| time as u64))
}

fn longest_faults(history: &History, log: &NemesisLog) -> BTreeMap<String, Duration> {
    let mut all = BTreeMap::new();
    for fault in log.attempts.iter().filter(|it| it.outcome != Outcome::Skipped) {
        let length = Duration::from_nanos(time_in_force(fault, history).unwrap_or(0));
        let longest = all.entry(variety(&fault.class, fault.kind.as_deref())).or_default();
        *longest = length.max(*longest);
    }
    all
}

/// Returns the most time for which the harness has kept a fault in force.
fn time_in_force(fault: &Attempt, history: &History) -> Option<u64> {
    match FaultClass::named(&fault.class)? {
        FaultClass::Partition | FaultClass::Network | FaultClass::Pause => {
            fault.heal.as_ref()?.time.checked_sub(fault.time)
        }
        // The system decides how long it takes to stop and to start.
        _ => healing_began(fault, history)?.checked_sub(history.get(fault.position)?.time),
    }
}

fn attempts(log: &NemesisLog) -> BTreeMap<String, ClassAttempts> {
    let mut all = BTreeMap::new();
    for attempt in &log.attempts {
        let reason = attempt.reason.clone().unwrap_or_default();
        let class =
            all.entry(attempt.class.clone()).or_insert(ClassAttempts { took_effect: false, runs: 1, reason });
        class.took_effect |= attempt.outcome == Outcome::Installed;
    }
    all
}

fn failover(fault: &Attempt, log: &NemesisLog, served: &[u64]) -> Option<u64> {
    let healed = fault.heal.as_ref()?.time;
    // Clients that wait at the old leader, and a poll, both notice the new one late.
    if let Some(elected) = log.next_election(fault.time).filter(|at| *at < healed) {
        return Some(elected - fault.time);
    }
    if log.primaries.is_empty() && fault.kind.as_deref() == Some(PartitionKind::Primaries.name()) {
        // The primary was a guess, so only the longest outage shows when it was replaced.
        let during = served.iter().copied().filter(|at| (fault.time..healed).contains(at));
        let times = Vec::from_iter([fault.time].into_iter().chain(during).chain([healed]));
        let resumed = times.windows(2).max_by_key(|pair| pair[1] - pair[0])?[1];
        return (resumed < healed).then(|| resumed - fault.time);
    }
    let before = log.primaries.iter().rfind(|it| it.time <= fault.time).map_or(&[][..], |it| &it.claims);
    let is_new = |(node, _): &(String, _)| before.iter().all(|(known, _)| known != node);
    let replaced = match before {
        [] => fault.time,
        _ => log.primaries.iter().find(|it| it.time > fault.time && it.claims.iter().any(is_new))?.time,
    };
    let resumed = served.iter().find(|at| **at >= replaced).filter(|at| **at < healed)?;
    Some(resumed - fault.time)
}
