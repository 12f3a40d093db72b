//! Keeps the first round within its time: if the system recovers slowly, the least revealing steps are left out.

use std::collections::VecDeque;
use std::time::Duration;

use crate::faults::schedule::Step;

/// The progress of the round.
#[derive(Default)]
pub(super) struct Round {
    begun: u32,
    /// For how long its steps have waited for a recovery.
    waited: Duration,
    /// Whether the latest step that has begun belongs to it.
    pub(super) is_current: bool,
}

impl Round {
    pub(super) fn note_start(&mut self, step: &Step, waited: Duration) {
        self.is_current = step.is_in_first_round();
        if self.is_current {
            // The first step waits for the start of the load, which does not recur.
            self.waited += if self.begun > 0 { waited } else { Duration::ZERO };
            self.begun += 1;
        }
    }

    /// Returns whether `left` suffices for the next step, and for the later ones that matter more.
    pub(super) fn has_time_for_next(&self, pending: &VecDeque<Step>, left: Duration) -> bool {
        let Some(next) = pending.front() else { return true };
        let usual_wait = self.waited / self.begun.saturating_sub(1).max(1);
        // A step that awaits a recovery outside the round tests a promise.
        let matters_more = |step: &Step| {
            step.first_round_rank.map_or(step.awaits_recovery, |it| Some(it) < next.first_round_rank)
        };
        let counted = (0..pending.len()).filter(|at| *at == 0 || matters_more(&pending[*at]));
        counted.map(|at| slot(pending, at) + usual_wait).sum::<Duration>() <= left
    }
}

/// Returns the planned time from the start of a pending step to that of the next one.
pub(super) fn slot(pending: &VecDeque<Step>, at: usize) -> Duration {
    let step = &pending[at];
    let until_next = pending.get(at + 1).map_or(0, |next| next.at_ms.saturating_sub(step.at_ms));
    Duration::from_millis(until_next.max(step.usual_length_ms()))
}
