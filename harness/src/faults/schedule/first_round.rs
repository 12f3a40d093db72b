//! Draws the first round of a default run: pairs of a fault and a place, one at a time and without replacement.
//!
//! Independent draws repeat some pairs and miss others, and a restart of a caller repairs what a fault on its
//! dependency has broken. So each part gets the `trials` of its kind, and dependencies get theirs first. The round has
//! only classes and lengths that the drawn faults have too, unless the target promises to survive a longer outage.

mod trials;

use rand::seq::SliceRandom;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::{Schedule, Step};
use crate::faults::choice::Choice;
use crate::faults::class::FaultClass;
use crate::faults::fault::Fault;
use crate::faults::place::{Place, cut_off};
use crate::faults::selector::NodeSelector;
use crate::faults::shape::PartitionKind;
use crate::faults::spec::FaultSpec;
use crate::faults::trigger::Trigger;
use trials::{Aim, Length, Moment, Trial};

/// The other streams of a schedule are below 100, and the load has that one.
const STREAM: u64 = 101;
/// A longer promise would leave no time for the other trials.
const MAX_PROMISED_MS: u64 = 60_000;
/// Up to this rank, a trial matters more than the length of the others.
const MAIN_RANK: u8 = 2;
const PROMISED_RANK: u8 = 1;

/// What a part is to the others. The round takes the kinds in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    /// Servers that are under test themselves.
    Servers,
    /// A database or a broker that the user's code calls.
    Dependency,
    /// A server of the user's that serves no client. It may call the other dependencies.
    OwnDependency,
    Worker,
    /// The user's code that serves the clients.
    Entrance,
}

/// A role, or all servers of a target without roles.
#[derive(Clone, Debug)]
pub(crate) struct Part {
    /// Empty without roles.
    pub(crate) name: String,
    pub(crate) kind: Kind,
    /// Those that may get faults.
    pub(crate) nodes: Vec<String>,
    pub(crate) spared: Vec<String>,
    pub(crate) has_primary: bool,
    /// Whether all of its nodes may be down at once.
    pub(crate) may_lose_all: bool,
    /// Whether the service must work without it. A circuit breaker gets no time to open in a brief fault.
    pub(crate) is_optional: bool,
}

pub(crate) struct RoundOptions {
    pub(crate) parts: Vec<Part>,
    /// The nodes that serve the clients.
    pub(crate) serving: Vec<String>,
    /// The classes of the drawn faults.
    pub(crate) classes: Vec<FaultClass>,
    /// What the target promises to survive.
    pub(crate) promises: Vec<Choice>,
    /// The time scale of the drawn faults.
    pub(crate) interval_ms: u64,
    /// For how long the round may last.
    pub(crate) budget_ms: u64,
    /// The lowest stated limits on an outage, and on an outage or a latency.
    pub(crate) max_outage_ms: Option<u64>,
    pub(crate) lowest_limit_ms: Option<u64>,
    pub(crate) has_jobs: bool,
    /// Whether a role or a client program is the user's.
    pub(crate) has_own_code: bool,
    /// Whether the user's code keeps connections, and can do without operations for a while.
    pub(crate) may_idle: bool,
    pub(crate) may_withhold_writes: bool,
    /// Whether the run can hold the calls that the user's roles make.
    pub(crate) holds_calls: bool,
}

impl Schedule {
    /// Puts a first round before the drawn steps, and drops those that then end after `time_limit_ms`.
    pub(crate) fn with_first_round(self, options: &RoundOptions, time_limit_ms: u64, seed: u64) -> Self {
        let mut steps = options.draw(seed);
        if steps.is_empty() {
            return self;
        }
        // The run requires each class, also one that the target does not promise to survive.
        for class in &options.classes {
            let drawn = self.steps.iter().find(|step| step.fault.class() == *class);
            if steps.iter().all(|step| step.fault.class() != *class) {
                steps.extend(drawn.map(|step| Step { first_round_rank: Some(0), ..step.clone() }));
            }
        }
        let mut at_ms = options.interval_ms / 5;
        for step in &mut steps {
            step.at_ms = at_ms;
            at_ms += step.usual_length_ms() + options.gap_ms();
        }
        let first_drawn_ms = self.steps.first().map_or(0, |step| step.at_ms);
        for step in self.steps {
            let at_ms = at_ms + step.at_ms.saturating_sub(first_drawn_ms);
            // As in the drawn schedule, the last fault is shortened if enough of it is left.
            let for_ms = step.for_ms.min(time_limit_ms.saturating_sub(at_ms));
            if for_ms >= step.for_ms.min(options.interval_ms / 5) {
                steps.push(Step { at_ms, for_ms, ..step });
            }
        }
        for (id, step) in steps.iter_mut().enumerate() {
            step.id = id as u64;
        }
        Schedule::new(steps)
    }
}

