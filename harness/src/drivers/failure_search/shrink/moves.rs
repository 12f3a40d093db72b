//! Shrinks a shuffle: writes its drawn moves down, and removes those that the failure does not need.
//!
//! A written move waits for its own step, so the others can go. It also repeats in a later version, whose shuffles
//! may draw differently.

use results::internal::plain_count;
use serving::internal::shuffle::{Deed, Move, Shuffle};

use super::{Best, Shrinker, Tried, cuts};
use crate::drivers::failure_search::sample::simulate;
use crate::drivers::failure_search::scenario::Scenario;

/// A pass that removes a move can make others needless.
const MAX_PASSES: usize = 4;

/// Does nothing unless the scenario has a shuffle.
pub(super) fn shrink(
    shrinker: &Shrinker<'_>,
    best: &mut Best,
    has_time: &dyn Fn() -> bool,
) -> Result<(), String> {
    if best.scenario.shuffle().is_none() || !has_time() {
        return Ok(());
    }
    let scenario = best.scenario.clone();
    attempt(shrinker, best, &scenario)?;
    for _ in 0..MAX_PASSES {
        let before = written(best).len();
        // A shorter run makes every later attempt cheaper.
        for cut in cuts::tail(&best.scenario, &best.moment) {
            let is_allowed = cuts::keeps_meaning(&shrinker.start.wanted, &best.scenario, &cut.scenario);
            if is_allowed
                && cut.scenario.shuffle().is_some()
                && has_time()
                && attempt(shrinker, best, &cut.scenario)?
            {
                break;
            }
        }
        for calmer in calmer_settings() {
            let settings = best.scenario.shuffle().cloned().unwrap_or_default();
            if calmer(&settings) != settings && has_time() {
                let scenario = best.scenario.with_shuffle(calmer(&settings));
                attempt(shrinker, best, &scenario)?;
            }
        }
        let mut size = written(best).len().div_ceil(2);
        while size > 0 && has_time() {
            remove_each(shrinker, best, size, has_time)?;
            size = (size / 2).min(written(best).len());
        }
        if written(best).len() == before {
            break;
        }
    }
    Ok(())
}

fn written(best: &Best) -> &[Move] {
    best.scenario.shuffle().map_or(&[], |settings| &settings.moves)
}

fn calmer_settings() -> [fn(&Shuffle) -> Shuffle; 5] {
    [
        |it| Shuffle {
            moves: it.moves.iter().filter(|made| made.does != Deed::Repeat).cloned().collect(),
            ..it.clone()
        },
        |it| Shuffle { loss_percent: 0, ..it.clone() },
        |it| Shuffle { latency_us: 0, ..it.clone() },
        |it| Shuffle { fsync_us: 0, ..it.clone() },
        |it| Shuffle { request_us: 0, ..it.clone() },
    ]
}

/// Tries to do without each group of this size. It begins with the last, whose removal changes the least.
fn remove_each(
    shrinker: &Shrinker<'_>,
    best: &mut Best,
    size: usize,
    has_time: &dyn Fn() -> bool,
) -> Result<(), String> {
    let mut end = written(best).len();
    while end > 0 && has_time() {
        let start = end.saturating_sub(size);
        let mut settings = best.scenario.shuffle().cloned().unwrap_or_default();
        settings.moves.drain(start..end);
        let scenario = best.scenario.with_shuffle(settings);
        attempt(shrinker, best, &scenario)?;
        end = start.min(written(best).len());
    }
    Ok(())
}

/// Returns whether a scenario fails with its own seed. It then becomes the best, with only the moves that it has made.
fn attempt(shrinker: &Shrinker<'_>, best: &mut Best, scenario: &Scenario) -> Result<bool, String> {
    let mut tried = Tried::default();
    // A new thread would have to start a user's program again.
    shrinker.count(&mut tried, scenario.clone(), simulate(scenario, shrinker.interrupt));
    let Some((scenario, sample)) = &mut tried.failure else { return Ok(false) };
    let made = sample.trace.shuffles.iter().flat_map(|shuffled| &shuffled.moves);
    let moves = Vec::from_iter(made.map(|(_, made)| made.clone()));
    let name = plain_count(moves.len(), "move");
    let settings = scenario.shuffle().cloned().unwrap_or_default();
    *scenario =
        scenario.with_shuffle(Shuffle { draws: false, themes: false, quorums: false, moves, ..settings });
    if let Some(better) = shrinker.accept(&name, tried)? {
        *best = better;
    }
    Ok(true)
}
