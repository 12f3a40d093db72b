//! Derives from the attempts at one job what the rules of the checker ask about.

use super::JobPromise;
use super::event::JobState;
use super::ledger::Attempt;

/// Two attempts in the order of their starts.
pub(super) type Pair = [Attempt; 2];

/// What became of one job.
#[derive(Default)]
pub(super) struct Life {
    pub(super) first: Option<Attempt>,
    pub(super) last: Option<Attempt>,
    /// The first two attempts.
    pub(super) repeat: Option<Pair>,
    /// The first two attempts that had their effect.
    pub(super) two_effects: Option<Pair>,
    /// The first attempt that started while another was certainly running, after that other one.
    pub(super) overlap: Option<Pair>,
    /// The attempt whose end is the earliest to finish the job.
    pub(super) finish: Option<Attempt>,
    /// The first attempt that never ended.
    pub(super) open: Option<Attempt>,
    /// The first attempt that failed, died or was aborted.
    pub(super) interrupted: Option<Attempt>,
}

impl Life {
    /// `attempts` are in the order of their starts.
    pub(super) fn of(attempts: &[Attempt], promise: JobPromise) -> Life {
        let mut effects = attempts.iter().copied().filter(|attempt| attempt.state == JobState::Done);
        let interrupted = attempts.iter().copied().find(Attempt::is_interrupted);
        let in_doubt = attempts.iter().copied().find(Attempt::is_in_doubt);
        let finishes = |attempt: &Attempt| match attempt.state {
            JobState::Done => true,
            // Starts are compared, because a death can be recorded after the skip that follows it.
            JobState::Skipped if promise == JobPromise::OneEffect => {
                in_doubt.is_some_and(|earlier| earlier.start < attempt.end)
            }
            JobState::Skipped => true,
            JobState::Started | JobState::Failed | JobState::Died | JobState::Aborted => false,
        };
        Life {
            first: attempts.first().copied(),
            last: attempts.last().copied(),
            repeat: attempts.first_chunk().copied(),
            two_effects: effects.next().zip(effects.next()).map(Pair::from),
            overlap: overlap(attempts),
            finish: attempts.iter().copied().filter(finishes).min_by_key(|attempt| attempt.end),
            open: attempts.iter().copied().find(|attempt| attempt.state == JobState::Started),
            interrupted,
        }
    }
}

fn overlap(attempts: &[Attempt]) -> Option<Pair> {
    // Until there is an overlap, each reported end is later than the one before it.
    let mut latest: Option<Attempt> = None;
    for &attempt in attempts {
        if let Some(running) = latest.filter(|earlier| attempt.start < earlier.end) {
            return Some([running, attempt]);
        }
        if attempt.has_reported_end() {
            latest = Some(attempt);
        }
    }
    None
}