impl Part {
    fn trials(&self) -> &'static [Trial] {
        match self.kind {
            Kind::Servers => trials::SERVERS,
            Kind::Dependency | Kind::OwnDependency => trials::DEPENDENCY,
            Kind::Worker | Kind::Entrance => trials::CALLER,
        }
    }

    fn is_caller(&self) -> bool {
        self.kind >= Kind::Worker
    }

    fn selector(&self, aim: Aim) -> Option<NodeSelector> {
        match aim {
            Aim::Primary | Aim::Serving if self.has_primary => Some(NodeSelector::Primaries),
            Aim::Primary => None,
            Aim::One | Aim::Each | Aim::Serving => Some(NodeSelector::One),
            // The other trials of a service kill the only node of a role often enough.
            Aim::All if self.nodes.len() == 1 => (self.kind == Kind::Servers).then_some(NodeSelector::One),
            Aim::All => self.may_lose_all.then_some(NodeSelector::All),
        }
    }
}

/// A part during the draw.
struct Turns<'a> {
    part: &'a Part,
    /// Its nodes, in the order in which trials take them.
    order: Vec<String>,
    taken: usize,
}

impl Turns<'_> {
    fn next_node(&mut self) -> String {
        self.taken += 1;
        self.order[(self.taken - 1) % self.order.len()].clone()
    }
}

impl RoundOptions {
    fn gap_ms(&self) -> u64 {
        self.interval_ms / 10
    }

    fn usual_ms(&self) -> u64 {
        self.interval_ms / 2
    }

    /// A drawn fault lasts for up to this long.
    fn longest_ms(&self) -> u64 {
        self.interval_ms * 6 / 5
    }

    /// Returns the time that a step takes from the round, with an estimate for its restart.
    fn cost_ms(&self, step: &Step) -> u64 {
        let restart_ms = if step.fault.brings_down() { self.gap_ms() } else { 0 };
        step.usual_length_ms() + restart_ms + self.gap_ms()
    }

    /// Returns the steps of the round in their order, without ids and times.
    pub(crate) fn draw(&self, seed: u64) -> Vec<Step> {
        let mut steps = self.all_steps(seed, self.longest_ms());
        let main = steps.iter().filter(|step| step.first_round_rank <= Some(MAIN_RANK));
        if main.map(|step| self.cost_ms(step)).sum::<u64>() > self.budget_ms {
            steps = self.all_steps(seed, self.usual_ms());
        }
        // The workload may not use a role, whose partition would then test nothing.
        let may_cut_no_traffic = |step: &Step| {
            let serves = |place: &Place| place.nodes.iter().any(|node| self.serving.contains(node));
            step.has_fixed_partition() && !step.among.as_ref().is_some_and(serves)
        };
        for class in &self.classes {
            let of_class = steps.iter_mut().filter(|step| step.fault.class() == *class && !step.full_length);
            if let Some(surest) =
                of_class.min_by_key(|step| (may_cut_no_traffic(step), step.first_round_rank))
            {
                surest.first_round_rank = Some(0);
            }
        }
        self.within_budget(steps)
    }

    /// Keeps one step of each class, and then the most revealing ones that fit.
    fn within_budget(&self, steps: Vec<Step>) -> Vec<Step> {
        let mut by_rank = Vec::from_iter(0..steps.len());
        by_rank.sort_by_key(|at| steps[*at].first_round_rank);
        let first_of = |class: &FaultClass| by_rank.iter().find(|at| steps[**at].fault.class() == *class);
        let mut kept = Vec::from_iter(self.classes.iter().filter_map(first_of).copied());
        let mut spent_ms: u64 = kept.iter().map(|at| self.cost_ms(&steps[*at])).sum();
        for at in by_rank {
            let cost_ms = self.cost_ms(&steps[at]);
            if !kept.contains(&at) && spent_ms + cost_ms <= self.budget_ms {
                spent_ms += cost_ms;
                kept.push(at);
            }
        }
        kept.sort_unstable();
        kept.into_iter().map(|at| steps[at].clone()).collect()
    }

