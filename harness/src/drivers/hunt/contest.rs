//! Runs in which a planned change, such as a drill or a new member, is requested while its leader is being replaced.
//!
//! A change is safe under one leader; its bugs are in the handover. Independent schedules seldom put a change there,
//! so these runs time their faults together. Slow links lengthen every handover.

use rand::Rng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::choice::{Choice, on_nodes};
use super::menu::Menu;
use crate::drivers::failure_search::scenario::Scenario;
use crate::faults::{FaultClass, FaultSpec, PartitionKind, Step};

/// Draws the faults of such a run, if the target promises to survive them. `failover` is in seconds.
pub(super) fn faults(menu: &Menu, failover: f64, random: &mut ChaCha8Rng) -> Option<Vec<Choice>> {
    let partition = menu.promised(&FaultSpec::Partition(PartitionKind::Rolling))?;
    let delay = menu.promised(&on_nodes(FaultClass::Network, Some("delay"), None))?;
    if menu.settings.max_faults.is_some() {
        return None;
    }
    // A target lists its drills one by one, and `membership` stands for three varieties.
    let weigh = |choice: &Choice| match choice.class() {
        Some(FaultClass::Drill) => 6,
        Some(FaultClass::Membership) => 1,
        _ => 0,
    };
    let change = menu.faults.choose_weighted(random, weigh).ok()?.clone();
    // An election takes a few round trips, and must still succeed.
    let delay_ms = failover * random.random_range(10.0..40.0);
    let delay = Choice::parse(&format!("{}={delay_ms:.0}ms@all", delay.entry)).ok()?;
    Some(vec![partition, delay, change])
}

/// Moves the faults of a scenario so that each partition has a delay around it and a change at its start.
pub(super) fn staged(scenario: &Scenario, random: &mut ChaCha8Rng) -> Option<Scenario> {
    let drawn = scenario.plan().ok()?.schedule.steps;
    let of =
        |classes: &'static [FaultClass]| drawn.iter().filter(move |it| classes.contains(&it.fault.class()));
    let delays = of(&[FaultClass::Network]).cycle();
    let changes = of(&[FaultClass::Drill, FaultClass::Membership]).cycle();
    let mut steps = Vec::new();
    for ((partition, delay), change) in of(&[FaultClass::Partition]).zip(delays).zip(changes) {
        let Step { at_ms, for_ms, .. } = *partition;
        // A partition is followed by a gap of at least a sixth of its length.
        let (id, lag) = (steps.len() as u64, random.random_range(0..=for_ms / 10));
        steps.push(Step::new(id, at_ms, for_ms + for_ms / 8, delay.fault.clone()));
        steps.push(Step::new(id + 1, at_ms, for_ms, partition.fault.clone()));
        steps.push(Step::new(id + 2, at_ms + lag, for_ms - lag, change.fault.clone()));
    }
    Some(scenario.with_steps(steps))
}
