//! Draws a schedule from a seed.
//!
//! The faults are spread over tracks. Faults of one track do not overlap, and each track has its own random
//! stream.

use std::collections::BTreeSet;

use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::{MAX_STEPS, Schedule, ScheduleOptions, Step, Trigger};
use crate::faults::class::FaultClass;
use crate::faults::fault::Fault;
use crate::faults::kinds::process::ProcessFault;
use crate::faults::kinds::rolling::Roll;
use crate::faults::kinds::variety::current_name;
use crate::faults::place::Request;
use crate::faults::selector::NodeSelector;
use crate::faults::shape::PartitionKind;
use crate::faults::spec::{FaultSpec, NamedSpec, Pattern, Placement};

/// The number of attempts to draw a fault that the system supports.
const REDRAWS: usize = 100;

/// The random stream for patterns. The classes use the streams from 1 up.
const PATTERN_STREAM: u64 = 50;
/// The random stream for replacing selected nodes that are down.
const RESELECTION_STREAM: u64 = 51;
/// The time from a pattern's partition to its kill.
const PATTERN_KILLS_AFTER_MS: u64 = 30;
/// The time for which a pattern keeps the killed servers down.
const PATTERN_DOWN_MS: u64 = 100;
/// A fault that begins this soon after a cut may be meant to, so that cut must not wait for writes to finish.
const COMPANION_WITHIN_MS: u64 = 100;

impl Schedule {
    /// Lets every second cut of the primary withhold writes. The others stay, because they find lost writes. This uses
    /// no random number, so the seed draws the same faults.
    pub(crate) fn withhold_writes_at_some_cuts(&mut self) {
        let kinds = [PartitionKind::Primaries, PartitionKind::PrimaryMinority].map(PartitionKind::name);
        let suits = |position: &usize| {
            let step = &self.steps[*position];
            let next = self.steps.get(position + 1);
            let is_alone = next.is_none_or(|next| next.at_ms > step.at_ms + COMPANION_WITHIN_MS);
            let is_cut =
                matches!(&step.fault, Fault::Partition { kind, .. } if kinds.contains(&kind.as_str()));
            is_cut && is_alone && step.after.is_none()
        };
        let chosen: Vec<usize> = (0..self.steps.len()).filter(suits).skip(1).step_by(2).collect();
        for position in chosen {
            self.steps[position].withholds_writes = true;
        }
    }

    /// Draws a schedule. Different classes can overlap, but a class never overlaps itself.
    pub(crate) fn draw(options: &ScheduleOptions, nodes: &[String], seed: u64) -> Self {
        let mut steps = draw_standard_tracks(options, nodes, seed);
        let named = options.faults.iter().filter_map(|request| match &request.spec {
            FaultSpec::Named(spec) => Some((spec, request)),
            _ => None,
        });
        for track in named.clone().map(|(spec, _)| named_track(spec)).collect::<BTreeSet<u64>>() {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            rng.set_stream(track);
            let specs = named.clone().filter(|(spec, _)| named_track(spec) == track).collect();
            draw_named_track(options, specs, nodes, &mut rng, &mut steps);
        }
        // Faults that stop servers cause the recovery, so they cannot wait for one. A healthy cluster
        // holds no elections either, so they must not wait if other faults do.
        // Servers connect and catch up after a partition or an outage. If both are there, the outage waits.
        let is_partition = |step: &Step| step.fault.class() == FaultClass::Partition;
        let is_outage = |step: &Step| step.fault.brings_down();
        let is_cause: fn(&Step) -> bool = match &options.after {
            Some(it) if it.watches_links() && steps.iter().any(is_partition) => is_partition,
            Some(Trigger::Recovery | Trigger::NewPrimary | Trigger::Connection | Trigger::Transfer(_)) => {
                is_outage
            }
            _ => |_| false,
        };
        let all_wait = options.after != Some(Trigger::Recovery) && steps.iter().all(is_cause);
        for step in steps.iter_mut().filter(|step| all_wait || !is_cause(step)) {
            step.after.clone_from(&options.after);
        }
        steps.sort_by_key(|step| step.at_ms);
        if let Some(max) = options.most_at_once {
            steps = limit_concurrency(steps, max);
        }
        if steps.first().is_some_and(Step::is_at_first_start) {
            steps.truncate(1);
        }
        // Each change of the options is made once. The first steps that are left make them.
        let mut stages = 0..options.upgrades;
        steps.retain_mut(|step| match &mut step.fault {
            Fault::Rolling(fault) if fault.kind == Roll::Upgrade => {
                stages.next().map(|stage| fault.stage = stage).is_some()
            }
            _ => true,
        });
        for (id, step) in steps.iter_mut().enumerate() {
            step.id = id as u64;
        }
        Schedule::new(steps)
    }
}

