//! Turns trials into a run.

use std::collections::BTreeSet;
use std::time::Duration;

use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use workloads::Capability;

use super::spent::Spent;
use crate::drivers::failure_search::scenario::Scenario;
use crate::drivers::hunt::classics::surest_workload;
use crate::drivers::hunt::draw::{Drawer, Drawn, Keys};
use crate::drivers::hunt::lanes::Pace;
use crate::drivers::hunt::measure::MIN_OPERATIONS;
use crate::engine::flags::Concurrency;
use crate::engine::plan::Plan;
use crate::faults::Step;

const STREAM: u64 = 203;
/// In ms: the load before the first trial. That of the first run measures the system.
const LEAD: u64 = 1000;
const FIRST_LEAD: u64 = 2000;
/// In ms: the least time between two trials, and the load after the last.
const GAP: u64 = 20;
const TAIL: u64 = 500;
/// A busy run has a load of this many starts, and of at least this many seconds.
const LOAD_PER_START: f64 = 5.0;
const MIN_LOAD: f64 = 10.0;
/// Once each theme has had a run, its runs are this many times as long, so that slow damage can add up.
const LATER_LOADS: f64 = 2.0;
/// In seconds: the most load of a run that mostly waits. It has room for three outages in a row.
const WAITING_LOAD: f64 = 60.0;
/// The first round is planned for this many usual loads, which is a third of the budget.
const LOADS_PER_ROUND: f64 = 2.0;
/// In ms: the time for the recovery from each of its faults.
const RECOVERY_IN_ROUND: u64 = 1500;
const MAX_STEPS: usize = 500;
/// In operations per second. A point needs one call, so more load only takes the time of other runs.
const BUSY_RATES: [f64; 3] = [40.0, 20.0, 100.0];
const WAITING_RATE: f64 = 10.0;
/// With few clients, each library object meets many faults, as a leak needs.
const CLIENTS: [u32; 3] = [2, 1, 5];

/// A run that is being laid out.
pub(super) struct Layout<'a> {
    pub(super) drawer: &'a Drawer<'a>,
    pub(super) random: ChaCha8Rng,
    /// The number of earlier runs with its theme.
    pub(super) round: u64,
    pub(super) scenario: Scenario,
    /// The plan of its workload.
    pub(super) plan: &'a Plan,
    spent: &'a Spent,
    steps: Vec<Step>,
    /// When the next trial begins if none has to wait, and after the waits that are expected.
    next_ms: u64,
    expected_ms: u64,
    limit_ms: u64,
}

impl<'a> Layout<'a> {
    /// The first round has the usual values, and later ones draw theirs.
    pub(super) fn new(seed: u64, round: u64, pace: Pace, drawer: &'a Drawer<'a>, spent: &'a Spent) -> Self {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        random.set_stream(STREAM);
        let first_load = (LOAD_PER_START * drawer.measured.start_seconds).max(MIN_LOAD);
        let seconds = match pace {
            Pace::Busy if round == 0 => first_load.min(drawer.longest),
            Pace::Busy => (LATER_LOADS * first_load).min(drawer.longest),
            Pace::Waiting => WAITING_LOAD,
        };
        let mut layout = Layout {
            drawer,
            random,
            round,
            scenario: drawer.base.with_seed(seed),
            plan: drawer.menu.plan(),
            spent,
            steps: Vec::new(),
            next_ms: LEAD,
            expected_ms: LEAD,
            limit_ms: (seconds.min(drawer.room) * 1000.0) as u64,
        };
        let first = if layout.has_jobs() { 0 } else { surest_workload(drawer.menu) };
        let workload = if round == 0 { first } else { drawer.any_workload(&mut layout.random) };
        layout.use_workload(workload);
        layout.size(pace);
        layout
    }

    pub(super) fn of_first_run(seed: u64, drawer: &'a Drawer<'a>, spent: &'a Spent) -> Self {
        let usual = Layout::new(seed, 0, Pace::Busy, drawer, spent);
        Layout { next_ms: FIRST_LEAD, expected_ms: FIRST_LEAD, ..usual }
    }

    /// Adds the pairs that a default run begins with. Returns `false` if there are none.
    pub(super) fn add_first_round(&mut self) -> bool {
        let round = self.drawer.first_round(&self.scenario, LOADS_PER_ROUND * self.drawer.longest);
        if round.is_empty() {
            return false;
        }
        // The round has kept to its share of the budget.
        self.limit_ms = (self.drawer.room * 1000.0) as u64;
        for step in round {
            let wait_ms = step.usual_end_ms() - step.at_ms - step.for_ms + RECOVERY_IN_ROUND;
            // If the system is slower than that, the run leaves out the least revealing steps.
            self.add(Step { optional: step.first_round_rank > Some(0), ..step }, wait_ms);
        }
        true
    }

