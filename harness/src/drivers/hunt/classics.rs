//! The runs that a hunt performs before it draws any: those that find the most failures in real systems.

use workloads::Capability;

use super::menu::Menu;
use super::roles;
use crate::faults::choice::{Choice, OWN_LENGTH, POWER_FAILURE, on_nodes};
use crate::faults::kinds::network::RESET;
use crate::faults::{FaultClass, FaultSpec, JobPoint, NodeSelector, PartitionKind, Trigger};

/// If a cluster takes more seconds than this to start, the runs without faults come last.
const SLOW_START: f64 = 2.0;
/// A system that has shown no failover in this many runs is not expected to have one.
const FAILOVER_RUNS: usize = 4;

/// A run whose workload and faults are set, and which has the usual values otherwise.
#[derive(Clone)]
pub(super) struct Classic {
    pub(super) workload: usize,
    pub(super) fault: Option<Choice>,
    /// Whether the fault is repeated quickly, because only some moments show a mistake.
    pub(super) is_rapid: bool,
    /// Whether it has a trial of each main class, in place of one fault.
    pub(super) covers_classes: bool,
    /// Whether it begins with the faults of a default run's first round.
    pub(super) has_first_round: bool,
    /// Whether those trials wait long for a failover that the hunt has not measured yet.
    pub(super) awaits_failover: bool,
    pub(super) when: Option<Trigger>,
}

impl Classic {
    fn new(workload: usize, fault: Option<Choice>) -> Self {
        Classic {
            workload,
            fault,
            is_rapid: false,
            covers_classes: false,
            has_first_round: false,
            awaits_failover: false,
            when: None,
        }
    }

    fn covering(workload: usize) -> Self {
        Classic { covers_classes: true, ..Classic::new(workload, None) }
    }

    fn first_round(workload: usize) -> Self {
        Classic { has_first_round: true, ..Classic::new(workload, None) }
    }

    /// Returns the length of its fault in failovers, if the fault must outlast one.
    pub(super) fn failovers(&self) -> Option<f64> {
        match self.fault.as_ref()?.spec {
            FaultSpec::Partition(_) => Some(2.5),
            FaultSpec::Named(_) => Some(3.0),
            _ => None,
        }
    }
}

/// Returns the partition that most often shows a failure.
pub(super) fn isolation(menu: &Menu) -> FaultSpec {
    let aims_at_primary = menu.has_primary() && !menu.spares_possible_primary();
    FaultSpec::Partition(if aims_at_primary { PartitionKind::Primaries } else { PartitionKind::One })
}

/// No workload shows a lost write as surely as `set`.
pub(super) fn surest_workload(menu: &Menu) -> usize {
    menu.workloads.iter().position(|(name, _)| name == "set").unwrap_or(0)
}

/// Gives every workload every main class of faults. A client program that only serves the test has its own runs later.
pub(super) fn with_trials(menu: &Menu, start_seconds: f64, has_first_round: bool) -> Vec<Classic> {
    let set = surest_workload(menu);
    let mut all = vec![Classic { has_first_round, ..Classic::covering(0) }];
    if set > 0 {
        all.push(Classic::covering(set));
    }
    all.extend(reset(menu).filter(|_| !menu.also_tests_client));
    all.extend(menu.own_faults().map(|fault| Classic::new(set, Some(fault.clone()))));
    let mut calm = Vec::new();
    for workload in 1..menu.workloads.len() {
        match start_seconds > SLOW_START {
            true => calm.push(Classic::new(workload, None)),
            false => all.push(Classic::new(workload, None)),
        }
        if workload != set {
            all.push(Classic::covering(workload));
        }
    }
    for classic in all.iter_mut().filter(|it| it.covers_classes).take(FAILOVER_RUNS) {
        classic.awaits_failover = true;
    }
    all.extend(calm);
    all
}

/// Returns a few runs with one fault at a time, and then each workload without faults.
pub(super) fn of_one_fault(menu: &Menu, has_first_round: bool) -> Vec<Classic> {
    let power_failure = on_nodes(FaultClass::Disk, Some(POWER_FAILURE), Some(NodeSelector::All));
    let crash_loop = on_nodes(FaultClass::CrashLoop, None, Some(NodeSelector::Majority));
    let set = surest_workload(menu);
    let promised =
        |workload, spec: &FaultSpec| Some(Classic::new(workload, Some(menu.promised_for(spec, OWN_LENGTH)?)));
    let mut all = Vec::new();
    if has_first_round {
        all.push(Classic::first_round(0));
    } else {
        all.extend(kills_of_roles(menu, set));
        all.extend(promised(0, &isolation(menu)));
    }
    all.extend(reset(menu).filter(|_| !menu.also_tests_client));
    // A system that starts slowly has time for only a few runs.
    all.extend(menu.own_faults().map(|fault| Classic::new(set, Some(fault.clone()))));
    all.extend(promised(set, &power_failure));
    all.extend(promised(set, &crash_loop));
    // The first workload has had its isolation already.
    if set > 0 {
        all.extend(promised(set, &isolation(menu)));
    }
    all.extend((1..menu.workloads.len()).map(|workload| Classic::new(workload, None)));
    all
}

fn reset(menu: &Menu) -> Option<Classic> {
    let fault = menu.promised_for(&on_nodes(FaultClass::Network, Some(RESET), None), OWN_LENGTH)?;
    Some(Classic::new(0, Some(fault)))
}

fn kills_of_roles(menu: &Menu, set: usize) -> Vec<Classic> {
    let has_jobs = menu.plan().workload.requires().contains(&Capability::Jobs);
    let workload = if has_jobs { 0 } else { set };
    let mut all = Vec::new();
    for kill in roles::kills(menu) {
        let rapid = |when| Classic { is_rapid: true, when, ..Classic::new(workload, Some(kill.clone())) };
        match has_jobs {
            true => {
                all.extend([JobPoint::Start, JobPoint::End].map(|point| rapid(Some(Trigger::Job(point)))))
            }
            false => all.push(rapid(None)),
        }
    }
    all
}
