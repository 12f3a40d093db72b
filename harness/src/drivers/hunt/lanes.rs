//! Decides whether another real run may begin. A run that only waits does not count against `--jobs`.

use std::collections::BTreeMap;

/// For each of `--jobs`: the runs with long outages at once on any machine and on one with idle time, and all runs.
const WAITING_PER_JOB: usize = 1;
const WAITING_PER_JOB_IF_CALM: usize = 3;
pub(super) const RUNS_PER_JOB: usize = 5;
/// In seconds. A run that lasts this much longer than its load waits for a recovery or for missing data.
const USUAL_END: f64 = 5.0;
/// In seconds. If both paces share the jobs, each gets half of the time after busy runs have had this much.
const HEAD_START: f64 = 60.0;

/// How much of the machine a run needs once it has started.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Pace {
    Busy,
    Waiting,
}

/// Times are seconds since the hunt began.
struct Lane {
    pace: Pace,
    began: f64,
    load: f64,
}

/// What the machine offers now.
#[derive(Clone, Copy)]
pub(super) struct Room {
    pub(super) now: f64,
    pub(super) start_seconds: f64,
    pub(super) jobs: usize,
    /// Whether there may be more runs than jobs.
    pub(super) has_extra: bool,
    pub(super) is_calm: bool,
}

/// The runs under way, by seed.
#[derive(Default)]
pub(super) struct Lanes {
    running: BTreeMap<u64, Lane>,
    /// The seconds of load that were begun with each pace.
    begun: [f64; 2],
}

impl Lanes {
    pub(super) fn begin(&mut self, seed: u64, pace: Pace, now: f64, load: f64) {
        self.running.insert(seed, Lane { pace, began: now, load });
        self.begun[pace as usize] += load;
    }

    pub(super) fn end(&mut self, seed: u64) {
        self.running.remove(&seed);
    }

    pub(super) fn waiting(&self) -> usize {
        self.running.values().filter(|lane| lane.pace == Pace::Waiting).count()
    }

    /// Returns the paces with which a run may begin now, the preferred one first.
    pub(super) fn open(&self, room: Room) -> Vec<Pace> {
        if !room.has_extra {
            let is_behind = self.begun[Pace::Waiting as usize] + HEAD_START < self.begun[Pace::Busy as usize];
            let paces = is_behind.then_some(Pace::Waiting).into_iter().chain([Pace::Busy]);
            return paces.filter(|_| self.running.len() < room.jobs).collect();
        }
        if self.running.len() >= RUNS_PER_JOB * room.jobs {
            return Vec::new();
        }
        let with = |pace| self.running.values().filter(move |lane| lane.pace == pace);
        // On a full machine, a run that is late may only be starved.
        let is_loading = |lane: &&Lane| {
            !room.is_calm || room.now < lane.began + room.start_seconds + lane.load + USUAL_END
        };
        let has_busy_lane = with(Pace::Busy).filter(is_loading).count() < room.jobs;
        // A start is the busiest part of such a run.
        let is_starting = with(Pace::Waiting).any(|lane| room.now < lane.began + room.start_seconds);
        let per_job = if room.is_calm { WAITING_PER_JOB_IF_CALM } else { WAITING_PER_JOB };
        let has_waiting_lane = !is_starting && self.waiting() < per_job * room.jobs;
        has_busy_lane
            .then_some(Pace::Busy)
            .into_iter()
            .chain(has_waiting_lane.then_some(Pace::Waiting))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outages_start_one_at_a_time_beside_the_jobs_and_a_run_that_waits_frees_its_job() {
        let at = |now| Room { now, start_seconds: 2.0, jobs: 2, has_extra: true, is_calm: true };
        let mut lanes = Lanes::default();
        lanes.begin(1, Pace::Busy, 0.0, 12.0);
        lanes.begin(2, Pace::Busy, 0.0, 60.0);
        for seed in 3..9 {
            let now = 2.0 * seed as f64;
            assert_eq!(lanes.open(at(now)), [Pace::Waiting]);
            lanes.begin(seed, Pace::Waiting, now, 60.0);
            assert_eq!(lanes.open(at(now + 1.0)), []);
        }
        assert_eq!(lanes.open(at(20.0)), [Pace::Busy]);
        assert_eq!(lanes.open(Room { is_calm: false, ..at(20.0) }), []);
        assert_eq!(lanes.open(Room { has_extra: false, ..at(20.0) }), []);
    }
}