    /// Returns every trial of every part. `silence_ms` is the length of the longest pauses and partitions.
    fn all_steps(&self, seed: u64, silence_ms: u64) -> Vec<Step> {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(STREAM);
        let mut parts = Vec::new();
        for part in &self.parts {
            let mut order = part.nodes.clone();
            // Callers often know only the first node of a dependency.
            let known = usize::from(matches!(part.kind, Kind::Dependency | Kind::OwnDependency));
            order[known..].shuffle(&mut rng);
            parts.push(Turns { part, order, taken: 0 });
        }
        parts.shuffle(&mut rng);
        parts.sort_by_key(|turns| turns.part.kind);
        let mut steps: Vec<Step> = Vec::new();
        for of_one_kind in parts.chunk_by_mut(|one, other| one.part.kind == other.part.kind) {
            // The parts take turns, so that each has had its first trials if the run ends early.
            for trial in of_one_kind[0].part.trials() {
                for turns in of_one_kind.iter_mut() {
                    let count = if trial.aim == Aim::Each { turns.order.len() } else { 1 };
                    for repetition in 0..count {
                        let rank = trial.rank + repetition.min(usize::from(MAIN_RANK) + 1) as u8;
                        let step = self.step(&Trial { rank, ..*trial }, turns, silence_ms, &mut rng);
                        steps.extend(step.filter(|step| !is_repeated_partition(step, &steps)));
                    }
                }
            }
            for turns in of_one_kind {
                steps.extend(self.classes.iter().filter_map(|class| self.promised_step(*class, turns)));
            }
        }
        steps
    }

    fn step(
        &self,
        trial: &Trial,
        turns: &mut Turns<'_>,
        silence_ms: u64,
        rng: &mut ChaCha8Rng,
    ) -> Option<Step> {
        let part = turns.part;
        let aim = part.selector(trial.aim)?;
        let is_possible = match trial.moment {
            Moment::Idle => self.may_idle,
            Moment::WithoutWrites => self.may_withhold_writes,
            _ if trial.length == Length::Longest => self.has_own_code,
            // Without jobs, it would only repeat the kill of a caller.
            Moment::InJob(_) if trial.class == FaultClass::Kill && part.is_caller() => {
                self.has_jobs || trial.aim == Aim::Each
            }
            Moment::InJob(_) | Moment::Busy => true,
        };
        // Other nodes take over from a single one. Any other outage counts against a limit, whatever the system does.
        let is_outage = aim == NodeSelector::All || part.nodes.len() + part.spared.len() == 1;
        let breaks_limit = aim == NodeSelector::All && self.max_outage_ms.is_some();
        if !is_possible || breaks_limit || !self.classes.contains(&trial.class) {
            return None;
        }
        let lengths =
            self.promises(trial.class, part, aim).map(|it| it.settings.length_ms.unwrap_or(u64::MAX));
        let promised_ms = lengths.max()?;
        let limit_ms = self.max_outage_ms.filter(|_| is_outage).map_or(u64::MAX, |ms| ms / 2);
        let most_ms = promised_ms.min(limit_ms).min(self.longest_ms());
        let wanted_ms = match trial.length {
            Length::Brief if !part.is_optional => rng.random_range(self.gap_ms()..=2 * self.gap_ms()),
            Length::Brief | Length::Usual | Length::Failover => self.usual_ms(),
            Length::Longest if trial.class == FaultClass::Kill => self.longest_ms(),
            Length::Longest => silence_ms,
        };
        let for_ms = wanted_ms.min(most_ms).max(1);
        let is_brief_kill = trial.class == FaultClass::Kill && trial.length == Length::Brief;
        let awaits_failover = trial.length == Length::Failover && !is_outage && most_ms > for_ms;
        Some(Step {
            for_ms,
            effect_within_ms: awaits_failover.then(|| most_ms - for_ms),
            idle_ms: if trial.moment == Moment::Idle { 2 * self.gap_ms() } else { 0 },
            withholds_writes: trial.moment == Moment::WithoutWrites,
            after: match trial.moment {
                Moment::InJob(point) if self.has_jobs => Some(Trigger::Job(point)),
                Moment::Idle => None,
                _ => (is_brief_kill && self.holds_calls).then_some(Trigger::Write),
            },
            first_round_rank: Some(trial.rank),
            ..self.placed(trial.class, aim, turns)?
        })
    }

