//! The first runs of a hunt, which measure how fast the system serves and fails over.

use std::time::Duration;

use super::appeal::Appeal;
use super::draw::{Drawer, Drawn};
use crate::faults::choice::on_nodes;
use crate::faults::{Fault, FaultClass, FaultSpec, NodeSelector, PartitionKind, Step};

/// The first fault lasts this long. A system that shows no failover in it gets the long one.
const SHORT_FAULT: Duration = Duration::from_secs(4);
const LONG_FAULT: Duration = Duration::from_secs(40);
/// A slow service gets a longer load, so that its run counts as tested.
pub(super) const MIN_OPERATIONS: u64 = 40;
const MARGIN: Duration = Duration::from_millis(500);
/// In operations per second: what a system is expected to serve if it has kept up with less.
const LIKELY_CAPACITY: f64 = 200.0;

impl Drawer<'_> {
    /// Returns the operations per second that the system can serve.
    pub(super) fn capacity(&self) -> f64 {
        let seen = self.measured.operations_per_second;
        if self.measured.could_be_faster { seen.max(LIKELY_CAPACITY) } else { seen }
    }

    /// Returns whether a start is too slow to spend on measuring alone. The first run then has trials too, and the load
    /// before them gives the speed.
    pub(super) fn measures_before_trials(&self) -> bool {
        let is_attached = self.menu.plan().backend.kind().capabilities().is_attached();
        self.menu.aims_at_own_code
            || self.menu.has_only_scenarios()
            || self.has_trials() && (is_attached || self.menu.has_parts())
    }

    /// Returns that run for servers that are under test themselves.
    pub(super) fn first_with_trials(&self, seed: u64) -> Drawn {
        let mut drawn = self.draw(seed, self.classics().first(), &Appeal::default());
        if self.is_free("rate") {
            drawn.scenario.args.rate =
                self.menu.settings.tuning.first_rate.map_or(self.base.args.rate, f64::from);
        }
        drawn
    }

    /// Returns a short run without faults, as fast as the system can serve.
    pub(super) fn healthy(&self, seed: u64) -> Drawn {
        let mut drawn = self.calm(seed);
        let is_simulated = drawn.scenario.repeats_exactly();
        if self.menu.has_fixed_faults {
            drawn.scenario = drawn.scenario.with_steps(Vec::new());
        }
        let args = &mut drawn.scenario.args;
        let tuning = &self.menu.settings.tuning;
        let usual_load = Duration::from_millis(match is_simulated {
            true if self.saves_operations() => 100,
            true => 500,
            false => 2000,
        });
        args.time_limit = tuning.first_load.unwrap_or(usual_load);
        if self.menu.has_parts() {
            args.min_operations = args.min_operations.or(Some(MIN_OPERATIONS));
        }
        if !self.args.given.contains("rate") {
            args.rate = tuning.first_rate.map_or(self.top_rate(), f64::from);
        }
        drawn
    }

    /// The measuring of a user's program would otherwise take longer than the first dozen shuffles.
    fn saves_operations(&self) -> bool {
        self.menu.plan().target.about().is_stepped && !self.menu.deeds.is_empty() && self.is_free("rate")
    }

    pub(super) fn quick_failover(&self, seed: u64) -> Option<Drawn> {
        self.failover(seed, self.menu.settings.tuning.first_fault.unwrap_or(SHORT_FAULT))
    }

    /// Returns a run in which the system loses its primary, or else any node, if it promises to survive that.
    fn failover(&self, seed: u64, length: Duration) -> Option<Drawn> {
        let length_ms = length.as_millis() as u64;
        let is_promised = |spec| self.menu.promised_for(&spec, length_ms).is_some();
        let fault = match self.menu.has_primary() {
            _ if self.menu.spares_possible_primary() => return None,
            true if is_promised(FaultSpec::Partition(PartitionKind::Primaries)) => {
                Fault::Partition { kind: "primaries".to_owned(), grudge: None }
            }
            // A service without a primary has no failover to measure.
            false if self.menu.has_parts() => return None,
            false if is_promised(on_nodes(FaultClass::Kill, None, Some(NodeSelector::One))) => {
                Fault::Kill { aim: NodeSelector::One, nodes: Some(self.menu.plan().nodes[..1].to_vec()) }
            }
            _ => return None,
        };
        let mut drawn = self.calm(seed);
        let step = Step::new(0, MARGIN.as_millis() as u64, length_ms, fault);
        drawn.scenario = drawn.scenario.with_steps(vec![step]);
        drawn.scenario.args.time_limit = length + 2 * MARGIN;
        if !self.args.given.contains("rate") {
            drawn.scenario.args.rate = if self.saves_operations() { 20.0 } else { 100.0 };
        }
        drawn.scenario.plan().ok().filter(|plan| plan.nodes.len() > 1).map(|_| drawn)
    }

    /// Returns the same with a long fault, if the short one showed no failover and the budget has room.
    pub(super) fn slow_failover(&self, seed: u64) -> Option<Drawn> {
        let length = LONG_FAULT.min(Duration::from_secs(self.longest as u64));
        let is_needed =
            self.measured.failover_seconds.is_none() && self.menu.plan().target.about().elects_primary;
        self.failover(seed, length).filter(|_| is_needed && length > 2 * SHORT_FAULT)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use results::internal::Measured;

    use super::*;
    use crate::drivers::hunt::menu::tests::prepared;
    use crate::faults::choice::Choice;

    #[test]
    fn a_failover_is_measured_only_with_a_fault_that_is_allowed() {
        for (flags, promises, is_measured) in [
            ("raft-kv", "partition", true),
            ("raft-kv", "partition/for=4s", true),
            ("raft-kv", "partition/for=100ms", false),
            ("raft-kv --spare n1", "partition", false),
            ("quorum-kv", "kill", true),
            ("quorum-kv", "kill=1s", false),
            ("quorum-kv --spare n1", "kill", false),
        ] {
            let (args, base, menu) = &mut prepared(flags);
            menu.faults = Choice::expand(promises).unwrap();
            let measured = Measured::default();
            let drawer =
                Drawer { args, base, menu, measured, speeds: BTreeMap::new(), longest: 20.0, room: 20.0 };
            assert_eq!(drawer.quick_failover(1).is_some(), is_measured, "{flags}: {promises}");
        }
    }
}
