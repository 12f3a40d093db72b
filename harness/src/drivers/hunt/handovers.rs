//! Draws the runs in which a real cluster replaces its primary again and again, each time with a bare majority.
//!
//! Most mistakes of a replicated store show only in a failover, and many only if the servers that are left have just
//! lost their memory. The other runs spread their time over every variety of fault, and so have few such failovers.

use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::appeal::Appeal;
use super::draw::{Drawer, Drawn, Keys, Style, log_uniform, time};
use super::trials::{LEAD, ms};
use crate::engine::flags::{Concurrency, RunArgs};
use crate::engine::plan::Plan;
use crate::faults::choice::{Choice, POWER_FAILURE, on_nodes};
use crate::faults::schedule::EFFECT_PATIENCE;
use crate::faults::{FaultClass, FaultSpec, NodeFaultSpec, NodeSelector, PartitionKind, Step};

/// The random stream of the flags.
const STREAM: u64 = 202;
/// The partitions with their weights. A random minority falls behind, and a rolling one cuts a new primary off at once.
const PARTITIONS: [(PartitionKind, u32); 3] =
    [(PartitionKind::PrimaryMinority, 7), (PartitionKind::Majority, 2), (PartitionKind::Rolling, 1)];
/// The varieties of `disk` that stop servers. `None` is a kill, for a target that promises neither.
const CRASHES: [Option<&str>; 3] = [Some(POWER_FAILURE), Some("torn"), None];
/// A primary that survives goes on alone, with the writes that the others may just have lost.
const CRASH_AIMS: [NodeSelector; 3] = [NodeSelector::Followers, NodeSelector::Followers, NodeSelector::All];
/// A run has one of these shares of partitions that come with a crash.
const CRASH_SHARES: [f64; 2] = [0.3, 0.6];
/// The share of the partitions after which the whole cluster serves before the next.
const HEALINGS: f64 = 0.3;
/// The share of the runs with slow disks, on which a crash can come between a write and its fsync.
const SLOW_DISKS: f64 = 0.5;
const FSYNC_MS: (f64, f64) = (10.0, 60.0);
/// In seconds: how long a majority serves.
const SERVICE: (f64, f64) = (0.05, 0.25);
/// The time from a partition to its crash. The partition must find the primary first.
const UNTIL_CRASH_MS: std::ops::Range<u64> = 10..40;
/// A run has time for about this many failovers.
const FAILOVERS: f64 = 12.0;
/// It has this many times the keys that its workload needs, so that a lost write is read before it is replaced.
const WIDTHS: std::ops::RangeInclusive<u32> = 4..=12;
/// Some clients must be free while others wait at a primary that is cut off.
const CLIENTS_PER_NODE: usize = 4;
const LEAST_TIMEOUT: f64 = 0.5;

