//! Draws the short, dense runs in which a shuffle decides about single events.

use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serving::internal::shuffle::Deed;

use super::draw::{Drawer, Drawn, Keys, log_uniform, round, time};
use super::menu::Menu;
use crate::engine::flags::{Concurrency, RunArgs};
use crate::engine::plan::Plan;
use crate::faults::FaultClass;
use crate::faults::choice::Choice;

/// The random stream of the flags.
const STREAM: u64 = 201;
/// The range of failover times of a system in which none was measured, in seconds.
const UNKNOWN_FAILOVERS: (f64, f64) = (0.1, 1.0);
const MIN_FAILOVER: f64 = 0.05;
/// A quicker failover has followed closed connections, and says nothing about the timeouts. In seconds.
const SHORT_TIMEOUTS: f64 = 0.3;
/// The share of the runs that get the usual number of nodes. The largest cluster costs more events.
const USUAL_SIZE: f64 = 0.7;
/// The timeout for a target that asks for short ones, in seconds.
const SHORT_TIMEOUT: f64 = 1.0;
/// One run in this many also has planned changes, if the target has any.
const CHANGES_ONE_IN: u32 = 3;
/// A run has one of these multiples of the keys that its workload needs. With fewer, the next write hides damage.
const WIDTHS: [u32; 5] = [1, 2, 2, 3, 4];

/// Places the shuffles among the other runs, of which the first are `classics`. Returns how many others precede the
/// run with this number, and whether that run is a shuffle.
pub(super) fn turn(menu: &Menu, run: u64, classics: u64) -> (u64, bool) {
    let plan = menu.plan();
    // No shuffle has a fault that is promised only for some time, so the other runs must not be rare.
    let has_lengths = menu.faults.iter().any(|choice| choice.settings.length_ms.is_some());
    let is_stepped = plan.target.about().is_stepped && !has_lengths;
    let shuffles_per_round = match plan.backend.kind().has_virtual_time() {
        _ if menu.deeds.is_empty() => 0,
        // A program's events are slow, and any other run has several times as many.
        true if is_stepped => 31,
        // The faults that a shuffle lacks, such as errors of disks, keep most of the time.
        true => 3,
        false => 1,
    };
    let before_rounds = if is_stepped { 0 } else { classics };
    let Some(run) = run.checked_sub(before_rounds) else { return (run, false) };
    let round = shuffles_per_round + 1;
    (before_rounds + run / round, run % round < shuffles_per_round)
}

