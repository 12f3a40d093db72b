//! A schedule with faults of every class. It has the file format of [`Schedule`].

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};
use std::path::Path;

use rand::seq::SliceRandom;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::{FORMAT, MAX_STEPS, Schedule, ScheduleError, ScheduleOptions, Step, Trigger};
use crate::nemesis::any::AnyFault;
use crate::nemesis::extra::ExtraSpec;

/// Starting or ending a step takes time in proportion to the number of running steps.
const MAX_OVERLAPPING: usize = 1_000;

/// A [`Step`] with a fault of any class. [`Step`] can be built by a literal, so it cannot gain fields.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a step")]
pub(crate) struct AnyStep {
    pub(crate) id: u64,
    pub(crate) at_ms: u64,
    pub(crate) for_ms: u64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) after: Option<Trigger>,
    /// The time from the trigger to the injection.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) delay_ms: u64,
    pub(crate) fault: AnyFault,
}

fn is_zero(ms: &u64) -> bool {
    *ms == 0
}

impl AnyStep {
    /// Returns the seed for the choices made while the step runs, which a replay repeats.
    pub(crate) fn seed(&self) -> u64 {
        // The step's times depend on the run's seed. Its id alone would be the same in all runs.
        self.id ^ (self.at_ms << 20) ^ (self.for_ms << 42)
    }
}

impl Step {
    pub(crate) fn into_any(self) -> AnyStep {
        let Step { id, at_ms, for_ms, after, fault } = self;
        AnyStep { id, at_ms, for_ms, after, delay_ms: 0, fault: AnyFault::Basic(fault) }
    }
}

/// The contents of `schedule.json`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, expecting = "a schedule")]
pub(crate) struct Timeline {
    format: u32,
    pub(crate) steps: Vec<AnyStep>,
}

impl Timeline {
    pub(crate) fn new(steps: Vec<AnyStep>) -> Self {
        Timeline { format: FORMAT, steps }
    }

    /// The inverse of [`Timeline::split`].
    pub(crate) fn join(schedule: Schedule, extra: &[AnyStep]) -> Self {
        let mut steps: Vec<AnyStep> = schedule.steps.into_iter().map(Step::into_any).collect();
        steps.extend_from_slice(extra);
        steps.sort_by_key(|step| step.at_ms);
        Timeline::new(steps)
    }

    /// Returns the steps that a [`Schedule`] can hold, and the others.
    pub(crate) fn split(self) -> (Schedule, Vec<AnyStep>) {
        let (mut steps, mut extra) = (Vec::new(), Vec::new());
        for AnyStep { id, at_ms, for_ms, after, delay_ms, fault } in self.steps {
            match fault {
                AnyFault::Basic(fault) => steps.push(Step { id, at_ms, for_ms, after, fault }),
                fault => extra.push(AnyStep { id, at_ms, for_ms, after, delay_ms, fault }),
            }
        }
        (Schedule { format: self.format, steps }, extra)
    }

    /// Like [`Schedule::draw`], with further faults. They do not change what the other tracks draw.
    pub(crate) fn draw(options: &ScheduleOptions, extra: &[ExtraSpec], nodes: &[String], seed: u64) -> Self {
        let mut steps: Vec<AnyStep> =
            Schedule::draw_tracks(options, nodes, seed).into_iter().map(Step::into_any).collect();
        for track in extra.iter().map(ExtraSpec::track).collect::<BTreeSet<u64>>() {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            rng.set_stream(track);
            let specs = extra.iter().filter(|spec| spec.track() == track).collect();
            draw_track(options, specs, nodes, &mut rng, &mut steps);
        }
        // Faults that stop servers cause the recovery, so they cannot wait for one. A healthy cluster
        // holds no elections either, so they must not wait if other faults do.
        let outages_wait = match options.after {
            Some(Trigger::Recovery) => false,
            Some(Trigger::NewPrimary) => steps.iter().all(|step| step.fault.brings_down()),
            Some(Trigger::Logged(_)) | None => true,
        };
        for step in steps.iter_mut().filter(|step| outages_wait || !step.fault.brings_down()) {
            step.after.clone_from(&options.after);
        }
        steps.sort_by_key(|step| step.at_ms);
        if let Some(max) = options.most_at_once {
            steps = limit_concurrency(steps, max);
        }
        // A cluster is upgraded once. The first step that is left does it.
        let mut is_upgraded = false;
        steps.retain(|step| !(step.fault.is_upgrade() && std::mem::replace(&mut is_upgraded, true)));
        for (id, step) in steps.iter_mut().enumerate() {
            step.id = id as u64;
        }
        Timeline::new(steps)
    }

    /// Like [`Schedule::read`]. The plan validates the names of commands and drills.
    pub(crate) fn read(path: &Path, nodes: &[String]) -> Result<Self, ScheduleError> {
        super::read_json::<Timeline>(path)?.validated(path, nodes)
    }