impl Drawer<'_> {
    /// Draws such a run, if the target and the flags allow one and its findings are not known yet.
    pub(super) fn with_handovers(&self, seed: u64, appeal: &Appeal) -> Option<Drawn> {
        let menu = self.menu;
        let target = &menu.plan().target;
        // Nodes with roles are no equals, so a majority of them need not be able to serve.
        if !self.has_trials() || !target.roles().is_empty() || !target.about().elects_primary {
            return None;
        }
        let partition = menu.promised(&FaultSpec::Partition(PartitionKind::PrimaryMinority))?;
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        random.set_stream(STREAM);
        let random = &mut random;
        let (workload, plan) = &menu.workloads[self.any_workload(random)];
        let mut scenario = self.base.with_seed(seed).with_steps(Vec::new());
        let args = &mut scenario.args;
        args.workload = Some(workload.clone());
        if self.is_free("nodes") && args.hosts.is_empty() {
            let sizes = self.sizes();
            args.nodes = *[sizes.first().copied(), sizes.last().copied()].choose(random)?;
        }
        let keys = plan.workload.needs().keys * random.random_range(WIDTHS);
        args.opt.extend(self.options(plan, Keys::Exactly(keys), random));
        self.size(&mut scenario, plan, true, Style::Classic(None), random);
        let nodes = scenario.plan().ok()?.nodes;
        self.size_handovers(&mut scenario.args, plan, nodes.len());
        let steps = self.handovers(&nodes, scenario.args.time_limit.as_millis() as u64, random)?;
        let mut classes = vec![partition.name().to_owned()];
        classes.extend(self.crashes().first().map(|crash| crash.name().to_owned()));
        let drawn = Drawn { scenario: scenario.with_steps(steps), classes, is_promised: true };
        let is_possible =
            drawn.scenario.plan().is_ok_and(|it| it.refusal.is_none() && it.impossible.is_empty());
        (is_possible && random.random_bool(appeal.of(drawn.workload(), &drawn.classes))).then_some(drawn)
    }

    fn size_handovers(&self, args: &mut RunArgs, plan: &Plan, nodes: usize) {
        let usual = self.kept_load(0.0);
        args.time_limit = time(usual.max(FAILOVERS * self.failover_seconds()).min(self.longest));
        let has_own_number =
            plan.has_client_program() || self.menu.settings.tuning.clients_per_node.is_some();
        if self.is_free("concurrency") && !has_own_number {
            args.concurrency = Concurrency::Clients((CLIENTS_PER_NODE * nodes) as u32);
        }
        if self.is_free("op_timeout") {
            args.op_timeout = self.op_timeout(LEAST_TIMEOUT.max(5.0 * self.measured.latency_seconds));
        }
    }

    /// Returns the crashes that the target promises to survive during a partition.
    fn crashes(&self) -> Vec<Choice> {
        let promised = |variety: Option<&str>| {
            let class = if variety.is_some() { FaultClass::Disk } else { FaultClass::Kill };
            CRASH_AIMS.map(|aim| self.menu.promised(&on_nodes(class, variety, Some(aim))))
        };
        let mut all = Vec::from_iter(CRASHES.into_iter().flat_map(promised).flatten());
        let strongest = all.first().and_then(Choice::class);
        all.retain(|crash| crash.class() == strongest && self.menu.settings.max_faults.is_none());
        all
    }

    /// Returns the step that slows every disk for the whole run.
    fn slow_disks(&self, nodes: &[String], limit_ms: u64, random: &mut ChaCha8Rng) -> Option<Step> {
        let promised =
            self.menu.promised(&on_nodes(FaultClass::Disk, Some("slow-fsync"), Some(NodeSelector::All)));
        let FaultSpec::OnNodes(spec) = promised.filter(|_| self.menu.settings.max_faults.is_none())?.spec
        else {
            return None;
        };
        let amount = Some(log_uniform(random, FSYNC_MS.0, FSYNC_MS.1).round());
        let fault = FaultSpec::OnNodes(NodeFaultSpec { amount, ..spec }).draw(nodes, 0, &[], random);
        Some(Step::new(0, 0, limit_ms, fault))
    }

    /// Returns more steps than the run has time for. Each partition lasts until its majority has served.
    fn handovers(&self, nodes: &[String], limit_ms: u64, random: &mut ChaCha8Rng) -> Option<Vec<Step>> {
        let is_promised = |(kind, _): &(PartitionKind, u32)| {
            nodes.len() >= kind.min_nodes() && self.menu.promised(&FaultSpec::Partition(*kind)).is_some()
        };
        let partitions = Vec::from_iter(PARTITIONS.into_iter().filter(is_promised));
        partitions.first().filter(|(kind, _)| *kind == PartitionKind::PrimaryMinority)?;
        let crashes = self.crashes();
        let crash_share = *CRASH_SHARES.choose(random)?;
        let failover = self.failover_seconds();
        let slow_disks = self.slow_disks(nodes, limit_ms, random);
        let mut steps = Vec::from_iter(slow_disks.filter(|_| random.random_bool(SLOW_DISKS)));
        let mut at_ms = ms(LEAD / 2.0);
        while at_ms < limit_ms {
            let (kind, _) = *partitions.choose_weighted(random, |(_, weight)| *weight).ok()?;
            let fault = FaultSpec::Partition(kind).draw(nodes, 0, &[], random);
            let crash = crashes.choose(random).filter(|_| random.random_bool(crash_share));
            let restart = if crash.is_some() { self.measured.start_seconds } else { 0.0 };
            let partition = match kind {
                PartitionKind::Rolling => {
                    Step::new(0, at_ms, ms(failover * random.random_range(1.5..3.0)), fault)
                }
                _ => Step {
                    effect_within_ms: Some(ms(failover) * EFFECT_PATIENCE + ms(restart)),
                    ..Step::new(0, at_ms, ms(log_uniform(random, SERVICE.0, SERVICE.1)), fault)
                },
            };
            let crash_ms = at_ms + random.random_range(UNTIL_CRASH_MS);
            at_ms += partition.for_ms;
            steps.push(partition);
            steps.extend(crash.map(|it| Step::new(0, crash_ms, 1, it.spec.draw(nodes, 0, &[], random))));
            // A step that follows another without a gap does not wait for the system.
            if random.random_bool(HEALINGS) {
                at_ms += ms(log_uniform(random, SERVICE.0, SERVICE.1));
            }
        }
        steps.retain(|step| step.at_ms < limit_ms);
        Some((0..).zip(steps).map(|(id, step)| Step { id, optional: true, ..step }).collect())
    }
}

#[cfg(test)]
mod tests;
