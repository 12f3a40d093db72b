//! A queue, a set behind workers and a system of jobs must all deliver something that was sent after healing.

use crate::record::final_wait::FinalWaitEvent;
use crate::record::recovery_wait::Undelivered;

/// What a run knows about a service that delivers later, when its wait for that ends.
#[derive(Clone, Copy)]
pub struct DeliverySeen {
    /// Whether its clients are served, and still nothing has arrived that they sent after healing.
    pub is_overdue: bool,
    /// Whether anything has ever arrived.
    pub has_worked: bool,
    /// Whether older work is still arriving.
    pub is_progressing: bool,
}

impl DeliverySeen {
    /// Returns whether it has stopped. A service that never delivered anything has not: it drops what it gets.
    pub fn has_stopped(self) -> bool {
        self.is_overdue && self.has_worked && !self.is_progressing
    }

    /// Completes the description of the wait. Returns what speaks against a recovery, if anything does.
    pub fn conclude(self, wait: &mut FinalWaitEvent) -> Option<Undelivered> {
        wait.delivery_stopped = self.has_stopped();
        let has_backlog = self.is_overdue && self.is_progressing;
        (wait.delivery_stopped || has_backlog).then_some(Undelivered { has_backlog })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_service_that_has_worked_and_has_no_backlog_has_stopped() {
        for (is_overdue, has_worked, is_progressing, has_backlog) in [
            (true, true, false, Some(false)),
            (true, true, true, Some(true)),
            (true, false, false, None),
            (false, true, false, None),
            (false, true, true, None),
        ] {
            let mut wait = FinalWaitEvent::default();
            let undelivered = DeliverySeen { is_overdue, has_worked, is_progressing }.conclude(&mut wait);
            assert_eq!(undelivered.map(|it| it.has_backlog), has_backlog);
            assert_eq!(wait.delivery_stopped, has_backlog == Some(false));
        }
    }
}
