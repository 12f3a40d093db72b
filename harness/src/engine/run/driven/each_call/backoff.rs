//! The pauses between the trials that wait for a lease to expire, or for a circuit breaker to close.

use std::time::Duration;

const FIRST_PAUSE: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Default)]
pub(super) struct Backoff {
    /// The sum of the earlier pauses.
    pub(super) waited: Duration,
    /// The time before the next trial.
    pub(super) pause: Duration,
}

impl Backoff {
    /// Notes that a trial has come too early. Returns whether the limit leaves time for another one.
    pub(super) fn lengthen(&mut self, limit: Duration) -> bool {
        self.waited += self.pause;
        self.pause = (2 * self.pause).max(FIRST_PAUSE).min(limit.saturating_sub(self.waited));
        !self.pause.is_zero()
    }
}
