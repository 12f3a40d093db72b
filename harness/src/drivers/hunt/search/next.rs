//! Decides when the next run of a search begins, and which it is.

use std::time::Instant;

use results::internal::Measured;

use super::{MEASURING_RUNS, Purpose, Searcher, overhead_of};
use crate::drivers::hunt::draw::{Drawer, Drawn};
use crate::drivers::hunt::lanes::{Pace, Room};
use crate::drivers::hunt::own_code::Turn;
use crate::drivers::hunt::{CPU_SHARE, Hunter, shuffles, usage};
use crate::faults::Step;

/// A real run with less load is not worth its start, in seconds.
const MIN_LOAD: f64 = 2.0;
/// If the servers are under test too, one run in this many is for the calls of the client program.
const FOR_CLIENT_ONE_IN: u64 = 4;

impl Searcher<'_, '_> {
    /// Returns whether a run may begin beside this many others.
    pub(super) fn look_at_machine(&mut self, under_way: usize) -> bool {
        let hunter = &mut *self.hunter;
        if hunter.base.repeats_exactly() {
            return true;
        }
        self.under_way = under_way;
        let sampled = self.usage.sample(under_way);
        if let Some((measured, sampled)) = hunter.hunt.measured.as_mut().zip(sampled) {
            measured.cores_per_run = sampled.cores_per_run;
        }
        if let Some(sampled) = sampled.filter(|_| hunter.own_code.is_some()) {
            // Under a CPU limit, or with an engine elsewhere, the idle time here says nothing about the servers.
            let is_local = hunter.menu.plan().backend.kind().capabilities().has_local_processes();
            self.is_calm = is_local && usage::has_all_cores() && sampled.recent_busy_share < CPU_SHARE;
            self.machine.set_calm(self.is_calm);
        }
        let is_for_points = has_lane_for_points(hunter) && hunter.points.has_first_pass_running();
        let under_way = under_way - self.lanes.waiting() - usize::from(is_for_points);
        // A start is the busiest part of a run, and must show in a sample before the next run is added.
        let start_seconds = hunter.hunt.measured.unwrap_or_default().start_seconds;
        let has_settled = self.last_start.elapsed().as_secs_f64() >= start_seconds / 2.0;
        let is_idle = sampled.is_some_and(|sampled| sampled.busy_share < CPU_SHARE);
        let may_add = has_settled && is_idle && under_way < hunter.jobs() && usage::has_free_memory();
        self.has_job = under_way < *hunter.job_limits.start() || may_add;
        if self.has_job {
            self.last_start = Instant::now();
        }
        // The pace of the next run decides.
        if hunter.own_code.is_some() && self.draws {
            return self.machine.admits_runs();
        }
        self.has_job || self.is_turn_of_points()
    }

    /// Returns whether a run may begin that gives points at file operations their first try.
    fn is_turn_of_points(&self) -> bool {
        let hunter = &*self.hunter;
        // A cluster shows its files while it is measured. A single node has no failover, and a recording in its place.
        let records_early = hunter.hunt.drawn_for_points == 0 && hunter.menu.plan().nodes.len() > 1;
        let may_draw = self.queue.is_empty() && (self.draws || records_early && has_lane_for_points(hunter));
        if !may_draw || hunter.points.has_first_pass_running() || !self.awaits_points() {
            return false;
        }
        match has_lane_for_points(hunter) {
            // The first run of the usual plan begins before it.
            true => self.under_way > 0 && self.machine.admits_runs() && usage::has_free_memory(),
            // The pass must then neither delay a workload nor take every run.
            false => {
                let is_after_classics = self.next_classic() >= self.classics.len();
                self.has_job && is_after_classics && (self.under_way > 0 || !self.had_first_pass)
            }
        }
    }

    /// Returns whether the servers are under test, and points at their files await their first try.
    fn awaits_points(&self) -> bool {
        let hunter = &*self.hunter;
        let tests_servers = !hunter.menu.aims_at_own_code && !hunter.menu.has_only_scenarios();
        tests_servers && hunter.points.is_in_first_pass(&hunter.drawer(), &hunter.hunt)
    }

