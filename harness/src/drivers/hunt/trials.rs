//! Tests many faults in turn on one real cluster.
//!
//! Starting a cluster takes longer than most faults need. A *trial* is therefore one to three faults that end once they
//! have had their effect, and the next trial begins as soon as the cluster serves again. The run has more trials than
//! fit, and ends at its time limit or at the first proven violation.

use std::iter::Peekable;
use std::time::Duration;

use rand::Rng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand_chacha::ChaCha8Rng;

use super::classics::{self, Classic, isolation};
use super::draw::{Drawer, log_uniform, time};
use super::menu::Menu;
use crate::drivers::failure_search::scenario::Scenario;
use crate::faults::choice::{Choice, POWER_FAILURE, on_nodes};
use crate::faults::schedule::EFFECT_PATIENCE;
use crate::faults::{Fault, FaultClass, NodeSelector, PartitionKind, Step};

/// Every workload meets each of these, if the target promises to survive it. The first measures a failover.
const MAIN_CLASSES: [FaultClass; 7] = [
    FaultClass::Partition,
    FaultClass::Disk,
    FaultClass::Kill,
    FaultClass::Pause,
    FaultClass::CrashLoop,
    FaultClass::Network,
    FaultClass::Clock,
];
/// The others that have no order or timing of their own.
const OTHER_CLASSES: [FaultClass; 3] = [FaultClass::Slow, FaultClass::Terminate, FaultClass::Limit];
/// These partitions change while they last, so they have no single effect.
const MOVING: [PartitionKind; 3] = [PartitionKind::Rolling, PartitionKind::Flapping, PartitionKind::Swizzle];
/// The other drawn runs keep their long faults, which overlap at random and do not wait for the system.
const SHARE_OF_DRAWN_RUNS: f64 = 0.75;
/// The number of faults in a trial.
const SIZES: [usize; 6] = [1, 1, 1, 2, 2, 3];
/// The load of a run is this many times as long as its start, and at least this many seconds.
const LOAD_PER_START: f64 = 8.0;
const MIN_LOAD: f64 = 6.0;
/// In seconds: a trial without a failover or a restart.
const BRIEF_TRIAL: f64 = 1.0;
/// A run that covers the main classes also has this many other varieties.
const OTHER_VARIETIES: usize = 8;
/// After a main fault, brief ones get this part of the time that it took.
const BRIEF_PART: u64 = 3;
/// The load waits for the faults of the first round up to this rank.
const MAIN_RANK: u8 = 1;
/// The operations per second of such a run on a cluster. More would leave room for fewer clusters.
pub(super) const COVERING_RATE: f64 = 100.0;
/// In seconds: the load before the first trial, which gives faults something to lose.
pub(super) const LEAD: f64 = 1.0;
/// In seconds: how long a trial waits for a failover whose time is not known.
const UNKNOWN_FAILOVER_WAIT: f64 = 40.0;
/// A schedule of this length and interval supplies the faults, with their nodes and amounts.
const SUPPLY_LENGTH: Duration = Duration::from_secs(300);
const SUPPLY_INTERVAL: Duration = Duration::from_secs(2);

fn suits_a_trial(choice: &Choice) -> bool {
    let is_listed = |class| MAIN_CLASSES.contains(&class) || OTHER_CLASSES.contains(&class);
    // A trial chooses its own length.
    choice.settings.length_ms.is_none() && choice.is_standard() && choice.class().is_some_and(is_listed)
}

/// Returns the faults of the runs that cover the classes. If the servers are under test, the connections of a client
/// program come later.
fn for_covering(menu: &Menu) -> Vec<&Choice> {
    let is_for_client = |choice: &Choice| menu.also_tests_client && choice.acts_on_connections();
    menu.faults.iter().filter(|it| it.is_promised && suits_a_trial(it) && !is_for_client(it)).collect()
}

pub(super) fn ms(seconds: f64) -> u64 {
    time(seconds).as_millis() as u64
}

/// The faults of the scenario may not fit into its time limit, which the trials replace.
fn node_count(scenario: &Scenario) -> Option<usize> {
    Some(scenario.with_steps(Vec::new()).plan().ok()?.nodes.len())
}

/// Returns faults of these varieties, in a random order.
fn supply(scenario: &Scenario, choices: &[Choice]) -> Option<Vec<Step>> {
    supply_of(scenario, Vec::from_iter(choices.iter().map(|choice| choice.entry.as_str())).join(","))
}

