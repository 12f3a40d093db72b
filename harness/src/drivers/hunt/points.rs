//! Goes through the file operations of a system, and injects a fault at each.
//!
//! Every run with simulated disks shows which operations occur. A later run repeats its flags and tries many of them,
//! each as soon as the system serves again. Every point gets about the same time. This
//! follows ALICE (Pillai et al., 2014) and PACE (Alagappan et al., 2016), on running servers.
//!
//! Until each point has had a try, one run at a time is for them (`first_pass`). They also get a share of the drawn runs.

mod first_pass;
mod recording;
mod sighting;
mod step;

use std::collections::BTreeMap;

use disk::internal::{Since, TemporaryNames};
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use results::internal::Hunt;
use workloads::Capability;

use super::classics::surest_workload;
use super::draw::{Drawer, Drawn, Keys, time};
use crate::drivers::failure_search::sample::Sample;
use crate::drivers::failure_search::scenario::Scenario;
use crate::engine::flags::Concurrency;
use crate::engine::plan::Plan;
use crate::faults::Step;
use first_pass::FirstPass;
use recording::Recording;
pub(super) use recording::first_recording;
use sighting::{Sighting, name};
use step::{longest_wait, ms, step_at, usual_wait};

const STREAM: u64 = 201;
/// The share of runs that try points. A single node has few other faults.
const SHARE_OF_ONE_NODE: f64 = 0.75;
const SHARE_OF_CLUSTER: f64 = 0.2;
/// One in this many of them records another workload and other options.
const RECORDING_ONE_IN: usize = 6;
/// A system that shows no point in this many recordings keeps no files.
const FIRST_RECORDINGS: usize = 3;
/// Beyond the first, a run is remembered only if it shows a new point. The second bounds the memory.
const USUAL_LOADS: usize = 16;
const MAX_LOADS: usize = 100;
const MAX_POINTS: usize = 2000;
const MAX_STEPS: usize = 200;
/// Each dequeue that a crash interrupts excuses one lost element, so a queue gets few crashes and clients.
const MAX_STEPS_OF_QUEUE: usize = 12;
/// A run has only one first start, so this share of those that begin with such a point have no other.
const SHARE_OF_SHORT_RUNS: f64 = 0.6;
/// In seconds: the load of such a run, and the time that it takes.
const SHORT_LOAD: f64 = 0.5;
const SHORT_RUN: f64 = 1.5;
/// Such a run lasts longer on a slow store, so that it counts as tested.
const MIN_SHORT_OPERATIONS: u64 = 40;
/// In seconds: the load before the first fault, and between those of a cluster.
const PAUSE: f64 = 0.3;
/// In seconds: the least that a restart takes.
const RESTART: f64 = 0.1;
/// A point that usually takes more seconds to come gets its first try after the others.
const SLOW_WAIT: f64 = 0.5;
/// A wait in vain counts this many times, since the point may never come.
const MISS_FACTOR: f64 = 3.0;
/// A failure ends a run, and would recur. It counts as this many seconds.
const FAILURE_COST: f64 = 10.0;

/// A run that has shown points.
struct Load {
    scenario: Scenario,
    nodes: Vec<String>,
    is_queue: bool,
    points: BTreeMap<String, Sighting>,
}

#[derive(Default)]
pub(super) struct Points {
    loads: Vec<Load>,
    /// The runs that this module has drawn, and the recordings among them.
    drawn: usize,
    recordings: usize,
    /// The steps of unfinished runs, by point.
    under_way: BTreeMap<String, u64>,
    /// The failed runs in which each point was the last to be reached.
    failures: BTreeMap<String, u64>,
    /// A disk cannot tell that a name is random if its server draws only a few in a run.
    names: TemporaryNames,
    first_pass: FirstPass,
}

/// A point and what it has had so far.
struct Candidate<'a> {
    seen: &'a Sighting,
    tries: u64,
    seconds: f64,
    calls: u64,
    speed: Speed,
}

/// How long a try takes. The quicker points get their first try earlier.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Speed {
    Quick,
    RareCall,
    /// The cluster must form twice.
    RestartOfCluster,
}

