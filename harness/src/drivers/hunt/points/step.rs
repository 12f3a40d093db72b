//! The fault that a point gets.

use disk::internal::{FilePoint, Operation, Since};
use rand::Rng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use super::sighting::Sighting;
use crate::drivers::hunt::draw::Drawer;
use crate::faults::choice::{POWER_FAILURE, on_nodes};
use crate::faults::kinds::disk::{FAIL_CALL, LOSE_NAMES, STALL_CALL};
use crate::faults::{FaultClass, FaultSpec, NodeSelector, Step, Trigger};

const MAX_OCCURRENCE: f64 = 12.0;
/// A step waits this many times as long as its point usually takes to come.
const PATIENCE: f64 = 4.0;
/// In seconds: the time within which a later occurrence should come, and the most that a step waits.
const USUAL_WAIT: f64 = 0.2;
const MAX_WAIT: f64 = 10.0;
/// The most seconds that the first try of a point waits.
const FIRST_WAIT: f64 = 2.0;
/// In seconds: how long after a server is ready the calls of its start and of its catching up can come.
const AFTER_START: f64 = 0.1;
pub(super) const CATCH_UP: f64 = 2.0;
/// In seconds: the least that a fault on a cluster lasts, and the same while other points wait for their first try.
const LEAST_DOWN: f64 = 1.0;
const FIRST_DOWN: f64 = 0.3;
/// In ms: how long the servers stay down if none is left to take over.
const ALL_DOWN: u64 = 100;

pub(super) fn ms(seconds: f64) -> u64 {
    (seconds * 10.0).round() as u64 * 100
}

/// Returns a variety of `disk` on these nodes, or else `kill`.
pub(super) fn crash(variety: Option<&str>, aim: NodeSelector) -> FaultSpec {
    let class = if variety.is_some() { FaultClass::Disk } else { FaultClass::Kill };
    on_nodes(class, variety, Some(aim))
}

/// Returns the seconds until a point usually comes.
pub(super) fn usual_wait(seen: &Sighting) -> f64 {
    if seen.point.since == Since::Now { (1.0 / seen.calls).min(MAX_WAIT) } else { 0.0 }
}

/// Returns the seconds after which a step gives up.
pub(super) fn longest_wait(seen: &Sighting, occurrence: u32) -> f64 {
    match seen.point.since {
        Since::Now => (PATIENCE * f64::from(occurrence) / seen.calls).clamp(1.0, MAX_WAIT),
        _ if seen.is_catch_up => CATCH_UP,
        _ => AFTER_START,
    }
}

/// Returns the step for a point that has had this many tries. Each try has the next fault and occurrence.
pub(super) fn step_at(
    seen: &Sighting,
    tries: u64,
    nodes: &[String],
    drawer: &Drawer<'_>,
    random: &mut ChaCha8Rng,
) -> Option<Step> {
    let (point, menu) = (&seen.point, drawer.menu);
    let error = match point.operation {
        Operation::Fsync => Some("fsync-error"),
        Operation::Write => Some("write-error"),
        _ => None,
    };
    // Each variety of `crash`, with the promise that covers it.
    let same = |variety| Some((variety, variety));
    let mut faults = [
        same(Some(POWER_FAILURE)),
        same(Some(LOSE_NAMES)),
        same(Some("torn")),
        same(Some("reordered")),
        (nodes.len() > 1).then_some((Some(STALL_CALL), Some("slow-fsync"))),
        error
            .filter(|_| !point.is_after && point.since != Since::FirstStart)
            .map(|error| (Some(FAIL_CALL), Some(error))),
        same(None),
    ];
    // A crash before a call is much like one after the previous call, so the two begin with different faults.
    faults.rotate_right(if point.is_after { 0 } else { 2 });
    let aims: &[NodeSelector] = match menu.plan().target.about().elects_primary && nodes.len() > 1 {
        true => &[NodeSelector::All, NodeSelector::All, NodeSelector::Primaries, NodeSelector::One],
        false => &[NodeSelector::All, NodeSelector::One],
    };
    let failover = drawer.measured.failover_seconds.unwrap_or(1.0);
    let least = if tries == 0 { FIRST_DOWN } else { LEAST_DOWN };
    let lasts = if nodes.len() == 1 { 0.0 } else { (1.5 * failover).clamp(least, MAX_WAIT) };
    let for_ms = ms(lasts).max(1);
    let mut specs = Vec::new();
    for (variety, promise) in faults.into_iter().flatten() {
        // A restart and the healing of a failed call kill servers too.
        let kills = point.since != Since::Now || variety == Some(FAIL_CALL);
        let is_promised = |aim: &&NodeSelector| {
            let promises = |variety| menu.promised_for(&crash(variety, **aim), for_ms).is_some();
            promises(promise) && (!kills || promises(None) || promises(Some(POWER_FAILURE)))
        };
        let promised = Vec::from_iter(aims.iter().filter(is_promised));
        specs.extend(promised.choose(random).map(|aim| crash(variety, **aim)));
    }
    let fault = specs.get(tries as usize % specs.len().max(1))?.draw(nodes, 0, &[], random);
    let stops_all = fault.brings_down() && fault.selector() == Some(NodeSelector::All);
    let for_ms = if stops_all { for_ms.min(ALL_DOWN) } else { for_ms };
    let reachable = if point.since == Since::Now { seen.calls * USUAL_WAIT } else { seen.calls };
    let most = reachable.clamp(1.0, MAX_OCCURRENCE) as u32;
    let occurrence = if tries < 2 { most.min(tries as u32 + 1) } else { random.random_range(1..=most) };
    // A call that was seen once may never come again, and the other points are waiting for their first try.
    let wait = longest_wait(seen, occurrence).min(if tries == 0 { FIRST_WAIT } else { MAX_WAIT });
    let after = Some(Trigger::File(FilePoint { occurrence, ..point.clone() }));
    Some(Step { after, within_ms: Some(ms(wait)), ..Step::new(0, 0, for_ms, fault) })
}