    /// Checks the steps against the cluster's nodes. Errors name `path`.
    pub(crate) fn validated(self, path: &Path, nodes: &[String]) -> Result<Self, ScheduleError> {
        let timeline = self;
        let is_late =
            |step: &&AnyStep| step.delay_ms > 0 && (step.after.is_none() || step.delay_ms >= step.for_ms);
        if let Some(step) = timeline.steps.iter().find(is_late) {
            let reason = "`delay_ms` needs `after`, and must be less than `for_ms`".to_owned();
            return Err(ScheduleError::Step { path: path.to_owned(), id: step.id, reason });
        }
        if timeline.steps.len() > MAX_STEPS {
            return Err(ScheduleError::TooLong { path: path.to_owned(), count: timeline.steps.len() });
        }
        if let Some(step) = timeline.first_crowded() {
            let reason =
                format!("more than {MAX_OVERLAPPING} steps overlap at {} ms; spread them out", step.at_ms);
            return Err(ScheduleError::Step { path: path.to_owned(), id: step.id, reason });
        }
        let (basic, extra) = timeline.clone().split();
        basic.validate(path, nodes)?;
        let mut ids: BTreeSet<u64> = basic.steps.iter().map(|step| step.id).collect();
        for AnyStep { id, fault, .. } in extra {
            let bad = |reason| ScheduleError::Step { path: path.to_owned(), id, reason };
            if !ids.insert(id) {
                return Err(bad(super::DUPLICATE_ID.to_owned()));
            }
            super::validate_nodes(fault.nodes(), fault.selector(), nodes).map_err(bad)?;
            let named = fault.nodes().unwrap_or_default();
            if named.iter().collect::<BTreeSet<_>>().len() < named.len() {
                return Err(bad("`nodes` lists a node twice".to_owned()));
            }
        }
        Ok(timeline)
    }

    /// Returns the first step that begins while [`MAX_OVERLAPPING`] others are running.
    fn first_crowded(&self) -> Option<&AnyStep> {
        let mut steps: Vec<&AnyStep> = self.steps.iter().collect();
        steps.sort_by_key(|step| step.at_ms);
        let mut ends = BinaryHeap::new();
        steps.into_iter().find(|step| {
            while ends.peek().is_some_and(|Reverse(end)| *end <= step.at_ms) {
                ends.pop();
            }
            ends.push(Reverse(step.at_ms.saturating_add(step.for_ms.max(1))));
            ends.len() > MAX_OVERLAPPING
        })
    }
}

fn draw_track(
    options: &ScheduleOptions,
    specs: Vec<&ExtraSpec>,
    nodes: &[String],
    rng: &mut ChaCha8Rng,
    steps: &mut Vec<AnyStep>,
) {
    let limit = options.time_limit.as_millis() as u64;
    let interval = (options.interval.as_millis() as u64).max(10);
    let mut at_ms = rng.random_range(interval / 5..=interval);
    let mut deck = Vec::new();
    while steps.len() < MAX_STEPS {
        if deck.is_empty() {
            deck.clone_from(&specs);
            deck.shuffle(rng);
        }
        let Some(spec) = deck.pop() else { break };
        let for_ms = spec.for_ms.unwrap_or_else(|| rng.random_range(interval * 2 / 5..=interval * 6 / 5));
        if at_ms + for_ms > limit {
            break;
        }
        steps.push(AnyStep { id: 0, at_ms, for_ms, after: None, delay_ms: 0, fault: spec.draw(nodes, rng) });
        at_ms += for_ms + rng.random_range(interval / 5..=interval * 4 / 5);
    }
}

/// Drops the steps that would start while `max` faults are active.
fn limit_concurrency(mut steps: Vec<AnyStep>, max: usize) -> Vec<AnyStep> {
    let mut ends: Vec<u64> = Vec::new();
    steps.retain(|step| {
        ends.retain(|end| *end > step.at_ms);
        let has_room = ends.len() < max;
        ends.extend(has_room.then_some(step.at_ms + step.for_ms));
        has_room
    });
    steps
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn extra_faults_leave_other_tracks_alone_and_upgrade_once() {
        let nodes = ["n1", "n2", "n3"].map(str::to_owned);
        let options = ScheduleOptions {
            faults: vec!["partition".parse().unwrap(), "pause".parse().unwrap()],
            interval: Duration::from_secs(1),
            time_limit: Duration::from_secs(20),
            after: None,
            most_at_once: None,
            failpoints: Vec::new(),
            clients: 3,
            has_primaries: true,
            impossible: &[],
        };
        let extra =
            ["command:a@one", "drill:b", "rolling:upgrade", "pause@clients", "pause:proxy"].map(|text| {
                ExtraSpec::parse(text).unwrap().or_else(|| ExtraSpec::parse_process(text).unwrap()).unwrap()
            });
        let without_ids = |schedule: Schedule| -> Vec<Step> {
            schedule.steps.into_iter().map(|step| Step { id: 0, ..step }).collect()
        };
        for seed in 0..20 {
            let timeline = Timeline::draw(&options, &extra, &nodes, seed);
            let (basic, added) = timeline.clone().split();
            assert_eq!(Timeline::join(basic.clone(), &added), timeline);
            assert_eq!(without_ids(basic), without_ids(Schedule::draw(&options, &nodes, seed)));
            assert_eq!(added.iter().filter(|step| step.fault.is_upgrade()).count(), 1);
        }
    }
}
