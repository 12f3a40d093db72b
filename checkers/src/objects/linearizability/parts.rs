//! Splits the history of one object into parts that can be searched in parallel.
//!
//! A long history is cut where few calls are in flight. If every candidate configuration at a cut leads
//! to the same frontier a few operations later, that frontier is exact whatever came before (unless the
//! previous part is invalid). Each part is searched from its starting frontier, and the history is
//! linearizable if and only if every part is. This generalizes splitting at quiescent points, which are
//! rare on a busy object.
//!
//! Neither the cuts nor the result depend on the number of threads.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash};
use std::sync::atomic::{AtomicUsize, Ordering};

use super::bits::{Bits, Wide};
use super::coalesce::{CandidateStates, Window, same};
use super::explain::{Answer, add_nearby_calls};
use super::lookahead::Lookahead;
use super::parallel::map;
use super::problem::{Cursor, Problem};
use super::search::{Configuration, Frontier, Limits};
use super::solve::{Part, SEARCH, Solved, solve_part};
use super::sweep::{Reached, Step, Sweep};
use crate::basics::hash::FastHash;
use crate::checking::model::Model;

/// The approximate minimum number of calls in a part.
const CALLS: usize = if cfg!(test) { 20 } else { 20_000 };
/// The maximum number of parts, which bounds their memory.
const PARTS: usize = 64;
/// The number of events to scan for a point with few calls in flight.
const QUIET_SCAN: usize = 256;
/// The sweeps must coincide within this many events after a cut.
const HORIZON: usize = 512;
/// The step limit for one cut, well below the cost of searching a part.
const STEPS: u64 = 5_000;
/// The maximum number of candidate configurations at a cut.
const ROOTS: usize = 512;
/// The memory limit for one frontier while cutting.
const BYTES: usize = 4 << 20;
/// After this many consecutive failed cuts, the rest of the history is one part.
const MAX_FAILED_CUTS: usize = 3;

/// The starting frontier of each part.
type Cuts<B, S> = Vec<Frontier<B, S>>;

/// Checks one object, searching its parts on up to `threads` threads.
pub(super) fn solve<M: Model>(problem: &Problem<'_, M>, limits: &Limits<'_>, threads: usize) -> Solved<M> {
    let mut solved = match problem.bits_needed() {
        0..=64 => solve_with::<M, u64>(problem, limits, threads),
        _ => solve_with::<M, Wide>(problem, limits, threads),
    };
    if let Answer::NotLinearizable(refutation) = &mut solved.answer {
        add_nearby_calls(problem, refutation);
    }
    solved
}

fn solve_with<M: Model, B: Bits>(problem: &Problem<'_, M>, limits: &Limits<'_>, threads: usize) -> Solved<M> {
    let lookahead = Lookahead::of(problem);
    let (cuts, cutting) = cuts::<M, B>(problem, limits);
    let rest = Limits { steps: limits.steps.saturating_sub(cutting), ..*limits };
    let steps = match solve_parts(problem, lookahead.as_ref(), &cuts, &rest, threads) {
        Ok(solved) => return Solved { steps: solved.steps + cutting, ..solved },
        Err(steps) => steps + cutting,
    };
    let begin: Frontier<B, M::State> = Frontier::first(problem);
    let whole = Part { known: &[begin], end: problem.events.len() };
    let rest = Limits { steps: limits.steps.saturating_sub(steps), ..*limits };
    let mut solved = solve_part(problem, lookahead.as_ref(), &whole, &rest);
    solved.steps += steps;
    solved
}

/// Returns the cuts and the steps taken. A history that is short or cannot be cut has one part.
fn cuts<M: Model, B: Bits>(problem: &Problem<'_, M>, limits: &Limits<'_>) -> (Cuts<B, M::State>, u64) {
    let events = problem.events.len();
    let parts = (problem.calls.len() / CALLS).min(PARTS);
    let mut cuts = vec![Frontier::first(problem)];
    if parts < 2 || problem.model.any_other().is_none() {
        return (cuts, 0);
    }
    let mut windows: Vec<Window<B>> = Vec::new();
    let mut cursor = Cursor::<B>::start(problem);
    for part in 1..parts {
        let from = (events as u128 * part as u128 / parts as u128) as usize;
        cursor.go_to(problem, from.max(cursor.layer));
        let Some(quiet) = quiet(problem, &mut cursor) else { break };
        let end = (quiet.layer + HORIZON).min(events - 1);
        windows.push(Window { begin: quiet, end });
    }
    let Some(candidates) = CandidateStates::new(problem, &windows) else { return (cuts, 0) };
    let mut failed_cuts = 0;
    let mut steps = 0;
    for (at, window) in windows.iter().enumerate() {
        if failed_cuts == MAX_FAILED_CUTS || steps >= limits.steps || limits.stopped() {
            break;
        }
        let roots = candidates.at(at, &window.begin, ROOTS);
        let cut =
            roots.and_then(|roots| meet(problem, window, roots, &candidates.any_other, limits, &mut steps));
        failed_cuts = if cut.is_some() { 0 } else { failed_cuts + 1 };
        if let Some(cut) = cut
            && cuts.last().is_some_and(|last| last.layer() < cut.layer())
        {
            cuts.push(cut);
        }
    }
    (cuts, steps)
}