    fn next_for_points(&mut self, drawer: &Drawer<'_>) -> Option<Drawn> {
        if !self.is_turn_of_points() {
            return None;
        }
        let hunter = &mut *self.hunter;
        let drawn = hunter.points.draw_for_first_pass(hunter.upcoming_seed(), drawer, &hunter.hunt)?;
        hunter.next_seed();
        hunter.hunt.drawn_for_points += 1;
        Some(drawn)
    }

    pub(super) fn next_run(&mut self) -> Option<(Purpose, Drawn)> {
        let hunter = &mut *self.hunter;
        let left = hunter.search_end().saturating_sub(hunter.began.elapsed()).as_secs_f64();
        if hunter.interrupt.is_raised() || left == 0.0 {
            return None;
        }
        if let Some(job) = self.queue.pop() {
            // The first round of a service has a low rate, and must not delay the trials at its calls.
            let is_light = job.1.scenario.steps().iter().any(Step::is_in_first_round);
            return Some(self.begun(if is_light { Pace::Waiting } else { Pace::Busy }, job));
        }
        // No other run begins until the system has shown that it starts.
        if hunter.hunt.measured.is_none() && hunter.drawer().measures_before_trials() {
            let start_seconds = self.first_run.start.get()?.as_secs_f64();
            let overhead_seconds = overhead_of(start_seconds);
            hunter.hunt.measured = Some(Measured { start_seconds, overhead_seconds, ..Measured::default() });
            self.classics = hunter.drawer().classics();
        }
        let measured = hunter.hunt.measured.unwrap_or_default();
        let room = if hunter.base.repeats_exactly() { f64::MAX } else { left - measured.overhead_seconds };
        if room < MIN_LOAD || hunter.args.runs.is_some_and(|runs| hunter.hunt.drawn >= runs) {
            return None;
        }
        let mut drawer = hunter.drawer();
        drawer.room = load_that_ends_in_time(room, &measured);
        drawer.longest = drawer.longest.min(drawer.room);
        if let Some(drawn) = self.next_for_points(&drawer) {
            self.had_first_pass = true;
            return Some((Purpose::Search, drawn));
        }
        if !self.draws {
            return None;
        }
        let hunter = &mut *self.hunter;
        let is_for_scenarios = hunter.menu.has_only_scenarios() || hunter.hunt.drawn % 2 == 1 && self.has_job;
        if hunter.menu.has_scenarios && is_for_scenarios {
            let seed = hunter.next_seed();
            let drawn = hunter.scenario_runs.next(seed, &drawer, &hunter.hunt);
            return Some(self.begun(Pace::Busy, (Purpose::Search, drawn)));
        }
        if hunter.menu.aims_at_own_code {
            return self.next_for_own_code(self.open_lanes(), &drawer);
        }
        let classic = self.next_classic();
        // The servers come first: each workload, and the points at their files.
        let is_clients_turn = classic >= self.classics.len() && !self.awaits_points();
        let for_client = is_clients_turn.then(|| self.next_for_client(&drawer)).flatten();
        if for_client.is_some() || !self.has_job {
            return for_client;
        }
        self.had_first_pass = false;
        let (_, is_shuffle_due) = self.next_turn();
        let seed = self.hunter.next_seed();
        if is_shuffle_due && let Some(drawn) = drawer.shuffled(seed) {
            return Some((Purpose::Search, drawn));
        }
        // They take turns with the other drawn runs, and come first.
        self.had_handovers = !self.had_handovers && classic >= self.classics.len();
        if self.had_handovers
            && let Some(drawn) = drawer.with_handovers(seed, &self.appeal)
        {
            return Some((Purpose::Search, drawn));
        }
        Some(self.usual_run(seed, classic, &drawer))
    }

    /// Returns the classic run with this number, or a drawn one if there are fewer.
    fn usual_run(&mut self, seed: u64, number: usize, drawer: &Drawer<'_>) -> (Purpose, Drawn) {
        let Hunter { points, hunt, .. } = &mut *self.hunter;
        let classic = self.classics.get(number);
        let at_points = classic.is_none().then(|| points.draw(seed, drawer, hunt)).flatten();
        let purpose = match classic {
            Some(classic) if classic.awaits_failover && drawer.lacks_failover() => Purpose::Failover,
            _ => Purpose::Search,
        };
        (purpose, at_points.unwrap_or_else(|| drawer.draw(seed, classic, &self.appeal)))
    }