impl Candidate<'_> {
    fn order(&self, other: &Self) -> std::cmp::Ordering {
        let by_speed = self.speed.cmp(&other.speed);
        self.seconds.total_cmp(&other.seconds).then(by_speed).then(self.calls.cmp(&other.calls))
    }
}

/// Returns the seconds that one try of a point takes.
fn cost(seen: &Sighting) -> f64 {
    match seen.point.since {
        Since::Now => RESTART + usual_wait(seen),
        Since::Restart => 2.0 * RESTART,
        Since::FirstStart => SHORT_RUN,
    }
}

fn has_points(drawer: &Drawer<'_>) -> bool {
    let is_free = ["when", "at_elections", "time_limit", "spare"].iter().all(|flag| drawer.is_free(flag));
    is_free && drawer.menu.tests_files() && !drawer.base.repeats_exactly()
}

fn random_of(seed: u64) -> ChaCha8Rng {
    let mut random = ChaCha8Rng::seed_from_u64(seed);
    random.set_stream(STREAM);
    random
}

fn count_tried(hunt: &Hunt) -> usize {
    hunt.points.values().filter(|point| point.tried > 0).count()
}

/// Returns the run, if it is possible here.
fn with_class(scenario: Scenario) -> Option<Drawn> {
    scenario.plan().ok().filter(|plan| plan.refusal.is_none() && plan.impossible.is_empty())?;
    let classes = scenario.steps().first().map(|step| step.fault.class().to_string());
    Some(Drawn { scenario, classes: Vec::from_iter(classes), is_promised: true })
}

impl Points {
    /// Returns a run that records or tries points, if it is their turn and the target allows it.
    pub(super) fn draw(&mut self, seed: u64, drawer: &Drawer<'_>, hunt: &Hunt) -> Option<Drawn> {
        let mut random = random_of(seed);
        let share = if drawer.menu.plan().nodes.len() == 1 { SHARE_OF_ONE_NODE } else { SHARE_OF_CLUSTER };
        if !has_points(drawer) || !random.random_bool(share) {
            return None;
        }
        let is_recording = (self.drawn + 1).is_multiple_of(RECORDING_ONE_IN)
            || self.loads.is_empty() && self.recordings < FIRST_RECORDINGS;
        let scenario = match is_recording {
            true => self.recording(seed, drawer, &mut random)?,
            false => self.trial(drawer.kept_load(0.0), drawer, hunt, &mut random)?.with_seed(seed),
        };
        self.begin(scenario)
    }

    /// Counts the run and its steps, if it is possible here.
    fn begin(&mut self, scenario: Scenario) -> Option<Drawn> {
        let drawn = with_class(scenario)?;
        self.drawn += 1;
        for point in drawn.scenario.steps().iter().filter_map(Step::file_point) {
            *self.under_way.entry(name(point)).or_default() += 1;
        }
        Some(drawn)
    }

    /// Returns a recording of the next workload, with drawn options.
    fn recording(&mut self, seed: u64, drawer: &Drawer<'_>, random: &mut ChaCha8Rng) -> Option<Scenario> {
        let workloads = &drawer.menu.workloads;
        self.recordings += 1;
        let at = (surest_workload(drawer.menu) + self.recordings) % workloads.len();
        let options = drawer.options(&workloads[at].1, Keys::Any, random);
        let rate = (drawer.capacity() / 2.0).clamp(5.0, 1000.0).round();
        Recording { workload: at, options, rate }.scenario(seed, drawer, random)
    }