/// Returns the nearby cursor with the fewest calls in flight. Returns `None` after an optional call was
/// invoked, because its use depends on the whole past.
fn quiet<M: Model, B: Bits>(problem: &Problem<'_, M>, cursor: &mut Cursor<B>) -> Option<Cursor<B>> {
    let mut best: Option<(usize, Cursor<B>)> = None;
    let end = (cursor.layer + QUIET_SCAN).min(problem.events.len());
    while cursor.layer < end && cursor.optional == 0 {
        let in_flight = cursor.in_flight.len();
        if best.as_ref().is_none_or(|(least, _)| in_flight < *least) {
            best = Some((in_flight, cursor.clone()));
        }
        if in_flight == 0 {
            break;
        }
        cursor.forward(problem);
    }
    best.map(|(_, cursor)| cursor)
}

/// Returns the first frontier in the window that is the same for all surviving `roots`.
fn meet<M: Model, B: Bits>(
    problem: &Problem<'_, M>,
    window: &Window<B>,
    roots: Vec<Configuration<B, M::State>>,
    any_other: &M::State,
    limits: &Limits<'_>,
    spent: &mut u64,
) -> Option<Frontier<B, M::State>> {
    let cursor = &window.begin;
    let mut sweeps: Vec<Sweep<'_, '_, M, B>> = roots
        .into_iter()
        .map(|root| Sweep::from(problem, Frontier { cursor: cursor.clone(), all: vec![root] }))
        .collect();
    let most = *spent + STEPS;
    for event in problem.events.iter().take(window.end).skip(cursor.layer) {
        let mut failed = limits.stopped();
        sweeps.retain_mut(|sweep| {
            if failed {
                return false;
            }
            let before = sweep.steps;
            let steps = before + most.saturating_sub(*spent);
            let step = sweep.step(&Limits { steps, bytes: BYTES, stop: limits.stop });
            *spent += sweep.steps - before;
            failed |= matches!(step, Step::Interrupted(_)) || *spent >= most;
            matches!(step, Step::Passed)
        });
        if failed {
            return None;
        }
        if !event.returns {
            continue;
        }
        merge(&mut sweeps);
        if let [one] = &sweeps[..] {
            // A frontier that still contains the placeholder state is not exact.
            let real = one.reached.iter().all(|reached| reached.configuration.state != *any_other);
            if real && one.cursor.optional == 0 {
                #[cfg(test)]
                tests::CUT.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
                return Some(one.frontier());
            }
        }
    }
    None
}

/// Removes sweeps with duplicate frontiers.
fn merge<M: Model, B: Bits>(sweeps: &mut Vec<Sweep<'_, '_, M, B>>) {
    let mut alike: HashMap<u64, Vec<usize>, FastHash> = HashMap::default();
    let mut at = 0;
    while at < sweeps.len() {
        let others = alike.entry(fingerprint(&sweeps[at].reached)).or_default();
        if others.iter().any(|&other| same(&sweeps[other].reached, &sweeps[at].reached)) {
            sweeps.swap_remove(at);
        } else {
            others.push(at);
            at += 1;
        }
    }
}

/// Returns an order-independent hash of a frontier.
fn fingerprint<B: Bits, S: Clone + Eq + Hash>(reached: &[Reached<B, S>]) -> u64 {
    let hash = FastHash::default();
    reached.iter().fold(0, |all, reached| hash.hash_one(&reached.configuration).wrapping_add(all))
}

/// Searches the parts between the cuts. If the result is undecided, returns the steps taken as the
/// error.
fn solve_parts<M: Model, B: Bits>(
    problem: &Problem<'_, M>,
    lookahead: Option<&Lookahead<M>>,
    cuts: &Cuts<B, M::State>,
    limits: &Limits<'_>,
    threads: usize,
) -> Result<Solved<M>, u64> {
    if cuts.len() < 2 {
        return Err(0);
    }
    let threads = threads.clamp(1, cuts.len());
    let steps = limits.steps / cuts.len() as u64;
    let each = Limits { steps, bytes: limits.bytes / threads, ..*limits };
    let refuted = AtomicUsize::new(usize::MAX);
    let solved: Vec<Option<Solved<M>>> = map(threads, cuts.len(), |at| {
        // Skip the parts after an invalid one.
        if refuted.load(Ordering::Relaxed) < at {
            return None;
        }
        let end = cuts.get(at + 1).map_or(problem.events.len(), Frontier::layer);
        let solved = solve_part(problem, lookahead, &Part { known: &cuts[..=at], end }, &each);
        if matches!(solved.answer, Answer::NotLinearizable(_)) {
            refuted.fetch_min(at, Ordering::Relaxed);
        }
        Some(solved)
    });
    let mut steps = 0;
    let mut by = SEARCH;
    for solved in solved.into_iter().flatten() {
        steps += solved.steps;
        by = if by == SEARCH { solved.by } else { by };
        match solved.answer {
            Answer::Linearizable => {}
            Answer::NotLinearizable(_) => return Ok(Solved { steps, by, ..solved }),
            Answer::Unknown { .. } => return Err(steps),
        }
    }
    Ok(Solved { answer: Answer::Linearizable, steps, by })
}

#[cfg(test)]
mod tests;
