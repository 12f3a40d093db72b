//! Adds elements to a set after healing, until one has passed through the whole service. Only then is a missing
//! element lost.

use results::internal::{FinalWaitEvent, Sought, Undelivered};
use workloads::Op;
use workloads::generator::ops;

use super::FinalPhase;
use crate::engine::run::load::{Load, LoadError};
use crate::engine::run::recovery::waits;
use crate::faults::runner::parts::{Delivery, Since};

/// A single element may be lost although delivery goes on.
const MAX_ELEMENTS: usize = 8;

pub(super) struct FreshElements {
    since: Since,
    unused: i64,
    sent: usize,
}

impl FreshElements {
    /// Returns `None` unless a service delivers the elements of a set later.
    pub(super) fn of(phase: &FinalPhase<'_>) -> Option<Self> {
        let before = phase.first_delivery.filter(|_| phase.runner.parts.delivery() == Some(Delivery::Set))?;
        Some(FreshElements { since: Since::sent(phase.healed_at), unused: before.unused, sent: 0 })
    }

    pub(super) fn has_arrived(&self, phase: &FinalPhase<'_>) -> bool {
        phase.runner.parts.work().has_delivered(self.since)
    }

    pub(super) async fn send_if_due(
        &mut self,
        phase: &FinalPhase<'_>,
        load: &mut Load,
    ) -> Result<(), LoadError> {
        if !phase.is_recovered || self.sent >= MAX_ELEMENTS || self.has_arrived(phase) {
            return Ok(());
        }
        let add = Op::new(Delivery::Set.send(), self.unused);
        self.unused += 1;
        self.sent += 1;
        phase.perform(load, ops([add])).await
    }

    /// Completes the description of a wait that has given up.
    pub(super) fn judge(&self, phase: &FinalPhase<'_>, wait: &mut FinalWaitEvent) {
        wait.lacks_delivery = !self.has_arrived(phase);
        let has_worked = phase.runner.parts.work().has_begun();
        wait.delivery_stopped =
            wait.lacks_delivery && has_worked && phase.is_recovered && !wait.still_progressing;
        if wait.delivery_stopped {
            waits::record(
                phase.recorder,
                Some(wait.seconds),
                Sought::Element(Undelivered { has_backlog: false }),
            );
        }
    }
}