    fn open_lanes(&self) -> Vec<Pace> {
        let hunter = &*self.hunter;
        let jobs = *hunter.job_limits.start();
        self.lanes.open(Room {
            now: hunter.began.elapsed().as_secs_f64(),
            start_seconds: hunter.hunt.measured.unwrap_or_default().start_seconds,
            jobs,
            // With one job, the runs may share something, such as a subnet.
            has_extra: jobs > 1 && usage::has_free_memory(),
            is_calm: self.is_calm,
        })
    }

    /// Returns a run for the client program of servers that are under test too, if it is its turn.
    fn next_for_client(&mut self, drawer: &Drawer<'_>) -> Option<(Purpose, Drawn)> {
        self.hunter.own_code.as_ref()?;
        let is_turn = self.has_job && self.hunter.hunt.drawn.is_multiple_of(FOR_CLIENT_ONE_IN);
        let jobs = *self.hunter.job_limits.start();
        let has_lane = jobs > 1 && self.lanes.waiting() < jobs;
        let mut open = self.open_lanes();
        open.retain(|pace| if *pace == Pace::Busy { is_turn } else { has_lane });
        self.next_for_own_code(open, drawer)
    }

    fn next_for_own_code(&mut self, open: Vec<Pace>, drawer: &Drawer<'_>) -> Option<(Purpose, Drawn)> {
        let hunter = &mut *self.hunter;
        let seed = hunter.upcoming_seed();
        let plan = hunter.own_code.as_mut()?;
        let (pace, turn) = open.into_iter().find_map(|pace| Some((pace, plan.next(pace, seed, drawer)?)))?;
        hunter.next_seed();
        let job = match turn {
            Turn::Run(drawn) => (Purpose::Search, *drawn),
            Turn::Usual(number) => {
                let (first, step) = hunter.turns();
                let (purpose, drawn) = self.usual_run(seed, (first + number * step) as usize, drawer);
                (purpose, self.hunter.own_code.as_ref()?.without_spent(drawn))
            }
        };
        Some(self.begun(pace, job))
    }

    fn begun(&mut self, pace: Pace, (purpose, drawn): (Purpose, Drawn)) -> (Purpose, Drawn) {
        let now = self.hunter.began.elapsed().as_secs_f64();
        self.lanes.begin(drawn.scenario.seed(), pace, now, drawn.scenario.args.time_limit.as_secs_f64());
        (purpose, drawn)
    }

    /// Returns the number of the next run among those that are no shuffles, and whether a shuffle comes first.
    fn next_turn(&self) -> (u64, bool) {
        let (_, shards) = self.hunter.turns();
        let classics = (self.classics.len() as u64).div_ceil(shards);
        let measuring = if self.hunter.drawer().measures_before_trials() { 0 } else { MEASURING_RUNS };
        let hunt = &self.hunter.hunt;
        let usual = hunt.drawn.saturating_sub(measuring).saturating_sub(hunt.drawn_for_points);
        shuffles::turn(self.hunter.menu, usual, classics)
    }

    /// Shards take the classic runs in turns.
    pub(super) fn next_classic(&self) -> usize {
        let (first, step) = self.hunter.turns();
        (first + self.next_turn().0 * step) as usize
    }
}

/// Unless `--jobs` limits the runs, that of the first pass through the points is one more. It mostly waits for restarts.
fn has_lane_for_points(hunter: &Hunter<'_>) -> bool {
    hunter.job_limits.start() < hunter.job_limits.end()
}

/// A run that is cut off has no final reads. Its start is slower than the measured one, which had the machine to
/// itself, and it must recover from its last fault.
fn load_that_ends_in_time(room: f64, measured: &Measured) -> f64 {
    let margin = measured.overhead_seconds / 2.0 + measured.failover_seconds.unwrap_or(0.0);
    (room - margin).max(room / 2.0).max(MIN_LOAD)
}