fn supply_of(scenario: &Scenario, faults: String) -> Option<Vec<Step>> {
    let mut long = scenario.clone();
    long.args.faults = Some(faults);
    long.args.time_limit = SUPPLY_LENGTH;
    long.args.fault_interval = SUPPLY_INTERVAL;
    long.args.max_faults = None;
    Some(long.plan().ok().filter(|plan| plan.impossible.is_empty())?.schedule.steps)
}

/// The faults that a run has not used yet.
struct Supply {
    steps: Peekable<std::vec::IntoIter<Step>>,
    has_only_stops: bool,
    /// The size of the cluster.
    nodes: usize,
}

impl Supply {
    fn of(steps: impl IntoIterator<Item = Step>, nodes: usize) -> Self {
        let steps = Vec::from_iter(steps);
        let has_only_stops = steps.iter().all(|step| step.fault.brings_down());
        Supply { steps: steps.into_iter().peekable(), has_only_stops, nodes }
    }
}

/// Whether a fault lasts until the system has reacted. One that does not tests a disturbance below its timeouts.
#[derive(Clone, Copy, PartialEq)]
enum Effect {
    Awaited,
    Ignored,
}

/// The steps of a run so far.
struct Trials {
    steps: Vec<Step>,
    /// When the next trial begins, if none has to wait.
    next_ms: u64,
    most_at_once: usize,
    /// Whether each trial waits for every client and worker, and not only for one success.
    checks_parts: bool,
}

impl Trials {
    fn new(menu: &Menu) -> Self {
        let checks_parts = menu.aims_at_own_code || !menu.plan().target.roles().is_empty();
        let most_at_once = menu.settings.max_faults.map_or(usize::MAX, |most| most.max(1) as usize);
        Trials { steps: Vec::new(), next_ms: ms(LEAD), most_at_once, checks_parts }
    }

    /// Each fault begins while the one before it lasts.
    fn add(&mut self, trial: Vec<Step>, random: &mut ChaCha8Rng) {
        let mut at_ms = self.next_ms;
        for (position, step) in trial.into_iter().enumerate() {
            let awaits_recovery = self.checks_parts && position == 0;
            self.next_ms = self.next_ms.max(at_ms + step.for_ms);
            let later_ms = random.random_range(0..step.for_ms);
            self.steps.push(Step {
                id: self.steps.len() as u64,
                at_ms,
                optional: true,
                awaits_recovery,
                ..step
            });
            at_ms += later_ms;
        }
        self.next_ms += ms(log_uniform(random, 0.02, 0.3));
    }
}