impl Drawer<'_> {
    /// Draws a run with a shuffle, if the flags allow one.
    pub(super) fn shuffled(&self, seed: u64) -> Option<Drawn> {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        random.set_stream(STREAM);
        let random = &mut random;
        let mut scenario = self.base.with_seed(seed);
        let (workload, plan) = &self.menu.workloads[self.any_workload(random)];
        let failover = self.draw_failover(random);
        let change = self.planned_change(random);
        let mut deeds = self.menu.deeds.clone();
        if change.as_ref().is_some_and(|change| change.class() == Some(FaultClass::Membership)) {
            // A server that stops while it joins blocks every later change.
            deeds.retain(|deed| !Deed::CRASHES.contains(deed));
        }
        let args = &mut scenario.args;
        args.workload = Some(workload.clone());
        let mut entries = vec![entry(&deeds, failover)];
        entries.extend(change.iter().map(|change| change.entry.clone()));
        args.faults = Some(entries.join(","));
        if change.is_some() {
            args.fault_interval = time(failover * log_uniform(random, 1.0, 4.0));
        }
        if self.is_free("nodes") {
            args.nodes = self.cluster_size(change.as_ref(), random);
        }
        let keys = Keys::Exactly(plan.workload.needs().keys * WIDTHS.choose(random).unwrap_or(&1));
        args.opt.extend(self.options(plan, keys, random));
        self.size_shuffle(args, plan, failover, random);
        let classes = [FaultClass::Shuffle.name()].into_iter().chain(change.iter().map(Choice::name));
        let drawn = Drawn { scenario, classes: classes.map(str::to_owned).collect(), is_promised: true };
        drawn.scenario.plan().is_ok_and(|plan| plan.impossible.is_empty()).then_some(drawn)
    }

    fn cluster_size(&self, change: Option<&Choice>, random: &mut ChaCha8Rng) -> Option<usize> {
        let mut sizes = self.sizes();
        sizes.dedup();
        match change {
            // A change of members needs a node to spare, and its majorities differ between even and odd sizes.
            Some(_) => sizes.choose(random).copied(),
            None if random.random_bool(USUAL_SIZE) => sizes.first().copied(),
            None => sizes.last().copied(),
        }
    }

    /// Draws the length and the load. Many requests would hide each other's loss, and cost the time of the moves.
    fn size_shuffle(&self, args: &mut RunArgs, plan: &Plan, failover: f64, random: &mut ChaCha8Rng) {
        let tuning = &self.menu.settings.tuning;
        let per_failover = log_uniform(random, 1.5, 18.0);
        if self.is_free("time_limit") {
            let operations = f64::from(plan.workload.needs().operations) * log_uniform(random, 1.5, 4.5);
            let failovers = (operations / per_failover).clamp(12.0, 60.0);
            args.time_limit = time((failover * failovers).min(self.longest));
        }
        if self.is_free("rate") {
            // In real time, a request costs nothing, and the load of the failovers is all that there is time for.
            let least = tuning.rates.as_ref().map_or(0, |rates| *rates.start());
            args.rate = round(per_failover / failover).max(least.into());
        }
        let patience = log_uniform(random, 4.0, 10.0);
        if self.is_free("op_timeout") {
            args.op_timeout =
                self.op_timeout(if tuning.has_short_timeouts { SHORT_TIMEOUT } else { patience * failover });
        }
        if self.is_free("concurrency") {
            // Some are always free, while the others wait at a node that cannot answer.
            let nodes = args.nodes.unwrap_or(plan.nodes.len());
            let waiting = per_failover * patience * random.random_range(0.3..1.0);
            let per_node = (waiting / nodes as f64).clamp(1.0, 8.0).ceil() as usize;
            args.concurrency = Concurrency::Clients((nodes * per_node) as u32);
        }
        if self.is_free("recovery_limit") {
            args.recovery_limit = args.recovery_limit.max(time(4.0 * failover));
        }
    }

    /// One failover says little about the next, so the time varies around the measured one.
    fn draw_failover(&self, random: &mut ChaCha8Rng) -> f64 {
        let assumed = self.menu.settings.tuning.failover.map(|it| it.as_secs_f64());
        let measured = self.measured.failover_seconds.filter(|_| self.menu.has_primary());
        match measured.or(assumed) {
            Some(seconds) => {
                log_uniform(random, 0.7 * seconds.max(MIN_FAILOVER), (1.5 * seconds).max(SHORT_TIMEOUTS))
            }
            None => log_uniform(random, UNKNOWN_FAILOVERS.0, UNKNOWN_FAILOVERS.1),
        }
    }

    /// A drill or a change of members is safe under one leader, and has its bugs in the handovers of a shuffle.
    fn planned_change(&self, random: &mut ChaCha8Rng) -> Option<Choice> {
        let of_class = |class| {
            let promised = self.menu.faults.iter().filter(|it| it.is_promised);
            Vec::from_iter(promised.filter(|it| it.class() == Some(class)))
        };
        // The varieties of `membership` are alike, and must not crowd out a drill.
        let mut classes = Vec::from([FaultClass::Drill, FaultClass::Membership].map(of_class));
        classes.retain(|changes| !changes.is_empty());
        let change = *classes.choose(random)?.choose(random)?;
        random.random_ratio(1, CHANGES_ONE_IN).then(|| change.clone())
    }
}

fn entry(deeds: &[Deed], failover: f64) -> String {
    let milliseconds = time(failover).as_millis();
    if deeds.len() == Deed::NAMED.len() {
        return format!("{}={milliseconds}ms", FaultClass::Shuffle);
    }
    let names = Vec::from_iter(deeds.iter().map(|deed| deed.name())).join("+");
    format!("{}:{names}={milliseconds}ms", FaultClass::Shuffle)
}
