//! Shrinks a simulated failure. Runs are cheap and exact, so one failure with any seed accepts a cut.

use std::collections::HashSet;
use std::ops::ControlFlow;

use super::cuts::{CUTS, Cut, keeps_meaning};
use super::{Best, Shrinker, Tried, moves, seeds};
use crate::drivers::failure_search::scenario::Scenario;
use crate::drivers::suite::rate::Rate;

/// The runs that measure the rate of the result, and the fewest once the budget is spent.
const RUNS: u32 = 200;
const MIN_RUNS: u32 = 10;
/// A rare failure gets more runs, until it has recurred this often.
const ENOUGH_FAILURES: u32 = 5;
/// The same for the scenario before shrinking, once the budget is spent.
const FEW_FAILURES: u32 = 2;
const MAX_RUNS: u32 = 5000;
/// The work for a cut, in operations. It grows whenever no cut succeeds.
const EFFORTS: [f64; 5] = [4e3, 16e3, 64e3, 256e3, 1024e3];
/// The share of the budget that is left for measuring the rate.
const RESERVE: f64 = 0.15;

pub(super) fn shrink(shrinker: &Shrinker<'_>) -> Result<Best, String> {
    let mut best = reproduce(shrinker)?;
    let original = best.scenario.clone();
    for effort in EFFORTS {
        moves::shrink(shrinker, &mut best, &|| has_time(shrinker))?;
        let mut rejected = HashSet::new();
        while improve(shrinker, &mut best, effort, &mut rejected)? {}
    }
    // The runs that accepted the last cut are a biased sample, so the rate is measured afresh.
    let others = best.scenario.with_seed(best.scenario.seed().wrapping_add(1_000_000));
    let is_late = || shrinker.began.elapsed() >= shrinker.budget;
    let is_enough = |rate: Rate| {
        rate.runs >= RUNS && rate.failures >= ENOUGH_FAILURES || rate.runs >= MIN_RUNS && is_late()
    };
    let measured = try_until(shrinker, &others, MAX_RUNS, &is_enough).rate;
    if measured.runs > 0 {
        (best.rate, best.is_measured) = (measured, true);
    }
    // Cuts leave no slack, so a mere change of timing can hide the small failure but not the original one.
    let is_enough = |rate: Rate| rate.failures >= if is_late() { FEW_FAILURES } else { ENOUGH_FAILURES };
    let rate = try_until(shrinker, &original.with_seed(others.seed()), RUNS, &is_enough).rate;
    best.original = Some((original, rate));
    Ok(best)
}

fn reproduce(shrinker: &Shrinker<'_>) -> Result<Best, String> {
    let (starts, mut runs, mut trouble) = (&shrinker.start.scenarios, 0, None);
    for (number, start) in starts.iter().enumerate() {
        let most = if number + 1 == starts.len() { RUNS } else { 1 };
        let is_decided = |rate: Rate| rate.failures > 0 || shrinker.began.elapsed() >= shrinker.budget / 2;
        let tried = try_until(shrinker, start, most, &is_decided);
        (runs, trouble) = (runs + tried.rate.runs, tried.trouble.clone().or(trouble));
        if let Some(best) = shrinker.accept("the schedule of the run", tried)? {
            return Ok(best);
        }
    }
    Err(match trouble {
        Some(reason) if runs == 0 => format!("cannot repeat the run: {reason}"),
        None if runs == 0 => "not tried: no run ended within the budget; raise --budget".to_owned(),
        _ => format!(
            "{} did not recur in {runs} runs; raise --budget, or shrink a run that fails more often",
            shrinker.start.wanted
        ),
    })
}

fn has_time(shrinker: &Shrinker<'_>) -> bool {
    !shrinker.interrupt.is_raised() && shrinker.began.elapsed() < shrinker.budget.mul_f64(1.0 - RESERVE)
}

/// Tries every kind of cut, each until it no longer succeeds. Returns whether any did.
fn improve(
    shrinker: &Shrinker<'_>,
    best: &mut Best,
    effort: f64,
    rejected: &mut HashSet<String>,
) -> Result<bool, String> {
    let has_time = || has_time(shrinker);
    let mut has_improved = false;
    for cuts in CUTS {
        'again: loop {
            for cut in cuts(&best.scenario, &best.moment) {
                if !has_time() {
                    return Ok(false);
                }
                let is_allowed = keeps_meaning(&shrinker.start.wanted, &best.scenario, &cut.scenario);
                if !is_allowed || cut.scenario.plan().is_err() || !rejected.insert(cut.key()) {
                    continue;
                }
                let Cut { name, scenario, .. } = cut;
                let tried = try_until(shrinker, &scenario, tries(&scenario, effort), &|rate| {
                    rate.failures > 0 || !has_time()
                });
                if let Some(better) = shrinker.accept(&name, tried)? {
                    (*best, has_improved) = (better, true);
                    continue 'again;
                }
            }
            break;
        }
    }
    if !has_improved {
        let tried = try_until(shrinker, &best.scenario, tries(&best.scenario, effort), &|_| !has_time());
        let smallest = tried.failure.as_ref().and_then(|(_, sample)| shrinker.moment(sample));
        if smallest.is_some_and(|moment| moment.operations < best.moment.operations) {
            (*best, has_improved) =
                (shrinker.accept("another seed", tried)?.ok_or("the failure is gone")?, true);
        }
    }
    Ok(has_improved)
}

/// Runs a scenario with its own seed and the following ones, until `is_decided` or `most` runs are done.
fn try_until(
    shrinker: &Shrinker<'_>,
    scenario: &Scenario,
    most: u32,
    is_decided: &dyn Fn(Rate) -> bool,
) -> Tried {
    let mut tried = Tried::default();
    shrinker.perform(
        shrinker.limit,
        seeds(scenario, most).map(|run| ((), run)),
        |(), scenario, sample, _| {
            shrinker.count(&mut tried, scenario, sample);
            if is_decided(tried.rate) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        },
    );
    tried
}

/// Returns how many runs of a scenario are worth this many operations.
fn tries(scenario: &Scenario, effort: f64) -> u32 {
    // The start costs as much as 100 operations, and the heartbeats of a second as much as 30.
    let cost = 100.0 + (scenario.args.rate + 30.0) * scenario.args.time_limit.as_secs_f64();
    (effort / cost).max(2.0) as u32
}
