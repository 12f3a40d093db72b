//! Derives from the attempts at one job what the rules of the checker ask about.

use super::JobPromise;
use super::event::JobState;
use super::ledger::{Attempt, Effects};

/// Two attempts in the order of their starts.
pub(super) type Pair = [Attempt; 2];

/// Whether a job has had its effect.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Fate {
    Finished,
    /// Only a list of the effects could tell.
    Unproven,
    Unfinished,
}

/// What became of one job.
pub(super) struct Life {
    pub(super) fate: Fate,
    pub(super) effects: Option<Effects>,
    pub(super) first: Option<Attempt>,
    pub(super) last: Option<Attempt>,
    /// The first two attempts.
    pub(super) repeat: Option<Pair>,
    /// The number of attempts that were done or skipped.
    pub(super) runs: usize,
    /// The first two attempts that were done, unless the list of effects has fewer.
    pub(super) two_effects: Option<Pair>,
    /// The first attempt that worked while another did, after that other one.
    pub(super) overlap: Option<Pair>,
    /// The attempt whose end is the earliest to say that the job is finished.
    pub(super) finish: Option<Attempt>,
    /// The first attempt that never ended.
    pub(super) open: Option<Attempt>,
    /// The first attempt that failed, died or was aborted.
    pub(super) interrupted: Option<Attempt>,
}

impl Life {
    /// `attempts` are in the order of their starts.
    pub(super) fn of(attempts: &[Attempt], effects: Option<Effects>, promise: JobPromise) -> Life {
        let with_state = |state| attempts.iter().copied().filter(move |attempt| attempt.state == state);
        let in_doubt = attempts.iter().copied().find(Attempt::is_in_doubt);
        // Starts are compared, because a death can be recorded after the skip that follows it.
        let is_explained = |skip: &Attempt| in_doubt.is_some_and(|earlier| earlier.start < skip.end);
        let skips = with_state(JobState::Skipped);
        let claims = with_state(JobState::Done).chain(skips.clone().filter(is_explained));
        let runs = with_state(JobState::Done).count() + skips.count();

        // A list says nothing about an attempt that ended after it was asked for.
        let is_unlisted = |attempt: &Attempt| effects.is_none_or(|list| list.asked_at < attempt.end);
        let has_effect = effects.is_some_and(|list| list.count > 0 || list.had_one_before && runs > 0);
        let fate = if has_effect || with_state(JobState::Done).any(|it| is_unlisted(&it)) {
            Fate::Finished
        } else if claims.clone().any(|it| is_unlisted(&it)) {
            Fate::Unproven
        } else {
            Fate::Unfinished
        };

        let mut done = with_state(JobState::Done);
        // An idempotent job may do its work again, and still have one effect.
        let may_have_two = effects.is_none_or(|list| list.count > 1);
        Life {
            fate,
            effects,
            first: attempts.first().copied(),
            last: attempts.last().copied(),
            repeat: attempts.first_chunk().copied(),
            runs,
            two_effects: done.next().zip(done.next()).map(Pair::from).filter(|_| may_have_two),
            overlap: overlap(attempts, promise),
            finish: claims.min_by_key(|attempt| attempt.end),
            open: with_state(JobState::Started).next(),
            interrupted: attempts.iter().copied().find(Attempt::is_interrupted),
        }
    }
}

fn overlap(attempts: &[Attempt], promise: JobPromise) -> Option<Pair> {
    // An attempt that died may have been about to skip the job. So may an idempotent one that failed.
    let has_worked = |attempt: &&Attempt| match attempt.state {
        JobState::Done => true,
        JobState::Failed => promise != JobPromise::OneEffect,
        JobState::Started | JobState::Skipped | JobState::Died | JobState::Aborted => false,
    };
    // Until there is an overlap, each end is later than the one before it.
    let mut latest: Option<Attempt> = None;
    for &attempt in attempts.iter().filter(has_worked) {
        if let Some(running) = latest.filter(|earlier| attempt.start < earlier.end) {
            return Some([running, attempt]);
        }
        latest = Some(attempt);
    }
    None
}
