//! Tells a lost bucket from one that a restarted cluster does not know yet.
//!
//! A new metadata leader denies every stream until it has replayed its log. A bucket that is created in that
//! moment is assigned twice, and NATS 2.10 then takes no write for it again.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

/// A replay takes milliseconds, and far less than this on a busy machine.
const PATIENCE: Duration = Duration::from_secs(3);

/// Since when the servers have denied the bucket. All connections of a run share it.
#[derive(Default)]
pub(super) struct Absence {
    since: Mutex<Option<Instant>>,
}

impl Absence {
    /// Notes that a server has denied the bucket, and says whether that has lasted too long for a replay.
    pub(super) fn confirms_loss(&self, now: Instant) -> bool {
        let mut since = self.since.lock().unwrap_or_else(PoisonError::into_inner);
        now.duration_since(*since.get_or_insert(now)) >= PATIENCE
    }

    /// Notes that a server has not denied the bucket.
    pub(super) fn end(&self) {
        *self.since.lock().unwrap_or_else(PoisonError::into_inner) = None;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_denial_is_a_loss() {
        let absence = Absence::default();
        let start = Instant::now();
        assert!(!absence.confirms_loss(start));
        absence.end();
        assert!(!absence.confirms_loss(start + PATIENCE));
        assert!(absence.confirms_loss(start + 2 * PATIENCE));
    }
}
