//! The cuts that keep one suspect among the many faults of a real run.
//!
//! A loss often shows only at the end of a run, so the time of the failure does not point to its cause.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

use super::cuts::{Cut, FEW_FAULTS, MARGIN, MIN_TIME, cut, without_time};
use crate::drivers::failure_search::moment::Moment;
use crate::drivers::failure_search::scenario::Scenario;
use crate::faults::{Fault, FaultClass, Step};

const MAX_LOSSES: usize = 2;

/// Whether a cut may have a crash loop although the run has none.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum CrashLoops {
    Promised,
    Unknown,
}

/// The suspects are the last fault before the failure, and the power failures that dropped the most. Each keeps the
/// load before it, because its damage may need files that have grown.
pub(super) fn cuts(scenario: &Scenario, moment: &Moment, crash_loops: CrashLoops) -> Vec<Cut> {
    let steps = scenario.steps();
    if steps.len() <= FEW_FAULTS {
        return Vec::new();
    }
    let by_loss = BTreeMap::from_iter(moment.lost_bytes.iter().map(|(id, bytes)| (Reverse(*bytes), *id)));
    let of_losses = by_loss.values().filter_map(|id| steps.iter().find(|step| step.id == *id));
    let losses = Vec::from_iter(of_losses.take(MAX_LOSSES));
    let last = steps.iter().rfind(|step| step.at_ms <= moment.at_ms);
    let mut cuts = Vec::new();
    for step in last.iter().chain(&losses) {
        let name = format!("only {} after its load", step.fault.label());
        cuts.push(cut(name, ending_after(scenario, vec![(*step).clone()]), true));
    }
    let has_crash_loop = steps.iter().any(|step| step.fault.class() == FaultClass::CrashLoop);
    if has_crash_loop || crash_loops == CrashLoops::Promised {
        let strongest = losses.first().copied().or(last);
        cuts.extend(strongest.and_then(|suspect| after_crash_loop(scenario, moment, suspect)));
    }
    cuts
}

fn ending_after(scenario: &Scenario, steps: Vec<Step>) -> Scenario {
    let end_ms = steps.iter().map(Step::usual_end_ms).max().unwrap_or(0) + MARGIN;
    let mut scenario = scenario.with_steps(steps);
    scenario.args.time_limit = scenario.args.time_limit.max(Duration::from_millis(end_ms));
    without_time(&scenario, end_ms, u64::MAX)
}

/// Replaces the other crashes by one crash loop, because the damage may need the files that many starts leave behind.
fn after_crash_loop(scenario: &Scenario, moment: &Moment, suspect: &Step) -> Option<Cut> {
    let crash = scenario.steps().iter().find(|step| step.fault.brings_down())?;
    let starts = moment.restarts_ms.len();
    if starts <= FEW_FAULTS {
        return None;
    }
    // A server must finish its start to leave its files, also beside other runs.
    let usual_ms = median_restart_ms(moment)?;
    let up_ms = (usual_ms + usual_ms / 2).max(MIN_TIME);
    let nodes = crash.fault.nodes().map(<[String]>::to_vec);
    let fault = Fault::CrashLoop { aim: crash.fault.selector()?, nodes, up_ms };
    let crash_loop = Step::new(0, suspect.at_ms.max(MARGIN), up_ms * starts as u64, fault);
    let at_ms = crash_loop.at_ms + crash_loop.for_ms + MIN_TIME;
    let timed = Step::new(1, at_ms, suspect.for_ms, suspect.fault.clone());
    let name = format!("only a crash loop, and then {}", suspect.fault.label());
    Some(cut(name, ending_after(scenario, vec![crash_loop, timed]), true))
}

/// Returns the usual time from a fault until its servers ran again.
fn median_restart_ms(moment: &Moment) -> Option<u64> {
    let since_fault =
        |restart: &u64| moment.began_ms.iter().filter_map(|(_, began)| restart.checked_sub(*began)).min();
    let mut times = Vec::from_iter(moment.restarts_ms.iter().filter_map(since_fault));
    times.sort_unstable();
    times.get(times.len() / 2).copied()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Four crashes, of which the second has dropped data. A restart usually takes 60 ms.
    fn cuts_of(crash_loops: CrashLoops) -> Vec<Cut> {
        let words = ["raft-kv", "-n", "1", "-t", "9s"].map(str::to_owned);
        let kill = json!({"class": "kill", "aim": "all", "nodes": ["n1"]});
        let power_failure = json!({
            "class": "disk", "kind": "lose-unsynced", "aim": "all", "nodes": ["n1"],
            "disk": {"power-failure": "lose-unsynced"},
        });
        let steps = json!([
            {"id": 0, "at_ms": 1000, "for_ms": 1, "fault": kill},
            {"id": 1, "at_ms": 2000, "for_ms": 1, "fault": power_failure},
            {"id": 2, "at_ms": 3000, "for_ms": 1, "fault": kill},
            {"id": 3, "at_ms": 4000, "for_ms": 1, "fault": kill},
        ]);
        let moment = Moment {
            at_ms: 9000,
            began_ms: vec![(0, 1000), (1, 2000), (2, 3000), (3, 4000)],
            restarts_ms: vec![1060, 2050, 3060, 4400],
            lost_bytes: vec![(1, 84)],
            ..Moment::default()
        };
        cuts(
            &Scenario::parse(&words).unwrap().with_steps(serde_json::from_value(steps).unwrap()),
            &moment,
            crash_loops,
        )
    }

    fn times(cut: &Cut) -> Vec<(FaultClass, u64, u64)> {
        Vec::from_iter(cut.scenario.steps().iter().map(|step| (step.fault.class(), step.at_ms, step.for_ms)))
    }

    #[test]
    fn the_other_crashes_become_one_loop_with_as_many_starts() {
        use FaultClass::{CrashLoop, Disk, Kill};
        let cuts = cuts_of(CrashLoops::Promised);
        let with_loop = vec![(CrashLoop, 2000, 360), (Disk, 2380, 1)];
        assert_eq!(
            Vec::from_iter(cuts.iter().map(times)),
            [vec![(Kill, 4000, 1)], vec![(Disk, 2000, 1)], with_loop]
        );
    }

    #[test]
    fn a_target_that_may_not_survive_a_crash_loop_gets_none() {
        assert!(cuts_of(CrashLoops::Unknown).iter().all(|cut| cut.scenario.steps().len() == 1));
    }
}
