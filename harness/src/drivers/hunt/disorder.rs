//! Runs in which messages arrive twice or out of order, and the leader is cut off before it can repair the damage.
//!
//! A leader hides what such messages do to its followers, so the two faults show little unless one follows the other.

use rand::Rng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::choice::{Choice, on_nodes};
use super::menu::Menu;
use crate::drivers::failure_search::scenario::Scenario;
use crate::faults::{FaultClass, FaultSpec, NodeSelector, PartitionKind, Step};

const SHAPES: [PartitionKind; 3] =
    [PartitionKind::Primaries, PartitionKind::PrimaryMinority, PartitionKind::Rolling];
/// The varieties with their weights. The older a message is, the more state it can undo.
const DISORDERS: [(&str, u32); 4] = [("replay", 3), ("hold-message", 2), ("duplicate", 1), ("reorder", 1)];

/// Draws the faults of such a run, if the target promises to survive them.
pub(super) fn faults(menu: &Menu, random: &mut ChaCha8Rng) -> Option<Vec<Choice>> {
    let (variety, _) = DISORDERS.choose_weighted(random, |(_, weight)| *weight).ok()?;
    let partition = menu.promised(&FaultSpec::Partition(*SHAPES.choose(random)?))?;
    let disorder = menu.promised(&on_nodes(FaultClass::Network, Some(variety), Some(NodeSelector::All)))?;
    Some(vec![partition, disorder])
}

/// Fills the load with rounds of disorder and then a partition. `failover` is in seconds.
pub(super) fn staged(scenario: &Scenario, failover: f64, random: &mut ChaCha8Rng) -> Option<Scenario> {
    let drawn = scenario.plan().ok()?.schedule.steps;
    let of = |class| drawn.iter().filter(move |it| it.fault.class() == class).cycle();
    let (limit, failover) = (scenario.args.time_limit.as_millis() as u64, (failover * 1000.0) as u64);
    let (mut steps, mut at_ms) = (Vec::new(), failover / 4);
    for (disorder, partition) in of(FaultClass::Network).zip(of(FaultClass::Partition)) {
        let lead = random.random_range(failover / 2..=failover);
        let cut = random.random_range(failover * 3 / 2..=failover * 5 / 2);
        if at_ms + lead + cut > limit {
            break;
        }
        // The messages that are still late arrive when their fault ends, which is best just after the cut.
        let (id, overlap) = (steps.len() as u64, random.random_range(0..=failover / 8));
        steps.push(Step::new(id, at_ms, lead + overlap, disorder.fault.clone()));
        steps.push(Step::new(id + 1, at_ms + lead, cut, partition.fault.clone()));
        at_ms += lead + cut + failover / 4;
    }
    (!steps.is_empty()).then(|| scenario.with_steps(steps))
}