    fn candidate<'a>(&self, load: &Load, name: &str, seen: &'a Sighting, hunt: &Hunt) -> Candidate<'a> {
        let known = hunt.points.get(name).copied().unwrap_or_default();
        let tries = known.tried + self.under_way.get(name).unwrap_or(&0);
        let in_vain = known.tried.saturating_sub(known.reached) as f64 * MISS_FACTOR * longest_wait(seen, 1);
        let failed = self.failures.get(name).map_or(0.0, |runs| *runs as f64 * FAILURE_COST);
        let speed = match seen.point.since {
            Since::Restart if load.nodes.len() > 1 => Speed::RestartOfCluster,
            _ if usual_wait(seen) > SLOW_WAIT => Speed::RareCall,
            _ => Speed::Quick,
        };
        let seconds = tries as f64 * cost(seen) + in_vain + failed;
        Candidate { seen, tries, seconds, calls: known.calls, speed }
    }

    /// Chooses a run that has shown the point with the least time so far.
    fn choose_load(&self, hunt: &Hunt, random: &mut ChaCha8Rng) -> Option<&Load> {
        let all = self.loads.iter().flat_map(|load| load.points.iter().map(move |point| (load, point)));
        let candidates = all.map(|(load, (name, seen))| (name, self.candidate(load, name, seen, hunt)));
        let (first, _) = candidates.min_by(|(_, one), (_, other)| one.order(other))?;
        let weight = |load: &Load| {
            // These two show a lost write at the end of a run, however many others follow it.
            let shows_losses = load.is_queue || load.scenario.args.workload.as_deref() == Some("set");
            let worth = if shows_losses { 3.0 } else { 1.0 };
            load.points.get(first).map_or(0.0, |seen| worth * seen.calls.min(2.0))
        };
        self.loads.choose_weighted(random, weight).ok()
    }

    /// Returns a run with more points than fit into `length` seconds, because the time of a restart is not known.
    fn trial(
        &self,
        length: f64,
        drawer: &Drawer<'_>,
        hunt: &Hunt,
        random: &mut ChaCha8Rng,
    ) -> Option<Scenario> {
        let load = self.choose_load(hunt, random)?;
        let mut candidates =
            Vec::from_iter(load.points.iter().map(|(name, seen)| self.candidate(load, name, seen, hunt)));
        let max_steps = if load.is_queue { MAX_STEPS_OF_QUEUE } else { MAX_STEPS };
        // A step begins only after a success if the previous one is planned to end earlier.
        let gap_ms = if load.nodes.len() == 1 { 1 } else { ms(PAUSE) };
        let mut steps: Vec<Step> = Vec::new();
        let mut at_ms = ms(PAUSE);
        let mut seconds = PAUSE;
        while seconds < length
            && steps.len() < max_steps
            && let Some(at) =
                (0..candidates.len()).min_by(|one, other| candidates[*one].order(&candidates[*other]))
        {
            let next = &mut candidates[at];
            let is_taken =
                next.seen.point.since == Since::FirstStart && steps.iter().any(Step::is_at_first_start);
            let Some(step) =
                step_at(next.seen, next.tries, &load.nodes, drawer, random).filter(|_| !is_taken)
            else {
                candidates.swap_remove(at);
                continue;
            };
            next.tries += 1;
            next.seconds += cost(next.seen);
            let planned_ms = step.for_ms + gap_ms;
            let wait = step.within_ms.unwrap_or(0) as f64 / 1000.0;
            seconds += cost(next.seen).min(wait + RESTART) + planned_ms as f64 / 1000.0;
            steps.push(Step { id: steps.len() as u64, at_ms, optional: true, ..step });
            at_ms += planned_ms;
            if steps.len() == 1 && steps[0].is_at_first_start() && random.random_bool(SHARE_OF_SHORT_RUNS) {
                let mut scenario = load.scenario.with_steps(steps);
                scenario.args.time_limit = time(SHORT_LOAD);
                scenario.args.min_operations = Some(MIN_SHORT_OPERATIONS);
                return Some(scenario);
            }
        }
        let mut scenario = (!steps.is_empty()).then(|| load.scenario.with_steps(steps))?;
        if load.is_queue && drawer.is_free("concurrency") {
            scenario.args.concurrency = Concurrency::Clients(load.nodes.len() as u32);
        }
        // A run with few steps need not idle after the last.
        let patience: f64 =
            scenario.steps().iter().map(|step| step.within_ms.unwrap_or(0) as f64 / 1000.0).sum();
        scenario.args.time_limit = time(length.min(seconds + patience / 2.0 + PAUSE));
        Some(scenario)
    }

    /// Enters the points that a run has tried and shown. `sample` is `None` if the run was cut short.
    pub(super) fn note(&mut self, scenario: &Scenario, sample: Option<&Sample>, hunt: &mut Hunt) {
        for point in scenario.steps().iter().filter_map(Step::file_point) {
            self.under_way.entry(name(point)).and_modify(|steps| *steps = steps.saturating_sub(1));
        }
        let mut has_advanced = false;
        if let Some(sample) = sample {
            let tried_before = count_tried(hunt);
            self.note_tries(scenario, sample, hunt);
            has_advanced = count_tried(hunt) > tried_before;
            if !sample.calls.counts.is_empty()
                && let Ok(plan) = scenario.plan()
            {
                has_advanced |= self.loads.is_empty();
                self.note_sightings(scenario, plan, sample, hunt);
            }
        }
        self.first_pass.note_end(scenario.seed(), has_advanced);
    }

    fn note_tries(&mut self, scenario: &Scenario, sample: &Sample, hunt: &mut Hunt) {
        let mut steps = Vec::from_iter(scenario.steps());
        steps.sort_by_key(|step| !step.is_at_first_start());
        let mut last_reached = None;
        for step in steps {
            let Some(name) = step.file_point().map(name) else { continue };
            let Some((known, is_reached)) =
                hunt.points.get_mut(&name).zip(sample.calls.reached.get(&step.id))
            else {
                continue;
            };
            known.tried += 1;
            if *is_reached {
                known.reached += 1;
                last_reached = Some(name);
            }
        }
        if let Some(name) = last_reached.filter(|_| !sample.failures.is_empty()) {
            *self.failures.entry(name).or_default() += 1;
        }
    }

    /// Forgets the points at names that have turned out to be random, since no other run has those files.
    fn note_names(&mut self, sample: &Sample, hunt: &mut Hunt) {
        let mut has_learned = false;
        for count in sample.calls.counts.iter().chain(&sample.calls.first_start) {
            has_learned |= self.names.learn(&count.example, &count.files);
        }
        if !has_learned {
            return;
        }
        for load in &mut self.loads {
            load.points.retain(|name, seen| {
                let is_fixed = self.names.glob(&seen.example, &seen.point.files) == seen.point.files;
                if !is_fixed {
                    hunt.points.remove(name);
                }
                is_fixed
            });
        }
    }

    fn note_sightings(&mut self, scenario: &Scenario, plan: Plan, sample: &Sample, hunt: &mut Hunt) {
        self.note_names(sample, hunt);
        let mut points = sighting::of_run(sample, &plan, &self.names);
        points.retain(|name, seen| {
            let has_room = hunt.points.len() < MAX_POINTS || hunt.points.contains_key(name);
            if has_room {
                hunt.points.entry(name.clone()).or_default().calls += seen.total;
            }
            has_room
        });
        let is_known = |name: &String| self.loads.iter().any(|load| load.points.contains_key(name));
        let has_new_point = !points.keys().all(is_known);
        let is_alike = |load: &Load| {
            load.scenario.args.workload == scenario.args.workload
                && load.scenario.args.opt == scenario.args.opt
        };
        let is_wanted = has_new_point || self.loads.len() < USUAL_LOADS && !self.loads.iter().any(is_alike);
        let is_same = |load: &&mut Load| {
            is_alike(load) && load.nodes == plan.nodes && load.scenario.args.rate == scenario.args.rate
        };
        if let Some(load) = self.loads.iter_mut().find(is_same) {
            // The first run had fewer crashes, so its rates are the better ones.
            points.append(&mut load.points);
            load.points = points;
        } else if is_wanted && self.loads.len() < MAX_LOADS {
            let is_queue = plan.workload.requires().contains(&Capability::Queue);
            self.loads.push(Load {
                scenario: scenario.with_steps(Vec::new()),
                nodes: plan.nodes,
                is_queue,
                points,
            });
        }
    }
}

#[cfg(test)]
mod tests;