impl Drawer<'_> {
    /// Returns whether the hunt has runs with trials. Maelstrom's programs have runs of their own.
    pub(super) fn has_trials(&self) -> bool {
        let menu = self.menu;
        let has_sockets = menu.plan().backend.kind().capabilities().has_sockets();
        let is_free = !menu.has_fixed_timing && self.is_free("time_limit");
        let has_faults = menu.faults.iter().any(|choice| choice.is_promised && suits_a_trial(choice));
        has_sockets && is_free && has_faults
    }

    /// Returns the runs that come before the drawn ones.
    pub(super) fn classics(&self) -> Vec<Classic> {
        match self.has_trials() {
            true => classics::with_trials(self.menu, self.measured.start_seconds, self.has_first_round()),
            false => classics::of_one_fault(self.menu, self.has_first_round()),
        }
    }

    /// Returns whether the system replaces its primary, in a time that is not measured yet.
    pub(super) fn lacks_failover(&self) -> bool {
        self.measured.failover_seconds.is_none() && self.menu.plan().target.about().elects_primary
    }

    /// Returns a promised fault of each main class, where possible the one that most often shows a failure.
    pub(super) fn main_faults(&self, random: &mut ChaCha8Rng) -> Vec<Choice> {
        let menu = self.menu;
        let leader = if menu.has_primary() { NodeSelector::Primaries } else { NodeSelector::One };
        let of_class = |class: FaultClass| {
            let usual = match class {
                FaultClass::Partition => isolation(menu),
                FaultClass::Disk => on_nodes(class, Some(POWER_FAILURE), Some(NodeSelector::All)),
                FaultClass::CrashLoop => on_nodes(class, None, Some(NodeSelector::Majority)),
                _ => on_nodes(class, None, Some(leader)),
            };
            let mut alike = for_covering(menu);
            alike.retain(|it| it.class() == Some(class));
            let any = alike.choose(random).copied().cloned();
            menu.promised(&usual).or(any)
        };
        MAIN_CLASSES.into_iter().filter_map(of_class).collect()
    }

    /// Adds a trial for each pair of the first round. Returns the ids of those that the load should wait for.
    fn add_first_round(
        &self,
        trials: &mut Trials,
        scenario: &Scenario,
        classic: &Classic,
        random: &mut ChaCha8Rng,
    ) -> Vec<u64> {
        let mut main_ids = Vec::new();
        for step in self.first_round(scenario, self.longest) {
            if step.first_round_rank <= Some(MAIN_RANK) {
                main_ids.push(trials.steps.len() as u64);
            }
            // A default run cannot know how long a failover takes.
            let is_bounded =
                |it: &Choice| it.class() == Some(step.fault.class()) && it.settings.length_ms.is_some();
            let effect_within_ms = match step.effect_within_ms {
                Some(own) if !self.menu.faults.iter().any(is_bounded) => {
                    Some(own.max(self.failover_wait_ms(&step, classic)))
                }
                own => own,
            };
            // With a rank, the step would give its time to the trials after the round.
            trials.add(vec![Step { effect_within_ms, first_round_rank: None, ..step }], random);
        }
        main_ids
    }

    /// Returns the run with only the first round, for a hunt that has no other trials.
    pub(super) fn first_round_alone(
        &self,
        scenario: &Scenario,
        classic: &Classic,
        random: &mut ChaCha8Rng,
    ) -> Option<Scenario> {
        let mut trials = Trials::new(self.menu);
        let main_ids = self.add_first_round(&mut trials, scenario, classic, random);
        trials.steps.first()?;
        let mut scenario = scenario.clone();
        if self.is_free("time_limit") {
            let needed = self.needed_seconds(&trials);
            scenario.args.time_limit = time(needed.min(self.kept_load(needed)));
            self.require(&mut trials, &main_ids, scenario.args.time_limit);
        }
        let limit_ms = scenario.args.time_limit.as_millis() as u64;
        // A given time limit can be shorter than the usual lead.
        let early_ms = ms(LEAD).saturating_sub(limit_ms / 10);
        let steps = trials.steps.into_iter().map(|step| Step { at_ms: step.at_ms - early_ms, ..step });
        Some(scenario.with_steps(steps.filter(|step| step.at_ms < limit_ms).collect()))
    }

    fn needed_seconds(&self, trials: &Trials) -> f64 {
        let delays_ms: u64 = trials.steps.iter().map(|step| self.delay_ms(step)).sum();
        (trials.next_ms + delays_ms) as f64 / 1000.0
    }

    /// Lets the load wait for these steps, unless the end of the search would cut it off.
    fn require(&self, trials: &mut Trials, ids: &[u64], limit: Duration) {
        if self.room >= 2.0 * limit.as_secs_f64() {
            trials.steps.iter_mut().for_each(|step| step.optional = !ids.contains(&step.id));
        }
    }

    /// Returns the run with a trial of each of the `main` faults, and then drawn ones. The first round replaces those
    /// of its classes.
    pub(super) fn covering_trials(
        &self,
        scenario: &Scenario,
        classic: &Classic,
        main: &[Choice],
        random: &mut ChaCha8Rng,
    ) -> Option<Scenario> {
        let mut scenario = scenario.clone();
        let nodes = node_count(&scenario)?;
        if nodes == 1 {
            // These values usually make a store rotate and compact its files, which the points need to see.
            scenario.args.opt.extend(self.other_values(&self.menu.workloads[classic.workload].1, random));
        } else if self.is_free("rate") {
            scenario.args.rate = scenario.args.rate.min(COVERING_RATE);
        }
        let supplied = supply(&scenario, main)?;
        let of_class =
            |class: &FaultClass| supplied.iter().find(|step| step.fault.class() == *class).cloned();
        let mut first = Vec::from_iter(MAIN_CLASSES.iter().filter_map(of_class));
        // The first measures the failover, and a slow system may not reach the last.
        first.get_mut(1..).unwrap_or_default().shuffle(random);
        let promised = for_covering(self.menu);
        let others = Vec::from_iter(promised.choose_multiple(random, OTHER_VARIETIES).copied().cloned());
        let others = supply(&scenario, &others).unwrap_or(supplied);
        let mut brief = Supply::of(others.iter().filter(|step| !step.fault.brings_down()).cloned(), nodes);
        let mut trials = Trials::new(self.menu);
        let mut main_ids = Vec::new();
        if classic.has_first_round {
            main_ids = self.add_first_round(&mut trials, &scenario, classic, random);
            first.retain(|step| trials.steps.iter().all(|it| it.fault.class() != step.fault.class()));
        }
        for step in first {
            let step = self.with_length(step, nodes, Effect::Awaited, random);
            let step = self.outlasting_failover(step, classic);
            let until_ms = trials.next_ms + step.for_ms + self.delay_ms(&step) / BRIEF_PART;
            main_ids.push(trials.steps.len() as u64);
            trials.add(vec![step], random);
            self.fill(&mut trials, &mut brief, Some(Effect::Ignored), until_ms, random);
        }
        let needed = self.needed_seconds(&trials);
        // The runs at file operations crash a single node several times as often.
        let limit = time(if nodes == 1 { needed.min(self.room) } else { self.kept_load(needed) });
        self.require(&mut trials, &main_ids, limit);
        Some(self.filled(&scenario, trials, Supply::of(others, nodes), limit, random))
    }

    /// Returns the run with its faults in trials, if it is their turn and they suit.
    pub(super) fn drawn_trials(
        &self,
        scenario: &Scenario,
        faults: &[Choice],
        random: &mut ChaCha8Rng,
    ) -> Option<Scenario> {
        if self.args.run.containers.is_shared() {
            return self.named_trials(scenario, random);
        }
        let suits = !faults.is_empty() && faults.iter().all(suits_a_trial) && scenario.args.when.is_none();
        if !self.has_trials() || !suits || !random.random_bool(SHARE_OF_DRAWN_RUNS) {
            return None;
        }
        let supply = Supply::of(supply(scenario, faults)?, node_count(scenario)?);
        let trials = Trials::new(self.menu);
        Some(self.filled(scenario, trials, supply, time(self.kept_load(0.0)), random))
    }

    /// Returns the run with the user's own faults in trials, one at a time. Running containers and pods get no others.
    fn named_trials(&self, scenario: &Scenario, random: &mut ChaCha8Rng) -> Option<Scenario> {
        let faults = self.args.run.faults.clone()?;
        let suits = |entry: &str| {
            let ends_members =
                |it: &Choice| matches!(it.class(), Some(FaultClass::Crash | FaultClass::Replace));
            // A trial would shorten the grace period, and kill a server that the user only wants stopped.
            let choice =
                Choice::parse(entry.trim()).ok().filter(|it| it.class() != Some(FaultClass::Terminate));
            choice.is_some_and(|choice| suits_a_trial(&choice) || ends_members(&choice))
        };
        let is_free = !self.menu.has_fixed_timing && self.is_free("time_limit");
        if !is_free || !faults.split(',').all(suits) || !random.random_bool(SHARE_OF_DRAWN_RUNS) {
            return None;
        }
        let supply = Supply::of(supply_of(scenario, faults)?, node_count(scenario)?);
        let trials = Trials { most_at_once: 1, ..Trials::new(self.menu) };
        Some(self.filled(scenario, trials, supply, time(self.kept_load(0.0)), random))
    }

    /// Returns the seconds of load that a cluster is worth, and at least those `needed` if the budget allows.
    pub(super) fn kept_load(&self, needed: f64) -> f64 {
        let usual = (LOAD_PER_START * self.measured.start_seconds).max(MIN_LOAD).min(self.longest);
        usual.max(needed.min(2.0 * self.longest)).min(self.room)
    }

    /// Estimates how long a step delays the next one beyond its own length, by its effect and by a restart.
    fn delay_ms(&self, step: &Step) -> u64 {
        let restart_ms = if step.fault.brings_down() { ms(self.measured.start_seconds) } else { 0 };
        step.usual_end_ms() - step.at_ms - step.for_ms + restart_ms
    }

    /// Returns the run with further trials up to its time limit.
    fn filled(
        &self,
        scenario: &Scenario,
        mut trials: Trials,
        mut supply: Supply,
        limit: Duration,
        random: &mut ChaCha8Rng,
    ) -> Scenario {
        let limit_ms = limit.as_millis() as u64;
        self.fill(&mut trials, &mut supply, None, limit_ms, random);
        let steps = trials.steps.into_iter().filter(|step| step.at_ms < limit_ms);
        let mut scenario = scenario.with_steps(steps.collect());
        scenario.args.time_limit = limit;
        scenario
    }

    /// Adds trials until their planned time reaches `until_ms`. A failover or a restart can take many times as long as
    /// a fault, so such trials are the rarer the slower the system is. They then still get about half of the time.
    fn fill(
        &self,
        trials: &mut Trials,
        supply: &mut Supply,
        effect: Option<Effect>,
        until_ms: u64,
        random: &mut ChaCha8Rng,
    ) {
        let share = |seconds: f64| BRIEF_TRIAL / (BRIEF_TRIAL + seconds);
        let restart_share = if supply.has_only_stops { 1.0 } else { share(self.measured.start_seconds) };
        while trials.next_ms < until_ms && supply.steps.peek().is_some() {
            let size = SIZES.choose(random).copied().unwrap_or(1).clamp(1, trials.most_at_once);
            let mut trial: Vec<Step> = Vec::new();
            while trial.len() < size
                && let Some(step) =
                    supply.steps.next_if(|new| trial.iter().all(|it| it.fault.class() != new.fault.class()))
            {
                if step.fault.brings_down() && !random.random_bool(restart_share) {
                    continue;
                }
                // Only the first fault waits for its effect, because together they may leave no quorum.
                let waits = trial.is_empty() && random.random_bool(share(self.failover_seconds()));
                let effect = effect.unwrap_or(if waits { Effect::Awaited } else { Effect::Ignored });
                trial.push(self.with_length(step, supply.nodes, effect, random));
            }
            trials.add(trial, random);
        }
    }

    /// Decides how long a fault lasts, and whether it waits for its effect first.
    fn with_length(&self, step: Step, nodes: usize, effect: Effect, random: &mut ChaCha8Rng) -> Step {
        let failover = self.failover_seconds();
        let fault = &step.fault;
        let is_moving =
            matches!(fault, Fault::Partition { kind, .. } if MOVING.iter().any(|it| it.name() == kind));
        // No failover follows, so the system has nothing to do until the fault is healed.
        let hits_majority = fault.selector() == Some(NodeSelector::Followers)
            || fault.nodes().is_some_and(|struck| 2 * struck.len() >= nodes);
        let (least, most, waits) = match fault.class() {
            _ if is_moving && effect == Effect::Awaited => (failover, 2.5 * failover, false),
            FaultClass::CrashLoop => (0.3, 1.5, false),
            // Its length is also the time that the server has to stop.
            FaultClass::Terminate => (1.0, 2.0, false),
            _ if hits_majority && fault.brings_down() => (0.01, 0.2, false),
            _ if nodes == 1 => (0.05, 0.3, false),
            _ => (0.1, 1.0, !hits_majority && effect == Effect::Awaited),
        };
        let effect_within_ms = waits.then(|| ms(failover) * EFFECT_PATIENCE);
        Step { for_ms: ms(log_uniform(random, least, most)), effect_within_ms, ..step }
    }

    /// Lets the first fault on a primary last until clients have used both the old and the new one.
    fn outlasting_failover(&self, step: Step, classic: &Classic) -> Step {
        let failover = self.failover_seconds();
        let elects_primary = self.menu.plan().target.about().elects_primary;
        let is_partition = step.fault.class() == FaultClass::Partition;
        if is_partition && !elects_primary {
            // Nothing shows when such a system has noticed the fault.
            return Step { for_ms: ms(2.0 * failover), ..step };
        }
        if !step.fault.depends_on_primaries() || step.effect_within_ms.is_none() {
            return step;
        }
        let effect_within_ms = Some(self.failover_wait_ms(&step, classic));
        Step { for_ms: ms((failover / 2.0).clamp(0.5, 1.5)), effect_within_ms, ..step }
    }

    /// Returns how long a main fault waits for the others to take over.
    fn failover_wait_ms(&self, step: &Step, classic: &Classic) -> u64 {
        let isolates_primary =
            step.fault.class() == FaultClass::Partition && step.fault.depends_on_primaries();
        match classic.awaits_failover && self.lacks_failover() && isolates_primary {
            true => ms(UNKNOWN_FAILOVER_WAIT),
            false => ms(self.failover_seconds()) * EFFECT_PATIENCE,
        }
    }
}

#[cfg(test)]
mod tests;