/// Returns the steps of the standard faults in order, without ids and triggers.
fn draw_standard_tracks(options: &ScheduleOptions, nodes: &[String], seed: u64) -> Vec<Step> {
    let mut steps = Vec::new();
    let limit = options.time_limit.as_millis() as u64;
    let interval = (options.interval.as_millis() as u64).max(10);
    let failpoints: Vec<&str> = options.failpoints.iter().map(String::as_str).collect();
    for (track, specs) in tracks(&options.faults) {
        // Each track has its own stream, so that adding kills does not change the partitions.
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(track);
        let mut at = rng.random_range(interval / 5..=interval);
        let mut deck: Vec<&Request> = Vec::new();
        let mut points: Vec<&str> = Vec::new();
        loop {
            // Use every requested spec once before repeating any.
            if deck.is_empty() {
                deck = specs.clone();
                deck.shuffle(&mut rng);
            }
            let Some(request) = deck.pop() else { break };
            let hold = rng.random_range(interval * 2 / 5..=interval * 6 / 5).max(1);
            // Shorten the last fault of a run instead of dropping it.
            let hold = hold.min(limit.saturating_sub(at));
            let length = request.settings.length_ms;
            let fits = length.map_or(hold >= interval / 5, |length| at + length <= limit);
            if !fits || steps.len() >= MAX_STEPS {
                break;
            }
            let hold = length.unwrap_or(hold);
            // Servers reach some failpoints rarely, so use each once before repeating any.
            if points.is_empty() {
                points.clone_from(&failpoints);
            }
            let mut draw = || request.draw(nodes, options.clients, &points, &mut rng);
            let fault = (0..REDRAWS).map(|_| draw()).find(|fault| {
                let is_unsupported = options.impossible.iter().any(|&(class, kind)| {
                    class == fault.class() && current_name(kind) == current_name(&fault.kind())
                });
                !is_unsupported && (options.has_primaries || !fault.depends_on_primaries())
            });
            let fault = fault.unwrap_or_else(draw);
            points.retain(|point| *point != fault.kind());
            let kill = if let FaultSpec::Pattern(pattern) = &request.spec {
                pattern_kill(*pattern, &fault)
            } else {
                None
            };
            steps.push(step_of(request, at, hold, fault));
            steps.extend(
                kill.map(|kill| step_of(request, at + PATTERN_KILLS_AFTER_MS, PATTERN_DOWN_MS, kill)),
            );
            at += hold + rng.random_range(interval / 5..=interval * 4 / 5);
        }
    }
    steps.sort_by_key(|step| step.at_ms);
    avoid_down_nodes(&mut steps, nodes, seed);
    steps
}

fn step_of(request: &Request, at_ms: u64, for_ms: u64, fault: Fault) -> Step {
    let amount = if let FaultSpec::OnNodes(spec) = &request.spec { spec.amount } else { None };
    Step {
        status: amount.filter(|_| fault.kind() == crate::faults::kinds::network::STATUS).map(|it| it as u16),
        among: request.place.clone(),
        full_length: request.settings.length_ms.is_some(),
        share: request.settings.share,
        ..Step::new(0, at_ms, for_ms, fault)
    }
}

/// Groups the standard specs into tracks, each with its random stream: one per class and one for all patterns.
fn tracks(faults: &[Request]) -> Vec<(u64, Vec<&Request>)> {
    let is_pattern = |request: &&Request| matches!(request.spec, FaultSpec::Pattern(_));
    let mut tracks: Vec<(u64, Vec<&Request>)> = FaultClass::standard()
        .map(|class| {
            let specs = faults.iter().filter(|it| !is_pattern(it) && it.spec.classes() == [class]);
            (1 + class as u64, specs.collect())
        })
        .collect();
    tracks.push((PATTERN_STREAM, faults.iter().filter(is_pattern).collect()));
    tracks
}

/// Returns the kill that follows the partition `cut` in a pattern.
fn pattern_kill(pattern: Pattern, cut: &Fault) -> Option<Fault> {
    match (pattern, cut) {
        (Pattern::Coup, _) => Some(Fault::Kill { aim: NodeSelector::Followers, nodes: None }),
        (Pattern::HalfOpen, Fault::Partition { grudge: Some(partition), .. }) => {
            Some(Fault::Kill { aim: NodeSelector::One, nodes: Some(partition.smaller_side()) })
        }
        (Pattern::HalfOpen, _) => None,
    }
}

