//! Adds elements to a set after healing, until one has passed through the whole service. Only then is a missing
//! element lost.

use results::internal::thresholds::delivery::MAX_PROBES;
use results::internal::{DeliverySeen, FinalWaitEvent, Sought};
use workloads::Op;
use workloads::generator::ops;

use super::FinalPhase;
use crate::engine::load::{Load, LoadError};
use crate::faults::runner::parts::{Delivery, Since};

pub(super) struct FreshElements {
    since: Since,
    unused: i64,
    sent: usize,
}

impl FreshElements {
    /// Returns `None` unless a service delivers the elements of a set later.
    pub(super) fn of(phase: &FinalPhase<'_>) -> Option<Self> {
        let before =
            phase.first_delivery.filter(|_| phase.run.runner.parts.delivery() == Some(Delivery::Set))?;
        Some(FreshElements { since: Since::sent(phase.healed_at), unused: before.unused, sent: 0 })
    }

    pub(super) fn has_arrived(&self, phase: &FinalPhase<'_>) -> bool {
        phase.run.runner.parts.work().has_delivered(self.since)
    }

    pub(super) async fn send_if_due(
        &mut self,
        phase: &FinalPhase<'_>,
        load: &mut Load,
    ) -> Result<(), LoadError> {
        if !phase.is_recovered || self.sent >= MAX_PROBES || self.has_arrived(phase) {
            return Ok(());
        }
        let add = Op::new(Delivery::Set.send(), self.unused);
        self.unused += 1;
        self.sent += 1;
        phase.perform(load, ops([add])).await
    }

    /// Completes the description of a wait that has given up.
    pub(super) fn describe(&self, phase: &FinalPhase<'_>, wait: &mut FinalWaitEvent) {
        wait.lacks_delivery = !self.has_arrived(phase);
        let seen = DeliverySeen {
            is_overdue: phase.is_recovered && wait.lacks_delivery,
            has_worked: phase.run.runner.parts.work().has_begun(),
            is_progressing: wait.still_progressing,
        };
        phase.note_delivery(seen, wait, Sought::Element);
    }
}
