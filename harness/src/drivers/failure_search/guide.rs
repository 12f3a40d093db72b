//! Keeps the schedules that reached new states of the cluster, and varies them.
//!
//! This is coverage-guided fuzzing with abstract states as the coverage, as in Mallory (Meng et al., CCS 2023).

use serving::simulator::Stream;

use super::scenario::Scenario;
use crate::faults::{Step, Trigger};

/// Older schedules are forgotten: their states have been varied enough.
const MAX_KEPT: usize = 256;
/// One in this many runs has a newly drawn schedule.
const FRESH_ONE_IN: u64 = 4;
const MAX_CHANGES: u64 = 4;
const MAX_STEPS: usize = 200;

#[derive(Default)]
pub(super) struct Guide {
    /// Each schedule with the number of states that it found first.
    kept: Vec<(Vec<Step>, u64)>,
}

impl Guide {
    /// Notes that a run with these steps reached new states.
    pub(super) fn keep(&mut self, steps: Vec<Step>, new_states: usize) {
        if self.kept.len() == MAX_KEPT {
            self.kept.remove(0);
        }
        self.kept.push((steps, new_states as u64));
    }

    /// Returns a variation of a kept schedule, or `None` to run `fresh` as it is. `drawn` are its steps.
    pub(super) fn vary(&self, fresh: &Scenario, drawn: &[Step], has_primaries: bool) -> Option<Scenario> {
        let mut random = Stream::new(fresh.seed(), "guide");
        if drawn.is_empty() || random.within(0..FRESH_ONE_IN) == 0 {
            return None;
        }
        // The first runs find many states merely by being first, so later ones weigh more.
        let weight = |(age, (_, states)): (usize, &(_, u64))| (age as u64 + 1) * (1 + states.isqrt());
        let mut left = random.within(0..self.kept.iter().enumerate().map(weight).sum());
        let is_chosen = |entry: &(usize, &(Vec<Step>, u64))| {
            left.checked_sub(weight(*entry)).map(|rest| left = rest).is_none()
        };
        let mut steps = self.kept.iter().enumerate().find(is_chosen)?.1.0.clone();
        let limit = fresh.args.time_limit.as_millis() as u64;
        for _ in 0..=random.within(0..MAX_CHANGES) {
            change(&mut steps, drawn, limit, has_primaries, &mut random);
        }
        steps.retain(|step| step.at_ms < limit);
        steps.truncate(MAX_STEPS);
        for (id, step) in steps.iter_mut().enumerate() {
            (step.id, step.for_ms) = (id as u64, step.for_ms.clamp(1, limit - step.at_ms));
        }
        Some(fresh.with_steps(steps))
    }
}

/// Uses only the faults that the user has asked for.
fn change(steps: &mut Vec<Step>, drawn: &[Step], limit: u64, has_primaries: bool, random: &mut Stream) {
    let other = drawn[random.within(0..drawn.len() as u64) as usize].clone();
    let at = random.within(0..steps.len() as u64) as usize;
    let Some(step) = steps.get_mut(at) else { return steps.push(other) };
    let (start, length) = (step.at_ms, step.for_ms);
    match random.within(0..7) {
        0 => step.fault = other.fault,
        1 => step.for_ms = random.within(length / 4..length * 2),
        2 => step.at_ms = random.within(start.saturating_sub(length / 2)..start + length / 2),
        // Another fault begins during this one, or just as it is healed.
        3 => steps.push(Step { at_ms: random.within(start..start + length), ..other }),
        4 => steps.push(Step { at_ms: start + length, ..other }),
        // Another fault strikes at the election or restart that this one causes.
        5 => {
            let awaits_restart = step.fault.brings_down() && (!has_primaries || random.within(0..2) == 0);
            let after = if awaits_restart {
                Some(Trigger::Recovery)
            } else {
                has_primaries.then_some(Trigger::NewPrimary)
            };
            let delay_ms = if after.is_some() { random.within(0..8).pow(2) } else { 0 };
            steps.push(Step { at_ms: start + 1, for_ms: length + other.for_ms, after, delay_ms, ..other });
        }
        // The faults that overlap this one happen again at another time.
        _ => {
            let to = random.within(0..limit);
            let overlapping = steps.iter().filter(|it| (start..start + length).contains(&it.at_ms));
            let copies: Vec<Step> =
                overlapping.map(|it| Step { at_ms: it.at_ms - start + to, ..it.clone() }).collect();
            steps.retain(|it| !(to..to + length).contains(&it.at_ms));
            steps.extend(copies);
        }
    }
}