/// Moves a fault to other nodes if earlier faults keep all of its servers down, because it would have no
/// effect.
fn avoid_down_nodes(steps: &mut [Step], nodes: &[String], seed: u64) {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    rng.set_stream(RESELECTION_STREAM);
    let mut running: Vec<usize> = Vec::new();
    for at in 0..steps.len() {
        let (before, now) = steps.split_at_mut(at);
        let Some(step) = now.first_mut() else { return };
        running.extend(at.checked_sub(1));
        running.retain(|other| before[*other].at_ms + before[*other].for_ms > step.at_ms);
        let Some(selected) = step.fault.nodes().filter(|_| step.fault.needs_servers()) else { continue };
        let still = running.iter().map(|other| &before[*other]);
        let down: Vec<&String> = still
            .filter(|other| other.fault.brings_down())
            .flat_map(|other| other.fault.nodes().unwrap_or_default())
            .collect();
        if selected.iter().any(|node| !down.contains(&node)) {
            continue;
        }
        let candidates = step.among.as_ref().map_or(nodes, |place| &place.nodes);
        let up: Vec<&String> = candidates.iter().filter(|node| !down.contains(node)).collect();
        let mut others: Vec<String> =
            up.choose_multiple(&mut rng, selected.len()).map(|&node| node.clone()).collect();
        if !others.is_empty() {
            others.sort();
            step.fault = step.fault.clone().on(others);
        }
    }
}

/// Returns the random stream of the track for a fault that is requested by name.
fn named_track(spec: &NamedSpec) -> u64 {
    match &spec.fault {
        _ if spec.placement == Placement::WithIsolation => 71,
        // Each such class has its own track, on the even streams from 70 up.
        fault if fault.is_on_nodes() => {
            70 + 2 * FaultClass::named_on_nodes().take_while(|class| *class != fault.class()).count() as u64
        }
        Fault::Shuffle(_) => 69,
        Fault::PauseClient(_) => 61,
        Fault::KillClient(_) => 62,
        Fault::Process(fault) => 63 + fault.class as u64,
        // Commands, drills and rolling restarts share a track, because one could be credited with the effect of
        // another.
        _ => 60,
    }
}

fn draw_named_track(
    options: &ScheduleOptions,
    specs: Vec<(&NamedSpec, &Request)>,
    nodes: &[String],
    rng: &mut ChaCha8Rng,
    steps: &mut Vec<Step>,
) {
    let limit = options.time_limit.as_millis() as u64;
    let interval = (options.interval.as_millis() as u64).max(10);
    if let Some((spec, request)) = specs.iter().find(|(spec, _)| spec.placement == Placement::Throughout) {
        return steps.push(step_of(request, 0, spec.for_ms.unwrap_or(limit), spec.draw(nodes, rng)));
    }
    if specs.iter().all(|(spec, _)| spec.placement == Placement::WithIsolation) {
        let isolations = steps.iter().filter(|step| {
            matches!(&step.fault, Fault::Partition { kind, .. } if kind == PartitionKind::Primaries.name())
        });
        let added: Vec<Step> = isolations
            .zip(specs.iter().cycle())
            .map(|(cut, (spec, request))| {
                step_of(
                    request,
                    cut.at_ms,
                    spec.for_ms.unwrap_or(cut.for_ms),
                    spec.draw(request.nodes(nodes), rng),
                )
            })
            .take(MAX_STEPS.saturating_sub(steps.len()))
            .collect();
        return steps.extend(added);
    }
    let mut at_ms = rng.random_range(interval / 5..=interval);
    let mut deck = Vec::new();
    while steps.len() < MAX_STEPS {
        if deck.is_empty() {
            deck.clone_from(&specs);
            deck.shuffle(rng);
        }
        let Some((spec, request)) = deck.pop() else { break };
        let nodes = request.nodes(nodes);
        let mut for_ms = spec.for_ms.unwrap_or_else(|| rng.random_range(interval * 2 / 5..=interval * 6 / 5));
        if at_ms + for_ms > limit {
            break;
        }
        steps.push(step_of(request, at_ms, for_ms, spec.draw(nodes, rng)));
        if let (Placement::BeforeTheOthers, Fault::Process(first)) = (spec.placement, &spec.fault) {
            // The old primary is down, so this step does not hold it.
            let others =
                ProcessFault { aim: NodeSelector::All, nodes: Some(nodes.to_vec()), ..first.clone() };
            let later = for_ms - for_ms / 8;
            for_ms = (2 * for_ms).min(limit - at_ms);
            steps.push(step_of(request, at_ms + later, (for_ms - later).max(1), Fault::Process(others)));
        }
        at_ms += for_ms + rng.random_range(interval / 5..=interval * 4 / 5);
    }
}

/// Drops the steps that would start while `max` faults are active.
fn limit_concurrency(mut steps: Vec<Step>, max: usize) -> Vec<Step> {
    let mut ends: Vec<u64> = Vec::new();
    steps.retain(|step| {
        ends.retain(|end| *end > step.at_ms);
        let has_room = ends.len() < max;
        ends.extend(has_room.then_some(step.at_ms + step.for_ms));
        has_room
    });
    steps
}