    pub(super) fn use_workload(&mut self, at: usize) {
        let (name, plan) = &self.drawer.menu.workloads[at];
        self.plan = plan;
        let args = &mut self.scenario.args;
        args.workload = Some(name.clone());
        args.opt.clone_from(&self.drawer.base.args.opt);
        if self.round > 0 {
            args.opt.extend(self.drawer.options(plan, Keys::Any, &mut self.random));
        }
    }

    fn size(&mut self, pace: Pace) {
        let drawer = self.drawer;
        let rate = if pace == Pace::Busy { self.usual_or_drawn(&BUSY_RATES) } else { WAITING_RATE };
        let clients = self.usual_or_drawn(&CLIENTS);
        self.use_clients(clients);
        let args = &mut self.scenario.args;
        if drawer.is_free("rate") {
            args.rate = rate;
        }
        if drawer.is_free("op_timeout") {
            args.op_timeout = args.op_timeout.max(drawer.op_timeout(2.0 * drawer.measured.latency_seconds));
        }
        args.min_operations = args.min_operations.or(Some(MIN_OPERATIONS));
    }

    /// Each node that serves needs a client, and a lock needs a rival.
    pub(super) fn use_clients(&mut self, clients: u32) {
        let least = self.plan.serving_nodes().max(if self.has_locks() { 2 } else { 1 });
        if self.drawer.is_free("concurrency") {
            self.scenario.args.concurrency = Concurrency::Clients(clients.max(least as u32));
        }
    }

    /// Returns the first value in the first round, and in at least half of the others.
    pub(super) fn usual_or_drawn<T: Copy>(&mut self, values: &[T]) -> T {
        let is_drawn = self.round > 0 && self.random.random();
        *values.choose(&mut self.random).filter(|_| is_drawn).unwrap_or(&values[0])
    }

    /// Sets an option of a built-in workload, unless the user or the target has set it.
    pub(super) fn set(&mut self, name: &str, value: &str) {
        let prefix = format!("{name}=");
        let is_open = self.plan.custom.is_none()
            && self.plan.workload.settings().iter().any(|setting| setting.name == name)
            && self.plan.target.options().iter().all(|option| option.name != name)
            && !self.plan.settings.iter().any(|setting| setting.starts_with(&prefix));
        if is_open {
            self.scenario.args.opt.retain(|drawn| !drawn.starts_with(&prefix));
            self.scenario.args.opt.push(prefix + value);
        }
    }

    pub(super) fn workload(&self) -> &str {
        self.scenario.args.workload.as_deref().unwrap_or_default()
    }

    pub(super) fn has_jobs(&self) -> bool {
        self.plan.workload.requires().contains(&Capability::Jobs)
    }

    pub(super) fn has_locks(&self) -> bool {
        self.plan.workload.takes_turns()
    }

    /// Lengthens the run for a trial of so many seconds. Returns `false` if the search would end before it.
    pub(super) fn make_room(&mut self, seconds: u64) -> bool {
        let needed_ms = self.expected_ms + seconds * 1000 + GAP + TAIL;
        let has_room = needed_ms as f64 <= self.drawer.room * 1000.0;
        if has_room {
            self.limit_ms = self.limit_ms.max(needed_ms);
        }
        has_room
    }

    pub(super) fn is_full(&self) -> bool {
        self.expected_ms + TAIL >= self.limit_ms || self.steps.len() >= MAX_STEPS
    }

    /// Adds a trial that waits at least `wait_ms` for its trigger and its recovery. Returns `false` if it is too long,
    /// or has shown its finding already.
    pub(super) fn add(&mut self, step: Step, wait_ms: u64) -> bool {
        let length_ms = step.for_ms + 2 * step.idle_ms + GAP;
        if self.spent.excludes(&step, self.scenario.seed())
            || self.is_full()
            || self.expected_ms + length_ms > self.limit_ms
        {
            return false;
        }
        self.steps.push(Step {
            id: self.steps.len() as u64,
            at_ms: self.next_ms,
            awaits_recovery: true,
            ..step
        });
        self.next_ms += length_ms - 2 * step.idle_ms;
        self.expected_ms += length_ms + wait_ms;
        true
    }

    /// Returns the run, if it has a trial and is possible here.
    pub(super) fn finish(self) -> Option<Drawn> {
        let classes = BTreeSet::from_iter(self.steps.iter().map(|step| step.fault.class().to_string()));
        classes.first()?;
        let mut scenario = self.scenario.with_steps(self.steps);
        scenario.args.time_limit = Duration::from_millis((self.expected_ms + TAIL).min(self.limit_ms));
        if scenario.plan().is_err() {
            // Some workloads need more clients.
            scenario.args.concurrency = self.drawer.base.args.concurrency;
        }
        scenario.plan().ok().filter(|plan| plan.refusal.is_none() && plan.impossible.is_empty())?;
        Some(Drawn { scenario, classes: classes.into_iter().collect(), is_promised: true })
    }
}