    /// Returns an outage that is longer than the default ones, if the target promises it and no limit forbids it.
    fn promised_step(&self, class: FaultClass, turns: &mut Turns<'_>) -> Option<Step> {
        let part = turns.part;
        // Callers miss a replicated dependency only while all of its nodes are down.
        let is_called = matches!(part.kind, Kind::Dependency | Kind::OwnDependency);
        let whole = part.selector(Aim::All).filter(|_| is_called && class != FaultClass::Partition);
        let promise = |aim: NodeSelector| {
            let promises =
                self.promises(class, part, aim).filter(|it| !part.is_caller() || it.place.is_some());
            Some((aim, promises.filter_map(|it| it.settings.length_ms).max()?))
        };
        let aims = [whole, part.selector(Aim::Serving), Some(NodeSelector::One)];
        let (aim, promised_ms) = aims.into_iter().flatten().find_map(promise)?;
        let for_ms = promised_ms.min(MAX_PROMISED_MS);
        // The restart adds to the outage.
        let is_forbidden = self.lowest_limit_ms.is_some_and(|limit_ms| limit_ms < for_ms + self.usual_ms());
        if for_ms <= self.longest_ms() || is_forbidden {
            return None;
        }
        let step = self.placed(class, aim, turns)?;
        Some(Step { for_ms, full_length: true, first_round_rank: Some(PROMISED_RANK), ..step })
    }

    /// Returns the promises that include a fault on these nodes of the part.
    fn promises(&self, class: FaultClass, part: &Part, aim: NodeSelector) -> impl Iterator<Item = &Choice> {
        let shape =
            if aim == NodeSelector::Primaries { PartitionKind::Primaries } else { PartitionKind::One };
        let is_fault = move |choice: &&Choice| match &choice.spec {
            FaultSpec::OnNodes(spec) => spec.class == class,
            FaultSpec::AnyPartition => class == FaultClass::Partition,
            FaultSpec::Partition(kind) => class == FaultClass::Partition && *kind == shape,
            _ => false,
        };
        let size = part.nodes.len() + part.spared.len();
        self.promises.iter().filter(is_fault).filter(move |choice| choice.includes(&part.name, size, aim))
    }

    /// Returns a step with the fault on the selected nodes of a part, or `None` if a partition would cut no link.
    fn placed(&self, class: FaultClass, aim: NodeSelector, turns: &mut Turns<'_>) -> Option<Step> {
        let part = turns.part;
        let nodes = match aim {
            NodeSelector::One => Some(vec![turns.next_node()]),
            NodeSelector::All => Some(part.nodes.clone()),
            _ => None,
        };
        let fault = match (class, nodes) {
            (FaultClass::Kill, nodes) => Fault::Kill { aim, nodes },
            (FaultClass::Pause, nodes) => Fault::Pause { aim, nodes },
            // Its callers still reach the old primary, which may go on serving them.
            (_, None) => Fault::Partition { kind: PartitionKind::Primaries.name().to_owned(), grudge: None },
            (_, Some(nodes)) => {
                // As in a drawn partition, a spared role keeps its links.
                let others = self.parts.iter().flat_map(|part| [&part.nodes[..], &part.spared].concat());
                let grudge = Some(cut_off(&nodes, &Vec::from_iter(others))).filter(|cut| !cut.is_empty())?;
                Fault::Partition { kind: PartitionKind::One.name().to_owned(), grudge: Some(grudge) }
            }
        };
        // The place has no name, because a named place is one that the user has asked for.
        let place = Place { spared: part.spared.clone(), ..Place::new(None, part.nodes.clone()) };
        Some(Step { among: Some(place), ..Step::new(0, 0, 1, fault) })
    }
}

/// With two nodes, cutting off either is the same.
fn is_repeated_partition(step: &Step, earlier: &[Step]) -> bool {
    step.has_fixed_partition()
        && earlier.iter().any(|other| other.fault == step.fault && other.after == step.after)
}
